//! CLIENT MAINT_NOTIFICATIONS, and the push MOVING. After that push, a library finishes its commands in flight, and
//! opens a new connection.

use crate::commands::errors::SYNTAX;
use crate::connection::client::ConnectedClient;
use crate::connection::protocol::Activity;
use crate::keyspace::args::Args;
use crate::protocols::resp::encode;
use crate::protocols::resp::state::RespState;
use crate::service::cluster::drain::DISMISSAL_TIME;
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;

/// `CLIENT MAINT_NOTIFICATIONS ON|OFF [moving-endpoint-type TYPE]`. Every type gets the address of the load balancer,
/// because a MOVING without an address crashes node-redis.
pub(super) fn set_notifications(state: &mut RespState, args: &Args<'_>) -> Result<(), Fault> {
    let has_valid_options = args.len() == 3 || (args.len() == 5 && args.is(3, "MOVING-ENDPOINT-TYPE"));
    state.takes_moving = match &*args.option(2) {
        "ON" if has_valid_options => true,
        "OFF" if has_valid_options => false,
        _ => return Err(SYNTAX.into()),
    };
    Ok(())
}

/// Sends MOVING if the client can act on it now. Returns whether it was sent.
pub(super) fn push(state: &mut RespState, client: &mut ConnectedClient) -> Result<bool, Closed> {
    // On its new connection, node-redis forgets the subscriptions and the database, and keeps a stale cache.
    let has_state = state.activity() != Activity::None || state.database != 0 || state.tracking.is_some();
    let can_move = state.takes_moving && state.version == 3 && !has_state;
    let shared = &client.node().shared;
    let Some(balancer) = shared.balancer.as_ref().filter(|_| can_move) else { return Ok(false) };
    let push = Reply::Push(vec![
        Reply::bytes("MOVING"),
        Reply::Int(shared.drain.id().into()),
        Reply::Int(DISMISSAL_TIME.as_secs() as i64),
        Reply::bytes(balancer),
    ]);
    client.settle(&mut state.remote)?;
    client.reply(encode::format(state.version), push);
    Ok(true)
}
