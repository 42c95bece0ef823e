//! Whether messages take the log or the feed. The two are not ordered with each other, so a subscription belongs to one
//! path, and a switch closes its connection.

use crate::service::replies::values::Values;
use crate::storage::files::feature::Feature;
use crate::storage::files::reserved::setting_key;
use std::sync::LazyLock;

/// The name of the cluster setting whose value `no` chooses the feed.
pub(crate) const REPLICATION_SETTING: &str = "pubsub-replication";

static SETTING_KEY: LazyLock<Box<[u8]>> = LazyLock::new(|| setting_key(REPLICATION_SETTING));

/// The path between two switches. A later one is greater. The default is the feed below feature level 3.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MessagePath {
    setting_version: u64,
    pub(crate) is_logged: bool,
}

impl MessagePath {
    /// Returns the path in the applied state.
    pub(crate) fn at_level(values: &Values, level: u32) -> MessagePath {
        if Feature::Messages.is_available_at(level) { MessagePath::by_setting(values) } else { MessagePath::default() }
    }

    /// Whether the setting was changed after the entry `index`.
    pub(crate) fn has_switched_after(self, index: u64) -> bool {
        self.setting_version > index
    }

    /// The same, if the feature level is known to allow both paths.
    pub(crate) fn by_setting(values: &Values) -> MessagePath {
        let (setting_version, value) = values.get(&SETTING_KEY).unwrap_or_default();
        MessagePath { setting_version, is_logged: value != b"no" }
    }
}

/// A log index, and the path at that index or later. A subscription begins after such a position.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StreamPosition {
    pub(crate) path: MessagePath,
    pub(crate) index: u64,
}
