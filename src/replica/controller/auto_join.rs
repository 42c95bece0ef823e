//! The nodes that may join, or replace a silent member, without an operator's command. The peer port decides that from
//! their certificates.

use crate::replica::controller::view::JoinRequest;
use parking_lot::Mutex;

/// Shared between the peer port and the membership controller. It is an allowlist, so a node that has not been checked
/// yet waits.
#[derive(Debug, Default)]
pub(crate) struct AutoJoinList(Mutex<Vec<JoinRequest>>);

impl AutoJoinList {
    pub(crate) fn set(&self, requests: Vec<JoinRequest>) {
        *self.0.lock() = requests;
    }

    pub(crate) fn contains(&self, request: &JoinRequest) -> bool {
        self.0.lock().contains(request)
    }
}
