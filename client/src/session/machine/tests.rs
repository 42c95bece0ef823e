//! An exhaustive model of one write. The real machine runs against a cluster that may refuse any attempt, lose any
//! reply, and apply a lost request at any later time, while the session expires or a copy of the client uses it.

use super::*;
use crate::fixture::search;
use apexkv_kit::is_thorough;
use std::collections::HashSet;

const TTL: Duration = Duration::from_secs(2);
const REQUEST_ID: u64 = 10;
const FIRST: Session = Session { id: 1, version: 1 };

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    None,
    /// A refusal is reported while an earlier attempt is in doubt.
    NoFence,
    /// A missing session counts as proof that nothing was applied, however late.
    NoClock,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Ready,
    Waiting,
    /// The reply is on its way.
    Replied(Reply),
    Ended(Verdict),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Stored {
    version: u64,
    request_id: u64,
    written_at: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    machine: Machine,
    phase: Phase,
    sends_left: u8,
    /// The requests that the cluster has not handled yet, with their ids.
    network: Vec<(Step, u64)>,
    /// The session with id 1, and so on.
    sessions: Vec<Option<Stored>>,
    /// The versions at which the write was applied.
    applied: Vec<u64>,
    now: u64,
    is_forked: bool,
    /// Something happened that may leave the outcome unknown.
    has_excuse: bool,
}

impl World {
    /// Handles a request. With `refuses`, a write's own condition fails.
    fn execute(&mut self, step: Step, request_id: u64, refuses: bool) -> Reply {
        let (Step::Write(session) | Step::Fence(session) | Step::Query(session)) = step else {
            self.sessions.push(Some(Stored { version: 1, request_id: 0, written_at: self.now }));
            return Reply::Opened(Session { id: self.sessions.len() as u64, version: 1 });
        };
        let Some(stored) = &mut self.sessions[session.id as usize - 1] else { return Reply::Repeated(0) };
        match step {
            Step::Query(_) => Reply::Found { version: stored.version, request_id: stored.request_id },
            _ if stored.version != session.version => Reply::Repeated(stored.version),
            Step::Write(_) if refuses => Reply::Refused,
            _ => {
                *stored = Stored { version: stored.version + 1, request_id, written_at: self.now };
                if request_id == REQUEST_ID {
                    self.applied.push(stored.version);
                }
                Reply::Applied(stored.version)
            }
        }
    }

    fn version(&self, session: Session) -> u64 {
        self.sessions[session.id as usize - 1].map_or(0, |stored| stored.version)
    }

    fn successors(&self, bug: Bug, out: &mut Vec<World>) {
        let mut add = |change: &dyn Fn(&mut World)| {
            let mut world = self.clone();
            change(&mut world);
            out.push(world);
        };
        let step = self.machine.step();
        let now = Duration::from_secs(if bug == Bug::NoClock { 0 } else { self.now });
        match self.phase {
            Phase::Ready if bug == Bug::NoFence && matches!(step, Step::Fence(_)) => {
                add(&|world| world.phase = Phase::Ended(Verdict::Refused))
            }
            Phase::Ready => {
                add(&|world| {
                    world.phase = Phase::Ended(world.machine.give_up());
                    world.has_excuse = true;
                });
                if self.sends_left > 0 {
                    add(&|world| {
                        let request_id = world.machine.send(now);
                        world.network.push((step, request_id));
                        world.phase = Phase::Waiting;
                        world.sends_left -= 1;
                    });
                }
            }
            Phase::Waiting => {
                add(&|world| world.phase = Phase::Replied(Reply::Lost));
                if let Step::Write(session) | Step::Fence(session) = step
                    && self.version(session) != session.version
                {
                    add(&|world| world.phase = Phase::Replied(Reply::Overtaken(self.version(session))));
                }
                if let Some(own) = self.network.iter().rposition(|(sent, _)| *sent == step) {
                    // A missing permission is noticed before the session is checked.
                    for reply in [Reply::NotNow, Reply::Refused] {
                        add(&|world| {
                            world.network.remove(own);
                            world.has_excuse |=
                                reply == Reply::Refused && matches!(step, Step::Fence(_) | Step::Query(_));
                            world.phase = Phase::Replied(reply);
                        });
                    }
                    for refuses in [false, true] {
                        add(&|world| {
                            let (step, request_id) = world.network.remove(own);
                            world.phase = Phase::Replied(world.execute(step, request_id, refuses));
                        });
                    }
                }
            }
            Phase::Replied(reply) => add(&|world| {
                world.phase = world.machine.receive(reply, now).map_or(Phase::Ready, Phase::Ended);
                // These no longer matter.
                world.network.retain(|(step, _)| matches!(step, Step::Write(_) | Step::Fence(_)));
            }),
            Phase::Ended(_) => {}
        }
        for position in 0..self.network.len() {
            add(&|world| {
                let (step, request_id) = world.network.remove(position);
                world.execute(step, request_id, false);
            });
        }
        if self.now < 2 {
            add(&|world| world.now += 1);
        }
        // The cluster's clock may run twice as fast as the client's.
        for (position, stored) in self.sessions.iter().enumerate() {
            if stored.is_some_and(|stored| self.now >= stored.written_at + TTL.as_secs() / 2) {
                add(&|world| {
                    world.sessions[position] = None;
                    world.has_excuse = true;
                });
            }
        }
        if self.version(FIRST) == FIRST.version {
            add(&|world| {
                world.execute(Step::Write(FIRST), 99, false);
                world.is_forked = true;
            });
        }
    }

    fn check(&self) -> Result<(), &'static str> {
        if self.applied.len() > 1 {
            return Err("applied twice");
        }
        let Phase::Ended(verdict) = self.phase else { return Ok(()) };
        let is_stale = |session: Session| ![0, session.version].contains(&self.version(session));
        match (verdict, &self.applied[..]) {
            (Verdict::Refused | Verdict::NotApplied, [_]) => Err("applied, but reported as failed"),
            (Verdict::Applied | Verdict::Recovered(_), []) => Err("not applied, but reported as done"),
            (Verdict::Recovered(version), [applied]) if version != *applied => Err("the wrong version"),
            (Verdict::Unknown(_), _) if !self.has_excuse => Err("unknown without a reason"),
            _ if !self.is_forked && self.machine.session().is_some_and(is_stale) => {
                Err("the next write would have a stale version")
            }
            _ => Ok(()),
        }
    }
}

fn explore(bug: Bug) -> Result<HashSet<World>, &'static str> {
    let start = World {
        machine: Machine::new(Some(FIRST), REQUEST_ID, TTL),
        phase: Phase::Ready,
        sends_left: if is_thorough() { 6 } else { 5 },
        network: Vec::new(),
        sessions: vec![Some(Stored { version: FIRST.version, request_id: 0, written_at: 0 })],
        applied: Vec::new(),
        now: 0,
        is_forked: false,
        has_excuse: false,
    };
    search(start, |world, out| world.successors(bug, out), World::check)
}

#[test]
fn in_every_schedule_a_write_is_applied_at_most_once_and_reported_truthfully() {
    let worlds = explore(Bug::None).expect("no violation");
    eprintln!("{} states", worlds.len());
    let reaches = |verdict, is_wanted: fn(&World) -> bool| {
        worlds.iter().any(|world| world.phase == Phase::Ended(verdict) && is_wanted(world))
    };
    assert!(
        reaches(Verdict::Applied, |world| world.machine.session().is_some_and(|session| session.id > 1)),
        "a retry in a new session"
    );
    assert!(reaches(Verdict::Recovered(2), |world| world.machine.is_refused), "an attempt that overtakes the fence");
    assert!(
        reaches(Verdict::Refused, |world| world.machine.is_refused && !world.network.is_empty()),
        "an attempt behind the fence"
    );
}

#[test]
fn without_the_fence_a_refused_write_takes_effect() {
    assert_eq!(explore(Bug::NoFence).err(), Some("applied, but reported as failed"));
}

#[test]
fn without_the_time_limit_an_expired_session_hides_an_applied_write() {
    let violation = explore(Bug::NoClock).err();
    assert!(matches!(violation, Some("applied twice" | "applied, but reported as failed")), "{violation:?}");
}
