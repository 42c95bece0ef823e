//! Repair of a corrupt directory. Whatever its segments contain, other nodes can request the rest of its log, and it
//! can accept the missing records. Nothing panics, only records of the requested entry are served, and a completed log
//! either opens or is refused.

use std::sync::Arc;

use apexkv::storage::Options;
use apexkv::storage::disk::simulated::SimulatedDisk;
use apexkv::storage::files::record;
use apexkv::storage::recovery::directory::Directory;
use apexkv::storage::repair::OpenOutcome;
use apexkv::storage::repair::{CorruptLog, EntryRequest, EntryResponse};

use super::directory::{self, ID, LAST, SEGMENT_BYTES};

/// Covers the terms of the valid directory, and some beyond them.
const TERMS: u64 = 6;

fn attempt(disk: &SimulatedDisk) -> Option<OpenOutcome> {
    let directory = Directory::open(disk.boot(), ID).ok()?;
    directory.open_log(&Options { segment_bytes: SEGMENT_BYTES as u64, reserve_bytes: 0 }).ok()
}

/// Inspects a copy of a directory, and repairs it from the valid one as far as possible.
pub(crate) fn repair(disk: &Arc<SimulatedDisk>) {
    let copy = SimulatedDisk::new(0);
    copy.restore(disk.snapshot());
    let Some(OpenOutcome::Damaged(mut corrupt)) = attempt(&copy) else { return };
    request_everything(&corrupt);
    let records = valid_records();
    for wanted in corrupt.wanted() {
        assert!(wanted.first <= wanted.last && !wanted.terms.is_empty(), "{wanted:?}");
        let held = records.iter().filter(|(index, _)| (wanted.first..=wanted.last).contains(index));
        let bytes: Vec<u8> = held.flat_map(|(_, bytes)| bytes.clone()).collect();
        // This fails where the directory claims to hold different entries.
        let _ = corrupt.take(&wanted, &bytes);
    }
    request_everything(&corrupt);
    if corrupt.is_complete()
        && let Ok(OpenOutcome::Opened(opened)) = corrupt.repair()
    {
        let last = opened.log.last();
        assert!(opened.commit <= last.index && last.term <= opened.hard_state.term, "{} of {last}", opened.commit);
    }
}

fn request_everything(corrupt: &CorruptLog) {
    let end = LAST.index + 3;
    for (first, term) in (1..=end).flat_map(|first| (1..TERMS).map(move |term| (first, term))) {
        let commit = if term % 2 == 0 { end } else { 0 };
        match corrupt.look(&EntryRequest { first, last: end, terms: vec![term], commit }).expect("the disk answers") {
            EntryResponse::Records(records) => {
                let (record, _) = record::parse(&records).expect("only whole records are given");
                assert_eq!(record.id.index, first, "where term {term} proves it");
            }
            EntryResponse::Missing { through, .. } => {
                assert!((first..=end).contains(&through), "{through} for {first}..={end}")
            }
        }
    }
}

/// Returns the records of the valid directory, by index.
fn valid_records() -> Vec<(u64, Vec<u8>)> {
    let Some(OpenOutcome::Opened(opened)) = attempt(&directory::disk()) else { panic!("it is valid") };
    let mut bytes = Vec::new();
    for slice in opened.log.pieces(opened.log.first(), LAST.index + 1 - opened.log.first()) {
        slice.write_to(&mut bytes).expect("it is valid");
    }
    let (mut rest, mut records) = (&bytes[..], Vec::new());
    while let Ok((record, length)) = record::parse(rest) {
        records.push((record.id.index, rest[..length].to_vec()));
        rest = &rest[length..];
    }
    records
}
