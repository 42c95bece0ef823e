//! The simulated disk for one process: [`Disk`], [`DiskFile`] and [`Mapping`] on top of the device's state. Each call
//! first checks that its process still runs.

use super::image::{InodeNumber, SECTOR};
use super::state::{Hold, OperationKind, OperationRef, SharedDevice, next_random};
use crate::storage::disk::{Disk, DiskFile, Mapping};
use std::{fmt, io, sync::Arc};

/// A [`Disk`] for one process.
#[derive(Clone)]
pub(super) struct ProcessDisk {
    pub(super) shared: Arc<SharedDevice>,
    pub(super) process_id: u64,
}

fn operation(kind: OperationKind, name: &str) -> OperationRef<'_> {
    OperationRef { kind, name, offset: 0, bytes: &[] }
}

impl ProcessDisk {
    fn file(&self, number: InodeNumber, handles: &Arc<()>) -> SimulatedFile {
        SimulatedFile { process: self.clone(), number, _handle: handles.clone() }
    }
}

impl Disk for ProcessDisk {
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut state = self.shared.state.lock();
        state.begin(self.process_id, &operation(OperationKind::Create, name))??;
        let number = state.image.create(name)?;
        Ok(Arc::new(self.file(number, &state.image.inode(number).handles)))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let state = self.shared.state.lock();
        state.check_alive(self.process_id)?;
        if let Some((part, errno)) = &state.open_fault
            && name.contains(part.as_str())
        {
            return Err((*errno).into());
        }
        let number = state.image.find(name)?;
        Ok(Arc::new(self.file(number, &state.image.inode(number).handles)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.shared.state.lock();
        state.begin(
            self.process_id,
            &OperationRef { bytes: to.as_bytes(), ..operation(OperationKind::Rename, from) },
        )??;
        state.image.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.shared.state.lock();
        state.begin(self.process_id, &operation(OperationKind::Remove, name))??;
        state.image.remove(name)
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let state = self.shared.state.lock();
        state.check_alive(self.process_id)?;
        Ok(state.image.names())
    }

    fn sync_directory(&self) -> io::Result<()> {
        let mut state = self.shared.state.lock();
        state.begin(self.process_id, &operation(OperationKind::SyncDirectory, ""))??;
        state.image.sync_directory();
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let state = self.shared.state.lock();
        state.check_alive(self.process_id)?;
        Ok(state.image.free_bytes())
    }

    fn lock(&self, name: &str) -> io::Result<Box<dyn Send + Sync>> {
        let mut state = self.shared.state.lock();
        state.check_alive(self.process_id)?;
        if state.locks.contains(name) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        if state.image.find(name).is_err() {
            state.begin(self.process_id, &operation(OperationKind::Create, name))??;
            state.image.create(name)?;
        }
        state.locks.insert(name.into());
        Ok(Box::new(SimulatedLock { process: self.clone(), name: name.into() }))
    }

    /// Stricter than an operating system: admits one reader at a time.
    fn lock_for_reading(&self, name: &str) -> io::Result<Box<dyn Send + Sync>> {
        let mut state = self.shared.state.lock();
        state.check_alive(self.process_id)?;
        state.image.find(name)?;
        if !state.locks.insert(name.into()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(SimulatedLock { process: self.clone(), name: name.into() }))
    }

    fn path(&self) -> String {
        "simulated".into()
    }
}

impl fmt::Debug for ProcessDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimulatedDisk(process {})", self.process_id)
    }
}

/// The directory lock, held until it is dropped or its process is terminated.
struct SimulatedLock {
    process: ProcessDisk,
    name: String,
}

impl Drop for SimulatedLock {
    fn drop(&mut self) {
        let mut state = self.process.shared.state.lock();
        if state.process_id == self.process.process_id {
            state.locks.remove(&self.name);
        }
    }
}

/// An open file.
struct SimulatedFile {
    process: ProcessDisk,
    number: InodeNumber,
    /// Keeps the content when the file is removed.
    _handle: Arc<()>,
}

impl SimulatedFile {
    /// Runs an operation on the file. `act` receives the error if a fault triggers.
    fn operate(
        &self,
        kind: OperationKind,
        offset: u64,
        bytes: &[u8],
        act: impl FnOnce(&mut super::DeviceState, io::Result<()>) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut state = self.process.shared.state.lock();
        state.check_alive(self.process.process_id)?;
        let name = Arc::clone(&state.image.inode(self.number).name);
        let outcome = state.begin(self.process.process_id, &OperationRef { kind, name: &name, offset, bytes })?;
        act(&mut state, outcome.map_err(io::Error::from))
    }
}

/// How many bytes remain of a write that fails after `bytes`. The kernel copies whole pages into the cache, so a
/// partial write ends at a sector boundary.
fn partial_write_length(offset: u64, bytes: u64) -> usize {
    ((offset + bytes) / SECTOR * SECTOR).saturating_sub(offset) as usize
}

impl DiskFile for SimulatedFile {
    fn write_at(&self, parts: &[&[u8]], offset: u64) -> io::Result<()> {
        let bytes = parts.concat();
        self.operate(OperationKind::Write, offset, &bytes, |state, outcome| match outcome {
            Ok(()) => state.image.write(self.number, &bytes, offset),
            Err(error) => {
                let copied = next_random(&mut state.random) % (bytes.len() as u64 + 1);
                let written = partial_write_length(offset, copied);
                state.image.write(self.number, &bytes[..written], offset)?;
                Err(error)
            }
        })
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let mut state = self.process.shared.state.lock();
        state.check_alive(self.process.process_id)?;
        let outcome = state.image.inode(self.number).read(buffer, offset);
        state.bytes_read += buffer.len() as u64;
        if outcome.is_err() {
            state.failed_reads += 1;
        }
        outcome
    }

    fn length(&self) -> io::Result<u64> {
        let state = self.process.shared.state.lock();
        state.check_alive(self.process.process_id)?;
        Ok(state.image.inode(self.number).length())
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.operate(OperationKind::Allocate, length, &[], |state, outcome| {
            outcome?;
            state.image.allocate(self.number, length)
        })
    }

    /// Makes the writes before the call durable. A write made while the sync is stalled stays unsynced.
    fn sync(&self) -> io::Result<()> {
        let shared = &self.process.shared;
        let mut state = shared.state.lock();
        state.check_alive(self.process.process_id)?;
        let name = Arc::clone(&state.image.inode(self.number).name);
        if let Some(Hold::Refuse(errno)) = state.hold(&name) {
            return Err(errno.into());
        }
        let outcome = state.begin(self.process.process_id, &operation(OperationKind::Sync, &name))?;
        let flush = state.image.inode(self.number).begin_sync();
        while let Some(Hold::Block) = state.hold(&name) {
            state.blocked += 1;
            shared.changed.notify_all();
            shared.changed.wait(&mut state);
            state.blocked -= 1;
            state.check_alive(self.process.process_id)?;
        }
        let inode = state.image.inode_mut(self.number);
        match outcome {
            Ok(()) => inode.complete_sync(flush),
            Err(_) => inode.fail_sync(flush),
        }
        Ok(outcome?)
    }

    fn drop_cache(&self, offset: u64) -> io::Result<()> {
        let mut state = self.process.shared.state.lock();
        state.check_alive(self.process.process_id)?;
        state.image.inode_mut(self.number).drop_cache(offset);
        Ok(())
    }

    fn map(&self) -> io::Result<Arc<dyn Mapping>> {
        let state = self.process.shared.state.lock();
        state.check_alive(self.process.process_id)?;
        let inode = state.image.inode(self.number);
        Ok(Arc::new(SimulatedMapping { file: self.process.file(self.number, &inode.handles), length: inode.length() }))
    }
}

impl fmt::Debug for SimulatedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimulatedFile({} of process {})", self.number, self.process.process_id)
    }
}

/// A simulated memory map. It shows the content that is cached at the time of each read.
#[derive(Debug)]
struct SimulatedMapping {
    file: SimulatedFile,
    length: u64,
}

impl Mapping for SimulatedMapping {
    fn with(&self, offset: u64, length: usize, visit: &mut dyn FnMut(&[u8])) {
        let end = offset.checked_add(length as u64);
        assert!(
            end.is_some_and(|end| end <= self.length),
            "{length} bytes at offset {offset} exceed a mapping of {} bytes",
            self.length
        );
        let mut bytes = vec![0; length];
        if let Err(error) = self.file.read_at(&mut bytes, offset) {
            panic!("SIGBUS in {:?} at offset {offset}: {error}", self.file);
        }
        visit(&bytes);
    }
}
