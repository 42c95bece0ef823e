//! Computes the vote floor: the last entry that a corrupt log may have held.
//!
//! The result may be too high but is never too low, because the node may have acknowledged everything in its log.

use crate::error::Result;
use crate::raft::{EntryId, HardState};
use crate::storage::disk::Disk;
use crate::storage::files::fields::NUMBER_MAX;
use crate::storage::files::manifest::{FileState, Manifest};
use crate::storage::files::segment::{HEADER_BLOCK, Segment};
use crate::storage::files::{batch, record};
use crate::storage::recovery::scan::{check_term, header_at, open_listed};
use crate::storage::recovery::tail;

/// Returns an upper bound for the last entry that the log held.
///
/// Batch headers and markers give the exact entry. Where they are unreadable, the bound is the node's current term with
/// the last index in the manifest, or with as many entries as would fit in the file.
///
/// Fails if the hard state is older than the log, because the node then cannot know what it has promised.
pub(in crate::storage) fn last_held(
    disk: &dyn Disk,
    manifest: &Manifest,
    cluster: u128,
    node: u128,
    hard_state: &HardState,
) -> Result<EntryId> {
    let mut last = manifest.base;
    let mut unknown = 0;
    for listed in &manifest.segments {
        let seal = listed.state.in_log();
        if seal.is_none() && listed.state != FileState::Open {
            continue;
        }
        let found = open_listed(disk, listed, cluster, node).and_then(|segment| end_of(&segment, seal.is_some()));
        if let Some(seal) = seal {
            let term = match found {
                // A seal can fall inside a batch. The batch's last term is at least that of the last entry
                // before the seal.
                Ok(Some(found)) if found.index >= seal.last => found.term,
                _ => hard_state.term,
            };
            last = last.max(EntryId { term, index: seal.last });
            continue;
        }
        match found {
            Ok(None) => {}
            Ok(Some(found)) if found.index <= NUMBER_MAX => last = last.max(found),
            // No real log reaches a higher index, so such a header is corrupt too.
            Ok(Some(_)) | Err(_) => unknown += listed.length / record::HEADER_BYTES as u64,
        }
    }
    check_term(last, hard_state)?;
    // A log has no entries before the first term, so only fill is corrupt in that case.
    if unknown == 0 || hard_state.term == 0 {
        return Ok(last);
    }
    // The entries without a readable header follow the highest known index.
    let index = last_index(manifest).max(last.index).saturating_add(unknown);
    Ok(EntryId { term: hard_state.term, index: index.min(NUMBER_MAX) })
}

/// Returns the highest index in the manifest.
fn last_index(manifest: &Manifest) -> u64 {
    let ends = manifest.segments.iter().filter_map(|listed| listed.state.in_log()).map(|extent| extent.last);
    ends.fold(manifest.base.index, u64::max)
}

/// Returns the last entry of a segment according to its batch headers, or `None` if it has no batch.
///
/// Fails if another batch may have followed the last valid one, unless the manifest or a marker says where the segment
/// ends.
fn end_of(segment: &Segment, sealed: bool) -> Result<Option<EntryId>> {
    let mut at = HEADER_BLOCK;
    let mut last = None;
    loop {
        if let Some(header) = header_at(segment, at)? {
            last = Some(EntryId { term: header.last_term, index: header.last_index }).max(last);
            at = batch::align(at + batch::HEADER_BYTES + u64::from(header.body));
        } else if let Some(next) = tail::find_batch(segment, at)? {
            at = next;
        } else {
            break;
        }
    }
    if sealed {
        return Ok(last);
    }
    if let Some(marker) = tail::marker_of(segment)? {
        let last_durable = (marker.end > HEADER_BLOCK).then_some(marker.last);
        return Ok(last.max(last_durable));
    }
    tail::classify(segment, at.min(segment.length()), None)?;
    Ok(last)
}
