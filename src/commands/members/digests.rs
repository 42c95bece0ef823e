//! The digests of recent short names. An application uses the same few fields again and again, and without special
//! instructions SHA-256 takes longer than the rest of a lookup.

use ahash::RandomState;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

pub(super) const HASH_BYTES: usize = 6;
const NAME_BYTES_MAX: usize = 24;
const SLOTS: usize = 512;

struct Slot {
    /// A name, a byte 1, and zeros. So no name matches an unused slot.
    padded: [u8; NAME_BYTES_MAX + 1],
    hash: [u8; HASH_BYTES],
}

static RECENT: [Mutex<Slot>; SLOTS] =
    [const { Mutex::new(Slot { padded: [0; NAME_BYTES_MAX + 1], hash: [0; HASH_BYTES] }) }; SLOTS];

/// Returns the first bytes of the name's SHA-256. It never waits for another thread.
pub(super) fn hash_of_name(name: &[u8]) -> [u8; HASH_BYTES] {
    let compute = || *Sha256::digest(name).first_chunk::<HASH_BYTES>().expect("a digest is longer");
    if name.len() > NAME_BYTES_MAX {
        return compute();
    }
    let mut padded = [0; NAME_BYTES_MAX + 1];
    padded[..name.len()].copy_from_slice(name);
    padded[name.len()] = 1;
    let number = RandomState::with_seeds(1, 2, 3, 4).hash_one(name) as usize % SLOTS;
    let Some(mut slot) = RECENT[number].try_lock() else { return compute() };
    if slot.padded != padded {
        *slot = Slot { padded, hash: compute() };
    }
    slot.hash
}
