//! The names of the files of one cluster, and what they say can be restored.

use super::frames::NUMBER_MAX;
use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

/// The name of the change file that is being written.
pub const OPEN_NAME: &str = "open.tmp";
/// Indexes in names have this many digits, so that names sort in the order of the log.
const DIGITS: usize = 15;

/// The complete files of one cluster in an archive.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Series {
    /// Their directory.
    pub path: PathBuf,
    /// Tells this archive from others of the same cluster and user.
    pub id: Option<u64>,
    /// The indexes of the bases, in ascending order.
    pub bases: Vec<u64>,
    /// The entries of each change file, ordered by the first.
    pub changes: Vec<RangeInclusive<u64>>,
}

fn parse_index(text: &str) -> Option<u64> {
    let is_padded = text.len() == DIGITS && text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|index| is_padded && (1..=NUMBER_MAX).contains(index))
}

fn parse_entries(name: &str) -> Option<RangeInclusive<u64>> {
    let (first, last) = name.strip_suffix(".changes")?.split_once('-')?;
    Some(parse_index(first)?..=parse_index(last)?).filter(|entries| !entries.is_empty())
}

impl Series {
    /// Lists a directory. Files with other names are ignored.
    pub fn list(path: &Path) -> io::Result<Series> {
        let mut series = Series { path: path.to_owned(), id: None, bases: Vec::new(), changes: Vec::new() };
        for entry in fs::read_dir(path)? {
            let Ok(name) = entry?.file_name().into_string() else { continue };
            series.bases.extend(name.strip_suffix(".backup").and_then(parse_index));
            series.id = series.id.max(name.strip_suffix(".id").and_then(parse_index));
            series.changes.extend(parse_entries(&name));
        }
        series.bases.sort_unstable();
        series.changes.sort_unstable_by_key(|entries| entries.clone().into_inner());
        Ok(series)
    }

    /// Returns the path of the empty file that gives it this id.
    pub fn id_path(&self, id: u64) -> PathBuf {
        self.path.join(format!("{id:0DIGITS$}.id"))
    }

    /// Returns the path of the base at this index.
    pub fn base_path(&self, index: u64) -> PathBuf {
        self.path.join(format!("{index:0DIGITS$}.backup"))
    }

    /// Returns the path of the change file with these entries.
    pub fn changes_path(&self, entries: &RangeInclusive<u64>) -> PathBuf {
        self.path.join(format!("{:0DIGITS$}-{:0DIGITS$}.changes", entries.start(), entries.end()))
    }

    /// Returns the revisions that its files and further changes give, in ascending order and with gaps between.
    pub fn restorable(&self, further: impl IntoIterator<Item = RangeInclusive<u64>>) -> Vec<RangeInclusive<u64>> {
        let mut changes: Vec<_> = self.changes.iter().cloned().chain(further).collect();
        changes.sort_by_key(|entries| *entries.start());
        let mut changes = changes.into_iter().peekable();
        let mut ranges: Vec<RangeInclusive<u64>> = Vec::new();
        for &base in &self.bases {
            let continued = ranges.pop_if(|range| base <= range.end() + 1).unwrap_or(base..=base);
            let mut last = base.max(*continued.end());
            while let Some(entries) = changes.next_if(|entries| *entries.start() <= last + 1) {
                last = last.max(*entries.end());
            }
            ranges.push(*continued.start()..=last);
        }
        ranges
    }
}
