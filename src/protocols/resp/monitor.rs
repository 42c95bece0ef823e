//! MONITOR: shows an admin the commands of this node's clients as they arrive.
//!
//! MONITOR omits the calls of scripts, and shows at most 64 arguments of 1 KiB.

use crate::connection::client::ConnectedClient;
use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::state::{LocalCommand, RespState, require_admin};
use crate::service::activity::monitors::Arrival;
use crate::service::replies::format::Encoded;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::session::{ClientSession, SharedState};
use crate::service::users::audit::Act;

pub(super) fn command(state: &mut RespState, context: &Context<'_>, _: &Args<'_>) -> CommandResult<'static> {
    require_admin(context)?;
    if state.transaction.queue.is_some() {
        return Err("a transaction cannot start MONITOR".into());
    }
    state.local = Some(LocalCommand::Monitor);
    Ok(Reply::Silent)
}

/// A client that has the reply misses no later command, and no line overtakes the reply.
pub(super) fn run(state: &mut RespState, client: &mut ConnectedClient) -> Result<(), Closed> {
    client.pipeline.wait_for_replies()?;
    let ClientSession { caller, replies, .. } = &client.session;
    let slot = replies.reserve_slot();
    state.monitoring.get_or_insert_with(|| client.node().shared.monitors.add(caller, replies));
    caller.principal().audit(Act::Monitor, "the commands of this node");
    state.publish();
    let mut reply = Encoded::default();
    reply.push(state.format(), &Reply::OK);
    replies.with(|slots| slots.fill(slot, reply));
    client.pipeline.note_output();
    Ok(())
}

pub(super) fn show(state: &RespState, args: &Args<'_>, shared: &SharedState) {
    let arrival = Arrival {
        unix_time: shared.time.unix_time(),
        database: args.database,
        connection: state.id,
        address: state.addresses.map(|addresses| addresses.client),
    };
    shared.monitors.show(arrival, args.from(0));
}
