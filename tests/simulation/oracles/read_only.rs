//! While the cluster is read-only, keys and leases only expire, whichever node leads.

use apexkv::storage::files::reserved::{LEASES, READ_ONLY, split_database};

use crate::simulation::oracles::Oracle;

impl Oracle {
    /// Checks a committed entry, which has `expired` these versions of keys.
    pub(super) fn check_read_only(&self, index: u64, expired: &[(Vec<u8>, u64)]) {
        if self.model.version_at(READ_ONLY, index - 1) == 0 {
            return;
        }
        for (key, _) in self.model.changes(index) {
            let is_data = split_database(key).is_some() || key.starts_with(LEASES);
            let has_expired =
                expired.iter().any(|(other, version)| other == key && self.model.value(key, *version).1 > 0);
            assert!(!is_data || has_expired, "entry {index} changes {} in a read-only cluster", key.escape_ascii());
        }
    }
}
