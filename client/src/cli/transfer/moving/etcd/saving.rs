//! Writes the target's keys to the undo file.

use super::link::{Link, stamp};
use super::writer::Writer;
use crate::cli::exit::Exit;
use crate::cli::transfer::etcd::messages::{KeyValue, RangeRequest};
use crate::cli::transfer::etcd::pages::{Pages, prefix_range};
use crate::cli::transfer::moving::mover::Setback;
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::undo::{PageSaver, Undo};
use crate::cli::transfer::record::{Contents, Record};
use crate::cli::transfer::sink::Sink;
use crate::cli::transfer::stop::Stop;
use std::collections::{BTreeMap, BTreeSet};

/// So many keys are read together from the cluster's client port.
const NAMES_PER_STEP: usize = 1_000;

pub(super) fn save(writer: &mut Writer, prefix: &[u8], undo: &mut Undo, progress: &Progress) -> Result<(), Setback> {
    let Writer { link, ledger, .. } = writer;
    progress.begin("saving the target's keys", Some(link.count(prefix)?));
    let mut pages = Pages::new(RangeRequest { keys_only: link.client_port.is_some(), ..prefix_range(prefix) });
    while let Some(page) = link.next_page(&mut pages)? {
        progress.advance(page.len())?;
        let stamps = page.iter().map(|pair| (pair.key.clone(), stamp(pair))).collect();
        let mut saver = PageSaver::new(undo, ledger, progress, 0, stamps);
        saver.leased = page.iter().filter(|pair| pair.lease != 0).map(|pair| pair.key.clone()).collect();
        // The etcd API of ApexKV shows no TTLs, and collections as empty values.
        let Some(client_port) = &mut link.client_port else {
            save_pairs(link, page, &mut saver)?;
            continue;
        };
        for names in saver.unsaved_names().chunks(NAMES_PER_STEP) {
            match client_port.read_keys(0, names.to_vec(), &mut saver) {
                Err(stop) if stop.exit == Exit::Unavailable => return Err(Setback::NewPass(stop.message)),
                result => result?,
            }
        }
    }
    if link.is_apexkv && link.client_port.is_none() && !ledger.is_empty() {
        undo.note_gap("collections and TTLs, if there are any", "the etcd API of an ApexKV does not show them");
    }
    Ok(())
}

fn save_pairs(link: &mut Link, pairs: Vec<KeyValue>, saver: &mut PageSaver<'_>) -> Result<(), Stop> {
    let ids = Vec::from_iter(BTreeSet::from_iter(pairs.iter().map(|pair| pair.lease).filter(|id| *id != 0)));
    let times = BTreeMap::from_iter(ids.iter().copied().zip(link.lease_times(&ids)?));
    for KeyValue { key, value, lease, .. } in pairs {
        let seconds = times.get(&lease).map(|times| times.ttl.min(times.granted_ttl).max(1).unsigned_abs());
        let ttl_ms = seconds.map(|seconds| seconds.saturating_mul(1000));
        saver.store(Record {
            database: 0,
            key,
            ttl_ms,
            is_first: true,
            is_last: true,
            contents: Contents::String(value),
        })?;
    }
    Ok(())
}
