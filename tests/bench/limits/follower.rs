//! The follower of the minimal write path: receives a batch, checksums it, syncs it and acknowledges it.

use super::log::PreallocatedLog;
use super::print;
use super::process::exit_with_parent;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

/// Size of a batch header: the length (4 bytes) and the number of the last record (8 bytes), which the acknowledgement
/// echoes.
pub(crate) const HEADER: usize = 12;

pub(crate) fn run(file: &Path) -> io::Result<()> {
    let mut log = PreallocatedLog::create(file)?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    print(&listener.local_addr()?.port())?;
    exit_with_parent();
    let (mut socket, _) = listener.accept()?;
    socket.set_nodelay(true)?;
    let mut batch = Vec::new();
    loop {
        let mut header = [0; HEADER];
        if socket.read_exact(&mut header).is_err() {
            // The leader was killed, so the measurement is over.
            return Ok(());
        }
        let (length, last) = header.split_at(4);
        // The length is trusted: it comes from this benchmark's own leader.
        batch.resize(length.iter().rev().fold(0, |number, byte| number << 8 | usize::from(*byte)), 0);
        socket.read_exact(&mut batch)?;
        std::hint::black_box(crc32fast::hash(&batch));
        log.append(&batch)?;
        socket.write_all(last)?;
    }
}
