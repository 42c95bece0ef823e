//! Keeps the series of one cluster up to date. Whether it has gaps or needs a base follows from its files, so a crash
//! hides neither.

use super::base::{RunningBase, remove_unfinished};
use super::change_log::{ChangeLog, create_directory, write_error};
use super::display::Display;
use super::reporter::{self, Report};
use super::retention;
use crate::cli::args::BackupArguments;
use crate::cli::backup_dir::naming;
use crate::cli::exit::CliError;
use apexkv_client::Client;
use apexkv_client::archive::{Fetched, Frame, Series};
use apexkv_client::backup::Header;
use indicatif::HumanBytes;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant, SystemTime};

/// How often the directory is listed, and the position reported.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);
/// How often a frame marks the time while nothing changes.
const IDLE_FRAME_MS: u64 = 900;
/// The pause after a failed base doubles between these, since each try loads the leader and may fill the disk.
const BASE_PAUSE_MIN: Duration = Duration::from_millis(250);
const BASE_PAUSE_MAX: Duration = Duration::from_secs(300);

pub(super) enum Turn {
    /// More can be fetched at once.
    Behind,
    Idle,
    /// The endpoints now lead to another cluster, such as a restored one.
    OtherCluster,
}

pub(super) struct Follower<'a> {
    arguments: &'a BackupArguments,
    display: &'a Display,
    cluster: u128,
    log: ChangeLog,
    records: Vec<u8>,
    /// The last frame that was written.
    last: Frame,
    /// The newest revision that the directory could restore when it was opened.
    newest_at_start: u64,
    /// When this process last had all changes.
    caught_up_at: Option<SystemTime>,
    written_bytes: u64,
    base: Option<RunningBase>,
    /// Whether the changes are to continue from the running base.
    awaits_base: bool,
    needs_base: bool,
    base_pause: Duration,
    next_base: Instant,
    next_review: Instant,
    reports: Sender<Report>,
}

/// Asks the leader for the id of its cluster, which is never 0.
pub(super) fn cluster_of(client: &mut Client) -> Result<u128, CliError> {
    match client.changes_after(&Header { cluster: 0, term: 0, index: 0 }, &mut Vec::new())? {
        Fetched::OtherCluster(cluster) => Ok(cluster),
        _ => Err(CliError::WrongResult("the leader has not named its cluster".to_owned())),
    }
}

impl<'a> Follower<'a> {
    pub(super) fn open(
        client: &Client,
        path: &Path,
        cluster: u128,
        arguments: &'a BackupArguments,
        display: &'a Display,
    ) -> Result<Follower<'a>, CliError> {
        let (log, last) = ChangeLog::recover(path, cluster, |text| display.warning(text)).map_err(write_error)?;
        let start = last.map_or("with a new base".to_owned(), |frame| format!("after revision {}", frame.last));
        display.event(&format!("archiving to {}, {start}", path.display()));
        remove_unfinished(path).map_err(write_error)?;
        Ok(Follower {
            arguments,
            display,
            cluster,
            newest_at_start: log.restorable().last().map_or(0, |range| *range.end()),
            log,
            records: Vec::new(),
            last: last.unwrap_or_default(),
            caught_up_at: None,
            written_bytes: 0,
            base: None,
            awaits_base: false,
            needs_base: false,
            base_pause: BASE_PAUSE_MIN,
            next_base: Instant::now(),
            next_review: Instant::now(),
            reports: reporter::start(client)?,
        })
    }

    /// Does what is due. No part waits for another: retention, for one, must work while the disk is full.
    pub(super) fn turn(&mut self, client: &mut Client) -> Result<Turn, CliError> {
        let fetched = self.fetch(client);
        if matches!(fetched, Ok(Turn::OtherCluster)) {
            self.log.complete_if_due(Duration::ZERO).map_err(write_error)?;
            return fetched;
        }
        self.tend_base(client);
        if Instant::now() >= self.next_review
            && let Err(error) = self.review()
        {
            self.display.warning(&write_error(error).message());
        }
        self.log.complete_if_due(self.arguments.file_every).map_err(write_error)?;
        let turn = fetched?;
        self.show_progress();
        Ok(turn)
    }

    pub(super) fn finish(mut self) -> Result<(), CliError> {
        self.log.complete_if_due(Duration::ZERO).map_err(write_error)
    }

    fn fetch(&mut self, client: &mut Client) -> Result<Turn, CliError> {
        let Some(position) = self.log.position else {
            return Ok(if cluster_of(client)? == self.cluster { Turn::Idle } else { Turn::OtherCluster });
        };
        let frame = match client.changes_after(&position, &mut self.records)? {
            Fetched::Frame(frame) if self.is_same_history(&frame) => frame,
            Fetched::Gap => {
                self.release_base();
                self.log.break_off().map_err(write_error)?;
                self.display.warning(&format!(
                    "the archive has a gap: the cluster no longer has the changes after revision {}, so a new base \
                     follows; the nodes keep more with a larger --history-disk-bytes",
                    position.index
                ));
                return Ok(Turn::Behind);
            }
            Fetched::OtherCluster(_) => return Ok(Turn::OtherCluster),
            _ => {
                self.base = None;
                let aside = self.log.set_aside().map_err(write_error)?;
                self.display.warning(&format!(
                    "the cluster has never had the archive's revision {}, so it was probably rolled back, or restored \
                     twice in the same way; its earlier files are now in {}",
                    position.index.max(self.newest_at_start),
                    aside.display()
                ));
                return Ok(Turn::OtherCluster);
            }
        };
        let has_entries = frame.last > frame.previous;
        if has_entries || !self.last.is_caught_up || frame.unix_ms.abs_diff(self.last.unix_ms) >= IDLE_FRAME_MS {
            self.log.append(&frame, &self.records).map_err(write_error)?;
            self.written_bytes += self.records.len() as u64;
            self.last = frame;
            self.release_base();
        }
        if !frame.is_caught_up {
            return Ok(Turn::Behind);
        }
        self.caught_up_at = Some(SystemTime::UNIX_EPOCH + Duration::from_millis(frame.unix_ms));
        Ok(Turn::Idle)
    }

    /// A base that begins a run of frames is held until the first is durable, or none can follow. Otherwise a crash
    /// would leave a gap after it: a restart continues only after a frame, whose hash tells one history from another.
    fn release_base(&mut self) {
        if let Some(base) = &mut self.base {
            base.release();
        }
    }

    fn is_same_history(&self, frame: &Frame) -> bool {
        if frame.is_caught_up && frame.last < self.newest_at_start {
            return false;
        }
        if frame.previous == self.last.last {
            return frame.continues(&self.last);
        }
        // It follows a new base, which must not be older than the files that were there.
        frame.previous >= self.newest_at_start
    }

    /// Ends and starts bases.
    fn tend_base(&mut self, client: &Client) {
        if let Some(base) = &mut self.base {
            let outcome = base.outcome();
            // The changes follow at once, because a long base would outlast the log.
            if self.awaits_base
                && let Some(header) = base.progress.header.get()
            {
                self.awaits_base = false;
                self.log.position = Some(*header);
                self.next_review = Instant::now();
            }
            match outcome {
                None => return,
                Some(Ok(index)) => {
                    self.display.event(&format!("the base at revision {index} is complete"));
                    self.needs_base = false;
                    self.base_pause = BASE_PAUSE_MIN;
                }
                Some(Err(error)) => self.postpone_base(&error),
            }
            self.base = None;
            self.next_review = Instant::now();
        }
        self.awaits_base = self.log.position.is_none();
        if (self.needs_base || self.awaits_base) && Instant::now() >= self.next_base {
            let lacks_frame = self.log.position.is_none_or(|position| position.index != self.last.last);
            match RunningBase::start(client, self.log.series.clone(), self.cluster, lacks_frame) {
                Ok(base) => self.base = Some(base),
                Err(error) => self.postpone_base(&error),
            }
        }
    }

    fn postpone_base(&mut self, error: &CliError) {
        let pause = humantime::format_duration(self.base_pause);
        self.display.warning(&format!("a base has failed, and is tried again in {pause}: {}", error.message()));
        self.next_base = Instant::now() + self.base_pause;
        self.base_pause = (2 * self.base_pause).min(BASE_PAUSE_MAX);
    }

    /// Lists the files again, deletes the old ones, and reports what the others can restore.
    fn review(&mut self) -> std::io::Result<()> {
        self.next_review = Instant::now() + REVIEW_INTERVAL.min(self.arguments.file_every);
        let path = self.log.series.path.clone();
        self.log.series = create_directory(&path).and_then(|()| Series::list(&path)).map_err(naming(&path))?;
        let deleted = retention::delete_expired(&mut self.log.series, self.arguments.retain);
        if let Some(synced) = self.log.position {
            let ranges = self.log.restorable();
            let gaps = ranges.iter().filter(|range| *range.end() < synced.index).count();
            let has_base = gaps < ranges.len();
            self.needs_base = !has_base || retention::is_base_due(&self.log.series, self.arguments.base_every);
            let restorable_at = self.caught_up_at.filter(|_| has_base);
            let report = Report { id: self.log.id()?, synced, restorable_at, gaps: gaps as u64 };
            self.reports.send(report).expect("the reporter runs until its sender is dropped");
        }
        deleted
    }

    fn show_progress(&self) {
        let state = if self.last.is_caught_up && self.log.position.is_some() { "up to date" } else { "catching up" };
        let mut text = format!("{state}: revision {}, {} of changes", self.last.last, HumanBytes(self.written_bytes));
        if let Some(base) = &self.base {
            text += &format!("; writing a base: {}", HumanBytes(base.progress.written_bytes.load(Relaxed)));
        }
        self.display.progress(text);
    }
}
