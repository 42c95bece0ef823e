//! Cluster settings. They are stored under reserved keys, so all nodes have them, and they survive restarts and
//! restores. **A new setting is one [`ClusterSetting`] and one row of [`ALL`].** Admins change them with CONFIG SET.
//! `src/config/foreign.rs` lists the names too, to explain why the config file cannot have them.

use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::WRITE;
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::eviction;
use crate::service::fault::Fault;
use crate::service::pubsub::REPLICATION_SETTING;
use crate::service::pubsub::keyspace::{ALL_EVENT_CLASSES, EVENTS_SETTING};
use crate::service::replies::reply::{PENDING_VERSION, Reply};
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::service::users::audit::Act;
use crate::storage::files::feature::Feature;
use crate::storage::files::reserved::setting_key;
use apexkv_client::user::Need;
use std::borrow::Cow;
use std::sync::atomic::Ordering::Relaxed;

pub(crate) struct ClusterSetting {
    pub(crate) name: &'static str,
    default: &'static str,
    /// Returns the form in which a value is stored and shown, or why it is invalid.
    normalize: fn(&[u8]) -> Result<String, &'static str>,
    /// A change needs this feature.
    needs: Feature,
}

/// Whether BLPOP and BRPOP deliver at least once; see `src/commands/receipts.rs`.
pub(crate) static POP_REDELIVERY: ClusterSetting =
    ClusterSetting { name: "pop-redelivery", default: "no", normalize: yes_or_no, needs: Feature::Settings };

/// Which keyspace notifications are published, in Redis's letters; see `src/service/pubsub/events.rs`.
static KEYSPACE_EVENTS: ClusterSetting =
    ClusterSetting { name: EVENTS_SETTING, default: "", normalize: event_classes, needs: Feature::Settings };

/// Whether notifications have the names of Redis, or those of releases up to 0.3.0.
static EVENT_NAMES: ClusterSetting = ClusterSetting {
    name: "keyspace-event-names",
    default: "types",
    normalize: event_names,
    needs: Feature::EventLists,
};

/// Whether messages travel in the log; see `src/service/pubsub/path.rs`.
static PUBSUB_REPLICATION: ClusterSetting =
    ClusterSetting { name: REPLICATION_SETTING, default: "yes", normalize: yes_or_no, needs: Feature::Settings };

/// Whether only admins may run FLUSHALL and FLUSHDB.
pub(super) static FLUSH_REQUIRES_ADMIN: ClusterSetting =
    ClusterSetting { name: "flush-requires-admin", default: "no", normalize: yes_or_no, needs: Feature::Settings };

/// Whether clients' writes are refused; see `src/replica/handlers/read_only.rs`.
pub(crate) static READ_ONLY: ClusterSetting =
    ClusterSetting { name: "read-only", default: "no", normalize: yes_or_no, needs: Feature::ReadOnly };

/// Whether cache entries are evicted, and under which prefixes; see `src/replica/eviction.rs`.
pub(crate) static EVICTION_POLICY: ClusterSetting = ClusterSetting {
    name: eviction::POLICY,
    default: eviction::NO_EVICTION,
    normalize: eviction::normalize_policy,
    needs: Feature::Eviction,
};
static EVICTION_PREFIXES: ClusterSetting = ClusterSetting {
    name: eviction::PREFIXES,
    default: "",
    normalize: eviction::normalize_prefixes,
    needs: Feature::Eviction,
};

pub(crate) static ALL: &[&ClusterSetting] = &[
    &EVICTION_POLICY,
    &EVICTION_PREFIXES,
    &FLUSH_REQUIRES_ADMIN,
    &EVENT_NAMES,
    &KEYSPACE_EVENTS,
    &POP_REDELIVERY,
    &PUBSUB_REPLICATION,
    &READ_ONLY,
];

/// `CONFIG SET name value [name value …]` on the leader, for cluster settings only. If it changes any, it replies with
/// its log index.
pub(crate) static SET: Command = Command::new("config", -4, KeySpec::None, WRITE, set);

/// Looks up a setting by name, ignoring case.
pub(crate) fn find(name: &[u8]) -> Option<&'static ClusterSetting> {
    ALL.iter().copied().find(|setting| setting.name.as_bytes().eq_ignore_ascii_case(name))
}

impl ClusterSetting {
    /// Returns the value in this node's applied state, which may lag behind the leader's. Costs one lookup. A corrupt
    /// value is reported, and counts as the default.
    pub(crate) fn applied(&self, values: Option<&Values>, shared: &SharedState) -> Cow<'static, str> {
        match values.and_then(|values| self.stored(values)) {
            Some(value) => Cow::Owned(value),
            None => Cow::Borrowed(self.default_in(shared)),
        }
    }

    /// Returns the value as a part of a transaction.
    pub(super) fn read(&self, txn: &mut Txn<'_>) -> Result<Vec<u8>, Stop> {
        let system = &mut txn.as_system();
        let key = setting_key(self.name);
        match system.get(&key)? {
            Some(entry) => system.value(&key, &entry),
            None => Ok(self.default_in(system.shared).into()),
        }
    }

    fn default_in(&self, shared: &SharedState) -> &'static str {
        if self.name == EVENT_NAMES.name && shared.defaults_to_redis_events.load(Relaxed) {
            "redis"
        } else {
            self.default
        }
    }

    fn stored(&self, values: &Values) -> Option<String> {
        let (_, value) = values.get(&setting_key(self.name))?;
        String::from_utf8(value).ok()
    }

    /// Validates a value, and returns it in its normal form.
    pub(crate) fn normalize(&self, value: &[u8]) -> Result<String, Fault> {
        (self.normalize)(value).map_err(|reason| set_failed(self.name, reason))
    }
}

/// Returns Redis's error for a setting that cannot take a value.
pub(crate) fn set_failed(name: &str, reason: &str) -> Fault {
    format!("CONFIG SET failed (possibly related to argument '{name}') - {reason}").into()
}

pub(crate) fn unknown_setting(name: &str) -> Fault {
    format!("Unknown option or number of arguments for CONFIG SET - '{name}'").into()
}

fn one_of(words: [&str; 2], value: &[u8]) -> Option<String> {
    words.into_iter().find(|word| word.as_bytes().eq_ignore_ascii_case(value)).map(str::to_owned)
}

fn yes_or_no(value: &[u8]) -> Result<String, &'static str> {
    match value.to_ascii_lowercase().as_slice() {
        b"yes" | b"on" | b"true" => Ok("yes".to_owned()),
        b"no" | b"off" | b"false" => Ok("no".to_owned()),
        _ => Err("argument must be 'yes' or 'no'"),
    }
}

fn event_names(value: &[u8]) -> Result<String, &'static str> {
    one_of(["redis", "types"], value).ok_or("argument must be 'redis' or 'types'")
}

fn event_classes(value: &[u8]) -> Result<String, &'static str> {
    if !value.iter().all(|letter| b"Ag$lshzxeKEtmdn".contains(letter)) {
        return Err("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
    }
    let among =
        |letters: &str| letters.bytes().filter(|letter| value.contains(letter)).map(char::from).collect::<String>();
    let has_all = value.contains(&b'A') || among(ALL_EVENT_CLASSES) == ALL_EVENT_CLASSES;
    let classes = if has_all { "A".to_owned() } else { among(ALL_EVENT_CLASSES) + &among("n") };
    Ok(classes + &among("KEm"))
}

/// Names the command after which a library that sets this value at its start gets no error.
fn needs_admin(setting: &ClusterSetting, value: &[u8]) -> Fault {
    let is_word = !value.is_empty() && value.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'-');
    let value = if is_word { String::from_utf8_lossy(value) } else { Cow::from("VALUE") };
    let name = setting.name;
    Fault::coded(format!(
        "NOPERM only admins may change this setting; ask one to run `apexkv-client config {name} {value}`"
    ))
}

/// Any user may set the value that a setting already has, at any feature level: many libraries do that when they
/// connect.
fn set<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    txn.require(Need::User)?;
    let mut changes = Vec::new();
    let mut rest = OptionReader::new(args, 2);
    while rest.remaining() >= 2 {
        let name = rest.value()?;
        let setting = find(name).ok_or_else(|| unknown_setting(&rest.last_text()))?;
        let value = setting.normalize(rest.value()?)?.into_bytes();
        if setting.read(txn)? != value {
            changes.push((setting, value));
        }
    }
    let Some((first, value)) = changes.first() else { return Ok(Reply::OK) };
    let admin = &mut txn.as_admin().map_err(|_| needs_admin(first, value))?;
    for (setting, _) in &changes {
        admin.require_feature(setting.needs)?;
    }
    for (setting, value) in changes {
        admin.audit(Act::Config, [setting.name.as_bytes(), b" ", &value].concat());
        let key = setting_key(setting.name);
        if setting.name == READ_ONLY.name && value == setting.default.as_bytes() {
            admin.remove(&key)?;
        } else {
            admin.put(&key, value, 0)?;
        }
    }
    Ok(Reply::Version(PENDING_VERSION))
}
