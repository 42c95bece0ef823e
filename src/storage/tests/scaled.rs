//! A node whose tiny files each count as many, so that a few megabytes meet the limits of a large store.

use super::*;
use crate::storage::disk::simulated::CrashPolicy;
use crate::storage::files::sizing::Sizing;
use crate::storage::log::jobs::{MergeJob, Merged};

pub(super) struct ScaledNode {
    pub(super) engine: Engine,
    pub(super) device: Arc<SimulatedDisk>,
    pub(super) model: Contents,
    /// The bytes that merges and passes have read and written.
    pub(super) merged_bytes: u64,
}

pub(super) fn scaled(file_weight: usize) -> Sizing {
    Sizing { file_weight, has_fixed_reserve: false, has_fixed_segments: true, ..Sizing::UNLIMITED }
}

/// The seeds of a random test.
#[expect(clippy::print_stdout, reason = "a failure must show its seed")]
pub(super) fn seeds(usual: u64, thorough: u64) -> impl Iterator<Item = u64> {
    let first = apexkv_kit::seed();
    let count = apexkv_kit::setting("APEXKV_SEEDS").unwrap_or(apexkv_kit::rounds(usual, thorough));
    let count = if apexkv_kit::fixed_seed().is_some() { 1 } else { count };
    (0..count).map(move |number| first.wrapping_add(number)).inspect(|seed| println!("APEXKV_SEED={seed}"))
}

impl ScaledNode {
    pub(super) fn new(seed: u64, sizing: Sizing) -> ScaledNode {
        ScaledNode::open(SimulatedDisk::new(seed), sizing, Contents::new())
    }

    /// The node must have the keys of the `model`.
    pub(super) fn open(device: Arc<SimulatedDisk>, sizing: Sizing, model: Contents) -> ScaledNode {
        let mut directory = open_directory(device.boot()).expect("opened");
        directory.sizing = sizing;
        let opened =
            directory.open_log(&Options { segment_bytes: SEGMENT, reserve_bytes: 2 * SEGMENT }).expect("opened");
        let mut engine = Engine::of(opened.or_quarantine().expect("intact"));
        engine.apply();
        engine.set_term(engine.hard_state.term + 1).expect("stored");
        let contents = engine.contents();
        assert!(contents == model, "{} keys after a start, {} expected", contents.len(), model.len());
        ScaledNode { engine, device, model, merged_bytes: 0 }
    }

    pub(super) fn crash(self) -> ScaledNode {
        let ScaledNode { engine, device, model, .. } = self;
        let sizing = engine.log.sizing;
        drop(engine);
        device.clear_faults();
        device.crash(&CrashPolicy::Random);
        ScaledNode::open(device, sizing, model)
    }

    pub(super) fn set(&mut self, key: &[u8], value_bytes: usize) {
        let value = vec![self.engine.last().index as u8; value_bytes];
        let id = self.engine.set(key, &value).expect("staged");
        self.model.insert(key.to_vec(), (id.index, value));
    }

    pub(super) fn delete(&mut self, key: &[u8]) {
        self.engine.propose(&Operation::Remove { key }).expect("staged");
        self.model.remove(key);
    }

    /// Applies and hints the writes, and keeps `retain` bytes of log.
    pub(super) fn retire(&mut self, retain: u64) {
        self.engine.flush().expect("written");
        self.engine.apply();
        while self.engine.hint().expect("hinted") {}
        self.engine.retire(retain).expect("retired");
        self.engine.preparer.keep_reserve().expect("there is space");
    }

    pub(super) fn run(&mut self, job: &MergeJob) -> Result<Merged> {
        self.engine.merger.merge(job, &mut |bytes| self.merged_bytes += bytes).map_err(as_error)
    }

    pub(super) fn list(&mut self, merged: Merged) -> Result<()> {
        let completion = self.engine.writer.run(Job::Merge(merged))?;
        self.engine.log.completed(&completion);
        self.engine.discard()
    }

    /// Returns false if there is nothing to merge.
    pub(super) fn merge(&mut self, full: bool) -> bool {
        let Some(job) = self.engine.log.next_merge(full) else { return false };
        let merged = self.run(&job).expect("merged");
        drop(job);
        self.list(merged).expect("listed");
        true
    }

    pub(super) fn settle(&mut self) {
        self.retire(0);
        assert!((0..300).any(|_| !self.merge(false)), "merges do not end");
    }

    pub(super) fn largest_file(&self) -> u64 {
        self.engine.log.files.values().map(|file| file.segment.length()).max().unwrap_or(0)
    }
}
