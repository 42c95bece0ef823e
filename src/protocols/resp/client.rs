//! CLIENT. LIST, KILL and UNBLOCK cover the Redis connections of this node: all of them for an admin, and those of the
//! same user for anyone else.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::{integer, parse_integer};
use crate::connection::protocol::Context;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::moving;
use crate::protocols::resp::node::{ClientDetails, ClientRecord};
use crate::protocols::resp::state::{LocalCommand, ReplyMode, RespState, local_permissions, printable};
use crate::protocols::resp::tracking::{NO_CHOICE, Tracking, TrackingOptions};
use crate::protocols::resp::unknown::bad_subcommand;
use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::service::session::SocketAddresses;
use crate::service::users::audit::Act;
use crate::service::users::caller::Caller;
use crate::service::users::identity::DEFAULT;
use crate::storage::files::feature::Feature;
use apexkv_client::user::Need;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

const HELP: [&str; 14] = [
    "CLIENT <subcommand> [<arg> ...]. Subcommands are:",
    "ID, INFO, GETNAME: describe this connection.",
    "SETNAME <name>, SETINFO LIB-NAME|LIB-VER <value>: label this connection.",
    "LIST [TYPE <type>|ID <id> ...]: lists the connections to this node. Only admins see those of other users.",
    "KILL <ip:port>: closes a connection that LIST shows.",
    "KILL [ID <id>] [TYPE <type>] [USER <name>] [ADDR <ip:port>] [LADDR <ip:port>] [MAXAGE <seconds>] \
     [SKIPME YES|NO]: closes all that match.",
    "UNBLOCK <id> [TIMEOUT|ERROR]: ends the blocking command of a connection that LIST shows.",
    "TRACKING ON|OFF [REDIRECT <id>] [BCAST] [PREFIX <prefix>] [OPTIN|OPTOUT] [NOLOOP]: announces changes of keys.",
    "CACHING YES|NO: says whether the next command is cached.",
    "TRACKINGINFO, GETREDIR: describe the tracking of this connection.",
    "REPLY ON|OFF|SKIP: turns replies on or off, or off for the next command.",
    "MAINT_NOTIFICATIONS ON|OFF: asks for a MOVING before this node stops. The node needs --advertise-balancer.",
    "NO-EVICT ON|OFF, NO-TOUCH ON|OFF: do nothing.",
    "HELP: prints this.",
];

pub(super) fn command(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    match (&*args.option(1), args.len()) {
        ("ID", 2) => return Ok(Reply::Int(state.id as i64)),
        ("GETNAME", 2) => return Ok(if state.name.is_empty() { Reply::Nil } else { Reply::bytes(&state.name) }),
        ("SETNAME", 3) => state.name = printable(&args[2], "Client names")?,
        ("SETINFO", 4) if args.is(2, "LIB-NAME") => {
            state.library_name = printable(&args[3], &args.text(2))?;
            state.remote.is_redis_py = state.library_name.starts_with("redis-py") && !state.is_relay;
        }
        ("SETINFO", 4) if args.is(2, "LIB-VER") => state.library_version = printable(&args[3], &args.text(2))?,
        ("SETINFO", 4) => return Err(format!("Unrecognized option '{}'", args.text(2)).into()),
        ("NO-EVICT" | "NO-TOUCH", 3) if args.is(2, "ON") || args.is(2, "OFF") => {}
        ("NO-EVICT" | "NO-TOUCH", 3) => return Err(SYNTAX.into()),
        ("INFO", 2) => return Ok(Reply::Verbatim(own(state).iter().map(Client::line).collect())),
        ("LIST", _) => return list(state, context, args),
        ("KILL", 3..) => return kill(state, context, args),
        ("UNBLOCK", 3..=4) => return unblock(state, context, args),
        // These would take effect before the queued reads, and also after DISCARD.
        ("TRACKING" | "CACHING", 3..)
            if state.transaction.queue.is_some() && state.tracking.is_some() && !args.is(2, "YES") =>
        {
            return Err("a transaction cannot change what is tracked; send this before MULTI".into());
        }
        ("TRACKING", 3..) => set_tracking(state, context, args)?,
        ("CACHING", 3) => state.tracking.as_mut().ok_or(NO_CHOICE)?.make_exception(&args.option(2))?,
        ("TRACKINGINFO", 2) => return Ok(Tracking::describe(state.tracking.as_ref())),
        ("GETREDIR", 2) => return Ok(Reply::Int(state.tracking.as_ref().map_or(-1, Tracking::redirect_id))),
        ("REPLY", 3) => set_reply_mode(state, context, args)?,
        ("MAINT_NOTIFICATIONS", 3..) if context.shared.balancer.is_some() => moving::set_notifications(state, args)?,
        ("HELP", 2) => return Ok(Reply::help(&HELP)),
        _ => return Err(bad_subcommand(args)),
    }
    Ok(Reply::OK)
}

fn set_tracking(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> Result<(), Fault> {
    let options = TrackingOptions::parse(args)?;
    match &*args.option(2) {
        "ON" => {}
        "OFF" => {
            state.tracking = None;
            return Ok(());
        }
        _ => return Err(SYNTAX.into()),
    }
    // That port has no keys. rueidis sends it the same handshake.
    if state.sentinel.is_some() {
        return Ok(());
    }
    let is_embedded =
        context.host.and_then(|host| host.node.attached.get()).is_some_and(|attached| attached.is_embedded);
    let own = own(state).filter(|_| !is_embedded).ok_or("an embedded node cannot track keys")?;
    let mut redirect = None;
    if let Some(id) = options.redirect {
        let found = visible(state, context)?.into_iter().find(|client| client.id() as i64 == id);
        redirect = Some(found.ok_or("The client ID you want redirect to does not exist")?.record);
    }
    Tracking::enable(&mut state.tracking, options, own.record, redirect.as_ref(), context)
}

fn set_reply_mode(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> Result<(), Fault> {
    if state.transaction.queue.is_some() {
        return Err("CLIENT REPLY is not possible in a transaction".into());
    }
    let mode = match &*args.option(2) {
        "ON" => ReplyMode::On,
        "SKIP" if state.reply_mode == ReplyMode::On => ReplyMode::SkipNext,
        "OFF" | "SKIP" => ReplyMode::Off,
        _ => return Err(SYNTAX.into()),
    };
    if mode != ReplyMode::On && context.values.is_some() {
        Feature::MutedReplies.require(context.level)?;
    }
    state.set_reply_mode(mode);
    Ok(())
}

/// A connection at one moment.
struct Client {
    record: Arc<ClientRecord>,
    details: ClientDetails,
    user: String,
}

fn user_of(caller: &Caller) -> String {
    caller.principal().identity.name().unwrap_or(DEFAULT).to_owned()
}

impl Client {
    fn of(record: Arc<ClientRecord>) -> Client {
        let details = record.details.lock().clone();
        Client { user: user_of(&record.session.caller), details, record }
    }

    fn id(&self) -> u64 {
        self.record.session.replies.id()
    }

    /// Returns the client's address and the server's.
    fn addresses(&self) -> [String; 2] {
        let text = |SocketAddresses { client, server }| [client.to_string(), server.to_string()];
        self.record.session.addresses.map(text).unwrap_or_default()
    }

    fn is_subscriber(&self) -> bool {
        self.details.is_subscriber()
    }

    /// Only LIST names the proxy and an old secret, because some libraries refuse unknown fields in CLIENT INFO.
    fn listed_line(&self) -> String {
        let proxy = self.details.proxy.as_ref().map_or(String::new(), |proxy| format!(" proxy={proxy}"));
        let secret = if self.record.session.caller.principal().uses_old_secret() { " secret=old" } else { "" };
        format!(
            "{}{proxy}{secret}
",
            self.line().trim_end()
        )
    }

    /// Describes it with the fields of Redis, which libraries insist on. Those about Redis's buffers have no meaning
    /// here, and are 0.
    fn line(&self) -> String {
        let ClientDetails {
            name,
            library_name,
            library_version,
            version,
            database,
            channels,
            patterns,
            shard_channels,
            tracking,
            last_command,
            ..
        } = &self.details;
        let id = self.id();
        let [address, local_address] = self.addresses();
        let user = &self.user;
        let opened = self.record.opened;
        let age = opened.elapsed().as_secs();
        let idle = self.details.last_active.unwrap_or(opened).elapsed().as_secs();
        let flags = [
            ('O', self.details.is_monitor),
            ('P', self.is_subscriber()),
            ('x', self.details.queued.is_some()),
            ('b', self.details.is_blocked),
            ('t', tracking.is_some()),
        ];
        let redirect = tracking.unwrap_or(-1);
        let flags: String = flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect();
        let (queued, queued_bytes) = self.details.queued.map_or((-1, 0), |(count, bytes)| (count as i64, bytes));
        let unsent = self.record.session.replies.with(|slots| slots.unsent() + slots.messages.memory());
        format!(
            "id={id} addr={address} laddr={local_address} fd=-1 name={name} age={age} idle={idle} flags={} \
             db={database} sub={channels} psub={patterns} ssub={shard_channels} multi={queued} qbuf=0 qbuf-free=0 \
             argv-mem=0 multi-mem={queued_bytes} rbs=0 rbp=0 obl=0 oll=0 omem={unsent} tot-mem={} events={} \
             cmd={last_command} user={user} redir={redirect} resp={version} lib-name={library_name} \
             lib-ver={library_version}\n",
            if flags.is_empty() { "N" } else { &flags },
            queued_bytes + unsent,
            if unsent > 0 { "rw" } else { "r" },
        )
    }
}

/// Returns this connection, which is active right now.
fn own(state: &RespState) -> Option<Client> {
    state.publish_activity(Some(Instant::now()), false);
    state.registration.as_ref().map(|registration| Client::of(Arc::clone(&registration.record)))
}

/// Returns the connections that this one may see, by id.
fn visible(state: &RespState, context: &Context<'_>) -> Result<Vec<Client>, Fault> {
    let permissions = if state.sentinel.is_some() { Permissions::Stranger } else { local_permissions(context)? };
    let own = own(state);
    let user = user_of(context.caller);
    // A follower also lets a client through whose user it does not know.
    if !permissions.include(Need::User) {
        return Ok(own.into_iter().collect());
    }
    let is_admin = permissions.include(Need::Admin);
    Ok(state.node.clients().into_iter().map(Client::of).filter(|client| is_admin || client.user == user).collect())
}

/// Parses the type of a connection into whether it is a subscriber. Other nodes are not clients, so no connection has
/// their types.
fn parse_type(rest: &mut OptionReader<'_>) -> Result<Option<bool>, Fault> {
    match &*rest.option().ok_or(SYNTAX)? {
        "NORMAL" => Ok(Some(false)),
        "PUBSUB" => Ok(Some(true)),
        "MASTER" | "SLAVE" | "REPLICA" => Ok(None),
        _ => Err(format!("Unknown client type '{}'", rest.last_text()).into()),
    }
}

fn list(state: &RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let mut clients = match visible(state, context) {
        // A client may always see its own connection.
        Err(fault) if fault.lacks_leader() => own(state).into_iter().collect(),
        clients => clients?,
    };
    match (&*args.option(2), args.len()) {
        (_, 2) => {}
        ("TYPE", 4) => {
            let is_subscriber = parse_type(&mut OptionReader::new(args, 3))?;
            clients.retain(|client| Some(client.is_subscriber()) == is_subscriber);
        }
        ("ID", 4..) => {
            let ids: BTreeSet<i64> =
                args.from(3).map(parse_integer).collect::<Option<_>>().ok_or("Invalid client ID")?;
            clients.retain(|client| ids.contains(&(client.id() as i64)));
        }
        _ => return Err(SYNTAX.into()),
    }
    Ok(Reply::Verbatim(clients.iter().map(Client::listed_line).collect()))
}

/// The conditions of a KILL. As in Redis, a later one replaces an earlier one of the same kind.
#[derive(Default)]
struct Filter<'a> {
    id: Option<u64>,
    is_subscriber: Option<Option<bool>>,
    user: Option<&'a [u8]>,
    address: Option<&'a [u8]>,
    local_address: Option<&'a [u8]>,
    /// MAXAGE: younger connections stay.
    age_seconds: u64,
    includes_own: bool,
}

impl<'a> Filter<'a> {
    fn parse(args: &'a Args<'_>) -> Result<Filter<'a>, Fault> {
        if args.len() == 3 {
            return Ok(Filter { address: args.get(2), includes_own: true, ..Filter::default() });
        }
        let mut filter = Filter::default();
        let mut rest = OptionReader::new(args, 2);
        while let Some(option) = rest.option() {
            match &*option {
                "ID" => {
                    let id = parse_integer(rest.value()?)
                        .filter(|id| *id > 0)
                        .ok_or("client-id should be greater than 0")?;
                    filter.id = Some(id as u64);
                }
                "TYPE" => filter.is_subscriber = Some(parse_type(&mut rest)?),
                "USER" => filter.user = Some(rest.value()?),
                "ADDR" => filter.address = Some(rest.value()?),
                "LADDR" => filter.local_address = Some(rest.value()?),
                "MAXAGE" => {
                    let age = parse_integer(rest.value()?).ok_or("maxage is not an integer or out of range")?;
                    if age <= 0 {
                        return Err("maxage should be greater than 0".into());
                    }
                    filter.age_seconds = age as u64;
                }
                "SKIPME" => match rest.option().as_deref() {
                    Some("YES") => filter.includes_own = false,
                    Some("NO") => filter.includes_own = true,
                    _ => return Err(SYNTAX.into()),
                },
                _ => return Err(SYNTAX.into()),
            }
        }
        Ok(filter)
    }

    fn matches(&self, client: &Client) -> bool {
        let is_equal = |wanted: Option<&[u8]>, found: &str| wanted.is_none_or(|wanted| wanted == found.as_bytes());
        let [address, local_address] = client.addresses();
        self.id.is_none_or(|id| id == client.id())
            && self.is_subscriber.is_none_or(|wanted| wanted == Some(client.is_subscriber()))
            && client.record.opened.elapsed().as_secs() >= self.age_seconds
            && is_equal(self.user, &client.user)
            && is_equal(self.address, &address)
            && is_equal(self.local_address, &local_address)
    }
}

fn unblock(state: &RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    // It would take effect before EXEC, and also after DISCARD.
    if state.transaction.queue.is_some() {
        return Err("CLIENT UNBLOCK is not possible in a transaction".into());
    }
    let reply = match args.len() {
        4 if args.is(3, "ERROR") => Fault::coded("UNBLOCKED client unblocked via CLIENT UNBLOCK").into(),
        4 if !args.is(3, "TIMEOUT") => return Err("CLIENT UNBLOCK reason should be TIMEOUT or ERROR".into()),
        _ => Reply::NilArray,
    };
    let id = u64::try_from(integer(&args[2])?).ok();
    let client = visible(state, context)?.into_iter().find(|client| Some(client.id()) == id);
    let Some(client) = client else { return Ok(Reply::Int(0)) };
    let was_waiting = client.record.unblocker.unblock(reply);
    Ok(Reply::Int(was_waiting.into()))
}

fn kill(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    // It would take effect before EXEC, and also after DISCARD.
    if state.transaction.queue.is_some() {
        return Err("CLIENT KILL is not possible in a transaction".into());
    }
    if state.sentinel.is_some() {
        return Err("CLIENT KILL is not possible on the Sentinel port".into());
    }
    let filter = Filter::parse(args)?;
    let own_id = state.id;
    let mut clients = visible(state, context)?;
    clients.retain(|client| filter.matches(client) && (filter.includes_own || client.id() != own_id));
    let reply = match args.len() {
        3 if clients.is_empty() => return Err("No such client".into()),
        3 => Reply::OK,
        _ => Reply::count(clients.len()),
    };
    if let Some(first) = clients.first() {
        let detail =
            format!("{} connections, the first of {} from {}", clients.len(), first.user, first.addresses()[0]);
        context.caller.principal().audit(Act::ClientKill, detail);
    }
    for client in clients {
        if client.id() == own_id {
            state.local = Some(LocalCommand::Close(reply.clone()));
        } else {
            client.record.session.replies.close();
            // Its thread ends later, but the next CLIENT LIST must not show it.
            state.node.unlist(&client.record);
        }
    }
    Ok(reply)
}
