//! The startup sequence: turns the files of a data directory into the log, the index and the state of the disk threads.
//!
//! It checks everything that it finds before it changes anything on disk.

use crate::error::{Error, Result};
use crate::raft::{EntryId, HardState, NodeId};
use crate::storage;
use crate::storage::compaction::hinter::Hinter;
use crate::storage::compaction::merge::Merger;
use crate::storage::compaction::scrub::Scrubber;
use crate::storage::compaction::snapshot::SnapshotMaker;
use crate::storage::disk::{Disk, remove_all};
use crate::storage::files::data_file::{FileNumbers, FileOwner, ValueFile};
use crate::storage::files::growth::Growth;
use crate::storage::files::hint::{HintCounts, HintLog};
use crate::storage::files::hint_merge::HintMerge;
use crate::storage::files::identity::{Admission, BootstrapRecord, Identity};
use crate::storage::files::manifest::{FileState, Manifest, ManifestEntry};
use crate::storage::files::membership::{LEVEL, Membership, MembershipEntry};
use crate::storage::files::reserve::Reserve;
use crate::storage::files::segment::{HEADER_BLOCK, Segment, data_id_of, data_name, file_name, id_of, spare_length};
use crate::storage::files::sizing::Sizing;
use crate::storage::files::state_hash::StateHash;
use crate::storage::files::{batch, hint, manifest};
use crate::storage::index::applier::Applier;
use crate::storage::index::store::Store;
use crate::storage::log::jobs::{Edit, MergeState};
use crate::storage::log::preparer::Preparer;
use crate::storage::log::segment::LogSegment;
use crate::storage::log::stage::Stage;
use crate::storage::log::writer::LogWriter;
use crate::storage::log::{Log, store_size};
use crate::storage::recovery::directory::{Lock, UnopenedLog};
use crate::storage::recovery::scan::{LogScan, check_term, first_header, open_listed};
use crate::storage::recovery::tail::{self, Tail};
use std::collections::VecDeque;
use std::sync::Arc;

/// The state of the threads that do blocking disk I/O.
#[derive(Debug)]
pub struct Workers {
    /// Writes the log, the hard state and the manifest.
    pub writer: LogWriter,
    /// Preallocates segments.
    pub preparer: Preparer,
    /// Writes hints.
    pub hinter: Hinter,
    /// Merges and removes files.
    pub merger: Merger,
    /// Rereads all files to find corruption.
    pub scrubber: Scrubber,
}

/// Everything that storage hands to a starting server.
#[derive(Debug)]
pub struct OpenedStorage {
    /// The directory's files.
    pub disk: Arc<dyn Disk>,
    /// Keeps other processes out. Must be held as long as this process may write.
    pub lock: Lock,
    /// The identity of this node.
    pub identity: Identity,
    /// The bootstrap record of this node's cluster.
    pub founding: BootstrapRecord,
    /// This node's admission to its cluster, including its Raft node id.
    pub admission: Admission,
    /// The newest membership that this node has seen, even if its log has lost that entry.
    pub seen: MembershipEntry,
    /// Term and vote.
    pub hard_state: HardState,
    /// The log, for the Raft thread.
    pub log: Log,
    /// Applies entries, for the Raft thread.
    pub applier: Applier,
    /// The state of the threads that do blocking disk I/O.
    pub workers: Workers,
    /// Writes received snapshots.
    pub snapshots: SnapshotMaker,
    /// Reads values, for all threads.
    pub store: Arc<Store>,
    /// The highest index known to be committed. Entries up to it are applied, and the whole log is durable.
    pub commit: u64,
    /// The vote floor: the last entry of a quarantined or dropped log until the new log reaches it, otherwise zero.
    pub floor: EntryId,
    /// A description of corruption that the other nodes could not repair yet, if any.
    pub damage: Option<String>,
    /// Whether the key-value state was recovered as well as the log.
    pub has_state: bool,
}

/// A recovered log, or the corruption that prevented recovery.
pub(in crate::storage) type Recovery = std::result::Result<OpenedStorage, (UnopenedLog, Error)>;

/// The segments in the manifest, grouped by state.
#[derive(Default)]
pub(in crate::storage) struct SegmentsByState {
    /// Retired segments and data files.
    pub(in crate::storage) files: Vec<ValueFile>,
    /// Sealed segments, in log order.
    pub(in crate::storage) sealed: Vec<(Arc<Segment>, ManifestEntry)>,
    /// The open segment that holds batches.
    pub(in crate::storage) tail: Option<Arc<Segment>>,
    /// Open segments that were never written to.
    pub(in crate::storage) prepared: VecDeque<Arc<Segment>>,
    /// Open segments that hold nothing but a torn first write.
    pub(in crate::storage) torn: Vec<u32>,
}

/// The result of reading the files, before recovery changes anything.
struct ScanResult {
    sorted: SegmentsByState,
    scan: LogScan,
    /// Manifest edits that seal or drop segments with a torn write.
    edits: Vec<Edit>,
    /// Whether appending continues in the last segment.
    active: bool,
}

impl UnopenedLog {
    /// Recovers the log. If it is corrupt, returns `self` with the corruption, and nothing on disk has changed.
    ///
    /// Fails on I/O errors, and if the directory is unusable whatever the other nodes have.
    pub(in crate::storage) fn recover(self) -> Result<Recovery> {
        if !self.writer.manifest.distrusted || self.is_sole_voter() {
            return self.recover_by(UnopenedLog::read);
        }
        // Recovery trusts hints instead of reading their segments, so it could miss the corruption that was found at
        // run time.
        let reason = "corruption was found while this node was running".to_owned();
        self.recover_by(|_| Err(Error::Corrupt { file: "the log".to_owned(), offset: 0, reason }))
    }

    /// Like `recover`, but ignores the corruption flag in the manifest. Reads of corrupt values fail later.
    pub(in crate::storage) fn recover_despite_corruption(self) -> Result<Recovery> {
        self.recover_by(UnopenedLog::read)
    }

    /// Recovers only the log, for when corrupt hints or files outside the log have lost part of the state. The store
    /// then holds only the effects of the log, and clients must not read it.
    pub(in crate::storage) fn recover_log(self) -> Result<Recovery> {
        self.recover_by(UnopenedLog::read_log)
    }

    fn recover_by(mut self, read: impl FnOnce(&mut UnopenedLog) -> Result<ScanResult>) -> Result<Recovery> {
        // Quarantine cannot resolve an unlisted segment with a batch: the file would remain, and may hold acknowledged
        // entries.
        let unlisted = find_unlisted(&self.writer)?;
        let manifest = self.writer.manifest.clone();
        match read(&mut self) {
            Err(corruption @ Error::Corrupt { .. }) => {
                self.writer.manifest = manifest;
                Ok(Err((self, corruption)))
            }
            found => self.assemble(found?, &unlisted).map(Ok),
        }
    }

    /// Reads only the log. All its entries must be intact.
    fn read_log(&mut self) -> Result<ScanResult> {
        let sorted = open_segments(&self.writer, self.identity.uuid, false)?;
        let Manifest { base, applied, .. } = self.writer.manifest;
        let store = Arc::new(Store::default());
        let applier = Applier::new(Arc::clone(&store), base.index, StateHash::UNKNOWN);
        let mut scan = LogScan::new(self.writer.cluster, base, applied, store, applier);
        for (segment, listed) in &sorted.sealed {
            scan.sealed(segment, &listed.state)?;
        }
        self.read_tail(sorted, scan)
    }

    /// Returns the newest membership that this node knows without its log.
    pub(in crate::storage) fn members(&self) -> Arc<Membership> {
        self.writer.manifest.seen(&self.bootstrap).membership
    }

    /// Whether this node is the only voter, in which case the cluster cannot continue without its log.
    pub(in crate::storage) fn is_sole_voter(&self) -> bool {
        self.members().is_sole_voter(self.admission.number)
    }

    /// Reads and checks the log and the state.
    fn read(&mut self) -> Result<ScanResult> {
        let writer = &mut self.writer;
        let mut sorted = open_segments(writer, self.identity.uuid, true)?;
        let (scan, hints_used) =
            scan_sealed(&*writer.disk, writer.cluster, &writer.manifest, &mut sorted, self.history_bytes, self.sizing)?;
        for (segment, listed) in &sorted.sealed[hints_used..] {
            if let FileState::Hinted(extent) = listed.state {
                writer.manifest.find(segment.id()).state = FileState::Sealed(extent);
            }
        }
        self.read_tail(sorted, scan)
    }

    /// Reads the open segment after the sealed ones.
    fn read_tail(&self, sorted: SegmentsByState, mut scan: LogScan) -> Result<ScanResult> {
        let mut edits: Vec<Edit> = sorted.torn.iter().map(|id| Edit::Drop { id: *id }).collect();
        let mut active = false;
        if let Some(segment) = &sorted.tail {
            match scan.tail(segment)?.expect("recovery stops at corruption") {
                Tail::Untouched => active = !scan.segments.is_empty(),
                Tail::Torn => {
                    edits.push(torn_write_edit(scan.segments.back(), segment));
                    let last_batch = scan.chain.sequence;
                    if let Some(torn) = scan.segments.back_mut().filter(|last| last.segment.id() == segment.id()) {
                        torn.sealed = Some(last_batch);
                    }
                }
            }
        }
        check_commit(&scan, &self.writer.manifest)?;
        check_term(scan.last, &self.hard_state)?;
        Ok(ScanResult { sorted, scan, edits, active })
    }

    /// Seals torn writes, removes unused files, and assembles the result.
    fn assemble(self, found: ScanResult, unlisted: &UnlistedFiles) -> Result<OpenedStorage> {
        let UnopenedLog { lock, identity, bootstrap, admission, hard_state, options, sizing, mut writer, .. } = self;
        let ScanResult { sorted, scan, edits, active } = found;
        let base = writer.manifest.base;
        let base_hash = writer.manifest.base_hash;
        let store = Arc::clone(scan.store());
        let LogScan { last, segments, terms, memberships, applier, chain, commit, needs_closing_batch, .. } = scan;
        writer.chain = chain;
        let base_membership = writer.manifest.base_membership.clone();
        let base_membership = base_membership.unwrap_or_else(|| MembershipEntry::founded(&bootstrap));
        let memberships: Vec<MembershipEntry> = std::iter::once(base_membership).chain(memberships).collect();
        let seen = newest_seen(&writer.manifest, &memberships, commit, admission.number);
        if !edits.is_empty() || seen != writer.manifest.seen {
            writer.manifest.seen = seen;
            writer.edit(&edits, commit)?;
        }
        remove_unused_files(&mut writer, &unlisted.removable)?;
        let next_id = writer.manifest.last_id.max(unlisted.highest) + 1;
        let disk = Arc::clone(&writer.disk);
        let cluster = writer.cluster;
        let numbers = Arc::new(FileNumbers::new(next_id));
        writer.listed.publish(&writer.manifest);
        let growth = Arc::new(Growth::new(options, sizing));
        growth.set_store(store_size(&segments, sorted.files.iter()));
        let reserve = Reserve::open(Arc::clone(&disk), !sizing.has_fixed_reserve, |found| growth.first_reserve(found))?;
        let segment_bytes = sizing.segment_bytes(options.segment_bytes);
        let capacity = |length: u64| length.saturating_sub(HEADER_BLOCK + batch::HEADER_BYTES);
        let mut log = Log {
            store: Arc::clone(&store),
            regular_capacity: capacity(options.segment_bytes),
            grown_capacity: capacity(options.segment_bytes),
            output_bytes: capacity(options.segment_bytes),
            prepared_capacity: capacity(segment_bytes),
            sizing,
            growth: Arc::clone(&growth),
            reserve: Arc::clone(&reserve),
            base,
            base_hash,
            terms,
            memberships,
            cluster: bootstrap.cluster,
            initial_membership: Membership::founded(&bootstrap),
            segments,
            files: sorted.files.into_iter().map(|file| (file.segment.id(), file)).collect(),
            merging: MergeState::default(),
            dropped: Vec::new(),
            counted: Default::default(),
            active,
            needs_closing_batch: needs_closing_batch && active,
            durable: last.index,
            in_flight: 0,
            prepared: VecDeque::new(),
            demand: Arc::default(),
            spares: VecDeque::new(),
            spare_length: spare_length(options.segment_bytes),
            stage: Stage::default(),
        };
        log.follow_growth();
        log.recount_files();
        for segment in sorted.prepared {
            log.add_prepared(segment);
        }
        let node = identity.uuid;
        let owner = FileOwner { disk: Arc::clone(&disk), cluster, node, numbers: Arc::clone(&numbers), sizing };
        let snapshots = SnapshotMaker {
            owner: owner.clone(),
            reserve: Arc::clone(&reserve),
            growth: Arc::clone(&growth),
            listed: Arc::clone(&writer.listed),
            has_overflowed: Arc::default(),
            sizes: Arc::default(),
            began_in_quarantine: writer.manifest.has_quarantined_files(),
            quarantined_bytes: super::quarantine::quarantined_bytes(&*disk, &writer.manifest),
        };
        let floor = writer.manifest.floor;
        let seen = writer.manifest.seen(&bootstrap);
        let workers = Workers {
            hinter: Hinter { disk: Arc::clone(&disk), reserve: Arc::clone(&reserve) },
            merger: Merger { owner, store: Arc::clone(&store), reserve: Arc::clone(&reserve) },
            scrubber: Scrubber { disk: Arc::clone(&disk) },
            preparer: Preparer {
                disk: Arc::clone(&disk),
                cluster,
                node,
                growth,
                spare_length: log.spare_length,
                numbers,
                reserve,
                demand: Arc::clone(&log.demand),
            },
            writer,
        };
        Ok(OpenedStorage {
            disk,
            lock,
            identity,
            founding: bootstrap,
            admission,
            seen,
            hard_state,
            log,
            applier,
            workers,
            snapshots,
            store,
            commit,
            floor,
            damage: None,
            has_state: true,
        })
    }
}

/// Returns the newest membership that this node has seen. Entries fetched for a repair may contain a newer one than the
/// manifest.
///
/// The manifest's membership is discarded if the log lacks its entry and it can never have been committed: either
/// another entry is committed at its index, or it makes this node (`own`) the only voter, so that only this node could
/// have committed it.
fn newest_seen(
    manifest: &Manifest,
    memberships: &[MembershipEntry],
    commit: u64,
    own: NodeId,
) -> Option<MembershipEntry> {
    let is_lost = |seen: &MembershipEntry| memberships.iter().all(|entry| entry.id != seen.id);
    let is_obsolete =
        |seen: &MembershipEntry| is_lost(seen) && (seen.id.index <= commit || seen.membership.is_sole_voter(own));
    let seen = manifest.seen.iter().filter(|seen| !is_obsolete(seen));
    // The initial membership follows from the bootstrap record, unless a restore has given it a higher level.
    let candidates = seen.chain(memberships).filter(|entry| !entry.is_first() || entry.membership.level > LEVEL);
    candidates.max_by_key(|entry| entry.id).cloned()
}

/// Recovers the log up to the open segment: from hints as long as they are usable, then from the segments. Also returns
/// the number of hints used.
pub(in crate::storage) fn scan_sealed(
    disk: &dyn Disk,
    cluster: u128,
    manifest: &Manifest,
    sorted: &mut SegmentsByState,
    history_bytes: u64,
    sizing: Sizing,
) -> Result<(LogScan, usize)> {
    let store = Arc::new(Store::default());
    store.history().set_limit(history_bytes);
    let LoadedHints { logs, counts, last_batch } = load_hints(disk, manifest, sorted, &store, sizing)?;
    let (hinted, hash) = logs.last().map_or((manifest.base.index, manifest.base_hash), |hint| (hint.last, hint.hash));
    let applier = Applier::new(Arc::clone(&store), hinted, hash);
    let mut scan = LogScan::new(cluster, manifest.base, manifest.applied, store, applier);
    scan.chain.sequence = last_batch;
    let hints_used = logs.len();
    for (hint, (segment, _)) in logs.into_iter().zip(&sorted.sealed) {
        scan.hinted(segment, hint)?;
    }
    for (holder, counts) in scan.segments.iter_mut().zip(counts) {
        holder.counts = counts;
    }
    for (segment, listed) in &sorted.sealed[hints_used..] {
        scan.sealed(segment, &listed.state)?;
    }
    Ok((scan, hints_used))
}

/// The contents of the hints, except for the keys.
struct LoadedHints {
    /// The hints of the first segments of the log.
    logs: Vec<HintLog>,
    counts: Vec<HintCounts>,
    /// The highest batch number in files outside the log.
    last_batch: u64,
}

/// Loads the keys of the files outside the log and of the hinted segments at the front of the log. Together they are
/// the state at the end of those segments.
///
/// If a hint in the log is unusable, its segment and all later ones are scanned and get new hints. That is impossible
/// once a merge has removed the records that their conditional writes were evaluated against.
fn load_hints(
    disk: &dyn Disk,
    manifest: &Manifest,
    sorted: &mut SegmentsByState,
    store: &Store,
    sizing: Sizing,
) -> Result<LoadedHints> {
    let mut hints = HintMerge::new(disk, sorted.files.len() + sorted.sealed.len(), sizing);
    let mut loaded = LoadedHints { logs: Vec::new(), counts: Vec::new(), last_batch: 0 };
    for file in &mut sorted.files {
        let hint = file.hint(disk)?;
        if file.segment.header().data {
            file.tombstone_bytes = hint.tombstone_bytes();
        }
        file.counts = hint.counts;
        file.segment.publish_written(batch::align(file.end));
        loaded.last_batch = loaded.last_batch.max(hint.log.last_batch);
        store.register_segment(Arc::clone(&file.segment));
        hints.add(file.segment.id(), &hint)?;
    }
    let mut hash_known = manifest.base_hash.is_known();
    for (segment, listed) in &sorted.sealed {
        let FileState::Hinted(extent) = listed.state else { break };
        let needed = extent.first <= manifest.hints_required_through;
        let reason = match hint::read_sealed(disk, segment.header(), extent, needed)? {
            // A scan of the segment computes the missing state hash.
            Ok(hint) if hash_known && !hint.log.hash.is_known() && !needed => {
                "its hint does not know the state hash".to_owned()
            }
            Ok(mut hint) => {
                hash_known = hint.log.hash.is_known();
                loaded.counts.push(hint.counts);
                loaded.logs.push(std::mem::take(&mut hint.log));
                store.register_segment(Arc::clone(segment));
                hints.add(segment.id(), &hint)?;
                continue;
            }
            Err(reason) => reason,
        };
        log::warn!(target: "hint_damaged", "{} is read in full: {reason}", segment.name());
        break;
    }
    let rest = sorted.sealed[loaded.logs.len()..].iter().map(|(segment, _)| segment).chain(&sorted.tail);
    let unread = rest.map(|segment| segment.length()).sum();
    store.load(hints, entries_in(unread, &loaded.logs))?;
    Ok(loaded)
}

/// Estimates the number of entries in `bytes` of log from the hinted segments, in order to presize the hash tables.
fn entries_in(bytes: u64, logs: &[HintLog]) -> usize {
    let entries: u64 = logs.iter().map(|log| log.offsets.len() as u64).sum();
    let taken: u64 = logs.iter().map(|log| log.end).sum();
    (bytes.saturating_mul(entries) / taken.max(1)) as usize
}

/// Returns the manifest edit for a segment with a torn write: a seal after its last valid batch, or a drop if it has
/// none.
pub(in crate::storage) fn torn_write_edit(scanned: Option<&LogSegment>, segment: &Segment) -> Edit {
    match scanned.filter(|scanned| scanned.segment.id() == segment.id()) {
        Some(scanned) => Edit::Seal { id: segment.id(), extent: scanned.extent() },
        None => Edit::Drop { id: segment.id() },
    }
}

/// Opens all listed segments, syncs the open ones, and groups them by state. Includes the files outside the log only if
/// `files` is set.
fn open_segments(writer: &LogWriter, node: u128, files: bool) -> Result<SegmentsByState> {
    let mut sorted = SegmentsByState::default();
    let open = |listed: &ManifestEntry| -> Result<Arc<Segment>> {
        let mut segment = open_listed(&*writer.disk, listed, writer.cluster, node)?;
        // An unreadable page in one of these files may have killed the previous process, so avoid the memory maps.
        if writer.manifest.distrusted
            && let Some(segment) = Arc::get_mut(&mut segment)
        {
            segment.avoid_map();
        }
        if listed.state.has_hint() {
            segment.close_descriptor(&writer.disk);
        }
        Ok(segment)
    };
    for listed in &writer.manifest.segments {
        if let FileState::Dropped | FileState::Quarantined = listed.state {
            continue;
        }
        if let Some(extent) = listed.state.outside_log() {
            if files {
                sorted.files.push(ValueFile::new(open(listed)?, extent));
            }
            continue;
        }
        let segment = open(listed)?;
        if listed.state.in_log().is_some() {
            sorted.sealed.push((segment, *listed));
            continue;
        }
        // A process that was killed before its fsync, or whose fsync failed, leaves bytes in the page cache that are
        // not on disk. Recovery must not rely on them.
        let doing = |what: &str| format!("{what} {}/{}", writer.disk.path(), segment.name());
        segment.file().sync().map_err(Error::io(doing("sync")))?;
        segment.file().drop_cache(0).map_err(Error::io(doing("drop the cache of")))?;
        sorted.add_open(segment)?;
    }
    sorted.sealed.sort_by_key(|(_, listed)| listed.state.in_log().map(|extent| extent.first));
    Ok(sorted)
}

impl SegmentsByState {
    /// Adds a segment that is not sealed.
    pub(in crate::storage) fn add_open(&mut self, segment: Arc<Segment>) -> Result<()> {
        if first_header(&segment)?.is_some() {
            if let Some(other) = &self.tail {
                let reason = format!("it holds a batch, although {} was never sealed", other.name());
                return Err(storage::corrupt(segment.name(), HEADER_BLOCK, reason));
            }
            self.tail = Some(segment);
            return Ok(());
        }
        match tail::classify(&segment, HEADER_BLOCK, None)? {
            Tail::Untouched => self.prepared.push_back(segment),
            Tail::Torn => self.torn.push(segment.id()),
        }
        Ok(())
    }
}

/// Files that the manifest does not list.
#[derive(Default)]
struct UnlistedFiles {
    /// Files without any needed data.
    removable: Vec<String>,
    /// The highest number of an unlisted file.
    highest: u32,
}

/// Finds segments and data files that the manifest does not list, because the process died before it listed them. A
/// segment is always listed before its first batch, so an unlisted segment with a batch is corruption.
fn find_unlisted(writer: &LogWriter) -> Result<UnlistedFiles> {
    let names = writer.disk.list().map_err(Error::io(format!("list {}", writer.disk.path())))?;
    let listed = |id| writer.manifest.segments.iter().any(|listed| listed.id == id);
    let mut unlisted = UnlistedFiles::default();
    for name in names {
        if let Some(id) = data_id_of(&name).filter(|id| !listed(*id)) {
            // A merge was interrupted. Its inputs still hold everything that it copied.
            unlisted.highest = unlisted.highest.max(id);
            unlisted.removable.push(name);
            continue;
        }
        let Some(id) = id_of(&name).filter(|id| !listed(*id)) else { continue };
        unlisted.highest = unlisted.highest.max(id);
        match may_be_removed(&*writer.disk, id, writer.cluster)? {
            Ok(()) => unlisted.removable.push(name),
            Err(reason) => log::warn!(target: "file_unknown", "{name} is ignored, because {NEVER_WRITTEN}: {reason}"),
        }
    }
    Ok(unlisted)
}

/// Explains why an unlisted segment that cannot be opened is harmless.
pub(in crate::storage) const NEVER_WRITTEN: &str = "this node has never listed it and so never written to it";

/// Checks that an unlisted segment holds no batch, so that it can be removed.
///
/// The inner error says why the segment cannot be opened. Such a file is kept, and no data is lost with it: a segment
/// with a batch leaves the manifest only after its file is gone, so this node has never written to an unlisted one.
pub(in crate::storage) fn may_be_removed(
    disk: &dyn Disk,
    id: u32,
    cluster: u128,
) -> Result<std::result::Result<(), String>> {
    let name = file_name(id);
    if id > manifest::ID_MAX {
        return Err(storage::corrupt(&name, 0, format!("no segment has a number above {}", manifest::ID_MAX)));
    }
    let segment = match Segment::open(disk, id, cluster) {
        Err(error @ Error::Corrupt { .. }) => return Ok(Err(error.to_string())),
        opened => opened?,
    };
    match tail::find_batch(&segment, HEADER_BLOCK)? {
        Some(at) => {
            Err(storage::corrupt(&name, at, format!("it holds a batch, but {} does not list it", manifest::NAME)))
        }
        None => Ok(Ok(())),
    }
}

/// Checks that the log holds all entries that were known to be committed.
pub(in crate::storage) fn check_commit(scan: &LogScan, manifest: &Manifest) -> Result<()> {
    if scan.commit > scan.last.index {
        let known = format!("entry {} was known to be committed, {} applied", scan.commit, manifest.applied);
        return Err(storage::corrupt(manifest::NAME, 0, format!("{known}, but the log ends at {}", scan.last)));
    }
    Ok(())
}

/// Removes unused files: dropped segments (and then their manifest entries), unlisted segments, unlisted hints, and an
/// outdated list of quarantined files.
fn remove_unused_files(writer: &mut LogWriter, unlisted: &[String]) -> Result<()> {
    let names = writer.disk.list().map_err(Error::io(format!("list {}", writer.disk.path())))?;
    let dropped = writer.manifest.segments.iter().filter(|listed| listed.state == FileState::Dropped);
    let dropped: Vec<String> = dropped.flat_map(|listed| [file_name(listed.id), data_name(listed.id)]).collect();
    // A hint is valid only once the manifest lists it.
    let hinted = |id| writer.manifest.segments.iter().any(|listed| listed.id == id && listed.state.has_hint());
    let stray = |name: &String| hint::id_of(name).is_some_and(|id| !hinted(id));
    let is_in_quarantine = writer.manifest.floor != EntryId::default() && writer.manifest.has_quarantined_files();
    let outdated = |name: &String| name == manifest::BEFORE_QUARANTINE && !is_in_quarantine;
    let is_unused = |name: &&String| dropped.contains(name) || unlisted.contains(name) || stray(name) || outdated(name);
    let unused: Vec<&str> = names.iter().filter(is_unused).map(String::as_str).collect();
    remove_all(&*writer.disk, &unused)?;
    if !dropped.is_empty() {
        writer.manifest.segments.retain(|listed| listed.state != FileState::Dropped);
        writer.write_manifest()?;
    }
    Ok(())
}
