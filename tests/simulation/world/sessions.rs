//! Clients that write in sessions, by the rules of the client library. They lose replies and time out early, so
//! attempts of one write overlap, at one node and at several.

use apexkv::keyspace::session::SessionWrite;
use apexkv::service::fault::{Fault, FaultKind};
use apexkv::service::replies::reply::Reply;
use apexkv_client::protocol::coordination::{SESSION, SESSION_FENCE};
use apexkv_client::protocol::{Command, Extension, Status};

use crate::simulation::oracles::sessions::{KEY, WriteKind};
use crate::simulation::plan::{MILLISECOND, SECOND, Time};
use crate::simulation::world::blocking::BlockingRequest;
use crate::simulation::world::operations::writer_of;
use crate::simulation::world::requests::{Message, Recipient};
use crate::simulation::world::{SimEvent, World};

/// The shortest possible TTL, so that sessions expire during outages.
pub(crate) const SESSION_TTL_MS: u64 = 1_000;
/// A client gives a write up after this long.
const TIMEOUT: Time = 2 * SECOND;
/// Added to the number of a write for the request id of its fence.
const FENCE: u64 = 1 << 62;

/// The request that a write needs next, if the client has a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Write,
    /// The write was refused while an earlier attempt was in doubt.
    Fence,
    /// The session has moved on.
    Query,
}

/// A write in progress.
#[derive(Clone, Copy, Debug)]
struct CurrentWrite {
    number: u64,
    kind: WriteKind,
    step: Step,
    began: Time,
    /// Whether an attempt in the current session got no reply, or UNKNOWN.
    in_doubt: bool,
    /// Whether an attempt was refused.
    refused: bool,
}

/// A client with one write in flight.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionClient {
    server: usize,
    /// The id of its session, and the version; 0 while it is being opened.
    session: (u64, u64),
    write: Option<CurrentWrite>,
    /// The number of its last request. Replies to earlier ones are lost.
    attempt: u64,
    /// Until when it waits for the reply.
    waits_until: Option<Time>,
    /// The last version of the key that it has written.
    known: u64,
}

impl World {
    /// Runs a client's turn: times out a slow request, and sends the next one.
    pub(crate) fn session_turn(&mut self, number: usize) {
        let pause = self.random.between(self.plan.coordination.think);
        self.schedule(self.now + pause, SimEvent::SessionClient(number));
        match self.session_clients[number].waits_until {
            Some(until) if self.now < until => return,
            Some(_) => self.attempt_failed(number, true),
            None => {}
        }
        if let Some(write) =
            self.session_clients[number].write.filter(|write| self.quiet || self.now > write.began + TIMEOUT)
        {
            self.give_write_up(number, write);
        }
        if !self.quiet {
            self.send_attempt(number);
        }
    }

    fn send_attempt(&mut self, number: usize) {
        let SessionClient { session: (id, sequence), write, .. } = self.session_clients[number];
        let message = if sequence == 0 {
            let id = SessionWrite::new_id((SESSION_TTL_MS / 1000) as u16, self.random.number());
            self.session_clients[number].session = (id, 0);
            Message::Blocking(BlockingRequest::Open(id))
        } else {
            let write = write.unwrap_or_else(|| self.begin_write(number));
            let (value, header) =
                (write.number.to_le_bytes(), Extension { session: id, sequence, ..Extension::default() });
            let native = |command: Command, value| {
                Message::native(command as u8, KEY, value, Extension { request_id: write.number, ..header })
            };
            match (write.step, write.kind) {
                (Step::Write, WriteKind::Set) => native(Command::Set, &[&value]),
                (Step::Write, WriteKind::CompareAndSet { expected }) => {
                    native(Command::Cas, &[&expected.to_le_bytes(), &value])
                }
                (Step::Write, WriteKind::Delete) => native(Command::Del, &[]),
                (Step::Write, WriteKind::Append) => native(Command::Update, &[&[2], &value]),
                (Step::Fence, _) => Message::native(
                    SESSION,
                    b"",
                    &[&[SESSION_FENCE]],
                    Extension { request_id: FENCE + write.number, ..header },
                ),
                (Step::Query, _) => Message::Blocking(BlockingRequest::Query(id)),
            }
        };
        let patience = self.random.spread((MILLISECOND, SECOND));
        let client = &mut self.session_clients[number];
        client.attempt += 1;
        client.waits_until = Some(self.now + patience);
        let (server, attempt) = (client.server, client.attempt);
        self.send_request(server, Recipient::Session { client: number, attempt }, message);
    }

    fn begin_write(&mut self, number: usize) -> CurrentWrite {
        let compare = |expected| WriteKind::CompareAndSet { expected };
        let kinds = [WriteKind::Set, compare(0), compare(self.session_clients[number].known), WriteKind::Delete];
        let kind = if self.random.per_mille(400) { WriteKind::Append } else { *self.random.pick(&kinds) };
        let write = CurrentWrite {
            number: self.oracle.begins_write(kind),
            kind,
            step: Step::Write,
            began: self.now,
            in_doubt: false,
            refused: false,
        };
        *self.session_clients[number].write.insert(write)
    }

    /// Ends the wait for a request that has failed, or `may_apply` later.
    fn attempt_failed(&mut self, number: usize, may_apply: bool) {
        let server = self.choose_server();
        let client = &mut self.session_clients[number];
        (client.server, client.waits_until) = (server, None);
        if let Some(write) = client.write.as_mut().filter(|_| client.session.1 > 0) {
            write.in_doubt |= may_apply;
        }
    }

    /// Ends a write that has no reply.
    fn give_write_up(&mut self, number: usize, write: CurrentWrite) {
        if !write.in_doubt {
            return self.report_refused(number, write);
        }
        let client = &mut self.session_clients[number];
        (client.write, client.session) = (None, (0, 0));
        self.counts.session_writes_unknown += 1;
    }

    fn report_refused(&mut self, number: usize, write: CurrentWrite) {
        self.oracle.write_is_refused(write.number);
        self.session_clients[number].write = None;
    }

    fn report_done(&mut self, number: usize, write: CurrentWrite, version: u64, length: Option<u64>) {
        self.oracle.write_is_done(write.number, version, length);
        self.counts.session_writes += 1;
        let client = &mut self.session_clients[number];
        (client.write, client.session.1, client.known) = (None, version, version);
    }

    /// Handles a node's reply.
    pub(crate) fn session_answered(&mut self, node: usize, number: usize, attempt: u64, reply: Reply<'static>) {
        let client = &self.session_clients[number];
        let (is_awaited, sequence, write) =
            (client.attempt == attempt && client.waits_until.is_some(), client.session.1, client.write);
        if !is_awaited || self.random.per_mille(self.plan.coordination.replies_lost) {
            return;
        }
        self.session_clients[number].waits_until = None;
        match (&reply, write) {
            (Reply::Error(Fault { kind: FaultKind::NotLeader | FaultKind::Busy(_), .. }), _) => {
                self.attempt_failed(number, false)
            }
            (Reply::Error(Fault { kind: FaultKind::Unknown, .. }), _) => self.attempt_failed(number, true),
            (&Reply::Version(version), _) if sequence == 0 => self.session_clients[number].session.1 = version,
            (&Reply::Error(Fault { kind: FaultKind::Repeated(current), .. }), Some(write)) => {
                self.repeated(number, write, current)
            }
            (Reply::Tagged(Status::Ok, fields), Some(write))
                if let [Reply::Version(version), Reply::Bytes(record)] = &fields[..] =>
            {
                self.queried(number, write, *version, record);
            }
            (Reply::Tagged(Status::Ok, fields), Some(write))
                if let [Reply::Version(version), Reply::Int(length)] = fields[..] =>
            {
                self.report_done(number, write, version, Some(length as u64));
            }
            (&Reply::Version(version), Some(write)) if write.step == Step::Fence => self.fenced(number, write, version),
            (&Reply::Version(version), Some(write)) => self.report_done(number, write, version, None),
            (Reply::Nil | Reply::Tagged(Status::Conflict, _), Some(write)) => self.write_refused(number, write),
            (Reply::Error(Fault { kind: FaultKind::Failed, .. }), Some(write)) if self.members[node].is_corrupt() => {
                self.write_refused(number, write);
            }
            (Reply::Error(Fault { kind: FaultKind::ReadOnly, .. }), Some(write)) if self.plan.turns_read_only => {
                self.write_refused(number, write);
            }
            _ => panic!("{write:?} is answered with {reply:?}"),
        }
    }

    fn write_refused(&mut self, number: usize, write: CurrentWrite) {
        if write.in_doubt {
            self.session_clients[number].write = Some(CurrentWrite { step: Step::Fence, refused: true, ..write });
        } else {
            self.report_refused(number, write);
        }
    }

    fn fenced(&mut self, number: usize, write: CurrentWrite, version: u64) {
        self.counts.fences += 1;
        self.session_clients[number].session.1 = version;
        self.report_refused(number, write);
    }

    /// Handles the reply that the session has the version `current`, or is gone.
    fn repeated(&mut self, number: usize, write: CurrentWrite, current: u64) {
        let client = &mut self.session_clients[number];
        if current > 0 {
            assert!(current > client.session.1, "the session {:x?} is back at version {current}", client.session);
            assert!(
                write.in_doubt,
                "the session {:x?} has moved to {current}, and no attempt of {write:?} is in doubt",
                client.session
            );
            client.write = Some(CurrentWrite { step: Step::Query, ..write });
            return;
        }
        self.counts.sessions_expired += 1;
        // An applied attempt would have kept the session for its TTL, even on a clock that runs twice as fast.
        let is_recent = self.now < write.began + SESSION_TTL_MS * MILLISECOND / 2;
        assert!(
            !(is_recent && write.step == Step::Query),
            "the session {:x?} has expired right after {write:?}",
            client.session
        );
        if write.in_doubt && !is_recent {
            return self.give_write_up(number, write);
        }
        (client.session, client.write) = ((0, 0), Some(CurrentWrite { step: Step::Write, in_doubt: false, ..write }));
        if write.refused {
            self.report_refused(number, write);
        }
    }

    /// Handles the version and the record of the session. Only this client writes in it.
    fn queried(&mut self, number: usize, write: CurrentWrite, version: u64, record: &[u8]) {
        let (request_id, result) = record.split_at(8);
        if writer_of(request_id) == FENCE + write.number {
            return self.fenced(number, write, version);
        }
        assert!(
            writer_of(request_id) == write.number,
            "the session of {write:?} holds {record:?} as version {version}"
        );
        self.counts.duplicates_refused += 1;
        self.report_done(number, write, version, (!result.is_empty()).then(|| writer_of(result)));
    }
}
