//! Passes and rounds between two servers that speak the Redis protocol.

use super::durability::Durability;
use super::feed::Feed;
use super::health::{Health, replica_refusal};
use super::libraries::Libraries;
use super::link::{Link, Scan};
use super::rests::Rests;
use super::streams;
use super::writer::Writer;
use crate::cli::exit::Exit;
use crate::cli::transfer::moving::ledger::{CONFLICT, Expiry, Ledger};
use crate::cli::transfer::moving::marker::{FoundMarker, Marker};
use crate::cli::transfer::moving::mover::{Inquiry, Mover, Round, RoundKind, Setback, Survey};
use crate::cli::transfer::moving::preview::Replacement;
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::scope::{Database, Scope, beyond_last_database};
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::moving::undo::{PageSaver, Undo};
use crate::cli::transfer::record::{Bytes, DATABASES, quote};
use crate::cli::transfer::redis::cursor::scan_page;
use crate::cli::transfer::stop::Stop;
use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::{Duration, Instant};

/// So many announced keys are read together.
const NAMES_PER_STEP: usize = 1_000;
/// A pass makes a round once the announced names take this much memory.
const PASS_BACKLOG_BYTES: usize = 512 << 10;
/// How often the last round copies the doubtful keys again.
const REPEATS_MAX: usize = 5;
const DRAIN_PAUSE: Duration = Duration::from_millis(2);

pub(in crate::cli::transfer::moving) struct RedisMover {
    source: Link,
    writer: Writer,
    scope: Scope,
    progress: Progress,
    libraries: Libraries,
    feed: Option<Feed>,
    /// A pass makes no round before this time.
    next_round: Instant,
    /// The databases that have had keys on either side, each with its streams. A feed names no database.
    databases: BTreeMap<Database, BTreeSet<Bytes>>,
    /// The source's statistics of SWAPDB at the start of the pass. No feed announces that command.
    swaps: Option<String>,
    rests: Rests,
    /// The source's count of changes at the end of the pass.
    changes: Option<u64>,
    /// The source's last save at the start of the pass.
    last_save: [Option<u64>; 2],
    source_health: Health,
    target_health: Health,
}

/// A copied key that exists at the source. Of several, the greatest is the best evidence of a writer.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Witness {
    has_no_field_ttls: bool,
    quoted: String,
}

impl RedisMover {
    pub(in crate::cli::transfer::moving) fn open(
        route: &Route,
        progress: &Progress,
        may_replace: bool,
    ) -> Result<RedisMover, Stop> {
        let mut source = Link::open(&route.source)?;
        let mut writer = Writer::open(route, &source.identity, progress)?;
        Ok(RedisMover {
            source_health: Health::new(&mut source)?,
            target_health: Health::new(&mut writer.link)?,
            writer,
            source,
            scope: route.scope.clone(),
            progress: progress.clone(),
            libraries: Libraries::new(&route.scope, may_replace),
            feed: None,
            next_round: Instant::now(),
            databases: BTreeMap::new(),
            swaps: None,
            changes: None,
            last_save: [None; 2],
            rests: Rests::new(Instant::now()),
        })
    }

    fn open_feed(&mut self) -> Result<Feed, Stop> {
        self.source.retry(|server| Feed::open(&server.source, &self.scope.prefix))
    }

    fn swaps(&mut self) -> Result<Option<String>, Stop> {
        if self.source.is_apexkv {
            return Ok(None);
        }
        Ok(self.source.info("commandstats")?.field("cmdstat_swapdb").map(str::to_owned))
    }

    /// Fails unless the source still has its role, and the feed has missed nothing.
    fn check_source(&mut self) -> Result<(), Setback> {
        let info = self.source_health.observe(&mut self.source)?;
        let side = &self.source.side;
        let is_replica = info.field("role") == Some("slave") || info.field("raft_role") == Some("follower");
        let is_other_run = self.feed.as_ref().is_some_and(|feed| feed.run_id.as_deref() != info.field("run_id"));
        if side.is_cluster() && (is_replica || is_other_run) {
            self.source.disconnect();
            return Err(Setback::NewPass("the cluster has changed its leader".to_owned()));
        }
        if is_other_run {
            return Err(side.replaced().into());
        }
        if is_replica {
            return Err(replica_refusal(side).into());
        }
        self.feed.as_ref().map_or(Ok(()), Feed::check)
    }

    /// Fails if the target has lost the marker or other keys.
    fn check_target(&mut self) -> Result<(), Stop> {
        self.target_health.observe(&mut self.writer.link)?;
        self.writer.confirm_marker()
    }

    /// Adds the databases in which the source has keys now.
    fn find_databases(&mut self) -> Result<(), Stop> {
        for database in self.source.databases(&self.scope)? {
            self.databases.entry(database).or_default();
        }
        Ok(())
    }

    fn is_beyond_cluster(&self, database: Database) -> bool {
        self.writer.link.is_apexkv && database.target >= DATABASES.into()
    }

    /// Copies these keys, and deletes those that are gone. Returns one that exists.
    fn copy_keys(&mut self, database: Database, names: &[Bytes]) -> Result<Option<Witness>, Setback> {
        if self.is_beyond_cluster(database) {
            if self.source.absent(database.source, names.to_vec())?.len() < names.len() {
                return Err(Stop::failed(beyond_last_database(database.source)).into());
            }
            return Ok(None);
        }
        self.writer.select(database.target)?;
        self.source.read_keys(database.source, names.to_vec(), &mut self.writer)?;
        let stored = std::mem::take(&mut self.writer.stored);
        // ApexKV announces every change of a stream.
        if self.feed.is_some() && !self.source.is_apexkv {
            let streams = self.databases.entry(database).or_default();
            for name in names {
                if stored.get(name).is_some_and(|key| key.is_stream) {
                    streams.insert(name.clone());
                } else {
                    streams.remove(name);
                }
            }
        }
        self.delete(database, names.iter().filter(|name| !stored.contains_key(*name)))?;
        let now = Instant::now();
        for (name, key) in &stored {
            self.rests.note_copy(name, key.bytes, now);
        }
        let witness = stored.iter().min_by_key(|(_, key)| key.expiry);
        Ok(witness.map(|(name, key)| Witness {
            has_no_field_ttls: key.expiry != Expiry::Fields,
            quoted: quote(database.source, name),
        }))
    }

    /// Deletes keys that the source lacks, and sends the batch. A Redis that has become a replica lacks all keys.
    fn delete<'a>(&mut self, database: Database, names: impl Iterator<Item = &'a Bytes>) -> Result<(), Setback> {
        self.check_source()?;
        self.writer.select(database.target)?;
        for name in names {
            self.writer.delete(name)?;
        }
        Ok(self.writer.flush()?)
    }

    /// Like [`RedisMover::copy_keys`], in each database.
    fn copy_everywhere(&mut self, names: impl IntoIterator<Item = Bytes>) -> Result<Option<Witness>, Setback> {
        let mut written = None;
        for names in Vec::from_iter(names).chunks(NAMES_PER_STEP) {
            for database in Vec::from_iter(self.databases.keys().copied()) {
                written = self.copy_keys(database, names)?.max(written);
            }
        }
        Ok(written)
    }

    fn try_pass(&mut self, follows: bool) -> Result<(), Setback> {
        let is_repeated = !self.databases.is_empty();
        if is_repeated && !self.source.has_run_id {
            return Err(Stop::failed(format!(
                "{} has no run_id, so it may have restarted and lost data",
                self.source.side
            ))
            .into());
        }
        self.feed = None;
        self.databases.clear();
        self.writer.reset();
        self.rests.take_waiting();
        self.swaps = self.swaps()?;
        // Even without writers, the cluster changes a list when it redelivers an item.
        if follows || self.source.is_apexkv {
            self.feed = Some(self.open_feed()?);
        }
        self.last_save = self.source.info("persistence")?.last_save();
        let changes_before = self.count_changes()?;
        let may_delete = !self.writer.ledger.is_empty();
        self.copy_libraries()?;
        self.find_databases()?;
        self.progress.begin("copying keys", self.source.scope_size(&self.scope)?);
        for database in Vec::from_iter(self.databases.keys().copied()) {
            let mut scan = Scan::new(database.source, &self.scope.prefix);
            while let Some(names) = self.source.next_names(&mut scan)? {
                self.copy_keys(database, &names)?;
                self.check_target()?;
                self.keep_up()?;
                self.progress.advance(names.len())?;
            }
        }
        if may_delete {
            self.delete_extra_keys()?;
        }
        self.changes = self.count_changes()?;
        if self.feed.is_none() && ![changes_before, Some(0)].contains(&self.changes) {
            self.progress.add_caveat(
                "the source was written to during the copy, which may lack these writes; --cut-over-on follows them",
            );
        }
        Ok(())
    }

    /// Makes a round within a pass, so that a long pass does not fill the feed. Rounds get at most half of the time.
    fn keep_up(&mut self) -> Result<(), Setback> {
        let began = Instant::now();
        if began >= self.next_round && self.feed.as_ref().is_some_and(|feed| feed.bytes() > PASS_BACKLOG_BYTES) {
            self.try_round(RoundKind::Ordinary)?;
            self.next_round = Instant::now() + began.elapsed();
        }
        Ok(())
    }

    /// A save resets this count.
    fn count_changes(&mut self) -> Result<Option<u64>, Stop> {
        Ok(self.source.info("persistence")?.number("rdb_changes_since_last_save"))
    }

    fn delete_extra_keys(&mut self) -> Result<(), Setback> {
        self.progress.begin("looking for deleted keys", self.writer.link.scope_size(&self.scope)?);
        for database in self.writer.link.databases(&self.scope)? {
            let mut scan = Scan::new(database.target, &self.scope.prefix);
            while let Some(names) = self.writer.link.next_names(&mut scan)? {
                self.progress.advance(names.len())?;
                let extra = self.absent_at_source(database, names)?;
                self.delete(database, extra.iter())?;
                self.keep_up()?;
            }
        }
        Ok(())
    }

    fn absent_at_source(&mut self, database: Database, names: Vec<Bytes>) -> Result<Vec<Bytes>, Stop> {
        // A Redis may have fewer databases than the cluster, and refuse to select this one.
        if self.databases.contains_key(&database) { self.source.absent(database.source, names) } else { Ok(names) }
    }

    fn try_save(&mut self, undo: &mut Undo) -> Result<(), Stop> {
        self.progress.begin("saving the target's keys", self.writer.link.scope_size(&self.scope)?);
        for Database { target, .. } in self.writer.link.databases(&self.scope)? {
            let mut scan = Scan::new(target, &self.scope.prefix);
            while let Some(names) = self.writer.link.next_names(&mut scan)? {
                self.progress.advance(names.len())?;
                let stamps = self.writer.stamps(target, &names)?;
                let mut saver = PageSaver::new(undo, &mut self.writer.ledger, &self.progress, target, stamps);
                self.writer.link.read_keys(target, saver.unsaved_names(), &mut saver)?;
            }
        }
        self.libraries.save(&mut self.writer.link, undo)
    }

    /// Returns the names that a paced round copies. A deletion does not wait, or large, short-lived keys would fill the
    /// target.
    fn pace(&mut self, announced: BTreeSet<Bytes>) -> Result<BTreeSet<Bytes>, Stop> {
        let now = Instant::now();
        let resting = Vec::from_iter(announced.iter().filter(|name| self.rests.is_resting(name, now)).cloned());
        for names in resting.chunks(NAMES_PER_STEP) {
            let mut deleted = names.to_vec();
            for database in self.databases.keys() {
                deleted = self.source.absent(database.source, deleted)?;
            }
            for name in deleted {
                self.rests.wake(&name);
            }
        }
        Ok(self.rests.pace(announced, now))
    }

    fn copy_libraries(&mut self) -> Result<(), Stop> {
        self.libraries.copy(&mut self.source, &mut self.writer)
    }

    fn try_round(&mut self, kind: RoundKind) -> Result<Round, Setback> {
        let mut round = Round::default();
        self.check_source()?;
        if let RoundKind::Last(deadline) = kind {
            round.unfinished = self.drain(deadline)?;
        }
        let mut names = self.feed.as_ref().map(Feed::take).transpose()?.unwrap_or_default();
        if self.swaps()? != self.swaps {
            return Err(Setback::NewPass("the source has run SWAPDB".to_owned()));
        }
        self.find_databases()?;
        self.writer.largest = None;
        self.writer.ledger.deleted = None;
        round.announced = names.len();
        if kind == RoundKind::Paced {
            names = self.pace(names)?;
        } else {
            names.append(&mut self.rests.take_waiting());
        }
        names.append(&mut self.writer.take_doubtful());
        if let Some(witness) = self.copy_everywhere(names)? {
            round.written = Some(witness.quoted);
            round.may_be_expiry = !witness.has_no_field_ttls;
        }
        if let Some(key) = self.writer.ledger.deleted.take() {
            round.written = Some(key);
            round.may_be_expiry = false;
        }
        round.resting = self.rests.waiting_count();
        if matches!(kind, RoundKind::Rehearsal | RoundKind::Last(_)) && self.feed.is_some() {
            self.copy_unannounced()?;
        }
        if let RoundKind::Last(_) = kind {
            for _ in 0..REPEATS_MAX {
                let doubtful = self.writer.take_doubtful();
                self.copy_everywhere(doubtful)?;
            }
            if let Some(name) = self.writer.doubtful.first() {
                round.unfinished = Some(format!("the {} changes faster than it can be read", quote(0_u8, name)));
            }
        }
        self.check_target()?;
        Ok(Round { largest: self.writer.largest.take().map(|(_, key)| key), ..round })
    }

    /// Waits until the feed has announced all changes so far. Returns why it has not by `deadline`.
    fn drain(&mut self, deadline: Instant) -> Result<Option<String>, Setback> {
        if self.source.is_apexkv {
            // A leader that has answered a read has applied all acknowledged writes.
            self.marker_at_source()?;
            let mut applied = None;
            loop {
                let info = self.source.move_info()?;
                if info.number("pop_receipts") == Some(0) {
                    applied = applied.or(info.number("applied_index"));
                }
                if applied.is_some() && info.number("tracking_position") >= applied {
                    break;
                }
                if Instant::now() > deadline {
                    return Ok(Some(
                        "the cluster has yet to redeliver a popped item, or to announce a change".to_owned(),
                    ));
                }
                thread::sleep(DRAIN_PAUSE);
            }
            self.check_source()?;
        }
        self.feed.as_ref().map_or(Ok(()), Feed::drain)?;
        Ok(None)
    }

    fn copy_unannounced(&mut self) -> Result<(), Setback> {
        for (database, names) in self.databases.iter().filter(|(_, names)| !names.is_empty()) {
            streams::copy_groups(&mut self.source, &mut self.writer, *database, &Vec::from_iter(names))?;
        }
        if self.source.is_apexkv && self.source.move_info()?.number("leases") > Some(0) {
            self.copy_leased_keys()?;
        }
        Ok(self.copy_libraries()?)
    }

    /// A leased key gets the time left on its lease as a TTL, and a renewal does not change the key.
    fn copy_leased_keys(&mut self) -> Result<(), Setback> {
        let mut cursor = b"0".to_vec();
        loop {
            let (next, mut names) = self.source.once(|server| {
                scan_page(server.require(&[b"APEXKV", b"LEASED", &cursor])?).ok_or_else(|| server.malformed(b"APEXKV"))
            })?;
            names.retain(|name| name.starts_with(&self.scope.prefix));
            self.copy_everywhere(names)?;
            if next == b"0" {
                return Ok(());
            }
            cursor = next;
        }
    }

    fn diagnose(&mut self, setback: Setback) -> Setback {
        match setback {
            // An evicted key looks as if a client had deleted it.
            Setback::Stop(stop) if stop.status == CONFLICT => self.check_target().err().unwrap_or(stop).into(),
            // A read that has lost its connection leaves keys uncopied.
            Setback::Stop(stop)
                if stop.exit == Exit::Unavailable && !self.source.is_gone && !self.writer.link.is_gone =>
            {
                Setback::NewPass(stop.message)
            }
            other => other,
        }
    }
}

impl Mover for RedisMover {
    fn survey(&mut self, follows: bool) -> Result<Survey, Stop> {
        self.check_source().map_err(Setback::into_stop)?;
        self.check_target()?;
        if self.source.is_apexkv {
            let info = self.source.move_info()?;
            if info.number("leases") > Some(0) && info.number("is_admin") != Some(1) {
                return Err(Stop::denied(
                    "the source has leases, and only an admin may list their keys: log in as one",
                ));
            }
        }
        self.libraries.plan(&mut self.source, &mut self.writer.link)?;
        if follows {
            self.open_feed()?;
        }
        for database in self.source.databases(&self.scope)? {
            let scope = Scope { database: Some(database), ..self.scope.clone() };
            if self.is_beyond_cluster(database) && self.source.has_keys(&scope)? {
                return Err(Stop::failed(beyond_last_database(database.source)));
            }
        }
        // The source of a resumed move may be fenced, so scans would lengthen the outage. The first run has made them.
        if self.writer.marker.is_in_cut_over() && self.source.has_run_id {
            return Ok(Survey {
                source_identity: self.source.identity.clone(),
                source_keys: self.source.count_keys(&self.scope, 1)?,
                target_keys: self.writer.link.count_keys(&self.scope, 1)?,
                ..Survey::default()
            });
        }
        let target_markers = self.writer.link.markers(&self.scope)?;
        let enough = if target_markers.is_empty() { 1 } else { u64::MAX };
        Ok(Survey {
            source_identity: self.source.identity.clone(),
            may_reuse_identity: !self.source.has_run_id,
            source_keys: self.source.count_keys(&self.scope, enough)?,
            target_keys: self.writer.link.count_keys(&self.scope, enough)?,
            source_markers: self.source.markers(&self.scope)?,
            target_markers,
            side_effects: None,
            is_source_about_to_evict: !self.source.is_apexkv && self.source.info("memory")?.is_about_to_evict(),
        })
    }

    fn used_databases(&mut self) -> Result<Vec<u32>, Stop> {
        Ok(self.source.info("keyspace")?.databases().unwrap_or_default())
    }

    fn preview(&mut self) -> Result<Replacement, Setback> {
        let mut replacement = Replacement::default();
        self.find_databases()?;
        self.progress.begin("looking at the target's keys", self.writer.link.scope_size(&self.scope)?);
        for database in self.writer.link.databases(&self.scope)? {
            let mut scan = Scan::new(database.target, &self.scope.prefix);
            while let Some(names) = self.writer.link.next_names(&mut scan)? {
                self.progress.advance(names.len())?;
                replacement.add(database.target, names.len(), &self.absent_at_source(database, names)?);
            }
        }
        // Otherwise the first pass would count as a repeated pass.
        self.databases.clear();
        Ok(replacement)
    }

    fn save_target(&mut self, undo: &mut Undo) -> Result<(), Setback> {
        self.try_save(undo).map_err(|stop| self.diagnose(stop.into()))
    }

    fn ledger(&self) -> &Ledger {
        &self.writer.ledger
    }

    fn marker(&mut self) -> &mut Marker {
        &mut self.writer.marker
    }

    fn marker_at_source(&mut self) -> Result<Option<Bytes>, Stop> {
        let Database { source, target } = self.scope.first_database();
        let marker = &self.writer.marker;
        // If the URL leads to the cluster itself, the marker shows in the target's database.
        if source != target && self.source.is_apexkv && self.writer.link.is_apexkv {
            let found = self.source.get(target, &marker.key)?;
            if found.is_some() && found == marker.value {
                return Ok(found);
            }
        }
        self.source.get(source, &marker.key)
    }

    fn write_marker(&mut self) -> Result<(), Stop> {
        self.writer.set_marker(Some(self.writer.marker.next()))
    }

    fn delete_marker(&mut self) -> Result<(), Stop> {
        self.writer.confirm_marker()?;
        self.writer.set_marker(None)
    }

    fn end_other_move(&mut self, marker: &FoundMarker) -> Result<(), Stop> {
        if marker.key == self.writer.marker.key && marker.database == self.scope.first_database().target {
            return Ok(());
        }
        self.writer.select(marker.database)?;
        self.writer.run(&[b"DEL", &marker.key]).map(drop)
    }

    fn pass(&mut self, follows: bool) -> Result<(), Setback> {
        self.try_pass(follows).map_err(|setback| self.diagnose(setback))
    }

    fn round(&mut self, kind: RoundKind) -> Result<Round, Setback> {
        self.try_round(kind).map_err(|setback| self.diagnose(setback))
    }

    fn judge_sides(&mut self, inquiry: Inquiry) -> Result<Option<String>, Stop> {
        let at_source = self.source_health.judge(&mut self.source, inquiry)?;
        let at_target = self.target_health.judge(&mut self.writer.link, inquiry)?;
        Ok(at_source.or(at_target))
    }

    fn make_durable(&mut self) -> Result<Vec<String>, Stop> {
        if self.writer.link.is_apexkv {
            return Ok(Vec::new());
        }
        let database = self.scope.first_database().target;
        Durability { link: &mut self.writer.link, progress: &self.progress, database, prefix: &self.scope.prefix }
            .wait()
    }

    fn has_late_writes(&mut self) -> Result<bool, Setback> {
        let Some(feed) = &self.feed else {
            let changes = self.count_changes()?;
            if self.source.info("persistence")?.last_save() != self.last_save {
                self.progress.add_caveat(
                    "the source has saved during the copy, which hides any writes; `move verify` shows what the target lacks",
                );
            }
            return Ok(![self.changes, Some(0)].contains(&changes));
        };
        feed.drain()?;
        let ledger = &self.writer.ledger;
        for names in Vec::from_iter(feed.take()?).chunks(NAMES_PER_STEP) {
            for &Database { source, target } in self.databases.keys() {
                let absent = self.source.absent(source, names.to_vec())?;
                let is_deleted =
                    |name: &Bytes| ledger.contains(target, name) && ledger.expiry(target, name) == Expiry::Never;
                if absent.len() < names.len() || absent.iter().any(is_deleted) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn caveats(&self) -> Vec<String> {
        [self.source_health.caveats(), self.target_health.caveats(), self.writer.caveats()].concat()
    }
}
