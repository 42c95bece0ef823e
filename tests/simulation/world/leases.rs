//! A client that grants, renews and revokes leases, and attaches keys to them. It also overwrites these keys, and sends
//! commands that inherit their lease. It does not wait for replies, so its requests race with each other and with
//! expiry.

use apexkv::service::fault::{Fault, FaultKind};
use apexkv::service::replies::reply::Reply;
use apexkv::storage::files::fields::Put;
use apexkv_client::protocol::coordination::{LEASE_TTL_MIN, LEASED};
use apexkv_client::protocol::{Command, Extension, Status};

use crate::simulation::oracles::leases::{COPIED, COUNTERS, RENAMED};
use crate::simulation::plan::Time;
use crate::simulation::world::blocking::BlockingRequest;
use crate::simulation::world::requests::{Message, Recipient};
use crate::simulation::world::{SimEvent, World};

/// The client uses this many of its newest leases.
const LEASES_MAX: usize = 2;
/// The maximum TTL of a lease, in milliseconds.
const TTL_MAX: u64 = 600;

/// A request of the client.
#[derive(Clone, Debug)]
pub(crate) enum LeaseRequest {
    /// A grant or a renewal, and when it was sent.
    Keep {
        id: u64,
        ttl: u64,
        sent: Time,
    },
    Revoke(u64),
    /// Sets keys, each with this lease.
    Attach(Vec<(&'static [u8], u64)>),
    /// A native UPDATE that adds 1.
    Add(&'static [u8]),
    /// A write whose effect only the checks of committed entries see.
    Other,
}

/// What the client knows.
#[derive(Debug, Default)]
pub(crate) struct LeaseClient {
    pub(crate) server: usize,
    /// The ids and TTLs of its leases, oldest first.
    pub(crate) leases: Vec<(u64, u64)>,
}

impl World {
    /// Sends the client's next request.
    pub(crate) fn lease_turn(&mut self) {
        let pause = self.random.between(self.plan.coordination.think);
        self.schedule(self.now + pause, SimEvent::LeaseClient);
        if self.quiet {
            return;
        }
        let leases = self.lease_client.leases.clone();
        if leases.is_empty() || self.random.per_mille(60) {
            let ttl = self.random.spread((LEASE_TTL_MIN, TTL_MAX));
            return self.grant(ttl);
        }
        let (&(id, ttl), &counter) = (self.random.pick(&leases), self.random.pick(&COUNTERS));
        let native =
            |command: Command, value: &[&[u8]]| Message::native(command as u8, counter, value, Extension::default());
        let (request, message) = match self.random.below(20) {
            0..4 => {
                (LeaseRequest::Keep { id, ttl, sent: self.now }, Message::Blocking(BlockingRequest::Renew { id, ttl }))
            }
            4..9 => {
                let (first, other) = (self.random.below(COUNTERS.len() as u64) as usize, self.random.pick(&leases).0);
                let keys = COUNTERS[first..]
                    .iter()
                    .map(|key| (*key, if self.random.per_mille(800) { id } else { other }))
                    .collect();
                return self.attach(keys);
            }
            9..11 => return self.revoke(id),
            11..14 => (LeaseRequest::Add(counter), native(Command::Update, &[&[1], &1_i64.to_le_bytes()])),
            14..16 => (LeaseRequest::Other, Message::Redis(vec![b"incr", counter])),
            16..18 => (LeaseRequest::Other, Message::Redis(vec![b"copy", counter, COPIED, b"replace"])),
            18 => (LeaseRequest::Other, Message::Redis(vec![b"rename", COPIED, RENAMED])),
            _ if self.random.per_mille(500) => (LeaseRequest::Other, native(Command::Del, &[])),
            _ => (LeaseRequest::Other, native(Command::Set, &[b"0"])),
        };
        self.send_lease_request(request, message);
    }

    fn send_lease_request(&mut self, request: LeaseRequest, message: Message) {
        self.send_request(self.lease_client.server, Recipient::Lease(request), message);
    }

    pub(crate) fn grant(&mut self, ttl: u64) {
        let id = self.random.between((1, LEASED - 1));
        self.send_lease_request(
            LeaseRequest::Keep { id, ttl, sent: self.now },
            Message::Blocking(BlockingRequest::Grant { id, ttl }),
        );
    }

    pub(crate) fn revoke(&mut self, id: u64) {
        self.oracle.revokes(id);
        self.send_lease_request(LeaseRequest::Revoke(id), Message::Blocking(BlockingRequest::Revoke(id)));
    }

    /// Sends a TXN that sets keys to 0, each with its lease.
    pub(crate) fn attach(&mut self, keys: Vec<(&'static [u8], u64)>) {
        let mut parts = [0, keys.len() as u16, 0, 0].map(u16::to_le_bytes).concat();
        for (key, id) in &keys {
            parts.push(1);
            parts.put_u32(key.len() as u32);
            parts.put_u32(1);
            parts.put_u64(LEASED + id);
            parts.extend_from_slice(key);
            parts.push(b'0');
        }
        self.send_lease_request(
            LeaseRequest::Attach(keys),
            Message::native(Command::Txn as u8, b"", &[&parts], Extension::default()),
        );
    }

    /// Checks a node's reply.
    pub(crate) fn lease_answered(&mut self, node: usize, request: &LeaseRequest, reply: Reply<'static>) {
        match (request, &reply) {
            (&LeaseRequest::Keep { id, ttl, sent }, &Reply::Version(version)) => {
                self.oracle.kept(id, version, sent, ttl);
                self.counts.leases_kept += 1;
                let leases = &mut self.lease_client.leases;
                if !leases.contains(&(id, ttl)) {
                    leases.push((id, ttl));
                    leases.drain(..leases.len().saturating_sub(LEASES_MAX));
                }
            }
            (&LeaseRequest::Keep { id, .. }, Reply::Error(Fault { kind: FaultKind::LeaseGone, .. })) => {
                self.lease_is_gone(&[id])
            }
            (LeaseRequest::Attach(keys), Reply::Error(Fault { kind: FaultKind::LeaseGone, .. })) => {
                self.lease_is_gone(&keys.iter().map(|(_, id)| *id).collect::<Vec<_>>());
            }
            (LeaseRequest::Attach(keys), &Reply::Version(version)) => self.oracle.attached(keys, version),
            (&LeaseRequest::Revoke(id), Reply::Simple(_)) => {
                let applied = self.members[node].process.as_ref().map_or(0, |process| process.store.applied());
                self.oracle.revoked(id, applied);
                self.counts.leases_revoked += 1;
            }
            (LeaseRequest::Add(key), Reply::Tagged(Status::Ok, fields))
                if let [Reply::Version(version), Reply::Int(sum)] = fields[..] =>
            {
                self.counts.leases_inherited += u64::from(self.oracle.added(key, version, sum));
            }
            (_, Reply::Error(Fault { kind: FaultKind::NotLeader | FaultKind::Busy(_) | FaultKind::Unknown, .. })) => {
                self.lease_client.server = self.choose_server();
            }
            (_, Reply::Error(Fault { kind: FaultKind::ReadOnly, .. })) if self.plan.turns_read_only => {}
            (_, Reply::Error(Fault { kind: FaultKind::Failed, .. })) if self.members[node].is_corrupt() => {}
            (LeaseRequest::Other, Reply::Error(Fault { kind: FaultKind::Invalid, text })) if text == "no such key" => {}
            (LeaseRequest::Other, Reply::Version(_) | Reply::Int(_) | Reply::Simple(_) | Reply::Nil) => {}
            _ => panic!("{request:?} is answered with {reply:?}"),
        }
    }

    /// Checks the reply that one of these leases is gone, and forgets it.
    fn lease_is_gone(&mut self, ids: &[u64]) {
        let gone = ids.iter().find(|id| !self.oracle.has_lease(**id, self.oracle.commit()));
        let gone = gone.unwrap_or_else(|| panic!("the leases {ids:x?} exist, but one is reported as gone"));
        self.lease_client.leases.retain(|(id, _)| id != gone);
    }
}
