//! The history of one writer's key, against which each new response is checked. No I/O and no clock.
//!
//! A key belongs to one writer. The writer sends one write at a time and never repeats a value, so a value identifies
//! its write. The history consists of the newest *certain* version (acknowledged, or returned by a read) and the *open*
//! writes, whose outcome is unknown. Every later response must satisfy these rules:
//!
//! * Versions never decrease: an acknowledgement carries a higher version than the certain one, and a read at least the
//!   certain one.
//! * The certain version always has the same value.
//! * A version above the certain one belongs to an open write, usually the newest. An older open write may take effect
//!   late, after writes that were acknowledged in the meantime, for example if it was buffered at a paused leader. That
//!   is allowed, because the cluster promised nothing about it, and it is counted.
//!
//! Any other response means that an acknowledged write was lost or that a read was stale. A plain SET would hide a
//! loss, so writes are compare-and-sets on the expected version, and conflicts are checked like other responses.

use std::fmt;

/// Identifies a write of the run and its value.
pub(crate) type WriteNumber = u64;

/// Returns the name of a write in messages, which is also its value unless that is padded.
pub(crate) fn name_of(number: WriteNumber) -> String {
    format!("data_{number}")
}

/// Returns the value that a write stores. A nonzero `length` pads the value and is embedded in it, so that truncation
/// is detected.
pub(crate) fn value_of(number: WriteNumber, length: usize) -> String {
    let mut value = name_of(number);
    if length > 0 {
        value += &format!(" {length} ");
        value += &".".repeat(length.saturating_sub(value.len()));
    }
    value
}

/// Returns the write that stored this value, or `None` if no writer can have written it.
fn number_of(value: &[u8]) -> Option<WriteNumber> {
    let mut fields = std::str::from_utf8(value).ok()?.strip_prefix("data_")?.split(' ');
    let number = fields.next()?.parse().ok()?;
    let length = match fields.next() {
        Some(length) => length.parse().ok()?,
        None => 0,
    };
    // Accept only the exact form that writers use: "data_007" was never sent. The length check bounds the allocation in
    // `value_of`.
    (length <= value.len() && value_of(number, length).as_bytes() == value).then_some(number)
}

/// A version with the write that created it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Certain {
    version: u64,
    number: WriteNumber,
}

/// A response that contradicts the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Violation {
    /// A write was acknowledged with a version that is not above the certain one.
    VersionNotGrown { acknowledged: u64, certain: u64 },
    /// The key is absent although a write is certain.
    Absent { certain: u64, value: String },
    /// A read returned an older version than the certain one: a lost write or a stale read.
    VersionBack { read: u64, certain: u64, value: String },
    /// A read returned the certain version with another value.
    OtherValue { version: u64, read: String, certain: String },
    /// A read returned a newer version whose value belongs to no open write.
    Impossible { version: u64, read: String, certain: u64 },
    /// A compare-and-set on the certain version found another version, and no open write explains it.
    Conflict { current: u64, certain: u64 },
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Violation::VersionNotGrown { acknowledged, certain } => {
                write!(f, "a write was acknowledged with version {acknowledged}, after version {certain} was certain")
            }
            Violation::Absent { certain, value } => {
                write!(f, "LOST: the key is absent, but version {certain} ({value}) was acknowledged or read")
            }
            Violation::VersionBack { read, certain, value } => {
                write!(f, "LOST or stale: version {read} was read, after version {certain} ({value}) was certain")
            }
            Violation::OtherValue { version, read, certain } => {
                write!(f, "version {version} holds {read:?}, but {certain} was written as that version")
            }
            Violation::Impossible { version, read, certain } => {
                write!(
                    f,
                    "version {version} holds {read:?}, but after version {certain} no write of that value was pending"
                )
            }
            Violation::Conflict { current, certain } => {
                let found = if *current == 0 { "no key".to_owned() } else { format!("version {current}") };
                write!(f, "LOST: the next write found {found}, after version {certain} was certain")
            }
        }
    }
}

/// The history of one key.
#[derive(Clone, Debug, Default)]
pub(crate) struct KeyHistory {
    certain: Option<Certain>,
    /// Writes whose outcome is unknown, oldest first.
    open: Vec<WriteNumber>,
    /// Open writes that took effect after a later write.
    late: u64,
    /// Whether the key has been checked since its last write.
    checked: bool,
}

impl KeyHistory {
    /// Returns whether any write may have taken effect, in which case the key must be read back.
    pub(crate) fn is_touched(&self) -> bool {
        self.certain.is_some() || !self.open.is_empty()
    }

    /// Returns how many writes took effect after a later write was acknowledged.
    pub(crate) fn late(&self) -> u64 {
        self.late
    }

    /// Returns the version that the next write must expect. Returns `None` right after a check, when a plain SET cannot
    /// hide a loss.
    pub(crate) fn expected(&self) -> Option<u64> {
        (!self.checked).then(|| self.certain.map_or(0, |certain| certain.version))
    }

    /// Records a conflict that reported version `current`. That is valid only if an open write may have taken effect; a
    /// read then shows which.
    pub(crate) fn conflict(&mut self, current: u64) -> Result<(), Violation> {
        let certain = self.certain.map_or(0, |certain| certain.version);
        if current > certain && !self.open.is_empty() {
            return Ok(());
        }
        self.checked = true;
        Err(Violation::Conflict { current, certain })
    }

    /// Records a write that was acknowledged with `version`.
    pub(crate) fn acknowledged(&mut self, number: WriteNumber, version: u64) -> Result<(), Violation> {
        self.checked = false;
        if let Some(certain) = self.certain.filter(|certain| version <= certain.version) {
            return Err(Violation::VersionNotGrown { acknowledged: version, certain: certain.version });
        }
        self.certain = Some(Certain { version, number });
        Ok(())
    }

    /// Records a write whose outcome is unknown.
    pub(crate) fn unknown(&mut self, number: WriteNumber) {
        self.checked = false;
        self.open.push(number);
    }

    /// Records the result of a linearizable read that started after all earlier responses.
    pub(crate) fn read(&mut self, found: Option<(u64, &[u8])>) -> Result<(), Violation> {
        self.checked = true;
        let Some((version, value)) = found else {
            return match self.certain {
                None => Ok(()),
                Some(certain) => Err(Violation::Absent { certain: certain.version, value: name_of(certain.number) }),
            };
        };
        let read = || String::from_utf8_lossy(&value[..value.len().min(64)]).into_owned();
        let floor = self.certain.map_or(0, |certain| certain.version);
        if let Some(certain) = self.certain {
            if version < certain.version {
                return Err(Violation::VersionBack {
                    read: version,
                    certain: certain.version,
                    value: name_of(certain.number),
                });
            }
            if version == certain.version {
                if number_of(value) == Some(certain.number) {
                    return Ok(());
                }
                return Err(Violation::OtherValue { version, read: read(), certain: name_of(certain.number) });
            }
        }
        let position = number_of(value).and_then(|number| self.open.iter().position(|open| *open == number));
        let Some(position) = position else {
            return Err(Violation::Impossible { version, read: read(), certain: floor });
        };
        // The write is no longer open. If its value appeared again under another version, one write would have taken
        // effect twice.
        let number = self.open.remove(position);
        if self.certain.is_some_and(|certain| certain.number > number) {
            self.late += 1;
        }
        self.certain = Some(Certain { version, number });
        Ok(())
    }
}

#[cfg(test)]
mod tests;
