//! Finds the types and sizes of keys before they are read.

use super::server::Server;
use crate::cli::transfer::record::{Bytes, Kind};
use crate::cli::transfer::resp::{Reply, encode};
use crate::cli::transfer::stop::Stop;

/// How many values of unknown size are requested together.
pub(super) const UNMEASURED_COUNT: usize = 16;
/// What an element may need in a reply beyond its memory, where numbers are binary.
const ELEMENT_OVERHEAD: usize = 32;

/// A key of the source.
#[derive(Default)]
pub(super) struct SizedKey {
    pub(super) name: Bytes,
    /// `None` for a string.
    pub(super) kind: Option<Kind>,
    /// The bytes of a string, or the elements of a collection.
    pub(super) length: Option<usize>,
    /// The size of a reply with all of it; `None` if it is too long to be measured, or cannot be.
    pub(super) bytes: Option<usize>,
}

/// Cuts items into groups that weigh at most `limit`, or have one item.
pub(in crate::cli::transfer) fn groups<T>(
    items: impl IntoIterator<Item = T>,
    limit: usize,
    weigh: impl Fn(&T) -> usize,
) -> Vec<Vec<T>> {
    let mut groups: Vec<Vec<T>> = Vec::new();
    let mut room = 0;
    for item in items {
        let weight = weigh(&item);
        match groups.last_mut() {
            Some(group) if weight <= room => group.push(item),
            _ => {
                groups.push(vec![item]);
                room = limit;
            }
        }
        room = room.saturating_sub(weight);
    }
    groups
}

pub(super) fn size(reply: &Reply) -> Option<usize> {
    usize::try_from(reply.int()?).ok()
}

/// Leaves out the keys that have vanished.
pub(super) fn measure(server: &mut Server<'_>, names: Vec<Bytes>) -> Result<Vec<SizedKey>, Stop> {
    let mut commands = Vec::new();
    for name in &names {
        encode(&mut commands, &[b"TYPE", name]);
    }
    server.send(&commands)?;
    let mut keys = Vec::new();
    let mut unknown = Vec::new();
    for name in names {
        let type_name = server.receive()?;
        let key = SizedKey { name, kind: type_name.text().and_then(Kind::named), ..SizedKey::default() };
        if key.kind.is_some() || type_name.text() == Some("string") {
            keys.push(key);
        } else if type_name.text() != Some("none") {
            unknown.push(key);
        }
    }
    read_lengths(server, &mut keys)?;
    // The source visits each element to measure it, and serves nobody else meanwhile.
    let elements_max = server.piece_bytes / ELEMENT_OVERHEAD;
    let is_short = |key: &&mut SizedKey| key.kind.is_some() && key.length.is_some_and(|length| length <= elements_max);
    for group in groups(keys.iter_mut().filter(is_short), elements_max, |key| key.length.unwrap_or(0)) {
        read_memory(server, group)?;
    }
    keys.append(&mut unknown);
    Ok(keys)
}

/// The command that returns the length of a collection, or of a string.
pub(in crate::cli::transfer) fn length_command(kind: Option<Kind>) -> &'static [u8] {
    match kind {
        None => b"STRLEN",
        Some(Kind::Hash) => b"HLEN",
        Some(Kind::List) => b"LLEN",
        Some(Kind::Set) => b"SCARD",
        Some(Kind::SortedSet) => b"ZCARD",
        Some(Kind::Stream) => b"XLEN",
    }
}

fn read_lengths(server: &mut Server<'_>, keys: &mut [SizedKey]) -> Result<(), Stop> {
    let mut commands = Vec::new();
    for key in &*keys {
        encode(&mut commands, &[length_command(key.kind), &key.name]);
    }
    server.send(&commands)?;
    for key in keys {
        key.length = size(&server.receive()?);
        if key.kind.is_none() {
            key.bytes = key.length.or(Some(server.piece_bytes / UNMEASURED_COUNT));
        }
    }
    Ok(())
}

fn read_memory(server: &mut Server<'_>, collections: Vec<&mut SizedKey>) -> Result<(), Stop> {
    let mut commands = Vec::new();
    for key in &collections {
        // By default, Redis extrapolates from five elements.
        encode(&mut commands, &[b"MEMORY", b"USAGE", &key.name, b"SAMPLES", b"0"]);
    }
    server.send(&commands)?;
    for key in collections {
        let length = key.length.unwrap_or(0);
        key.bytes = Some(match size(&server.receive()?) {
            Some(memory) if memory > length => memory.saturating_add(length * ELEMENT_OVERHEAD),
            _ => length.saturating_mul(server.piece_bytes / UNMEASURED_COUNT),
        });
    }
    Ok(())
}
