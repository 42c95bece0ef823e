//! Read-modify-write commands through a node's executor, across failovers.
//!
//! * Clients increment counters. Each returned sum must match the value at that version, and in the end every
//!   acknowledged increment must have taken effect exactly once.
//! * Clients append to strings and set TTLs on them. A string loses nothing, and keeps its TTL until it expires.
//! * Clients list the keys. The list must reflect every write that was acknowledged before.

use apexkv::service::fault::FaultKind;
use apexkv::service::replies::reply::Reply;

use crate::simulation::world::World;
use crate::simulation::world::operations::key_bytes;
use crate::simulation::world::requests::{Recipient, call_in};

/// The number of counters, and of strings.
const KEYS: u64 = 2;
/// Nothing is appended to a longer string.
const TEXT_MAX: usize = 400;
/// The TTLs that strings get, in milliseconds.
pub(super) const TTLS: [u64; 2] = [30, 1_000];

/// A command that awaits its reply.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CounterCommand {
    /// Adds 1 to this counter.
    Add(u64),
    /// Appends these random bytes to this string.
    Append(u64, [u8; 8]),
    /// Sets a new TTL on this string.
    Expire(u64),
    /// Lists the keys of plain requests. Holds the highest index that an earlier reply relied on.
    List(u64),
}

/// The outcomes of the increments of a counter.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct IncrementTally {
    sent: u64,
    done: u64,
    without_effect: u64,
}

pub(crate) type Counters = [IncrementTally; KEYS as usize];

fn counter(number: u64) -> [u8; 2] {
    [b'c', b'0' + number as u8]
}

fn text(number: u64) -> [u8; 2] {
    [b't', b'0' + number as u8]
}

impl World {
    /// Sends a client's command to the node that it is connected to.
    pub(crate) fn send_command(&mut self, node: usize) {
        let number = self.random.below(KEYS);
        let ttl = self.random.pick(&TTLS).to_string();
        let suffix = self.random.number().to_le_bytes();
        let has_room =
            self.oracle.model.value_at(&text(number), self.oracle.commit()).map_or(0, <[u8]>::len) < TEXT_MAX;
        let (command, parts): (_, &[&[u8]]) = match self.random.below(5) {
            0 | 1 => (CounterCommand::Add(number), &[b"INCR", &counter(number)]),
            2 if has_room => (CounterCommand::Append(number, suffix), &[b"APPEND", &text(number), &suffix]),
            2 | 3 => (CounterCommand::Expire(number), &[b"PEXPIRE", &text(number), ttl.as_bytes()]),
            _ => (CounterCommand::List(self.oracle.high_water), &[b"KEYS", b"k*"]),
        };
        self.counters[number as usize].sent += u64::from(matches!(command, CounterCommand::Add(_)));
        self.schedule_call(node, Recipient::Counter(command), call_in(0, parts));
    }

    pub(super) fn counter_answered(&mut self, command: CounterCommand, reply: Reply<'_>, version: u64) {
        let model = &self.oracle.model;
        match (command, reply) {
            (CounterCommand::Add(number), Reply::Int(sum)) => {
                let tally = &mut self.counters[number as usize];
                tally.done += 1;
                self.counts.additions += 1;
                // Later increments in the same entry may have changed the value again.
                let last = number_in(model.value(&counter(number), version).0) as i64;
                assert!(sum <= last && last < sum + tally.sent as i64, "INCR is told {sum}, and {version} is {last}");
            }
            (CounterCommand::Append(number, suffix), Reply::Int(length)) => {
                self.counts.appended += 1;
                let value = model.value(&text(number), version).0;
                let told = value.get(..length as usize).is_some_and(|told| told.ends_with(&suffix));
                assert!(told, "{suffix:?} is told to end at {length} in version {version}, which is {value:?}");
            }
            (CounterCommand::Expire(number), Reply::Int(1)) => {
                let expires_at = model.value(&text(number), version).1;
                assert!(self.oracle.expiries.is_recorded(expires_at), "PEXPIRE has set {expires_at} in {version}");
            }
            (CounterCommand::Add(number), Reply::Error(fault)) if fault.kind != FaultKind::Unknown => {
                self.counters[number as usize].without_effect += 1;
            }
            (CounterCommand::List(floor), Reply::Packed(told)) => {
                let told = told.unpack();
                self.counts.lists += 1;
                let names = |position| {
                    let keys = (0..self.plan.keys).map(key_bytes).filter(|key| model.version_at(key, position) > 0);
                    format!("{:?}", Reply::Array(keys.map(Reply::bytes).collect()))
                };
                let known = (floor..=self.oracle.commit()).any(|position| names(position) == format!("{told:?}"));
                assert!(known, "KEYS is told {told:?}, and from {floor} on, the keys were never these");
            }
            (CounterCommand::Expire(_), Reply::Int(0)) | (_, Reply::Error(_)) => {}
            (command, other) => panic!("{command:?} is answered with {other:?}"),
        }
    }

    /// Checks at the end that every acknowledged increment took effect, and none twice.
    pub(crate) fn check_counters(&self) {
        for (number, tally) in (0..).zip(&self.counters) {
            let value = self.oracle.model.value_at(&counter(number), self.oracle.commit()).map_or(0, number_in);
            assert!(
                (tally.done..=tally.sent - tally.without_effect).contains(&value),
                "counter {number} is {value} after {tally:?}"
            );
        }
        (0..KEYS).for_each(|number| self.check_text(&text(number)));
    }

    /// Checks that each version of a string extends the previous one, or starts over because that one expired.
    fn check_text(&self, key: &[u8]) {
        let (model, expiries) = (&self.oracle.model, &self.oracle.expiries);
        let mut before = None;
        for (index, version) in model.history(key) {
            let present = (*version > 0).then(|| model.value(key, *version));
            if let (Some((old, old_expires_at)), Some((new, expires_at))) = (before, present) {
                let extends =
                    new.starts_with(old) && (expires_at == old_expires_at || expiries.is_recorded(expires_at));
                let expired = expiries.may_have_expired(old_expires_at, self.oracle.committed_at[*index as usize - 1]);
                let starts_over = expired && (expires_at == 0 || expires_at > old_expires_at);
                assert!(
                    extends || starts_over,
                    "{old:?} expiring at {old_expires_at} became {new:?} expiring at {expires_at} in version {version}"
                );
            }
            before = present;
        }
    }
}

fn number_in(value: &[u8]) -> u64 {
    String::from_utf8_lossy(value).parse().expect("a number")
}
