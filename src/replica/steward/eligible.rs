//! The nodes that may join, or replace a silent member, without an operator's command. The peer port decides that from their certificates.

use crate::replica::steward::view::Applicant;
use parking_lot::Mutex;

/// Shared between the peer port and the membership controller. It is an allowlist, so a node that has not been checked yet waits.
#[derive(Debug, Default)]
pub(crate) struct Eligible(Mutex<Vec<Applicant>>);

impl Eligible {
    pub(crate) fn set(&self, applicants: Vec<Applicant>) {
        *self.0.lock() = applicants;
    }

    pub(crate) fn contains(&self, applicant: &Applicant) -> bool {
        self.0.lock().contains(applicant)
    }
}
