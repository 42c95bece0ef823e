//! Passes and rounds between two servers that speak the Redis protocol.

use super::feed::Feed;
use super::libraries::Libraries;
use super::link::{Link, Scan};
use super::streams;
use super::writer::Writer;
use crate::cli::exit::Exit;
use crate::cli::transfer::moving::marker::{FoundMarker, Marker};
use crate::cli::transfer::moving::mover::{Mover, Round, RoundKind, Setback, Survey};
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::scope::{Database, Scope, beyond_last_database};
use crate::cli::transfer::moving::side::Route;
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
    /// The keys that each run of the target had evicted when the move first saw it.
    evicted: BTreeMap<String, Option<u64>>,
}

impl RedisMover {
    pub(in crate::cli::transfer::moving) fn open(
        route: &Route,
        progress: &Progress,
        may_replace: bool,
    ) -> Result<RedisMover, Stop> {
        let source = Link::open(&route.source)?;
        Ok(RedisMover {
            writer: Writer::open(route, &source.identity, progress)?,
            source,
            scope: route.scope.clone(),
            progress: progress.clone(),
            libraries: Libraries::new(&route.scope, may_replace),
            feed: None,
            next_round: Instant::now(),
            databases: BTreeMap::new(),
            swaps: None,
            evicted: BTreeMap::new(),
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
        let info = self.source.info("default")?;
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
            return Err(Stop::failed(format!("{side} is a replica, whose data may be old: name its primary")).into());
        }
        self.feed.as_ref().map_or(Ok(()), Feed::check)
    }

    /// Fails if the target has lost the marker or other keys.
    fn check_target(&mut self) -> Result<(), Stop> {
        let link = &mut self.writer.link;
        let info = link.info("default")?;
        let evicted = info.number("evicted_keys");
        let before = self.evicted.insert(info.field("run_id").unwrap_or_default().to_owned(), evicted);
        if before.is_some_and(|before| evicted > before) {
            return Err(Stop::failed(format!("{} has evicted keys during the move: give it more memory", link.side)));
        }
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
    fn copy_keys(&mut self, database: Database, names: &[Bytes]) -> Result<Option<String>, Setback> {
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
                if stored.get(name) == Some(&true) {
                    streams.insert(name.clone());
                } else {
                    streams.remove(name);
                }
            }
        }
        self.delete(database, names.iter().filter(|name| !stored.contains_key(*name)))?;
        Ok(stored.keys().next().map(|name| quote(database.source, name)))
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
    fn copy_everywhere(&mut self, names: impl IntoIterator<Item = Bytes>) -> Result<Option<String>, Setback> {
        let mut written = None;
        for names in Vec::from_iter(names).chunks(NAMES_PER_STEP) {
            for database in Vec::from_iter(self.databases.keys().copied()) {
                written = self.copy_keys(database, names)?.or(written);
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
        self.swaps = self.swaps()?;
        // Even without writers, the cluster changes a list when it redelivers an item.
        if follows || self.source.is_apexkv {
            self.feed = Some(self.open_feed()?);
        }
        let changes_before = self.count_changes()?;
        let is_fresh = !self.writer.link.has_keys(&self.scope)?;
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
        if !is_fresh {
            self.delete_extra_keys()?;
        }
        if self.feed.is_none() && ![changes_before, Some(0)].contains(&self.count_changes()?) {
            self.progress.warn(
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
                // A Redis may have fewer databases than the cluster, and refuse to select this one.
                let is_in_source = self.databases.contains_key(&database);
                let extra = if is_in_source { self.source.absent(database.source, names)? } else { names };
                self.delete(database, extra.iter())?;
                self.keep_up()?;
            }
        }
        Ok(())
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
        round.announced = names.len();
        names.append(&mut self.writer.take_doubtful());
        round.written = self.copy_everywhere(names)?;
        if kind != RoundKind::Ordinary && self.feed.is_some() {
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

    /// A read that has lost its connection leaves keys uncopied, so a new pass follows.
    fn after_lost_read(&self, setback: Setback) -> Setback {
        match setback {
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
        })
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
        self.writer.delete(&marker.key)?;
        self.writer.flush()
    }

    fn pass(&mut self, follows: bool) -> Result<(), Setback> {
        self.try_pass(follows).map_err(|setback| self.after_lost_read(setback))
    }

    fn round(&mut self, kind: RoundKind) -> Result<Round, Setback> {
        self.try_round(kind).map_err(|setback| self.after_lost_read(setback))
    }
}
