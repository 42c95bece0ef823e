//! Disks of a fixed size, for the simulator.

use super::SimulatedDisk;

impl SimulatedDisk {
    /// `None` means unlimited.
    pub(crate) fn set_size(&self, bytes: Option<u64>) {
        self.state().image.capacity = bytes;
    }

    pub(crate) fn used_bytes(&self) -> u64 {
        self.state().image.used_bytes()
    }

    pub(crate) fn free_bytes_and_size(&self) -> (u64, u64) {
        let free = self.state().image.free_bytes();
        (free, free + self.used_bytes())
    }
}
