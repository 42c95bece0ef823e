//! The membership as this node knows it, and proposals to change it. The latest membership in the log is in effect,
//! committed or not. The core sees only the members' numbers.

use crate::raft::{ConfigChangeError, EntryId};
use crate::replica::Replica;
use crate::storage::files::membership::{Membership, MembershipEntry};
use crate::storage::files::record::{self, Kind};
use crate::storage::log::LogSpace;
use crate::storage::log::spare::Purpose;
use std::sync::Arc;

impl<C: Clone> Replica<C> {
    /// The current membership, and the entry that introduced it.
    pub fn membership_entry(&self) -> &MembershipEntry {
        self.log.memberships().last().expect("one membership is always in effect")
    }

    /// The current membership, committed or not.
    pub fn membership(&self) -> &Arc<Membership> {
        &self.membership_entry().membership
    }

    /// The latest committed membership.
    pub fn committed_membership(&self) -> &MembershipEntry {
        self.log.membership_at(self.node.commit())
    }

    /// Appends a membership to the log, where it takes effect immediately. It may use space that is denied to clients'
    /// records, because a membership change may be the way out of a full disk.
    pub fn change_members(&mut self, membership: &Membership) -> Result<EntryId, ConfigChangeError> {
        if membership.fault().is_some() || membership.level < self.membership().level {
            return Err(ConfigChangeError::Malformed);
        }
        let mut bytes = Vec::new();
        record::encode(&mut bytes, Kind::Config, &membership.encode());
        self.node.may_change_to(&membership.config())?;
        if !self.has_space_to_lead(bytes.len()) {
            return Err(ConfigChangeError::NoRoom);
        }
        let entry = self.node.propose_config(membership.config())?;
        self.stage_proposals(bytes, entry, 1);
        self.after_core();
        Ok(entry)
    }

    /// Appends a no-op. A node that acknowledges it has a working disk.
    pub(crate) fn propose_noop(&mut self) -> Result<EntryId, ConfigChangeError> {
        let mut bytes = Vec::new();
        record::encode(&mut bytes, Kind::NoOp, &[]);
        if !self.has_space_to_lead(bytes.len()) {
            return Err(ConfigChangeError::NoRoom);
        }
        let entry = self.node.propose(1).ok_or(ConfigChangeError::NotLeading)?;
        self.stage_proposals(bytes, entry, 1);
        Ok(entry)
    }

    /// Whether the log has space for this many bytes of a leader's own records.
    pub(crate) fn has_space_to_lead(&self, bytes: usize) -> bool {
        self.log.room(bytes) == LogSpace::Yes || self.log.spare_takes(bytes, Purpose::Lead, false)
    }
}
