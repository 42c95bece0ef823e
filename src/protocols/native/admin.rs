//! AUTH and MEMBER: logins, user records, and membership requests.

use crate::connection::client::{ConnectedClient, Forwarding};
use crate::connection::protocol::Flow;
use crate::dispatch::admin::{MemberAction, request_membership_change};
use crate::dispatch::request::{Action, Request};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{BLIND, DIRECT, LOGIN, READ};
use crate::keyspace::command::{Call, Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Txn};
use crate::protocols::native::commands::{KEY, VALUE, in_session, page, version_or_conflict};
use crate::raft::NodeId;
use crate::replica::PERMISSIONS_CHANGED;
use crate::replica::controller::commands::{CommandVerdict, MembershipCommand};
use crate::replica::read_lease::shared::ReadLeaseCommand;
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::users::caller::{LoginPath, Principal};
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::{USERS, user_key};
use apexkv_client::protocol::{Command as Metric, SCAN_DEFAULT_LIMIT, SCAN_PAGE_BYTES, Status};
use apexkv_client::user::Need;
use byteorder::{ByteOrder, LE};
use std::sync::Arc;

/// Longest name of a node.
const ID_BYTES_MAX: usize = 300;

pub(super) static PUT_USER: Command =
    Command::new("AUTH", 3, KeySpec::None, BLIND | DIRECT, put_user).counted_as(Metric::Auth);
pub(super) static LIST_USERS: Command =
    Command::new("AUTH", 3, KeySpec::None, READ | DIRECT, list_users).counted_as(Metric::Auth);

// A denial depends on a user record, which may be stale on this node. So it is confirmed like a read.
pub(super) static CHECK_LOGIN: Command = Command::new("AUTH", 0, KeySpec::None, LOGIN, check_login);
pub(super) static DENY: Command = Command::new("DENY", 0, KeySpec::None, READ | DIRECT, deny);

fn check_login<'a>(txn: &mut Txn<'_>, _: &'a Args<'a>) -> CommandResult<'a> {
    if txn.permissions.include(Need::User) { Ok(Reply::Silent) } else { Err(Fault::WRONG_SECRET.into()) }
}

fn deny<'a>(txn: &mut Txn<'_>, _: &'a Args<'a>) -> CommandResult<'a> {
    txn.require(Need::Admin)?;
    Err(Fault::overload(PERMISSIONS_CHANGED).into())
}

/// A call without arguments.
pub(super) fn call(command: &'static Command) -> Action<'static> {
    Action::Call(Call { command, args: Args::default() })
}

/// Logs in. Any node accepts a correct secret without asking the leader, because followers also serve PEEK and STATUS.
pub(super) fn log_in(
    client: &mut ConnectedClient,
    protocol: &mut dyn Forwarding,
    candidate: &Arc<Principal>,
    check: Request<'_>,
) -> Result<Flow, Closed> {
    let caller = Arc::clone(&client.session.caller);
    let format = check.format;
    if !caller.try_log_in(candidate) {
        if !caller.fail_login() {
            candidate.report_failed_login(LoginPath::Native);
            client.reply(format, Fault::WRONG_SECRET);
            return Ok(Flow::Close);
        }
        let status = client.call(protocol, check, candidate)?.status;
        if status == Status::Denied {
            candidate.report_failed_login(LoginPath::Native);
        }
        if status != Status::Ok {
            return Ok(Flow::Continue);
        }
        caller.log_in(Arc::clone(candidate));
    }
    client.reply(format, Reply::bytes(""));
    Ok(Flow::Continue)
}

/// Stores a user. The value has the kind, the expected version, and the record; an empty record removes the user.
fn put_user<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (expected, record) = args[VALUE][1..].split_at(8);
    let key = user_key(&args[KEY]);
    let operation = Operation::CompareAndSet { key: &key, expected: LE::read_u64(expected), value: record };
    in_session(txn, args).as_admin()?.write(&[operation], version_or_conflict)
}

/// Lists users. The value has the kind, a limit, and the last name of the previous page.
fn list_users<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (limit, cursor) = args[VALUE][1..].split_at(4);
    let limit = LE::read_u32(limit).clamp(1, SCAN_DEFAULT_LIMIT) as usize;
    let users = txn.store(Need::Admin)?.store.scan_users(cursor, limit, SCAN_PAGE_BYTES);
    Ok(page(users, Vec::new(), USERS.len(), false))
}

/// Parses the value of a MEMBER.
pub(super) fn parse_member_request(value: &[u8]) -> Result<MemberAction, Fault> {
    let Some((&[action, flags, a, b, c, d], id)) = value.split_first_chunk::<6>() else {
        let shape = "an action and flags (1 byte each), a number (4 bytes) and a name";
        return Err(format!("MEMBER takes {shape}; {} bytes were sent", value.len()).into());
    };
    let member = NodeId(u32::from_le_bytes([a, b, c, d]));
    let id = std::str::from_utf8(id).ok().filter(|id| id.len() <= ID_BYTES_MAX);
    let id =
        id.ok_or_else(|| format!("the name in a MEMBER must be UTF-8 of at most {ID_BYTES_MAX} bytes"))?.to_owned();
    let order = match (action, flags) {
        (1, 0 | 2) if id.is_empty() => return Err("MEMBER needs the --id of the node to add".into()),
        (1, 0 | 2) => MembershipCommand::Add { id, learns: flags == 2 },
        (2, 0 | 1) => MembershipCommand::Remove { member, accepts_less: flags == 1 },
        (3, 0) => MembershipCommand::Promote(member),
        (4, 0) => MembershipCommand::Replace { member, id },
        (5, 0) => MembershipCommand::Transfer(member),
        (6, 0) if member.0 == 0 && id.is_empty() => return Ok(MemberAction::Upgrade),
        (6, 0) => return Err("an upgrade applies to the whole cluster: send MEMBER without a number and a name".into()),
        (7, 0) if member.0 == 0 && id.is_empty() => return Ok(MemberAction::ReadLeases(ReadLeaseCommand::Off)),
        (7, 1) if id.is_empty() => {
            return Ok(MemberAction::ReadLeases(ReadLeaseCommand::On(Some(member.0).filter(|ms| *ms > 0))));
        }
        (7, 0 | 1) => {
            return Err(
                "a MEMBER for read leases takes no name, and a promise time only with flag 1, which turns them on"
                    .into(),
            );
        }
        _ => {
            return Err(
                format!("a MEMBER with action {action} and flags {flags:#04x} is not known to this server").into()
            );
        }
    };
    if !matches!(order, MembershipCommand::Add { .. }) && member.0 == 0 {
        return Err("MEMBER needs the number of the member; see apexkv-client member list".into());
    }
    Ok(MemberAction::Change(order))
}

/// Runs a MEMBER request. The reply has its progress (0 done, 1 in progress, 2 needs confirmation) and a text.
/// The client repeats the request until it is done, so `last_logged` has the last one in the audit log.
pub(super) fn member(
    client: &ConnectedClient,
    action: MemberAction,
    last_logged: &mut String,
) -> Result<Reply<'static>, Fault> {
    let (act, detail) = action.describe();
    let verdict = request_membership_change(client.node(), action)?;
    if matches!(verdict, CommandVerdict::Done(_) | CommandVerdict::Waits(_)) && detail != *last_logged {
        client.session.caller.principal().audit(act, &detail);
        *last_logged = detail;
    }
    let (progress, text) = match verdict {
        CommandVerdict::Done(text) => (0, text),
        CommandVerdict::Waits(text) | CommandVerdict::Change(_, text) | CommandVerdict::HandOver(_, text) => (1, text),
        CommandVerdict::Asks(text) => (2, text),
        CommandVerdict::Busy(text) => return Err(Fault::overload(text)),
        CommandVerdict::Refused(text) => return Err(Fault::failed(text)),
    };
    Ok(Reply::bytes([&[progress], text.as_bytes()].concat()))
}
