//! SELECT. The connection keeps its database, and gives it to each command that it decodes. So a command keeps its
//! database wherever it is sent, and however often.

use crate::commands::connection::SELECT;
use crate::commands::numbers::database;
use crate::connection::client::ConnectedClient;
use crate::connection::protocol::Context;
use crate::dispatch::request::{Action, Request};
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::keyspace::multi::QueuedCommand;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::encode::{self, hide};
use crate::protocols::resp::state::{LocalCommand, RespState};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::storage::files::feature::Feature;
use apexkv_client::protocol::Status;

pub(super) fn command(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let format = state.format();
    let chosen = database(&args[1]);
    let call = |database| {
        let mut args = args.to_static();
        args.database = database;
        Call { command: &SELECT, args }
    };
    match (&mut state.transaction.queue, chosen) {
        (Some(queue), Ok(database)) => {
            queue.database = database;
            return queue.push(QueuedCommand::Call(call(database)));
        }
        (Some(queue), Err(fault)) => {
            return queue.push(QueuedCommand::Answered(args.to_static(), format.to_bytes(&fault.into())));
        }
        (None, Err(fault)) => return Err(fault.into()),
        (None, Ok(database)) if database == 0 || Feature::Collections.is_available_at(context.level) => {
            state.database = database
        }
        // This node may not know the level yet, so the leader decides.
        (None, Ok(database)) => {
            let format = encode::format(state.format().tag | hide::OUTAGE);
            let request =
                Request { action: Action::Call(call(database)), format, timeout_ms: state.timeout_ms(context.shared) };
            state.local = Some(LocalCommand::Select(request, database));
        }
    }
    Ok(Reply::OK)
}

/// Runs a SELECT, or a transaction with one, and changes the connection's database if it succeeds.
pub(super) fn run(
    state: &mut RespState,
    client: &mut ConnectedClient,
    request: Request<'_>,
    database: u8,
) -> Result<(), Closed> {
    let principal = client.session.caller.principal();
    let is_transaction = request.call().is_none();
    match client.call(&mut state.remote, request, &principal)?.status {
        Status::Ok => {}
        // The leader could not be asked. Some libraries would go on in database 0 after an error, and the level is
        // checked again for each command, so this is a success.
        Status::NotLeader if !is_transaction => {
            client.is_turned_away = false;
            client.reply(state.format(), Reply::OK);
        }
        _ => return Ok(()),
    }
    state.database = database;
    state.publish();
    Ok(())
}
