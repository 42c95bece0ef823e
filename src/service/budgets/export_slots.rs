//! Who may open an export. No user can keep an admin, or every other user, from exporting.

use crate::service::fault::Fault;
use crate::service::limits::{EXPORTS_MAX, USER_EXPORTS_MAX};
use parking_lot::Mutex;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Exporter {
    Admin,
    User(String),
}

/// The owners of a node's open exports.
#[derive(Debug, Default)]
pub(crate) struct ExportSlots(Mutex<Vec<Exporter>>);

/// Counts as an open export until it is dropped.
#[derive(Debug)]
pub(crate) struct ExportSlot {
    slots: Arc<ExportSlots>,
    owner: Exporter,
}

impl ExportSlots {
    pub(crate) fn take(self: &Arc<Self>, owner: Exporter) -> Result<ExportSlot, Fault> {
        let mut owners = self.0.lock();
        let of_admins = owners.iter().filter(|other| **other == Exporter::Admin).count();
        let of_users = owners.len() - of_admins;
        let (open, limit) = match owner {
            Exporter::Admin => (of_admins, EXPORTS_MAX),
            Exporter::User(_) if owners.contains(&owner) => (of_users, EXPORTS_MAX),
            Exporter::User(_) => (of_users, USER_EXPORTS_MAX),
        };
        if open >= limit {
            return Err(Fault::overload(format!(
                "this node has as many open exports as it serves at a time ({open}); end one, or try again later"
            )));
        }
        owners.push(owner.clone());
        Ok(ExportSlot { slots: Arc::clone(self), owner })
    }
}

impl Drop for ExportSlot {
    fn drop(&mut self) {
        let mut owners = self.slots.0.lock();
        if let Some(position) = owners.iter().position(|owner| *owner == self.owner) {
            owners.swap_remove(position);
        }
    }
}

#[cfg(test)]
mod tests;
