//! A file system of a few megabytes for one node, which a test can fill and free. If this process may not mount one,
//! the free space is only simulated; with `APEXKV_SMALL_DISKS=mounted` that is an error.

use crate::harness::node::Node;
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Names a file whose content limits the free space that the node sees.
const FREE_BYTES_VARIABLE: &str = "APEXKV_TEST_FREE_BYTES_FILE";
/// Set to `mounted` to require real file systems.
const REQUIRE_VARIABLE: &str = "APEXKV_SMALL_DISKS";

/// The disk of a node's data directory. Must be dropped before the cluster that uses it.
pub(crate) enum SmallDisk {
    /// A real file system, mounted at this path.
    Mounted(PathBuf),
    /// A simulated limit: this file holds the number of free bytes.
    Simulated(PathBuf),
}

impl SmallDisk {
    /// Gives a node that has not been started a disk of `bytes` at `path`. The node keeps no headroom, so that its
    /// writes can fill the disk.
    pub(crate) fn new(node: &mut Node, path: &Path, bytes: u64) -> SmallDisk {
        node.flags.extend(["--headroom-bytes", "0"].map(str::to_owned));
        std::fs::create_dir(path).expect("the scratch directory is writable");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", &format!("size={bytes}"), "apexkv-test"]).arg(path);
        let mounted = mount.stdout(Stdio::null()).stderr(Stdio::null()).status();
        if mounted.is_ok_and(|status| status.success()) {
            node.data = path.join("data");
            return SmallDisk::Mounted(path.to_path_buf());
        }
        let is_required = std::env::var_os(REQUIRE_VARIABLE).is_some_and(|value| value == "mounted");
        assert!(
            !is_required,
            "a file system cannot be mounted here: run this as root, or under `unshare --map-root-user --mount`"
        );
        eprintln!("no file system can be mounted here: the full disk of {} is only simulated", node.id);
        let file = path.join("free-bytes");
        std::fs::write(&file, bytes.to_string()).expect("the scratch directory is writable");
        node.environment.push((FREE_BYTES_VARIABLE.to_owned(), file.clone().into()));
        SmallDisk::Simulated(file)
    }

    /// Uses up all free space.
    pub(crate) fn fill(&self) {
        match self {
            SmallDisk::Mounted(path) => {
                let opened = File::options().create(true).append(true).open(path.join("ballast"));
                let mut ballast = opened.expect("an empty file needs no space");
                for part in [64 << 10, 4096, 1] {
                    let full = loop {
                        if let Err(error) = ballast.write_all(&vec![0; part]) {
                            break error;
                        }
                    };
                    assert_eq!(full.kind(), ErrorKind::StorageFull, "{full}");
                }
            }
            SmallDisk::Simulated(file) => std::fs::write(file, "0").expect("the file is ours"),
        }
    }

    /// Fills a simulated disk. A real one fills up through the node's writes.
    pub(crate) fn fill_if_simulated(&self) {
        if let SmallDisk::Simulated(_) = self {
            self.fill();
        }
    }

    /// Frees a simulated disk. On a real one, the node must free the space itself.
    pub(crate) fn free_if_simulated(&self) {
        if let SmallDisk::Simulated(_) = self {
            self.free();
        }
    }

    /// Takes `bytes` of the free space.
    pub(crate) fn take(&self, bytes: u64) {
        match self {
            SmallDisk::Mounted(path) => {
                std::fs::write(path.join("ballast"), vec![0; bytes as usize]).expect("there is enough space")
            }
            SmallDisk::Simulated(file) => {
                let free: u64 = std::fs::read_to_string(file).expect("the file is ours").parse().expect("a number");
                std::fs::write(file, (free - bytes).to_string()).expect("the file is ours");
            }
        }
    }

    /// Undoes [`SmallDisk::fill`].
    pub(crate) fn free(&self) {
        match self {
            SmallDisk::Mounted(path) => std::fs::remove_file(path.join("ballast")).expect("it was filled"),
            SmallDisk::Simulated(file) => std::fs::write(file, (1_u64 << 30).to_string()).expect("the file is ours"),
        }
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        if let SmallDisk::Mounted(path) = self {
            // Unmount lazily, because the node may still have files open.
            let _ = Command::new("umount").arg("--lazy").arg(path).status();
        }
    }
}
