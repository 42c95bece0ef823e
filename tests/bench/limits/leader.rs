//! The leader of the minimal write path. One thread per connection appends records to a buffer. One thread writes and
//! syncs new records, and one thread per follower sends them and waits for the acknowledgement. A record is committed
//! when two of the three logs hold it; the thread that notices this responds to the clients.

use super::follower::HEADER;
use super::log::PreallocatedLog;
use super::process::exit_with_parent;
use super::{REQUEST_BYTES, RESPONSE_BYTES, print};
use std::collections::VecDeque;
use std::io::{self, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

/// Size of a record header: checksum, term and index.
const RECORD_HEADER: usize = 18;
const RECORD: usize = REQUEST_BYTES + RECORD_HEADER;
const COPIES: usize = 3;
/// Records that all replicas hold are dropped from memory once there are this many.
const TRIM_THRESHOLD: u64 = 65_536;

/// A request that is waiting for its response.
struct Waiter {
    record: u64,
    socket: Arc<TcpStream>,
}

#[derive(Default)]
struct LeaderState {
    /// The records after number `base`.
    log: Vec<u8>,
    base: u64,
    last: u64,
    /// The number of the last record that each copy holds durably.
    durable: [u64; COPIES],
    committed: u64,
    /// Threads that wait for records.
    idle: u32,
    waiters: VecDeque<Waiter>,
}

#[derive(Default)]
struct Leader {
    state: Mutex<LeaderState>,
    added: Condvar,
}

impl Leader {
    fn lock(&self) -> MutexGuard<'_, LeaderState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends a request as a record.
    fn add(&self, record: &[u8], socket: &Arc<TcpStream>) {
        let mut state = self.lock();
        state.last += 1;
        let number = state.last;
        state.log.extend_from_slice(record);
        state.waiters.push_back(Waiter { record: number, socket: Arc::clone(socket) });
        let has_waiters = state.idle > 0;
        drop(state);
        if has_waiters {
            self.added.notify_all();
        }
    }

    /// Waits for records after number `from`, appends them to `batch`, and returns the number of the last one.
    fn take(&self, from: u64, batch: &mut Vec<u8>) -> u64 {
        let mut state = self.lock();
        while state.last == from {
            state.idle += 1;
            state = self.added.wait(state).unwrap_or_else(PoisonError::into_inner);
            state.idle -= 1;
        }
        batch.extend_from_slice(&state.log[(from - state.base) as usize * RECORD..]);
        state.last
    }

    /// Records that replica `copy` has synced all records up to `last`, and responds to the requests that this commits.
    fn stored(&self, copy: usize, last: u64) {
        let mut state = self.lock();
        state.durable[copy] = last;
        let mut durable = state.durable;
        durable.sort_unstable();
        let [by_all, by_majority, _] = durable;
        state.committed = state.committed.max(by_majority);
        let committed = state.committed;
        let ready = state.waiters.iter().take_while(|waiter| waiter.record <= committed).count();
        let ready: Vec<Waiter> = state.waiters.drain(..ready).collect();
        if by_all - state.base > TRIM_THRESHOLD {
            let unneeded = (by_all - state.base) as usize * RECORD;
            state.log.drain(..unneeded);
            state.base = by_all;
        }
        drop(state);
        for waiter in ready {
            // Ignore errors: a client that has disconnected needs no response.
            let _ = (&*waiter.socket).write_all(&[b'k'; RESPONSE_BYTES]);
        }
    }
}

pub(crate) fn run(file: &Path, followers: &[u16]) -> io::Result<()> {
    let mut log = PreallocatedLog::create(file)?;
    let leader = Arc::new(Leader::default());
    for (number, port) in followers.iter().enumerate() {
        let socket = TcpStream::connect((Ipv4Addr::LOCALHOST, *port))?;
        socket.set_nodelay(true)?;
        let leader = Arc::clone(&leader);
        thread::spawn(move || exit_process(&replicate(&leader, number + 1, socket)));
    }
    let writer = Arc::clone(&leader);
    thread::spawn(move || {
        exit_process(&(|| -> io::Result<()> {
            let (mut from, mut batch) = (0, Vec::new());
            loop {
                batch.clear();
                from = writer.take(from, &mut batch);
                log.append(&batch)?;
                writer.stored(0, from);
            }
        })());
    });
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    print(&listener.local_addr()?.port())?;
    exit_with_parent();
    for socket in listener.incoming() {
        let (leader, socket) = (Arc::clone(&leader), Arc::new(socket?));
        // Ignore the thread's result: the client sees a broken connection itself.
        thread::Builder::new().stack_size(128 << 10).spawn(move || receive(&leader, &socket))?;
    }
    Ok(())
}

/// Exits the process, because the results would be wrong without the calling thread.
fn exit_process(result: &io::Result<()>) {
    if let Err(error) = result {
        let _ = writeln!(io::stderr(), "limits: the minimal write path failed: {error}");
    }
    std::process::exit(7);
}

fn replicate(leader: &Leader, copy: usize, mut socket: TcpStream) -> io::Result<()> {
    let (mut from, mut batch) = (0u64, Vec::new());
    loop {
        batch.clear();
        batch.resize(HEADER, 0);
        let last = leader.take(from, &mut batch);
        let length = (batch.len() - HEADER) as u32;
        batch[..4].copy_from_slice(&length.to_le_bytes());
        batch[4..HEADER].copy_from_slice(&last.to_le_bytes());
        socket.write_all(&batch)?;
        let mut acknowledged = [0; 8];
        socket.read_exact(&mut acknowledged)?;
        from = u64::from_le_bytes(acknowledged);
        leader.stored(copy, from);
    }
}

fn receive(leader: &Leader, socket: &Arc<TcpStream>) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let mut input = BufReader::new(&**socket);
    let mut record = [0; RECORD];
    loop {
        input.read_exact(&mut record[RECORD_HEADER..])?;
        let crc = crc32fast::hash(&record[4..]);
        record[..4].copy_from_slice(&crc.to_le_bytes());
        leader.add(&record, socket);
    }
}
