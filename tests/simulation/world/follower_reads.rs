//! Clients that read at every follower and learner. Requests for read points and their answers may be delayed for a
//! long time, and across elections.

use std::collections::BTreeMap;
use std::sync::Arc;

use apexkv::replica::awaited::AwaitedIndex;
use apexkv::replica::control::Control;
use apexkv::replica::follower_reads::{ReadPoint, ReadRounds, Verdict, followed_term, judge};
use apexkv::replica::outcome::Outcome;
use apexkv::replica::reads::EarlyRead;
use apexkv::runtime::latch::Latch;
use apexkv::storage::files::feature::Feature;

use crate::simulation::plan::{MILLISECOND, SECOND, Time};
use crate::simulation::world::node::{number_of, position_of};
use crate::simulation::world::operations::ClientAction;
use crate::simulation::world::{ProcessEvent, World};

/// The client id of the ReadIndex rounds that confirm read points. The slot is the number of the request.
pub(crate) const READ_POINTS: u64 = u64::MAX - 12;
/// A link that stays silent for this long is replaced.
const SILENCE_MAX: Time = SECOND;
const LAG_MAX: Time = 20 * MILLISECOND;

#[derive(Default)]
pub(crate) struct FollowerReads {
    /// The operations that wait on each link.
    rounds: BTreeMap<Link, ReadRounds<Vec<usize>>>,
    /// The requests in flight, by their number.
    requests: BTreeMap<u64, Request>,
    last_request: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Link {
    follower: usize,
    incarnation: u64,
    leader: usize,
}

#[derive(Clone, Copy)]
struct Request {
    link: Link,
    term: u64,
    unconfirmed: Option<ReadPoint>,
}

pub(crate) enum ReadStep {
    Read,
    Request(u64),
    Answer(u64, Option<ReadPoint>),
    LookUp { reads: Vec<usize>, latch: Arc<Latch>, deadline: Time },
}

impl World {
    pub(super) fn schedule_read_step(&mut self, node: usize, delay: Time, step: ReadStep) {
        self.schedule_on(node, self.now + delay, ProcessEvent::FollowerRead(step));
    }

    pub(super) fn read_step(&mut self, node: usize, step: ReadStep) {
        match step {
            ReadStep::Read => self.read_at_follower(node),
            ReadStep::Request(number) => self.judge_read_request(number),
            ReadStep::Answer(number, point) => self.receive_read_point(number, point),
            ReadStep::LookUp { reads, latch, .. } if latch.is_open() => self.look_up_at_follower(node, &reads),
            ReadStep::LookUp { deadline, .. } if self.now < deadline => {
                let delay = self.random.spread((10, 5 * MILLISECOND));
                self.schedule_read_step(node, delay, step);
            }
            ReadStep::LookUp { .. } => {}
        }
    }

    fn read_at_follower(&mut self, follower: usize) {
        let pause = if self.quiet { SECOND } else { self.random.spread((50, 200 * MILLISECOND)) };
        self.schedule_read_step(follower, pause, ReadStep::Read);
        let process = self.members[follower].running_mut();
        let Some(leader) = process.position.latest().leader.map(position_of) else { return };
        if self.quiet || leader == follower || !Feature::FollowerReads.is_available_at(process.read_queue.level()) {
            return;
        }
        let link = Link { follower, incarnation: process.incarnation, leader };
        let key = self.random.below(self.plan.keys);
        let read = self.invoke(key, ClientAction::Get);
        self.follower_reads.rounds.entry(link).or_default().join().push(read);
        self.ask_for_read_point(link);
    }

    fn ask_for_read_point(&mut self, link: Link) {
        let state = &mut self.follower_reads;
        let rounds = state.rounds.entry(link).or_default();
        if rounds.start().is_none() {
            return;
        }
        let position = self.members[link.follower].running_mut().position.latest();
        let Some(term) = followed_term(&position, number_of(link.leader)) else {
            rounds.finish();
            return;
        };
        state.last_request += 1;
        let number = state.last_request;
        state.requests.insert(number, Request { link, term, unconfirmed: None });
        self.send_read_step(link.follower, link.leader, ReadStep::Request(number));
        self.schedule_read_step(link.follower, SILENCE_MAX, ReadStep::Answer(number, None));
    }

    /// A forwarding link may work while the links of Raft do not.
    fn send_read_step(&mut self, from: usize, to: usize, step: ReadStep) {
        if self.is_blocked(from, to) && self.random.per_mille(100) {
            return;
        }
        let extra = if self.random.per_mille(20) { self.random.spread((MILLISECOND, SILENCE_MAX)) } else { 0 };
        let delay = self.latency(from, to) + extra;
        self.schedule_read_step(to, delay, step);
    }

    fn judge_read_request(&mut self, number: u64) {
        let Some(request) = self.follower_reads.requests.get_mut(&number) else { return };
        let Request { link: Link { follower, leader, .. }, term, .. } = *request;
        let process = self.members[leader].running_mut();
        let position = process.position.latest();
        let overdue = || process.read_queue.overdue().map(|(_, time)| process.time.sample_at(0).expiry_time(time));
        let point = match judge(number_of(follower), term, &position, &process.read_queue, &process.store, overdue) {
            Verdict::Refused => None,
            Verdict::Confirmed(point) => Some(point),
            Verdict::Unconfirmed(point) => {
                request.unconfirmed = Some(point);
                let read = EarlyRead { client: READ_POINTS, slot: number, term, deadline_ms: 1_000 };
                return self.enqueue_read(leader, read);
            }
        };
        self.send_read_step(leader, follower, ReadStep::Answer(number, point));
    }

    /// Handles the end of the ReadIndex round for a request.
    pub(super) fn confirm_read_point(&mut self, number: u64, outcome: &Outcome) {
        let Some(&Request { link, unconfirmed, .. }) = self.follower_reads.requests.get(&number) else { return };
        let point = unconfirmed.filter(|_| matches!(outcome, Outcome::Proceed));
        self.send_read_step(link.leader, link.follower, ReadStep::Answer(number, point));
    }

    fn receive_read_point(&mut self, number: u64, point: Option<ReadPoint>) {
        let Some(Request { link, term, .. }) = self.follower_reads.requests.remove(&number) else { return };
        if !self.alive(link.follower, link.incarnation) {
            return;
        }
        let reads = self.follower_reads.rounds.entry(link).or_default().finish().expect("a round in flight");
        self.ask_for_read_point(link);
        let Some(ReadPoint { index, .. }) = point else { return };
        let process = self.members[link.follower].running_mut();
        if process.store.applied() >= index {
            return self.look_up_at_follower(link.follower, &reads);
        }
        let latch = Arc::default();
        self.post_control(
            link.follower,
            Control::AwaitIndex(AwaitedIndex { term, index, latch: Arc::downgrade(&latch) }),
        );
        self.schedule_read_step(link.follower, 1, ReadStep::LookUp { reads, latch, deadline: self.now + LAG_MAX });
    }

    fn look_up_at_follower(&mut self, node: usize, reads: &[usize]) {
        for &read in reads {
            self.look_up(node, read);
            self.counts.follower_reads += 1;
        }
    }
}
