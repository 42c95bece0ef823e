//! The channels of keyspace notifications: `__keyspace@DB__:KEY`, whose message is the event, and
//! `__keyevent@DB__:EVENT`, whose message is the key. Any other message needs permission to read its channel; these
//! need permission to read the key.

use crate::service::pubsub::shard::shard_name;
use crate::service::reads::glob::literal_prefix;
use crate::service::replies::values::Values;
use crate::service::tracking::INVALIDATIONS_CHANNEL;
use crate::storage::files::reserved::setting_key;
use apexkv_client::user::Need;

/// The name of the cluster setting that enables them.
pub(crate) const EVENTS_SETTING: &str = "notify-keyspace-events";
/// The classes of events for which its letter A stands.
pub(crate) const ALL_EVENT_CLASSES: &str = "g$lshzxetd";

pub(crate) const KEYSPACE: &str = "__keyspace@";
pub(crate) const KEYEVENT: &str = "__keyevent@";
/// What the names of both kinds begin with.
const COMMON_PREFIX: &[u8] = b"__key";

/// Returns the channel of a key or an event. `kind` is [`KEYSPACE`] or [`KEYEVENT`].
pub(crate) fn channel(kind: &str, database: u8, subject: &[u8]) -> Vec<u8> {
    [kind.as_bytes(), itoa::Buffer::new().format(database).as_bytes(), b"__:", subject].concat()
}

/// Whether the applied state enables any channel.
pub(super) fn are_events_enabled(values: &Values) -> bool {
    let (_, classes) = values.get(&setting_key(EVENTS_SETTING)).unwrap_or_default();
    classes.contains(&b'K') || classes.contains(&b'E')
}

/// Whether a subscription may receive notifications.
pub(super) fn may_match_events(name: &[u8], is_pattern: bool) -> bool {
    let prefix = if is_pattern { literal_prefix(name) } else { name };
    let may_match = |kind: &[u8]| prefix.starts_with(kind) || (is_pattern && kind.starts_with(prefix));
    may_match(KEYSPACE.as_bytes()) || may_match(KEYEVENT.as_bytes())
}

/// Returns the key or the event, if the channel is of this kind.
fn subject<'a>(kind: &str, channel: &'a [u8]) -> Option<&'a [u8]> {
    let rest = channel.strip_prefix(kind.as_bytes())?;
    let digits = rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
    rest[digits..].strip_prefix(b"__:")
}

pub(super) fn need_to_receive<'a>(channel: &'a [u8], payload: &'a [u8]) -> Need<'a> {
    if let Some(key) = subject(KEYSPACE, channel) {
        Need::Read(key)
    } else if subject(KEYEVENT, channel).is_some() {
        Need::Read(payload)
    } else {
        Need::Read(shard_name(channel).unwrap_or(channel))
    }
}

/// Any user may subscribe to notifications about many keys, and gets those about the keys that it may read.
pub(crate) fn need_to_subscribe(name: &[u8], is_pattern: bool) -> Need<'_> {
    if is_pattern {
        if name.starts_with(COMMON_PREFIX) { Need::User } else { Need::ReadAll(literal_prefix(name)) }
    } else if subject(KEYEVENT, name).is_some() || name == INVALIDATIONS_CHANNEL {
        Need::User
    } else {
        need_to_receive(name, &[])
    }
}
