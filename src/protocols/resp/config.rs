//! CONFIG GET and CONFIG SET. A setting is fixed, the threshold of this node's SLOWLOG, an encoding setting that this
//! node only remembers, or a [cluster setting](crate::commands::settings), which the leader changes.
//!
//! `maxmemory` is always 0.

use crate::commands::numbers::parse_integer;
use crate::commands::settings::{self, set_failed, unknown_setting};
use crate::connection::client::ConnectedClient;
use crate::connection::protocol::Context;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::Call;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::info;
use crate::protocols::resp::parse::request_of;
use crate::protocols::resp::state::{LocalCommand, RespState, require_admin};
use crate::protocols::resp::unknown::bad_subcommand;
use crate::runtime::slow;
use crate::service::activity::error_stats;
use crate::service::eviction::publish_rules;
use crate::service::fault::Fault;
use crate::service::limits::Limits;
use crate::service::reads::glob::Glob;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::users::audit::Act;
use crate::storage::files::reserved::DATABASE_COUNT;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Redis's settings for the forms of its collections, with their names and defaults. They have no effect here, but
/// tools set them.
const ENCODINGS: [(&[&str], i64); 12] = [
    (&["hash-max-listpack-entries", "hash-max-ziplist-entries"], 512),
    (&["hash-max-listpack-value", "hash-max-ziplist-value"], 64),
    (&["list-max-listpack-size", "list-max-ziplist-size"], -2),
    (&["list-compress-depth"], 0),
    (&["set-max-intset-entries"], 512),
    (&["set-max-listpack-entries"], 128),
    (&["set-max-listpack-value"], 64),
    (&["zset-max-listpack-entries", "zset-max-ziplist-entries"], 128),
    (&["zset-max-listpack-value", "zset-max-ziplist-value"], 64),
    (&["stream-node-max-bytes"], 4096),
    (&["stream-node-max-entries"], 100),
    (&["hll-sparse-max-bytes"], 3000),
];
const HELP: [&str; 5] = [
    "CONFIG <subcommand> [<arg> ...]. Subcommands are:",
    "GET <pattern> ...: the settings with matching names.",
    "SET <name> <value> ...: changes evict-prefixes, flush-requires-admin, keyspace-event-names, maxmemory-policy, \
     notify-keyspace-events, pop-redelivery, pubsub-replication or read-only for the cluster, and \
     slowlog-log-slower-than for this node. The server's flags set everything else.",
    "RESETSTAT: restarts the counters of INFO on this node.",
    "HELP: prints this.",
];
const SLOW_THRESHOLD: &str = "slowlog-log-slower-than";
const NO_INTEGER: &str = "argument couldn't be parsed into an integer";
/// Longer patterns match no setting.
const PATTERN_BYTES_MAX: usize = 64;

/// Returns the fixed settings that clients ask for. CONFIG SET succeeds only with the value that they have.
fn fixed(limits: &Limits) -> [(&'static str, Cow<'static, str>); 9] {
    [
        ("maxmemory", "0".into()),
        ("save", "".into()),
        ("appendonly", "yes".into()),
        ("appendfsync", "always".into()),
        ("databases", DATABASE_COUNT.to_string().into()),
        ("timeout", "0".into()),
        ("maxclients", limits.connections_max.get().to_string().into()),
        ("proto-max-bulk-len", limits.value_bytes_max.to_string().into()),
        ("slowlog-max-len", slow::KEPT_MAX.to_string().into()),
    ]
}

pub(super) fn command(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    match (&*args.option(1), args.len()) {
        ("GET", 3..) => Ok(get(state, context, args)),
        ("SET", count @ 4..) if count.is_multiple_of(2) => set(state, context, args),
        ("RESETSTAT", 2) => {
            require_admin(context)?;
            *state.node.counters_at_reset.lock() = info::counters(context).into();
            context.shared.command_stats.reset();
            error_stats::reset();
            Ok(Reply::OK)
        }
        ("HELP", 2) => Ok(Reply::help(&HELP)),
        _ => Err(bad_subcommand(args)),
    }
}

/// Returns the settings whose names match any of the patterns.
fn get(state: &RespState, context: &Context<'_>, args: &Args<'_>) -> Reply<'static> {
    let changed = state.node.encodings.lock().clone();
    let encodings = ENCODINGS.into_iter().flat_map(|(names, default)| {
        let value = changed.get(names[0]).unwrap_or(&default).to_string();
        names.iter().map(move |name| (*name, Cow::from(value.clone())))
    });
    let cluster = settings::ALL.iter().map(|setting| (setting.name, setting.applied(context.values, context.shared)));
    let mut all: Vec<_> = fixed(&context.shared.limits)
        .into_iter()
        .chain([(SLOW_THRESHOLD, context.shared.slow_commands.threshold_us.load(Relaxed).to_string().into())])
        .chain(encodings)
        .chain(cluster)
        .map(|(name, value)| (name, value, false))
        .collect();
    for pattern in args.from(2).filter(|pattern| pattern.len() <= PATTERN_BYTES_MAX) {
        let pattern = Glob::new(&pattern.to_ascii_lowercase());
        for (name, _, is_wanted) in &mut all {
            *is_wanted |= pattern.matches(name.as_bytes());
        }
    }
    let wanted = all.into_iter().filter(|(.., is_wanted)| *is_wanted);
    Reply::Map(wanted.map(|(name, value, _)| (Reply::bytes(name), Reply::bytes(&*value))).collect())
}

/// Validates all values, and leaves the cluster settings to [`run_set`].
fn set(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let mut for_leader = Vec::<(&str, String)>::new();
    let mut encodings = BTreeMap::new();
    let mut slow_threshold = None;
    let mut rest = OptionReader::new(args, 2);
    while let Some(parameter) = rest.optional_value() {
        let name = rest.last_text();
        let value = rest.value()?;
        let is_named = |known: &str| parameter.eq_ignore_ascii_case(known.as_bytes());
        if let Some(setting) = settings::find(parameter) {
            let value = setting.normalize(value)?;
            if for_leader.iter().any(|(earlier, _)| *earlier == setting.name) {
                return Err(set_failed(&name, "duplicate parameter").into());
            } else if state.transaction.queue.is_none() {
                for_leader.push((setting.name, value));
            } else if value != setting.applied(context.values, context.shared) {
                return Err(set_failed(&name, "a transaction cannot change a cluster setting").into());
            }
            continue;
        }
        if is_named(SLOW_THRESHOLD) {
            slow_threshold = new_slow_threshold(context, value)?;
            continue;
        }
        if let Some((names, default)) =
            ENCODINGS.into_iter().find(|(names, _)| names.iter().any(|known| is_named(known)))
        {
            require_admin(context)?;
            let number = parse_integer(value).ok_or_else(|| set_failed(&name, NO_INTEGER))?;
            if number < 0 && default >= 0 {
                return Err(set_failed(&name, "argument must be between 0 and 9223372036854775807 inclusive").into());
            }
            encodings.insert(names[0], number);
            continue;
        }
        let (_, fixed) = fixed(&context.shared.limits)
            .into_iter()
            .find(|(known, _)| is_named(known))
            .ok_or_else(|| unknown_setting(&name))?;
        if fixed.as_bytes() != value {
            return Err(set_failed(&name, "can't set immutable config").into());
        }
    }
    for (name, number) in
        encodings.iter().map(|(name, number)| (*name, *number)).chain(slow_threshold.map(|us| (SLOW_THRESHOLD, us)))
    {
        context.caller.principal().audit(Act::Config, format!("{name} {number}"));
    }
    state.node.encodings.lock().extend(encodings);
    if let Some(microseconds) = slow_threshold {
        context.shared.slow_commands.threshold_us.store(microseconds, Relaxed);
    }
    if !for_leader.is_empty() {
        let words =
            ["CONFIG", "SET"].into_iter().chain(for_leader.iter().flat_map(|(name, value)| [name, value.as_str()]));
        state.local =
            Some(LocalCommand::ConfigSet(Call { command: &settings::SET, args: request_of(words.map(str::as_bytes)) }));
    }
    Ok(Reply::OK)
}

/// Returns `None` if the threshold stays. Any user may name its value, or that of `--slow`, which releases up to 0.3.0
/// report under this name.
fn new_slow_threshold(context: &Context<'_>, value: &[u8]) -> Result<Option<i64>, Fault> {
    let microseconds = parse_integer(value).ok_or_else(|| set_failed(SLOW_THRESHOLD, NO_INTEGER))?;
    if microseconds < -1 {
        return Err(set_failed(SLOW_THRESHOLD, "argument must be between -1 and 9223372036854775807 inclusive"));
    }
    let current = context.shared.slow_commands.threshold_us.load(Relaxed);
    let of_flag = slow::limit().map_or(-1, |limit| limit.as_micros() as i64);
    match require_admin(context) {
        Ok(()) => Ok(Some(microseconds)),
        Err(_) if microseconds == current || microseconds == of_flag => Ok(None),
        Err(denial) => Err(denial),
    }
}

/// Changes cluster settings. Then waits until this node has the new values, so that the connection's next commands see
/// them.
pub(super) fn run_set(state: &mut RespState, client: &mut ConnectedClient, call: Call<'static>) -> Result<(), Closed> {
    let principal = client.session.caller.principal();
    let index = state.call(client, call, &principal)?.index;
    let timeout = Duration::from_millis(state.timeout_ms(&client.node().shared).into());
    client.wait_until_applied(index, timeout);
    if let Some(attached) = client.node().attached.get() {
        publish_rules(&attached.values, &client.node().shared);
    }
    Ok(())
}
