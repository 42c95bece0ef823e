//! Small disks for the nodes of a scratch cluster: one file system in memory for each node.

use super::members::NodeConfig;
use crate::error::{Error, warn};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) const DISK_BYTES: u64 = 128 << 20;
/// Files in proportion to the disk, and a log that a follower misses during one fault.
const FLAGS: [&str; 4] = ["--segment-bytes", "1MiB", "--retain-log-bytes", "2MiB"];

/// The mount points.
#[derive(Clone, Default)]
pub(super) struct SmallDisks(Vec<PathBuf>);

impl SmallDisks {
    /// Puts each member's data directory on a new disk in `folder`. After a failure, nothing is mounted.
    pub(super) fn mount(members: &mut [NodeConfig], folder: &Path) -> Result<SmallDisks, Error> {
        let mut disks = SmallDisks::default();
        for (node, member) in members.iter_mut().enumerate() {
            let disk = folder.join(format!("disk-{}", node + 1));
            if let Err(error) = mount(&disk) {
                disks.unmount();
                return Err(Error::Usage(format!(
                    "--small-disks cannot mount a disk; run as root, or under `unshare --map-root-user --mount`: \
                     {error}"
                )));
            }
            member.data_dir = disk.join("data");
            member.flags.extend(FLAGS.map(str::to_owned));
            disks.0.push(disk);
        }
        Ok(disks)
    }

    /// Copies each disk to a directory beside its mount point, because unmounting discards the files.
    pub(super) fn save(&self) {
        for disk in &self.0 {
            if let Err(error) = run(Command::new("cp").arg("-a").arg(disk).arg(disk.with_extension("saved"))) {
                warn(&format!("the files of {} are not kept: {error}", disk.display()));
            }
        }
    }

    pub(super) fn unmount(&self) {
        for disk in &self.0 {
            if let Err(error) = run(Command::new("umount").arg("-l").arg(disk)) {
                warn(&format!("{} is still mounted; unmount it to free its memory: {error}", disk.display()));
            }
        }
    }
}

fn mount(disk: &Path) -> io::Result<()> {
    std::fs::create_dir(disk)?;
    let options = format!("size={DISK_BYTES},mode=700");
    run(Command::new("mount").args(["-t", "tmpfs", "-o", &options, "apexkv-chaos"]).arg(disk))
}

fn run(command: &mut Command) -> io::Result<()> {
    let output = command.output()?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim()));
    }
    Ok(())
}
