//! The state of the in-memory node under its lock, and the dispatch of requests. It has no timer: whoever takes the
//! lock removes what has expired, and a thread that waits for a watch wakes up when something is due.

use super::memory::MemoryStore;
use super::reply::Reply;
use super::sessions::Sessions;
use super::watches::Watches;
use crate::protocol::coordination::{LEASE, SESSION};
use crate::protocol::{AUTH_PUT, Command, RequestHeader, Status};
use std::collections::HashMap;
use std::net::{SocketAddr, TcpStream};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// Why an unavailable node ends a watch.
pub(super) const NO_LEADER: &str = "the node has no leader";

#[derive(Debug)]
pub(super) struct State {
    address: SocketAddr,
    pub(super) store: MemoryStore,
    pub(super) sessions: Sessions,
    pub(super) watches: Watches,
    /// The open connections, by number.
    pub(super) sockets: HashMap<u64, TcpStream>,
    pub(super) is_available: bool,
    pub(super) are_watches_paused: bool,
}

impl State {
    /// Serves any request but WATCH.
    pub(super) fn handle(&mut self, header: &RequestHeader, key: &[u8], value: &[u8]) -> Reply {
        let command = Command::from_byte(header.command);
        let extension = header.extension.unwrap_or_default();
        match (command, header.command) {
            (Some(command @ (Command::Ping | Command::Status | Command::Peek)), _) => {
                self.store.handle(command, key, value, self.address)
            }
            _ if !self.is_available => Reply::refusal(Status::NotLeader, ""),
            (Some(command), _) if extension.session != 0 && is_write(command, value) => {
                self.sessions.write(extension, Some(command), || self.store.handle(command, key, value, self.address))
            }
            (Some(command), _) => self.store.handle(command, key, value, self.address),
            (None, LEASE | SESSION) if !key.is_empty() => Reply::bad_request("a key is not allowed"),
            (None, LEASE) => self.store.lease(value),
            (None, SESSION) => self.sessions.handle(&mut self.store, value, extension),
            (None, _) => Reply::bad_request("no such command"),
        }
    }

    fn catch_up(&mut self) {
        // As in a cluster without a leader, nothing expires while the node is unavailable.
        if self.is_available {
            self.store.expire(Instant::now());
        }
        self.watches.publish(&mut self.store);
    }
}

fn is_write(command: Command, value: &[u8]) -> bool {
    match command {
        Command::Txn => value.get(2..4).is_some_and(|writes| writes != [0, 0]),
        Command::Auth => value.first() == Some(&AUTH_PUT),
        other => other.is_write(),
    }
}

/// The state that all threads of a node share.
#[derive(Debug)]
pub(super) struct Node {
    state: Mutex<State>,
    changed: Condvar,
}

impl Node {
    pub(super) fn new(address: SocketAddr) -> Node {
        let state = State {
            address,
            store: MemoryStore::default(),
            sessions: Sessions::default(),
            watches: Watches::new(),
            sockets: HashMap::new(),
            is_available: true,
            are_watches_paused: false,
        };
        Node { state: Mutex::new(state), changed: Condvar::new() }
    }

    /// Runs `action` on the current state, and wakes the watches.
    pub(super) fn with<T>(&self, action: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock();
        state.catch_up();
        let result = action(&mut state);
        state.catch_up();
        self.changed.notify_all();
        result
    }

    /// Waits until a watch of the connection has a response. Returns false if the connection has closed.
    pub(super) fn wait_for_watches(&self, connection: u64) -> bool {
        let mut state = self.lock();
        while state.sockets.contains_key(&connection) {
            state.catch_up();
            let now = Instant::now();
            let next = state.watches.next_response(connection, state.store.revision(), now);
            state = match next {
                Some(_) if !state.is_available => return true,
                Some(next) if !state.are_watches_paused => {
                    if next <= now {
                        return true;
                    }
                    let wake = state.store.next_expiry().map_or(next, |expiry| expiry.min(next));
                    self.changed
                        .wait_timeout(state, wake.saturating_duration_since(now))
                        .unwrap_or_else(PoisonError::into_inner)
                        .0
                }
                _ => self.changed.wait(state).unwrap_or_else(PoisonError::into_inner),
            };
        }
        false
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
