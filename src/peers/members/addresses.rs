//! Where the other members can be reached.

use crate::peers::wire::handshake::Hello;
use crate::raft::NodeId;
use crate::storage::files::membership::Member;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The peer address that each member's confirmed process advertised in its last handshake.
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

    /// Returns the [`candidates`] for a member.
    pub(crate) fn of(&self, member: &Member, dial: &BTreeMap<String, String>, claimed: Option<&str>) -> Vec<String> {
        candidates(member, dial, self.0.lock().get(&member.number).map(String::as_str), claimed)
    }
}

/// Returns the addresses to try for a member, in order: the one that its confirmed process has `advertised`, the one in
/// the membership, its id, and the one that an unconfirmed process has `claimed`. `--dial` overrides them all.
pub(crate) fn candidates(
    member: &Member,
    dial: &BTreeMap<String, String>,
    advertised: Option<&str>,
    claimed: Option<&str>,
) -> Vec<String> {
    if let Some(address) = dial.get(&member.id) {
        return vec![address.clone()];
    }
    let all = [advertised, Some(member.address.as_str()), Some(member.id.as_str()), claimed];
    let mut addresses = Vec::new();
    for address in all.into_iter().flatten().map(str::to_owned) {
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    addresses
}
