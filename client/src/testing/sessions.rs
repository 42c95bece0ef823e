//! The sessions of the in-memory node, which make writes safe to repeat.

use super::memory::MemoryStore;
use super::reply::{Reply, random};
use crate::protocol::coordination::{REPEATED, SESSION_FENCE, SESSION_OPEN, SESSION_QUERY};
use crate::protocol::{Command, Extension, Status};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The TTL is in the bits of a session's id above these.
const RANDOM_BITS: u32 = 48;

#[derive(Debug)]
struct Session {
    version: u64,
    /// The request id of the last write, and its result if it was an UPDATE.
    request_id: u64,
    result: Vec<u8>,
    expires_at: Instant,
}

/// All sessions, by id.
#[derive(Debug, Default)]
pub(super) struct Sessions(HashMap<u64, Session>);

fn repeated(version: u64) -> Reply {
    Reply { status: REPEATED, payload: version.to_le_bytes().to_vec() }
}

impl Sessions {
    /// Serves a SESSION.
    pub(super) fn handle(&mut self, store: &mut MemoryStore, value: &[u8], extension: Extension) -> Reply {
        match *value {
            [SESSION_OPEN, low, high] if [low, high] != [0, 0] => {
                let now = Instant::now();
                self.0.retain(|_, session| session.expires_at > now);
                let id = u64::from(u16::from_le_bytes([low, high])) << RANDOM_BITS | random() >> (64 - RANDOM_BITS);
                // Opening takes no revision, so that the writes of a test have the versions 1, 2, 3 with and without
                // sessions.
                self.record(id, store.revision(), 0, &[]);
                Reply::ok(&[id.to_le_bytes(), store.revision().to_le_bytes()].concat())
            }
            [SESSION_FENCE | SESSION_QUERY] if extension.session == 0 => {
                Reply::bad_request("the header names no session")
            }
            [SESSION_FENCE] => self.write(extension, None, || Reply::ok(&store.next_version())),
            [SESSION_QUERY] => self.get(extension.session).map_or(repeated(0), |session| {
                Reply::ok(
                    &[&session.version.to_le_bytes()[..], &session.request_id.to_le_bytes(), &session.result].concat(),
                )
            }),
            _ => Reply::bad_request("a malformed SESSION"),
        }
    }

    /// Runs a write if its session has the version that the request names, and advances the session if the write
    /// succeeds.
    pub(super) fn write(
        &mut self,
        extension: Extension,
        command: Option<Command>,
        write: impl FnOnce() -> Reply,
    ) -> Reply {
        match self.get(extension.session) {
            Some(session) if session.version == extension.sequence => {}
            session => return repeated(session.map_or(0, |session| session.version)),
        }
        let reply = write();
        if reply.status == Status::Ok as u8
            && let Some((version, rest)) = reply.payload.split_first_chunk()
        {
            let result = if command == Some(Command::Update) { rest } else { &[] };
            self.record(extension.session, u64::from_le_bytes(*version), extension.request_id, result);
        }
        reply
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    fn get(&self, id: u64) -> Option<&Session> {
        self.0.get(&id).filter(|session| session.expires_at > Instant::now())
    }

    fn record(&mut self, id: u64, version: u64, request_id: u64, result: &[u8]) {
        let expires_at = Instant::now() + Duration::from_secs(id >> RANDOM_BITS);
        self.0.insert(id, Session { version, request_id, result: result.to_vec(), expires_at });
    }
}
