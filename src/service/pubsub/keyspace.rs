//! The channels of keyspace notifications: `__keyspace@DB__:KEY`, whose message is the event, and
//! `__keyevent@DB__:EVENT`, whose message is the key. Any other message needs permission to read its channel; these
//! need permission to read the key.

use crate::replica::permissions::Permissions;
use crate::service::pubsub::names::TopicName;
use crate::service::reads::glob::literal_prefix;
use crate::service::replies::values::Values;
use crate::service::tracking::INVALIDATIONS_CHANNEL;
use crate::service::users::access::Access;
use crate::storage::files::reserved::{EVENT_CLASSES, EVENT_NAMES, is_reserved};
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

/// The settings for keyspace notifications. By default, nothing is enabled.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EventSettings {
    /// A bit for each letter of `notify-keyspace-events`. None is set unless a channel is enabled.
    letters: u128,
    pub(crate) has_redis_names: bool,
    /// The index of the last entry that has changed a setting that matters.
    pub(crate) version: u64,
}

impl EventSettings {
    /// Reads the applied state. A corrupt setting is reported, and counts as absent.
    pub(crate) fn read(values: &Values, defaults_to_redis: bool) -> EventSettings {
        let (version, mut classes) = values.get(EVENT_CLASSES).unwrap_or_default();
        if !classes.contains(&b'K') && !classes.contains(&b'E') {
            return EventSettings { version, ..EventSettings::default() };
        }
        if classes.contains(&b'A') {
            classes.extend(ALL_EVENT_CLASSES.bytes());
        }
        let letters = classes.into_iter().fold(0, |letters, letter| letters | bit_of(letter));
        match values.get(EVENT_NAMES) {
            Some((named_at, names)) => {
                EventSettings { letters, has_redis_names: names == b"redis", version: version.max(named_at) }
            }
            None => EventSettings { letters, has_redis_names: defaults_to_redis, version },
        }
    }

    pub(crate) fn is_enabled(self) -> bool {
        self.letters != 0
    }

    pub(crate) fn has(self, letter: u8) -> bool {
        self.letters & bit_of(letter) != 0
    }
}

fn bit_of(letter: u8) -> u128 {
    1_u128.checked_shl(letter.into()).unwrap_or(0)
}

/// Whether the applied state enables any channel.
pub(crate) fn are_events_enabled(values: &Values) -> bool {
    EventSettings::read(values, false).is_enabled()
}

/// Whether a subscription may receive notifications.
pub(super) fn may_match_events(name: &[u8], is_pattern: bool) -> bool {
    let prefix = if is_pattern { literal_prefix(name) } else { name };
    let may_match = |kind: &[u8]| prefix.starts_with(kind) || (is_pattern && kind.starts_with(prefix));
    may_match(KEYSPACE.as_bytes()) || may_match(KEYEVENT.as_bytes())
}

/// Returns the database, and the key or the event, if the channel is of this kind.
fn subject<'a>(kind: &str, topic: TopicName<'a>) -> Option<(u8, &'a [u8])> {
    let rest = topic.name.strip_prefix(kind.as_bytes()).filter(|_| !topic.is_shard)?;
    let (digits, rest) = rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
    let database = str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()).unwrap_or(u8::MAX);
    Some((database, rest.strip_prefix(b"__:")?))
}

/// Returns the permissions that decide about a name, unless the name is outside the client's space.
fn permissions_for<'a>(access: &'a Access, topic: TopicName<'_>) -> Option<&'a Permissions> {
    if access.confinement().is_none() {
        let names_other_space = is_reserved(topic.name) && TopicName::parse(&topic.stored()).space != 0;
        return (topic.space == 0 && !names_other_space).then_some(access);
    }
    // A reserved name could stand for a name of another space.
    if topic.space != access.space() || is_reserved(topic.name) {
        return None;
    }
    Some(match subject(KEYSPACE, topic).or_else(|| subject(KEYEVENT, topic)) {
        Some((database, _)) => access.in_database(database),
        None => access.at_home(),
    })
}

fn need_to_receive<'a>(topic: TopicName<'a>, payload: &'a [u8]) -> Need<'a> {
    if let Some((_, key)) = subject(KEYSPACE, topic) {
        Need::Read(key)
    } else if subject(KEYEVENT, topic).is_some() {
        Need::Read(payload)
    } else {
        Need::Read(topic.name)
    }
}

pub(super) fn may_receive(access: &Access, topic: TopicName<'_>, payload: &[u8]) -> bool {
    permissions_for(access, topic).is_some_and(|permissions| permissions.include(need_to_receive(topic, payload)))
}

pub(crate) fn may_publish(access: &Access, topic: TopicName<'_>) -> bool {
    permissions_for(access, topic).is_some_and(|permissions| permissions.include(Need::Write(topic.name)))
}

/// Any user may subscribe to notifications about many keys, and gets those about the keys that it may read.
pub(crate) fn may_subscribe(access: &Access, topic: TopicName<'_>, is_pattern: bool) -> bool {
    let need = if is_pattern {
        if topic.name.starts_with(COMMON_PREFIX) { Need::User } else { Need::ReadAll(literal_prefix(topic.name)) }
    } else if subject(KEYEVENT, topic).is_some() || (topic.name == INVALIDATIONS_CHANNEL && !topic.is_shard) {
        Need::User
    } else {
        need_to_receive(topic, &[])
    };
    permissions_for(access, topic).is_some_and(|permissions| permissions.include(need))
}
