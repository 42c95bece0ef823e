//! The files of an archive. Each error about one names it, and the revisions that it costs.

use crate::error::{Error, Result};
use crate::raft::EntryId;
use crate::storage::files::data_file::only_op;
use crate::storage::files::membership::{LEVEL, LEVEL_MAX};
use crate::storage::files::record::{self, Op};
use apexkv_client::archive::{ChangeReader, Frame, OPEN_NAME, Series};
use apexkv_client::backup::{HEADER_BYTES, Header};
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Seek};
use std::ops::{ControlFlow, RangeInclusive};
use std::path::{Path, PathBuf};

/// The files of one cluster.
#[derive(Debug)]
pub(in crate::tools) struct ArchivedSeries {
    pub(in crate::tools) cluster: u128,
    pub(in crate::tools) names: Series,
    /// Ordered by their first entries.
    pub(in crate::tools) changes: Vec<ChangeFile>,
    /// What is wrong with `open.tmp`, beyond a torn end.
    pub(in crate::tools) open_damage: Option<String>,
}

#[derive(Debug)]
pub(in crate::tools) struct ChangeFile {
    path: PathBuf,
    pub(in crate::tools) entries: RangeInclusive<u64>,
    /// For `open.tmp`, which may grow and be renamed: the file, and the length of its intact frames.
    open: Option<(File, u64)>,
}

impl ChangeFile {
    pub(in crate::tools) fn bytes(&self) -> u64 {
        self.path.metadata().map_or(0, |metadata| metadata.len())
    }

    fn reader(&self) -> io::Result<impl Read> {
        let (mut file, length) = match &self.open {
            Some((file, length)) => (file.try_clone()?, *length),
            None => (File::open(&self.path)?, u64::MAX),
        };
        file.rewind()?;
        Ok(BufReader::new(file.take(length)))
    }
}

/// A verified record of a frame.
#[derive(Clone, Copy)]
pub(in crate::tools) struct ArchivedRecord<'a> {
    pub(in crate::tools) id: EntryId,
    pub(in crate::tools) op: Op<'a>,
    pub(in crate::tools) bytes: &'a [u8],
}

fn cluster_in_name(path: &Path) -> Option<u128> {
    let name = path.file_name()?.to_str().filter(|name| name.len() == 32)?;
    u128::from_str_radix(name, 16).ok()
}

/// Returns the series in a directory, or the one that it is. Any other path has none.
pub(in crate::tools) fn find(path: &Path) -> Result<Vec<ArchivedSeries>> {
    let Ok(entries) = path.read_dir() else { return Ok(Vec::new()) };
    let mut paths: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    paths.retain(|path| cluster_in_name(path).is_some() && path.is_dir());
    paths.push(path.to_owned());
    paths.sort();
    let mut found = Vec::new();
    for path in paths {
        found.extend(ArchivedSeries::open(&path).map_err(Error::io(format!("read {}", path.display())))?);
    }
    found.sort_by_key(ArchivedSeries::newest);
    Ok(found)
}

/// Like [`find`], for a path that must be an archive.
pub(in crate::tools) fn require(path: &Path) -> Result<Vec<ArchivedSeries>> {
    path.read_dir().map_err(Error::io(format!("list {}", path.display())))?;
    let found = find(path)?;
    if found.is_empty() {
        let remedy = "name the directory of `apexkv-client backup --follow`";
        return Err(Error::Directory(format!("{} holds no continuous backup; {remedy}", path.display())));
    }
    Ok(found)
}

/// Describes ranges of revisions.
pub(in crate::tools) fn describe(ranges: &[RangeInclusive<u64>]) -> String {
    let ranges: Vec<String> = ranges.iter().map(|range| format!("{} to {}", range.start(), range.end())).collect();
    if ranges.is_empty() { "no revision".to_owned() } else { format!("revisions {}", ranges.join(", ")) }
}

fn cluster_of_base(path: &Path) -> Option<u128> {
    let mut header = [0; HEADER_BYTES];
    File::open(path).ok()?.read_exact(&mut header).ok()?;
    Header::decode(&header).ok().map(|header| header.cluster)
}

impl ArchivedSeries {
    fn open(path: &Path) -> io::Result<Option<ArchivedSeries>> {
        // Before the listing: if it is renamed in between, its frames are seen twice instead of never.
        let open = match File::open(path.join(OPEN_NAME)) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            opened => Some(opened?),
        };
        let names = Series::list(path)?;
        let in_bases = || names.bases.iter().find_map(|base| cluster_of_base(&names.base_path(*base)));
        let has_files = open.is_some() || !names.bases.is_empty() || !names.changes.is_empty();
        let Some(cluster) = cluster_in_name(path).or_else(in_bases).filter(|_| has_files) else { return Ok(None) };
        let named = |entries| ChangeFile { path: names.changes_path(&entries), entries, open: None };
        let changes = names.changes.iter().cloned().map(named).collect();
        let mut series = ArchivedSeries { cluster, names, changes, open_damage: None };
        if let Some(file) = open {
            series.add_open_file(file);
        }
        Ok(Some(series))
    }

    fn add_open_file(&mut self, file: File) {
        let path = self.names.path.join(OPEN_NAME);
        let mut reader = ChangeReader::new(BufReader::new(&file), self.cluster);
        let mut entries: Option<RangeInclusive<u64>> = None;
        let damage = loop {
            match reader.next_frame() {
                Ok(Some((frame, _))) => {
                    entries = Some(entries.map_or(frame.previous + 1, |known| *known.start())..=frame.last)
                }
                end => break end.err().filter(|damage| !damage.may_be_torn),
            }
        };
        let length = reader.offset();
        let is_new =
            |entries: &RangeInclusive<u64>| self.names.changes.iter().all(|named| named.end() < entries.start());
        if let Some(entries) = entries.filter(is_new) {
            self.changes.push(ChangeFile { path: path.clone(), entries, open: Some((file, length)) });
        }
        let cost = format!("that costs any revisions after {}", self.newest());
        self.open_damage = damage.map(|damage| format!("{}: {damage}; {cost}", path.display()));
    }

    /// The highest revision in any file.
    pub(in crate::tools) fn newest(&self) -> u64 {
        self.changes.iter().map(|file| *file.entries.end()).chain(self.names.bases.last().copied()).max().unwrap_or(0)
    }

    /// The revisions that can be restored if no file is damaged.
    pub(in crate::tools) fn restorable(&self) -> Vec<RangeInclusive<u64>> {
        self.names.restorable(self.changes.last().map(|file| file.entries.clone()))
    }

    /// Says what is lost without the entry `first`: all up to the next base.
    fn cost_from(&self, first: u64) -> String {
        let next_base = self.names.bases.iter().find(|base| **base >= first);
        let lost = first..=next_base.map_or(self.newest(), |base| base - 1);
        if lost.is_empty() {
            "that costs the revisions that need the rest of it".to_owned()
        } else {
            format!("that costs {}", describe(&[lost]))
        }
    }

    /// Describes the changes that are missing after this revision.
    pub(in crate::tools) fn gap_after(&self, revision: u64) -> String {
        let starts = self.changes.iter().map(|file| *file.entries.start());
        let end = starts.filter(|start| *start > revision + 1).min().map_or(self.newest(), |start| start - 1);
        let path = self.names.changes_path(&(revision + 1..=end));
        format!("{} is missing, or was never fetched; {}", path.display(), self.cost_from(revision + 1))
    }

    /// Passes each frame of a file and its records to `visit`, until that breaks.
    pub(in crate::tools) fn each_frame(
        &self,
        file: &ChangeFile,
        mut visit: impl FnMut(&Frame, &[ArchivedRecord<'_>]) -> Result<ControlFlow<()>>,
    ) -> Result<()> {
        let damaged = |position: u64, reason: &dyn std::fmt::Display| {
            Error::Directory(format!("{}: {reason}; {}", file.path.display(), self.cost_from(position + 1)))
        };
        let mut position = file.entries.start() - 1;
        let mut reader = ChangeReader::new(file.reader().map_err(|error| damaged(position, &error))?, self.cluster);
        while let Some((frame, bytes)) = reader.next_frame().map_err(|damage| damaged(position, &damage))? {
            if frame.previous != position || frame.last > *file.entries.end() {
                return Err(damaged(position, &"it has other entries than its name says"));
            }
            if !(LEVEL + 1..=LEVEL_MAX).contains(&frame.level) {
                return Err(damaged(
                    position,
                    &format!("it has feature level {}, and needs another release", frame.level),
                ));
            }
            let records =
                records_of(&frame, bytes).ok_or_else(|| damaged(position, &"a frame has an invalid record"))?;
            if visit(&frame, &records)?.is_break() {
                return Ok(());
            }
            position = frame.last;
        }
        if position < *file.entries.end() { Err(damaged(position, &"it is truncated")) } else { Ok(()) }
    }
}

fn records_of<'a>(frame: &Frame, mut bytes: &'a [u8]) -> Option<Vec<ArchivedRecord<'a>>> {
    let mut records = Vec::new();
    let mut lowest = frame.previous + 1;
    while !bytes.is_empty() {
        let (record, length) = record::parse(bytes).ok()?;
        let id = record.id;
        if !(lowest..=frame.last).contains(&id.index) || !(1..=frame.term).contains(&id.term) {
            return None;
        }
        records.push(ArchivedRecord { id, op: only_op(&record)?, bytes: &bytes[..length] });
        lowest = id.index;
        bytes = &bytes[length..];
    }
    Some(records)
}

/// The changes that lead from a base to a later revision.
#[derive(Debug)]
pub(in crate::tools) struct Replay {
    pub(in crate::tools) series: ArchivedSeries,
    pub(in crate::tools) base: u64,
    pub(in crate::tools) revision: u64,
}

impl Replay {
    fn files(&self) -> impl Iterator<Item = &ChangeFile> {
        self.series
            .changes
            .iter()
            .filter(|file| *file.entries.end() > self.base && *file.entries.start() <= self.revision)
    }

    /// An upper estimate of the size of its records.
    pub(in crate::tools) fn bytes(&self) -> u64 {
        self.files().map(ChangeFile::bytes).sum()
    }

    /// Passes each record to `visit`, in log order. Returns the frame that contains the revision.
    pub(in crate::tools) fn run(&self, mut visit: impl FnMut(ArchivedRecord<'_>) -> Result<()>) -> Result<Frame> {
        let mut position = self.base;
        let mut last = None;
        for file in self.files() {
            if last.is_some() || *file.entries.start() > position + 1 {
                break;
            }
            self.series.each_frame(file, |frame, records| {
                for record in records.iter().filter(|record| (position + 1..=self.revision).contains(&record.id.index))
                {
                    visit(*record)?;
                }
                position = position.max(frame.last);
                last = (position >= self.revision).then_some(*frame);
                Ok(if last.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
            })?;
        }
        last.ok_or_else(|| Error::Directory(self.series.gap_after(position)))
    }
}
