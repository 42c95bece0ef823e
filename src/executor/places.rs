//! A command that waits for one busy key after the other keeps its *place* for all keys that it names or has met.
//! Commands without an earlier place wait for those keys, so the command runs once the entries in flight are applied.
//! The earliest place waits for no other, so there is no deadlock.

use crate::keyspace::cells::Key;
use ahash::RandomState;
use std::collections::{BTreeMap, HashMap};

/// A place holds no further keys.
pub(super) const PLACE_KEYS_MAX: usize = 256;

struct Place {
    /// Earlier places have lower tickets.
    ticket: u64,
    keys: Vec<Key>,
    /// The clients that wait for one of the keys, in order.
    followers: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Places {
    by_client: BTreeMap<u64, Place>,
    /// The client with the earliest place for each key.
    holders: HashMap<Key, u64, RandomState>,
    last_ticket: u64,
}

impl Places {
    /// Returns the key and its holder, if `client` must wait for that holder.
    pub(super) fn earlier_holder(&self, key: &[u8], client: u64) -> Option<(&Key, u64)> {
        let (key, holder) = self.holders.get_key_value(key)?;
        let ticket_of = |client| self.by_client.get(&client).map_or(u64::MAX, |place| place.ticket);
        (ticket_of(*holder) < ticket_of(client)).then_some((key, *holder))
    }

    /// Gives the client a place unless it has one, and adds the keys that no earlier place holds.
    pub(super) fn keep(&mut self, client: u64, keys: Vec<Key>) {
        self.last_ticket += 1;
        let new = Place { ticket: self.last_ticket, keys: Vec::new(), followers: Vec::new() };
        self.by_client.entry(client).or_insert(new);
        for key in keys {
            let is_free = self.earlier_holder(&key, client).is_none() && self.holders.get(&key) != Some(&client);
            let place = self.by_client.get_mut(&client).expect("it has a place");
            if is_free && place.keys.len() < PLACE_KEYS_MAX {
                self.holders.insert(Key::clone(&key), client);
                place.keys.push(key);
            }
        }
    }

    /// Lets `client` wait until the place that holds `key` is left. Returns false if no earlier place holds the key.
    pub(super) fn follow(&mut self, key: &[u8], client: u64) -> bool {
        let Some((_, holder)) = self.earlier_holder(key, client) else { return false };
        self.by_client.get_mut(&holder).expect("a holder has a place").followers.push(client);
        true
    }

    /// Ends the client's place, if it has one. Returns the clients that have waited for that, in order.
    pub(super) fn leave(&mut self, client: u64) -> Vec<u64> {
        let Some(place) = self.by_client.remove(&client) else { return Vec::new() };
        for key in &place.keys {
            if self.holders.get(key) == Some(&client) {
                self.holders.remove(key);
            }
        }
        place.followers
    }

    pub(super) fn clients(&self) -> impl Iterator<Item = u64> {
        self.by_client.keys().copied()
    }
}
