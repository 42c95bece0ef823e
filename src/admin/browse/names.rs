//! How the page refers to a key. A short name is its escaped text. A long one would not fit into a URL, so it is its
//! start, then [`CUT`], and `RANK.LENGTH.DIGEST`. The rank counts the readable keys with that start, and only says
//! where to search.

use crate::admin::browse::scope::Scope;
use crate::admin::browse::text::{CUT, escape, unescape, whole_characters};
use crate::service::limits::{BROWSE_NAME_BYTES_MAX, BROWSE_NEIGHBOURS_MAX};
use apexkv_client::text::hex;
use sha2::{Digest, Sha256};

/// Whether a byte ends the name of a folder.
pub(super) fn is_separator(byte: &u8) -> bool {
    matches!(byte, b':' | b'/')
}

/// Returns `LENGTH.DIGEST`.
fn fingerprint(name: &[u8]) -> String {
    format!("{}.{}", name.len(), hex(&Sha256::digest(name)[..12]))
}

/// Returns the reference to a key in `keys`.
pub(super) fn reference(keys: &Scope<'_>, name: &[u8]) -> String {
    if name.len() <= BROWSE_NAME_BYTES_MAX {
        return escape(name);
    }
    let start = whole_characters(&name[..BROWSE_NAME_BYTES_MAX]);
    format!("{}{CUT}{}.{}", escape(start), keys.with_prefix(start).before(name).count(), fingerprint(name))
}

/// Returns the name that a reference stands for. If it is a long one that `keys` does not have, the error is a name
/// close to it.
pub(super) fn resolve(keys: &Scope<'_>, reference: &str) -> Result<Vec<u8>, Vec<u8>> {
    let (start, rest) = unescape(reference);
    let Some(rest) = rest else { return Ok(start) };
    let Some((rank, wanted)) = rest.split_once('.') else { return Err(start) };
    let Ok(rank) = rank.parse::<u64>() else { return Err(start) };
    let alike = keys.with_prefix(&start);
    let near = (1..=BROWSE_NEIGHBOURS_MAX)
        .flat_map(|distance| [rank.checked_sub(distance), rank.checked_add(distance)])
        .flatten();
    let mut candidates = [rank].into_iter().chain(near).filter_map(|rank| alike.nth(rank));
    let found = candidates
        .find(|found| wanted.starts_with(&format!("{}.", found.name.len())) && fingerprint(&found.name) == wanted);
    match found {
        Some(found) => Ok(found.name),
        None => Err(alike.nth(rank).map_or(start, |found| found.name)),
    }
}
