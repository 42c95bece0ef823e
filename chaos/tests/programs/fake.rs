//! A fake cluster without Raft: in-process nodes that share one map, with one of them as the leader. Tests can make it
//! lose writes, return stale reads and drop connections. Commands that only the bank uses go to the client library's
//! in-memory node, which has its own keys. Like release 0.1.0, it has no watches, leases or sessions.

use apexkv_client::Connection;
use apexkv_client::protocol::{Command, EXTENDED, EXTENDED_REQUEST_HEADER, RequestHeader, Status, encode_response};
use apexkv_client::testing::MemoryNode;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

/// Shared by the nodes.
#[derive(Default)]
struct FakeState {
    map: BTreeMap<Vec<u8>, (u64, Vec<u8>)>,
    version: u64,
    leader: Option<usize>,
    /// Every nth write is acknowledged and lost.
    forget_every: Option<u64>,
    /// Reads return the value before the last write.
    stale_reads: bool,
    before: BTreeMap<Vec<u8>, (u64, Vec<u8>)>,
    /// Every nth write takes effect, but the connection is closed without a response.
    disconnect_every: Option<u64>,
    pid: u32,
    /// The number of voters that the leader has not heard from recently.
    silent: usize,
    connections: Vec<(usize, TcpStream)>,
    writes: u64,
}

/// The fake cluster. Its threads run until the test process exits.
#[derive(Clone)]
pub(crate) struct FakeCluster {
    state: Arc<Mutex<FakeState>>,
    bank: Arc<MemoryNode>,
    addresses: Vec<String>,
}

impl FakeCluster {
    /// Starts nodes on free ports. The first one is the leader.
    pub(crate) fn start(nodes: usize) -> FakeCluster {
        let listeners: Vec<TcpListener> = (0..nodes).map(|_| apexkv_kit::ports::listener()).collect();
        let addresses = listeners.iter().map(|listener| listener.local_addr().expect("bound").to_string()).collect();
        let state = Arc::new(Mutex::new(FakeState { leader: Some(0), ..FakeState::default() }));
        let fake = FakeCluster { state, bank: Arc::new(MemoryNode::start().expect("a free port")), addresses };
        for (node, listener) in listeners.into_iter().enumerate() {
            let fake = fake.clone();
            thread::spawn(move || {
                for stream in listener.incoming().flatten() {
                    let fake = fake.clone();
                    thread::spawn(move || fake.serve(node, stream));
                }
            });
        }
        fake
    }

    /// The value of `--endpoints`.
    pub(crate) fn endpoints(&self) -> String {
        self.addresses.join(",")
    }

    /// A node's address.
    pub(crate) fn address(&self, node: usize) -> &str {
        &self.addresses[node]
    }

    fn state(&self) -> MutexGuard<'_, FakeState> {
        self.state.lock().expect("no thread of the fake panics")
    }

    /// Acknowledges every nth write without storing it.
    pub(crate) fn forget_every(&self, count: u64) {
        self.state().forget_every = Some(count);
    }

    /// Rolls back the last write of each key, as if a new leader lacked them.
    pub(crate) fn lose_last_writes(&self) {
        let mut state = self.state();
        let before = state.before.clone();
        state.map.extend(before);
    }

    /// Makes every nth write take effect without a response.
    pub(crate) fn disconnect_every(&self, count: u64) {
        self.state().disconnect_every = Some(count);
    }

    /// Answers reads with the value before the last write.
    pub(crate) fn make_reads_stale(&self) {
        self.state().stale_reads = true;
    }

    /// Sets the process id in STATUS.
    pub(crate) fn set_pid(&self, pid: u32) {
        self.state().pid = pid;
    }

    /// Makes STATUS report the last `count` nodes as not live.
    pub(crate) fn set_silent(&self, count: usize) {
        self.state().silent = count;
    }

    /// Makes this node the leader, or none. The connections of the old leader break.
    pub(crate) fn set_leader(&self, leader: Option<usize>) {
        let mut state = self.state();
        let old = std::mem::replace(&mut state.leader, leader);
        state.connections.retain(|(node, connection)| {
            if Some(*node) == old {
                // Ignore errors: the client may have disconnected.
                let _ = connection.shutdown(Shutdown::Both);
            }
            Some(*node) != old
        });
    }

    /// The stored keys.
    pub(crate) fn keys(&self) -> Vec<String> {
        self.state().map.keys().map(|key| String::from_utf8_lossy(key).into_owned()).collect()
    }

    /// Returns the number of writes so far, whether acknowledged or not.
    pub(crate) fn writes(&self) -> u64 {
        self.state().writes
    }

    fn serve(&self, node: usize, mut stream: TcpStream) {
        if let Ok(copy) = stream.try_clone() {
            self.state().connections.push((node, copy));
        }
        while let Some((header, key, value)) = read_request(&mut stream) {
            let response = match Command::from_byte(header.command) {
                Some(command) => self.respond(node, command, key, &value),
                None => Some((Status::BadRequest, b"unknown command".to_vec())),
            };
            let Some((status, payload)) = response else {
                let _ = stream.shutdown(Shutdown::Both);
                return;
            };
            let mut frame = Vec::new();
            encode_response(&mut frame, status, &[&payload], header.extension.map(|extension| extension.request_id));
            if stream.write_all(&frame).is_err() {
                return;
            }
        }
    }

    /// Returns the status and payload of the response, or `None` to close the connection.
    fn respond(&self, node: usize, command: Command, key: Vec<u8>, value: &[u8]) -> Option<(Status, Vec<u8>)> {
        let mut state = self.state();
        if command == Command::Status {
            return Some((Status::Ok, self.status(node, &state).into_bytes()));
        }
        if command == Command::Ping {
            return Some((Status::Ok, value.to_vec()));
        }
        if state.leader != Some(node) {
            let leader = state.leader.map_or_else(String::new, |leader| self.addresses[leader].clone());
            return Some((Status::NotLeader, leader.into_bytes()));
        }
        match command {
            Command::Set => state.set(key, value),
            Command::Del => Some(match state.map.remove(&key) {
                Some(_) => (Status::Ok, state.next_version().to_le_bytes().to_vec()),
                None => (Status::NotFound, Vec::new()),
            }),
            Command::Getv => {
                let source = if state.stale_reads { &state.before } else { &state.map };
                Some(source.get(&key).map_or((Status::NotFound, Vec::new()), |(version, value)| {
                    (Status::Ok, [&version.to_le_bytes()[..], value].concat())
                }))
            }
            Command::Cas => {
                let (expected, value) = value.split_at(8);
                let current = state.map.get(&key).map_or(0, |(version, _)| *version);
                match expected == current.to_le_bytes() {
                    true => state.set(key, value),
                    false => Some((Status::Conflict, current.to_le_bytes().to_vec())),
                }
            }
            _ => {
                let deadline = Instant::now() + Duration::from_secs(10);
                let mut bank = Connection::open(&self.bank.endpoint(), Duration::from_secs(1), deadline)
                    .expect("the bank listens");
                bank.request(command, &key, &[value], deadline).expect("the bank reads");
                let response = bank.receive(deadline).expect("the bank answers");
                Some((response.status, response.payload.to_vec()))
            }
        }
    }

    fn status(&self, node: usize, state: &FakeState) -> String {
        let role = if state.leader == Some(node) { "leader" } else { "follower" };
        let live = self.addresses.len() - state.silent;
        let member = |(at, id)| serde_json::json!({"id": id, "number": at + 1, "state": "voter", "live": at < live});
        let members: Vec<_> = self.addresses.iter().enumerate().map(member).collect();
        let id = &self.addresses[node];
        serde_json::json!({
            "id": id,
            "role": role,
            "term": 7,
            "leader": null,
            "applied_index": 1,
            "pid": state.pid,
            "members": members,
        })
        .to_string()
    }
}

impl FakeState {
    fn next_version(&mut self) -> u64 {
        self.version += 1;
        self.version
    }

    fn set(&mut self, key: Vec<u8>, value: &[u8]) -> Option<(Status, Vec<u8>)> {
        self.writes += 1;
        let version = self.next_version();
        let due = |every: Option<u64>| every.is_some_and(|every| self.writes.is_multiple_of(every));
        let forget = due(self.forget_every);
        let disconnect = due(self.disconnect_every);
        if !forget && let Some(old) = self.map.insert(key.clone(), (version, value.to_vec())) {
            self.before.insert(key, old);
        }
        (!disconnect).then(|| (Status::Ok, version.to_le_bytes().to_vec()))
    }
}

fn read_request(stream: &mut TcpStream) -> Option<(RequestHeader, Vec<u8>, Vec<u8>)> {
    let mut header = [0; EXTENDED_REQUEST_HEADER];
    stream.read_exact(&mut header[..9]).ok()?;
    if header[0] & EXTENDED != 0 {
        stream.read_exact(&mut header[9..]).ok()?;
    }
    let header = RequestHeader::parse(&header)?;
    let mut key = vec![0; header.key_length as usize];
    let mut value = vec![0; header.value_length as usize];
    stream.read_exact(&mut key).ok()?;
    stream.read_exact(&mut value).ok()?;
    Some((header, key, value))
}
