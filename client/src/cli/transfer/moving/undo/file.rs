//! Creates an undo file that only its owner can read, and keeps it from filling the disk.

use crate::cli::transfer::format::FORMAT;
use serde_json::{Value, json};
use std::fs::{DirBuilder, File};
use std::hash::{BuildHasher, RandomState};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{env, io};

pub(super) struct UndoFile {
    pub(super) path: PathBuf,
    file: File,
    length: u64,
    /// The length up to the end of the last whole key.
    committed: u64,
    length_max: u64,
}

pub(super) fn create_private(path: &Path) -> io::Result<File> {
    File::options().write(true).create_new(true).mode(0o600).open(path)
}

fn state_folder() -> Option<PathBuf> {
    let folder = |variable| env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = folder("XDG_STATE_HOME").or_else(|| Some(folder("HOME")?.join(".local/state")))?;
    Some(state.join("apexkv"))
}

/// Leaves a tenth of the disk free. A disk that is fuller than that still gives a tenth of its free space.
fn room_in(folder: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(folder)?;
    let blocks = disk.f_bavail.saturating_sub(disk.f_blocks / 10).max(disk.f_bavail / 10);
    // Some file systems do not tell their size.
    Ok(if disk.f_blocks == 0 { u64::MAX } else { blocks.saturating_mul(disk.f_frsize) })
}

impl UndoFile {
    pub(super) fn create() -> io::Result<UndoFile> {
        match state_folder().map(|folder| UndoFile::create_in(&folder)) {
            Some(Ok(file)) => Ok(file),
            _ => UndoFile::create_in(&std::path::absolute(env::temp_dir())?),
        }
    }

    fn create_in(folder: &Path) -> io::Result<UndoFile> {
        let new_folders = folder.ancestors().take_while(|folder| !folder.exists()).count();
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        for parent in folder.ancestors().skip(1).take(new_folders) {
            File::open(parent)?.sync_all()?;
        }
        let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
        let random = RandomState::new().hash_one(std::process::id()) as u32;
        let path = folder.join(format!("undo-{}-{random:08x}.jsonl", time.replace(':', "")));
        let length_max = room_in(folder)?;
        let mut file = UndoFile { file: create_private(&path)?, path, length: 0, committed: 0, length_max };
        if let Err(error) = file.append(&json!({"type": "header", "format": FORMAT, "time": time})) {
            file.remove();
            return Err(error);
        }
        file.commit();
        Ok(file)
    }

    pub(super) fn append(&mut self, line: &Value) -> io::Result<()> {
        let text = format!("{line}\n");
        let length = self.length + text.len() as u64;
        if length > self.length_max {
            return Err(io::Error::other("its disk would get too full"));
        }
        self.file.write_all_at(text.as_bytes(), self.length)?;
        self.length = length;
        Ok(())
    }

    /// Notes that the lines so far hold only whole keys.
    pub(super) fn commit(&mut self) {
        self.committed = self.length;
    }

    /// Drops the lines of an unfinished key.
    pub(super) fn roll_back(&mut self) {
        self.length = self.committed;
    }

    /// Writes the last line, and syncs the file and its folder.
    pub(super) fn finish(&mut self, keys: u64) -> io::Result<()> {
        self.roll_back();
        self.file.set_len(self.length)?;
        self.length_max = u64::MAX;
        self.append(&json!({"type": "end", "keys": keys}))?;
        self.file.sync_all()?;
        File::open(self.path.with_file_name("."))?.sync_all()
    }

    pub(super) fn remove(self) {
        // Ignore errors: a needless file does no harm.
        let _ = std::fs::remove_file(self.path);
    }
}
