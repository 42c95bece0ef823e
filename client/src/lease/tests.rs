//! An exhaustive model of a lock, over the real tenure and queue. Requests and replies take any time, clients pause at
//! any point, leases expire as early as they may, and a third party may delete a key.

use super::queue::{self, Place};
use super::tenure::{Check, Tenure};
use crate::fixture::{put, search};
use apexkv_kit::is_thorough;
use std::collections::HashSet;
use std::time::Duration;

/// In ticks of a second.
const TTL: u64 = 2;
const KEYS: [&str; 3] = ["l/c", "l/b", "l/a"];

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    TtlFromReply,
    /// A renewal does not read the key.
    NoKeyCheck,
}

#[derive(Clone, Copy)]
struct Bounds {
    slots: usize,
    /// How many of the clients have slow requests and renew. The others get their lease in an instant, and let it
    /// expire.
    slow_clients: usize,
    ticks: u64,
    deletes: bool,
    bug: Bug,
}

/// A grant or a renewal, with the time when it was sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Request {
    Sent(u64),
    Handled(u64),
    /// The keys were read too, and the reply is on its way.
    Read(u64, Vec<Check>, Vec<u64>),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
enum Phase {
    #[default]
    Outside,
    Queued(u64),
    /// A state that makes it a holder is on its way.
    Elected(u64),
    Holding(u64),
    Released,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Contender {
    tenure: Option<Tenure>,
    request: Option<Request>,
    phase: Phase,
    /// In the cluster: when its lease expires, and the version of its key.
    expires_at: Option<u64>,
    version: u64,
    /// When a third party deleted its key.
    deleted_at: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    clients: Vec<Contender>,
    now: u64,
    revision: u64,
}

fn time(ticks: u64) -> Duration {
    Duration::from_secs(ticks)
}

impl Contender {
    /// Returns its token if it believes that it holds the lock.
    fn token(&self, now: u64) -> Option<u64> {
        let Phase::Holding(token) = self.phase else { return None };
        self.tenure.clone()?.loss(time(now)).is_none().then_some(token)
    }

    /// Takes the next step of a grant or renewal.
    fn advance_request(&mut self, now: u64, bug: Bug) {
        let start = |sent| time(if bug == Bug::TtlFromReply { now } else { sent });
        self.request = match (self.request.take(), &mut self.tenure) {
            (None, None) => Some(Request::Sent(now)),
            (None, Some(tenure)) => {
                (time(now) >= tenure.renew_at() && self.expires_at.is_some()).then_some(Request::Sent(now))
            }
            (Some(Request::Sent(_)), Some(_)) if self.expires_at.is_none() => None,
            (Some(Request::Sent(sent)), _) => {
                self.expires_at = Some(now + TTL);
                Some(Request::Handled(sent))
            }
            (Some(Request::Handled(sent) | Request::Read(sent, ..)), None) => {
                self.tenure = Some(Tenure::new(time(TTL), start(sent)));
                None
            }
            (Some(Request::Handled(sent)), Some(tenure)) => {
                let checks = if bug == Bug::NoKeyCheck { Vec::new() } else { tenure.checks() };
                Some(Request::Read(sent, checks, vec![self.version]))
            }
            (Some(Request::Read(sent, checks, versions)), Some(tenure)) => {
                tenure.confirm(start(sent), &checks, &versions, time(now));
                None
            }
        };
    }
}

impl World {
    fn advance_lock(&mut self, number: usize, slots: usize) {
        let existing = self.clients.iter().zip(KEYS).filter(|(client, _)| client.version > 0);
        let queue = queue::in_order(b"l/", existing.map(|(client, key)| put(key, client.version)).collect());
        let client = &mut self.clients[number];
        let key = KEYS[number].as_bytes();
        let Some(tenure) = &mut client.tenure else { return };
        match client.phase {
            Phase::Outside if client.expires_at.is_some() => {
                self.revision += 1;
                assert!(tenure.claim(key));
                tenure.expect(key, Some(self.revision));
                client.version = self.revision;
                client.phase = Phase::Queued(self.revision);
            }
            Phase::Queued(token) if queue::place(queue, key, token, slots) == Place::Holder => {
                client.phase = Phase::Elected(token)
            }
            Phase::Elected(token) => client.phase = Phase::Holding(token),
            // Its lease no longer matters.
            Phase::Holding(_) => *client = Contender { phase: Phase::Released, ..Contender::default() },
            _ => {}
        }
    }

    fn successors(&self, bounds: Bounds, out: &mut Vec<World>) {
        let mut add = |change: &dyn Fn(&mut World)| {
            let mut world = self.clone();
            change(&mut world);
            out.push(world);
        };
        if self.now < bounds.ticks {
            add(&|world| world.now += 1);
        }
        for (number, client) in self.clients.iter().enumerate().filter(|(_, client)| client.phase != Phase::Released) {
            if number < bounds.slow_clients {
                add(&|world| world.clients[number].advance_request(self.now, bounds.bug));
            }
            add(&|world| {
                while number >= bounds.slow_clients && world.clients[number].tenure.is_none() {
                    world.clients[number].advance_request(self.now, bounds.bug);
                }
                world.advance_lock(number, bounds.slots);
            });
            if client.expires_at.is_some_and(|expires_at| self.now >= expires_at) {
                add(&|world| {
                    world.clients[number].expires_at = None;
                    world.clients[number].version = 0;
                });
            }
            if bounds.deletes && client.version > 0 {
                add(&|world| {
                    world.clients[number].deleted_at = Some(self.now);
                    world.clients[number].version = 0;
                });
            }
        }
    }

    fn holders(&self) -> impl Iterator<Item = &Contender> {
        self.clients.iter().filter(|client| client.token(self.now).is_some())
    }

    fn check(&self, slots: usize) -> Result<(), &'static str> {
        if self.holders().any(|holder| holder.deleted_at.is_some_and(|deleted_at| self.now >= deleted_at + TTL)) {
            return Err("a holder outlives its key by a TTL");
        }
        if self.holders().filter(|holder| holder.deleted_at.is_none()).count() > slots {
            return Err("too many holders");
        }
        // Even a holder that was paused after its last check cannot write beside the others.
        let can_write = |client: &&Contender| client.phase == Phase::Holding(client.version);
        if self.clients.iter().filter(can_write).count() > slots { Err("too many conditions hold") } else { Ok(()) }
    }
}

fn explore(clients: usize, bounds: Bounds) -> Result<HashSet<World>, &'static str> {
    let start = World { clients: vec![Contender::default(); clients], now: 0, revision: 0 };
    let worlds = search(start, |world, out| world.successors(bounds, out), |world| world.check(bounds.slots))?;
    eprintln!("{} states", worlds.len());
    Ok(worlds)
}

const LOCK: Bounds = Bounds { slots: 1, slow_clients: 1, ticks: 3, deletes: false, bug: Bug::None };

#[test]
fn in_every_schedule_a_lock_has_one_holder() {
    if is_thorough() {
        explore(2, Bounds { slow_clients: 2, ticks: 2, ..LOCK }).expect("no violation");
    }
    let worlds = explore(2, LOCK).expect("no violation");
    let is_superseded = |world: &World| {
        matches!(world.clients[0].phase, Phase::Holding(1)) && world.clients[1].token(world.now) == Some(2)
    };
    assert!(worlds.iter().any(is_superseded), "a paused holder is replaced");
    assert!(
        worlds
            .iter()
            .any(|world| world.now == 3 && world.clients[0].token(3) == Some(1) && world.clients[1].tenure.is_some())
    );
}

#[test]
fn in_every_schedule_a_semaphore_has_as_many_holders_as_slots() {
    let bounds = Bounds { slots: 2, slow_clients: usize::from(is_thorough()), ticks: 2, ..LOCK };
    assert!(explore(3, bounds).expect("no violation").iter().any(|world| world.holders().count() == 2));
}

#[test]
fn with_the_ttl_counted_from_the_reply_two_clients_hold_the_lock() {
    assert_eq!(explore(2, Bounds { bug: Bug::TtlFromReply, ..LOCK }).err(), Some("too many holders"));
}

#[test]
fn a_holder_whose_key_is_deleted_stops_within_a_ttl_only_because_renewals_read_the_key() {
    let bounds = Bounds { deletes: true, ticks: 4, ..LOCK };
    explore(1, bounds).expect("no violation");
    if is_thorough() {
        explore(2, Bounds { ticks: 2, ..bounds }).expect("no violation");
    }
    let violation = explore(1, Bounds { bug: Bug::NoKeyCheck, ..bounds }).err();
    assert_eq!(violation, Some("a holder outlives its key by a TTL"));
}
