//! Admission control: accept, reject or evict near the connection limit. Pure: the caller counts and closes
//! connections.

use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

/// Slots reserved for loopback clients, so that an operator can always connect. At most half of a port's slots are
/// reserved.
const LOCAL_SLOTS: usize = 8;
/// The error for a Redis connection over the limit of a node or a proxy.
pub(crate) const NO_SLOT: &[u8] = b"-ERR max number of clients reached\r\n";

/// The connection limit of a port.
#[derive(Debug)]
pub(crate) struct SlotPolicy<'a> {
    pub(crate) slots: usize,
    /// Minimum idle time before a connection can be evicted.
    pub(crate) idle_min: Duration,
    /// Addresses of the cluster's members, which may use more than half of the slots.
    pub(crate) members: &'a [IpAddr],
}

/// A connection that occupies a slot.
#[derive(Debug)]
pub(crate) struct OccupiedSlot {
    pub(crate) number: u64,
    pub(crate) address: IpAddr,
    /// How long the connection has been idle; `None` if it is not.
    pub(crate) idle: Option<Duration>,
    /// For a slow subscriber that must yield to a new connection: the bytes of its unread messages. Otherwise 0.
    pub(crate) unread_bytes: usize,
}

/// Returns the address without the part that a machine can choose freely: the lower 64 bits of an IPv6 address.
pub(crate) fn machine_of(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
    }
}

/// Returns the index of the connection to evict on a port that admits every new one: the oldest connection of the
/// machine that has the most. A flood from one machine thus evicts only its own connections.
pub(crate) fn eviction_victim(addresses: &[Option<IpAddr>]) -> usize {
    let machine = |index: &usize| addresses[*index].map(machine_of);
    let count = |index: &usize| (0..addresses.len()).filter(|other| machine(other) == machine(index)).count();
    (0..addresses.len()).rev().max_by_key(count).unwrap_or(0)
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SlotDecision {
    Admit,
    /// Admit, and evict the connection with this number.
    Evict(u64),
    Refuse,
}

impl SlotPolicy<'_> {
    /// Whether so few slots are in use that every connection is admitted.
    pub(crate) fn has_plenty(&self, taken: usize) -> bool {
        taken < self.slots - self.slots / 4
    }

    /// Decides about a new connection from `address`. When all slots are in use, the longest-idle connection is
    /// evicted, or else the subscriber that is furthest behind. A machine that already has half of the slots can evict
    /// only its own connections.
    pub(crate) fn decide(&self, address: IpAddr, taken: &[OccupiedSlot]) -> SlotDecision {
        if self.has_plenty(taken.len()) {
            return SlotDecision::Admit;
        }
        let is_local = address.is_loopback();
        let is_same_machine = |other: &OccupiedSlot| machine_of(other.address) == machine_of(address);
        let of_this_machine = || taken.iter().filter(|other| is_same_machine(other)).count();
        let remote = || taken.iter().filter(|other| !other.address.is_loopback()).count();
        let has_half = !is_local && !self.members.contains(&address) && of_this_machine() >= (self.slots / 2).max(1);
        let reserved = LOCAL_SLOTS.min(self.slots / 2);
        let only_reserved_left = !is_local && remote() + reserved >= self.slots;
        if taken.len() < self.slots && !has_half && !only_reserved_left {
            return SlotDecision::Admit;
        }
        let is_evictable = |other: &&OccupiedSlot| {
            let is_of_other_machine = has_half && !is_same_machine(other);
            let is_reserved = only_reserved_left && other.address.is_loopback();
            !is_of_other_machine && !is_reserved
        };
        let idle =
            taken.iter().filter(is_evictable).filter(|other| other.idle.is_some_and(|idle| idle >= self.idle_min));
        let behind = taken.iter().filter(is_evictable).filter(|other| other.unread_bytes > 0);
        let evicted = idle.max_by_key(|other| other.idle).or_else(|| behind.max_by_key(|other| other.unread_bytes));
        evicted.map_or(SlotDecision::Refuse, |evicted| SlotDecision::Evict(evicted.number))
    }
}

#[cfg(test)]
mod tests;
