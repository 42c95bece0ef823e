//! Helpers that modify and search the nodes' files.

use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Sets the permissions of a file or directory.
pub(crate) fn set_mode(path: &Path, mode: u32) {
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).expect("the path is ours");
}

/// Changes one bit; a second call changes it back.
pub(crate) fn flip_byte(path: &Path, offset: u64) {
    let file = std::fs::OpenOptions::new().read(true).write(true).open(path).expect("the file is ours");
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).expect("the file is that long");
    file.write_all_at(&[byte[0] ^ 0x10], offset).expect("the file is ours");
}

/// Copies the files of a directory into a new one.
pub(crate) fn copy_directory(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("the scratch directory is writable");
    for entry in std::fs::read_dir(from).expect("the data directory is readable") {
        let entry = entry.expect("the data directory is readable");
        std::fs::copy(entry.path(), to.join(entry.file_name())).expect("files can be copied");
    }
}

/// Returns the first of these files that contains `bytes`, and the offset.
pub(crate) fn find(files: Vec<PathBuf>, bytes: &[u8]) -> (PathBuf, u64) {
    let found = files.into_iter().find_map(|file| {
        let content = std::fs::read(&file).expect("the file is ours");
        let at = content.windows(bytes.len()).position(|window| window == bytes)?;
        Some((file, at as u64))
    });
    found.unwrap_or_else(|| panic!("'{}' is in none of the files", bytes.escape_ascii()))
}
