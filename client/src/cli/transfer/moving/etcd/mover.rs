//! Passes and rounds between two servers that speak etcd's protocol.
//!
//! The order in which leased keys were created is the queue of a lock. So each new leased key is deleted at the target,
//! and then created in a revision of its own, in that order.

use super::feed::Feed;
use super::leases::Leases;
use super::link::{KEYS_PER_TXN, Link, keys_of, stamp};
use super::revisions::{self, Ascent};
use super::writer::Writer;
use super::{saving, v2};
use crate::cli::exit::Exit;
use crate::cli::transfer::etcd::messages::{KeyValue, RangeRequest};
use crate::cli::transfer::etcd::pages::{Pages, prefix_range};
use crate::cli::transfer::moving::differences::Difference;
use crate::cli::transfer::moving::ledger::Ledger;
use crate::cli::transfer::moving::marker::{FoundMarker, Marker};
use crate::cli::transfer::moving::mover::{Mover, Round, RoundKind, Setback, Survey};
use crate::cli::transfer::moving::preview::Replacement;
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::moving::undo::Undo;
use crate::cli::transfer::record::{Bytes, quote};
use crate::cli::transfer::stop::Stop;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// During long work, the feed is read and leases are renewed this often.
const UPKEEP_INTERVAL: Duration = Duration::from_millis(100);

pub(in crate::cli::transfer::moving) struct EtcdMover {
    source: Link,
    writer: Writer,
    prefix: Bytes,
    progress: Progress,
    feed: Option<Feed>,
    leases: Leases,
    /// The revision of the source whose state the target has; 0 during a pass.
    copied: i64,
    /// The leased keys that were created since, with the revisions of their creation.
    queue: BTreeSet<(i64, Bytes)>,
    upkeep_at: Instant,
}

fn identity(link: &Link) -> String {
    link.side.cluster_id().map_or_else(|| format!("{:x}", link.cluster_id), str::to_owned)
}

impl EtcdMover {
    pub(in crate::cli::transfer::moving) fn open(route: &Route, progress: &Progress) -> Result<EtcdMover, Stop> {
        let prefix = &route.scope.prefix;
        let source = Link::open(&route.source, prefix)?;
        let mut target = Link::open(&route.target, prefix)?;
        let marker = Marker::new(&identity(&source), &route.scope, target.marker()?);
        Ok(EtcdMover {
            source,
            writer: Writer::new(target, marker),
            prefix: prefix.clone(),
            progress: progress.clone(),
            feed: None,
            leases: Leases::new(prefix),
            copied: 0,
            queue: BTreeSet::new(),
            upkeep_at: Instant::now(),
        })
    }

    /// Counts finished work, and keeps the feed and the leases alive.
    fn advance(&mut self, count: usize) -> Result<(), Setback> {
        if self.upkeep_at.elapsed() > UPKEEP_INTERVAL {
            self.leases.renew_due(&mut self.writer.link)?;
            if let Some(feed) = &mut self.feed {
                feed.catch_up(self.source.revision()?)?;
            }
            self.upkeep_at = Instant::now();
        }
        Ok(self.progress.advance(count)?)
    }

    fn raise_above(&mut self, revision: i64) -> Result<(), Setback> {
        let mut ascent = Ascent::above(revision, &self.source, &mut self.writer.link)?;
        if self.copied == 0 {
            self.progress.begin("raising the revision", Some(ascent.left()));
        }
        while ascent.left() > 0 {
            let count = ascent.step(&mut self.writer)?;
            self.advance(count)?;
        }
        Ok(())
    }

    fn absent_at_source<'a>(&mut self, keys: &[&'a [u8]], revision: i64) -> Result<Vec<&'a [u8]>, Setback> {
        let originals = self.source.read(keys, revision, true)?;
        Ok(keys.iter().zip(originals).filter(|(_, original)| original.is_none()).map(|(key, _)| *key).collect())
    }

    /// Deletes the keys that the source lacks at `revision`.
    fn delete_extra_keys(&mut self, revision: i64) -> Result<(), Setback> {
        self.progress.begin("looking for deleted keys", Some(self.writer.link.count(&self.prefix)?));
        let mut pages = Pages::new(RangeRequest { keys_only: true, ..prefix_range(&self.prefix) });
        while let Some(page) = self.writer.link.next_page(&mut pages)? {
            let own = page.iter().filter(|pair| self.writer.ledger.is_untouched(0, &pair.key, Some(stamp(pair))));
            self.leases.include(own.map(|pair| pair.lease));
            for keys in keys_of(&page).chunks(KEYS_PER_TXN) {
                for key in self.absent_at_source(keys, revision)? {
                    self.writer.delete(key)?;
                }
                self.advance(keys.len())?;
            }
        }
        self.writer.flush()
    }

    /// Stores keys of the source, and queues the new ones that have a lease.
    fn store(&mut self, pairs: Vec<KeyValue>) -> Result<(), Setback> {
        if let Some((key, difference)) = self.source.redis_keys(pairs.iter())?.first() {
            let lacking = if *difference == Difference::Type { "collections" } else { "TTLs without a lease" };
            let key = quote(0_u8, key);
            return Err(Stop::failed(format!(
                "the {key} cannot be copied, because etcd has no {lacking}; delete it, or narrow --prefix"
            ))
            .into());
        }
        self.leases.include(pairs.iter().map(|pair| pair.lease));
        self.leases.grant(&mut self.source, &mut self.writer, pairs.iter().map(|pair| pair.lease).collect())?;
        for pair in pairs {
            if pair.lease != 0 && !self.leases.contains(pair.lease) {
                // The lease has ended since this revision, so a later revision changes the key.
                self.writer.delete(&pair.key)?;
            } else if pair.lease != 0 && pair.create_revision > self.copied {
                self.writer.delete(&pair.key)?;
                self.queue.insert((pair.create_revision, pair.key));
            } else {
                self.writer.put(pair)?;
            }
            self.advance(1)?;
        }
        Ok(())
    }

    /// Creates the queued keys, which completes the state of `revision`.
    fn complete(&mut self, revision: i64) -> Result<(), Setback> {
        self.writer.flush()?;
        let queue = std::mem::take(&mut self.queue);
        for keys in Vec::from_iter(queue.iter().map(|(_, key)| &key[..])).chunks(KEYS_PER_TXN) {
            for pair in self.source.read(keys, revision, false)?.into_iter().flatten() {
                self.writer.put(pair)?;
                self.writer.flush()?;
                self.advance(1)?;
            }
        }
        self.copied = revision;
        Ok(())
    }

    /// Copies the announced keys as they are at `revision`.
    fn copy_changes(&mut self, names: &BTreeSet<Bytes>, revision: i64) -> Result<Round, Setback> {
        self.writer.ledger.deleted = None;
        let mut largest = None;
        for keys in Vec::from_iter(names.iter().map(Vec::as_slice)).chunks(KEYS_PER_TXN) {
            let found = self.source.read(keys, revision, false)?;
            for (key, pair) in keys.iter().zip(&found) {
                match pair {
                    Some(pair) => largest = largest.max(Some((pair.value.len(), *key))),
                    None => self.writer.delete(key)?,
                }
            }
            self.store(found.into_iter().flatten().collect())?;
            self.advance(0)?;
        }
        self.complete(revision)?;
        let largest = largest.map(|(_, key)| quote(0_u8, key));
        Ok(Round {
            announced: names.len(),
            written: largest.clone().or(self.writer.ledger.deleted.take()),
            largest,
            ..Round::default()
        })
    }
}

impl Mover for EtcdMover {
    fn survey(&mut self, follows: bool) -> Result<Survey, Stop> {
        let target = &mut self.writer.link;
        self.source.require_admin()?;
        target.require_admin()?;
        if let Some(obstacle) = revisions::obstacle(&mut self.source, target)? {
            return Err(Stop::failed(obstacle));
        }
        if follows {
            Feed::open(&mut self.source, &self.prefix).map_err(Setback::into_stop)?;
        }
        if self.source.is_apexkv && !self.source.side.is_cluster() {
            self.progress
                .add_caveat("the source is an ApexKV, whose etcd API shows no TTLs, and collections as empty values");
        }
        if self.prefix.is_empty()
            && let Some(warning) = v2::warning(&self.source)
        {
            self.progress.add_caveat(warning);
        }
        let target_markers = target.markers(&self.prefix)?;
        let counted_markers = target_markers.iter().filter(|marker| marker.key.starts_with(&self.prefix)).count();
        Ok(Survey {
            source_identity: identity(&self.source),
            may_reuse_identity: !self.source.is_apexkv,
            source_keys: self.source.count(&self.prefix)?,
            target_keys: target.count(&self.prefix)?.saturating_sub(counted_markers as u64),
            source_markers: self.source.markers(&self.prefix)?,
            target_markers,
            side_effects: Some(revisions::side_effects(target)),
            is_source_about_to_evict: false,
        })
    }

    fn used_databases(&mut self) -> Result<Vec<u32>, Stop> {
        match self.source.count(b"") {
            Err(stop) if stop.exit != Exit::Denied => Err(stop),
            Ok(1..) => Ok(vec![0]),
            _ => Ok(Vec::new()),
        }
    }

    fn preview(&mut self) -> Result<Replacement, Setback> {
        let mut replacement = Replacement::default();
        self.progress.begin("looking at the target's keys", Some(self.writer.link.count(&self.prefix)?));
        let mut pages = Pages::new(RangeRequest { keys_only: true, ..prefix_range(&self.prefix) });
        while let Some(page) = self.writer.link.next_page(&mut pages)? {
            for keys in keys_of(&page).chunks(KEYS_PER_TXN) {
                replacement.add(0, keys.len(), &self.absent_at_source(keys, 0)?);
                self.progress.advance(keys.len())?;
            }
        }
        Ok(replacement)
    }

    fn save_target(&mut self, undo: &mut Undo) -> Result<(), Setback> {
        // The cluster's other leases may hold keys of other databases, which the etcd API does not show.
        if self.prefix.is_empty() && !self.writer.link.is_apexkv {
            self.leases.include(self.writer.link.leases()?);
        }
        saving::save(&mut self.writer, &self.prefix, undo, &self.progress)
    }

    fn ledger(&self) -> &Ledger {
        &self.writer.ledger
    }

    fn marker(&mut self) -> &mut Marker {
        &mut self.writer.marker
    }

    fn marker_at_source(&mut self) -> Result<Option<Bytes>, Stop> {
        self.source.marker()
    }

    fn write_marker(&mut self) -> Result<(), Stop> {
        self.writer.set_marker(Some(self.writer.marker.next()))
    }

    fn delete_marker(&mut self) -> Result<(), Stop> {
        self.writer.confirm_marker()?;
        self.writer.set_marker(None)
    }

    fn end_other_move(&mut self, marker: &FoundMarker) -> Result<(), Stop> {
        if marker.key != self.writer.marker.key {
            self.writer.delete(&marker.key).map_err(Setback::into_stop)?;
        }
        self.writer.flush().map_err(Setback::into_stop)
    }

    fn pass(&mut self, follows: bool) -> Result<(), Setback> {
        self.feed = None;
        self.copied = 0;
        self.queue.clear();
        self.leases.reset();
        self.writer.take_batch();
        // The first ascent may take minutes, in which the source could compact the revision of the pass.
        let revision = self.source.revision()?;
        self.raise_above(revision)?;
        self.writer.compact()?;
        // The revision of ApexKV rises without writers too, so only a feed notices them.
        let revision = if follows || self.source.is_apexkv {
            self.feed.insert(Feed::open(&mut self.source, &self.prefix)?).position
        } else {
            self.source.revision()?
        };
        self.raise_above(revision)?;
        self.delete_extra_keys(revision)?;
        self.leases.follow(&mut self.source, &mut self.writer)?;
        self.progress.begin("copying keys", Some(self.source.count(&self.prefix)?));
        let mut pages = Pages::new(RangeRequest { revision, ..prefix_range(&self.prefix) });
        while let Some(page) = self.source.next_page(&mut pages)? {
            self.store(page)?;
        }
        self.progress.begin("creating leased keys", Some(self.queue.len() as u64));
        self.complete(revision)?;
        if self.feed.is_none() && self.source.revision()? > revision {
            self.progress.add_caveat(
                "the source was written to during the copy, which lacks these writes; --cut-over-on follows them",
            );
        }
        Ok(())
    }

    fn round(&mut self, kind: RoundKind) -> Result<Round, Setback> {
        let mut revision = self.source.revision()?;
        let mut names = BTreeSet::new();
        if let Some(feed) = &mut self.feed {
            feed.catch_up(revision)?;
            revision = feed.position;
            names = feed.changes.take();
        }
        self.raise_above(revision)?;
        let round = self.copy_changes(&names, revision)?;
        // Changes of leases cannot compare the marker.
        self.writer.confirm_marker()?;
        self.leases.follow(&mut self.source, &mut self.writer)?;
        if matches!(kind, RoundKind::Paced | RoundKind::Ordinary) {
            self.leases.renew_due(&mut self.writer.link)?;
        } else {
            self.leases.renew_all(&mut self.source, &mut self.writer.link)?;
        }
        if let RoundKind::Last(_) = kind {
            self.writer.compact()?;
        }
        Ok(round)
    }
}
