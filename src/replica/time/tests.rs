//! Tests leader time in a simple model of Raft: five nodes, elections, restarts, late and lost messages, and times that
//! arrive without entries. No key expires before its TTL has passed in real time, and no restart delays an expiry by
//! more than the age of a clock record.

use super::*;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

#[derive(Clone, Copy, Debug, PartialEq)]
enum EntryKind {
    NoOp,
    Record(u64),
    Value {
        expires_at: u64,
        /// The real time of the write.
        written: u64,
        ttl: u64,
    },
}

type Entry = (u64, EntryKind);

#[derive(Clone, Debug, Default)]
struct Member {
    term: u64,
    log: Vec<Entry>,
    time: LeaderTime,
    /// On a leader: the position of its no-op, and the number of committed entries.
    leads: Option<(usize, usize)>,
    recorded: u64,
}

impl Member {
    fn last_term(&self) -> u64 {
        self.log.last().map_or(0, |(term, _)| *term)
    }

    fn step_down(&mut self) {
        if self.leads.take().is_some() {
            self.time.step_down(self.term, self.last_term());
        }
    }
}

#[derive(Clone, Debug)]
enum Message {
    Time(u64),
    /// The first entries of the leader's log.
    Append(Vec<Entry>),
}

struct World {
    random: ChaCha8Rng,
    real: u64,
    members: Vec<Member>,
    /// Receiver, term, message.
    sent: Vec<(usize, u64, Message)>,
}

impl World {
    fn random_member(&mut self) -> usize {
        self.random.random_range(0..5)
    }

    fn elect(&mut self) {
        let candidate = self.random_member();
        let term = self.members[candidate].term + 1;
        let last = (self.members[candidate].last_term(), self.members[candidate].log.len());
        let grants = |member: &Member| member.term < term && (member.last_term(), member.log.len()) <= last;
        let voters: Vec<usize> =
            (0..5).filter(|voter| grants(&self.members[*voter]) && self.random.random_bool(0.8)).collect();
        if voters.len() < 3 || !voters.contains(&candidate) {
            return;
        }
        for voter in voters {
            self.members[voter].step_down();
            self.members[voter].term = term;
        }
        let leader = &mut self.members[candidate];
        leader.time.lead(last.0);
        leader.leads = Some((leader.log.len(), 0));
        leader.recorded = 0;
        leader.log.push((term, EntryKind::NoOp));
    }

    /// Lets a leader advance its commit index and learn the time, and checks the committed TTLs.
    fn commit(&mut self, at: usize) {
        let Some((noop, mut committed)) = self.members[at].leads else { return };
        let term = self.members[at].term;
        let log = self.members[at].log.clone();
        let holds =
            |member: &Member, length: usize| member.term == term && member.log.get(..length) == Some(&log[..length]);
        let agreed = |length: &usize| self.members.iter().filter(|member| holds(member, *length)).count() >= 3;
        committed = (noop + 1..=log.len()).rev().find(agreed).unwrap_or(committed);
        self.members[at].leads = Some((noop, committed));
        if committed > noop {
            let knew = self.members[at].time.now();
            let record = log[..committed]
                .iter()
                .rev()
                .find_map(|(_, kind)| if let EntryKind::Record(time) = kind { Some(*time) } else { None });
            if knew == 0 {
                self.members[at].time.learn(record.unwrap_or(0));
            }
            let now = self.members[at].time.now();
            for (_, kind) in &log[..committed] {
                let EntryKind::Value { expires_at, written, ttl } = *kind else { continue };
                assert!(
                    now < expires_at || self.real >= written + ttl,
                    "a TTL of {ttl} ms expires after {} ms",
                    self.real - written
                );
                let late = knew == 0 && now + ttl + 2 * RECORD_EVERY < expires_at;
                assert!(!late, "a leader starts at {now}, and a TTL of {ttl} ms expires at {expires_at}");
            }
        }
    }

    fn write(&mut self, at: usize) {
        let ttl = *[1, 100, 5_000, 60_000].get(self.random.random_range(0..4)).expect("one of four");
        let real = self.real;
        let leader = &mut self.members[at];
        let time = leader.time.now();
        if leader.leads.is_none() || time == 0 {
            return;
        }
        if leader.recorded == 0 || time >= leader.recorded + RECORD_EVERY {
            leader.recorded = time;
            leader.log.push((leader.term, EntryKind::Record(time)));
        }
        let expires_at = LeaderTimeSample { term: leader.term, time, age: 0 }.deadline(ttl);
        leader.log.push((leader.term, EntryKind::Value { expires_at, written: real, ttl }));
    }

    fn send(&mut self, at: usize) {
        let to = self.random_member();
        let keep = self.random.random_range(0..=self.members[at].log.len());
        let leader = &self.members[at];
        if leader.leads.is_some() && to != at {
            let whole = self.random.random_bool(0.6);
            let entries = if whole { leader.log.clone() } else { leader.log[..keep].to_vec() };
            let message =
                if self.random.random_bool(0.5) { Message::Time(leader.time.now()) } else { Message::Append(entries) };
            self.sent.push((to, leader.term, message));
        }
    }

    fn deliver(&mut self) {
        if self.sent.is_empty() {
            return;
        }
        let next = if self.random.random_bool(0.7) {
            self.sent.len() - 1
        } else {
            self.random.random_range(0..self.sent.len())
        };
        let (to, term, message) = self.sent.swap_remove(next);
        let member = &mut self.members[to];
        if term > member.term && matches!(message, Message::Append(_)) {
            member.step_down();
            member.term = term;
        }
        match message {
            Message::Time(time) if member.leads.is_none() => member.time.hear(term, time, member.last_term()),
            Message::Append(entries) if term == member.term && !member.log.starts_with(&entries) => {
                member.log = entries;
                member.time.appended(term);
            }
            _ => {}
        }
    }

    fn step(&mut self) {
        let at = self.random_member();
        match self.random.random_range(0..100) {
            0 => self.elect(),
            1 => {
                let Member { term, log, .. } = self.members[at].clone();
                self.members[at] = Member { term, log, ..Member::default() };
            }
            2 if self.random.random_bool(0.05) => {
                for member in &mut self.members {
                    *member = Member { term: member.term, log: std::mem::take(&mut member.log), ..Member::default() };
                }
            }
            3..10 => {
                let ms = *[1, 50, 300, 20_000].get(self.random.random_range(0..4)).expect("one of four");
                self.real += ms;
                // Time passes in ticks of at most a second, unless the machine is paused.
                let paused = self.random.random_bool(0.1);
                for member in self.members.iter_mut().filter(|member| member.leads.is_some()) {
                    for tick in 0..ms.div_ceil(1000) {
                        member.time.tick(if paused && tick > 0 { 0 } else { (ms - tick * 1000).min(1000) });
                    }
                }
            }
            10..20 => self.write(at),
            20..50 => self.send(at),
            50..80 => self.deliver(),
            _ => self.commit(at),
        }
    }
}

#[test]
fn no_key_expires_early_whatever_happens_to_the_leaders() {
    let first: u64 = rand::random();
    for seed in (0..150).map(|number| first.wrapping_add(number)) {
        // The test harness shows this when the test fails.
        eprintln!("seed {seed}");
        let members = vec![Member::default(); 5];
        let mut world = World { random: ChaCha8Rng::seed_from_u64(seed), real: 0, members, sent: Vec::new() };
        for _ in 0..4_000 {
            world.step();
        }
    }
}

#[test]
fn only_the_time_of_the_leader_that_wrote_the_last_entry_counts() {
    let mut time = LeaderTime::default();
    time.hear(2, 5_000, 2);
    for term in [1, 3] {
        time.hear(term, 9_000, 2);
    }
    time.lead(2);
    time.learn(500);
    assert_eq!(time.now(), 5_000);
}
