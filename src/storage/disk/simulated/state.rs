//! The state of the device, which all its processes share: the files, the faults, and the count of operations.

use super::image::DiskImage;
use crate::storage::mix;
use parking_lot::{Condvar, Mutex};
use rustix::io::Errno;
use std::{collections::BTreeSet, io};

/// The kind of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum OperationKind {
    /// A file created, including a lock file.
    Create,
    /// Bytes written to a file.
    Write,
    /// Space preallocated.
    Allocate,
    /// A file synced.
    Sync,
    /// A file renamed.
    Rename,
    /// A file removed.
    Remove,
    /// The directory synced.
    SyncDirectory,
}

/// A recorded operation, successful or not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation {
    /// Its kind.
    pub kind: OperationKind,
    /// The file's name at that time; empty for the directory.
    pub name: String,
    /// Offset of a write, length of an allocation; otherwise 0.
    pub offset: u64,
    /// The bytes of a write, the new name of a rename; otherwise empty.
    pub bytes: Vec<u8>,
}

/// A borrowed [`Operation`], copied only while recording.
pub(super) struct OperationRef<'a> {
    pub(super) kind: OperationKind,
    pub(super) name: &'a str,
    pub(super) offset: u64,
    pub(super) bytes: &'a [u8],
}

/// What a fault does to the operation that triggers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The operation fails. A failed write still writes a random prefix that ends at a sector boundary. After a failed
    /// sync the pages are marked clean although they are not durable.
    Fail(Errno),
    /// The operation has no effect, and every further call fails until [`crash`](super::SimulatedDisk::crash) or
    /// [`kill`](super::SimulatedDisk::kill).
    PowerOff,
}

/// Makes chosen operations fail.
#[derive(Clone, Debug)]
pub struct Fault {
    /// Matches only operations of this kind; `None` matches all.
    pub kind: Option<OperationKind>,
    /// Matches only files whose name contains this; empty matches all.
    pub name: String,
    /// Triggers on the n-th matching operation from now, counted from 1.
    pub nth: u64,
    /// Whether it also triggers on all later matching operations.
    pub lasting: bool,
    /// What happens to the operation.
    pub effect: Effect,
}

/// How a stalled sync behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hold {
    /// The calling thread blocks until the stall is released.
    Block,
    /// The sync returns this error immediately, has no effect, and can be retried. For single-threaded simulators.
    Refuse(Errno),
}

pub(super) struct SharedDevice {
    pub(super) state: Mutex<DeviceState>,
    /// Signalled when a sync starts to block, a stall is released, or the process is terminated.
    pub(super) changed: Condvar,
}

pub(super) struct DeviceState {
    pub(super) image: DiskImage,
    /// Number of the running process. Handles with an earlier number fail.
    pub(super) process_id: u64,
    pub(super) off: bool,
    pub(super) random: u64,
    pub(super) faults: Vec<Fault>,
    /// Files whose name contains this cannot be opened.
    pub(super) open_fault: Option<(String, Errno)>,
    pub(super) operations: u64,
    pub(super) failed_reads: u64,
    pub(super) bytes_read: u64,
    pub(super) record: Option<Vec<Operation>>,
    pub(super) holds: Vec<(String, Hold)>,
    pub(super) blocked: usize,
    pub(super) locks: BTreeSet<String>,
}

/// Splitmix64. Its output never changes between versions, so saved seeds stay reproducible.
pub(super) fn next_random(state: &mut u64) -> u64 {
    *state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
    mix(*state)
}

fn powered_off() -> io::Error {
    io::Error::other("disk was powered off")
}

impl DeviceState {
    pub(super) fn check_alive(&self, process_id: u64) -> io::Result<()> {
        if self.off || self.process_id != process_id { Err(powered_off()) } else { Ok(()) }
    }

    /// Counts and records an operation. The outer error means that the process is terminated or the power is off; the
    /// inner error is an injected fault.
    pub(super) fn begin(&mut self, process_id: u64, operation: &OperationRef<'_>) -> io::Result<Result<(), Errno>> {
        self.check_alive(process_id)?;
        self.operations += 1;
        let mut hit = None;
        for fault in &mut self.faults {
            let fits = fault.kind.is_none_or(|kind| kind == operation.kind) && operation.name.contains(&*fault.name);
            if fits && fault.nth > 0 {
                fault.nth -= 1;
                if fault.nth == 0 {
                    if fault.lasting {
                        fault.nth = 1;
                    }
                    hit.get_or_insert(fault.effect);
                }
            }
        }
        self.faults.retain(|fault| fault.nth > 0);
        if let Some(record) = &mut self.record {
            let OperationRef { kind, name, offset, bytes } = *operation;
            record.push(Operation { kind, name: name.into(), offset, bytes: bytes.into() });
        }
        match hit {
            None => Ok(Ok(())),
            Some(Effect::Fail(errno)) => Ok(Err(errno)),
            Some(Effect::PowerOff) => {
                self.off = true;
                Err(powered_off())
            }
        }
    }

    pub(super) fn hold(&self, name: &str) -> Option<Hold> {
        self.holds.iter().find(|(part, _)| name.contains(part)).map(|(_, hold)| *hold)
    }
}
