//! Where the other members can be reached.

use crate::peers::wire::handshake::Hello;
use crate::raft::NodeId;
use crate::storage::files::membership::Member;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The peer address that each member advertised in its last handshake.
#[derive(Debug, Default)]
pub(crate) struct Addresses(Mutex<BTreeMap<NodeId, String>>);

impl Addresses {
    /// Stores the address that a member advertises.
    pub(crate) fn learn(&self, peer: NodeId, hello: &Hello) {
        self.0.lock().insert(peer, hello.reached_at().to_owned());
    }

    /// Returns all advertised addresses.
    pub(crate) fn advertised(&self) -> BTreeMap<NodeId, String> {
        self.0.lock().clone()
    }

    /// Returns the addresses to try for a member, in order: the one that it advertised, the one in the membership, and
    /// its id. A `--dial` override replaces all of them.
    pub(crate) fn of(&self, member: &Member, dial: &BTreeMap<String, String>) -> Vec<String> {
        if let Some(address) = dial.get(&member.id) {
            return vec![address.clone()];
        }
        let mut addresses = Vec::new();
        if let Some(advertised) = self.0.lock().get(&member.number) {
            addresses.push(advertised.clone());
        }
        for address in [&member.address, &member.id] {
            if !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses
    }
}
