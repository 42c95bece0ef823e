//! An application that never retries. It must get the replies of one server without failures.
//!
//! A request is the number of its command. A reply is its status, its length and its bytes.

use std::collections::BTreeSet;

use apexkv::tools::proxy::resumable::{Close, Resumable};
use apexkv_client::protocol::Status;

use crate::simulation::oracles::pipelines::{OwnKeys, PipelineCommand};
use crate::simulation::world::World;
use crate::simulation::world::pipelines::commands::draw;

pub(super) const REQUEST_BYTES: usize = size_of::<u64>();
const UNANSWERED_MAX: usize = 8;

/// A command, and what the leaders have done with it.
pub(super) struct SentCommand {
    pub(super) command: PipelineCommand,
    /// The starts of nodes before it was sent.
    starts: u64,
    pub(super) terms: BTreeSet<u64>,
    pub(super) batches: Vec<usize>,
    /// The terms whose leaders have found its reply in an entry of an earlier term.
    pub(super) found_in: BTreeSet<u64>,
}

pub(super) struct Application {
    pub(super) keys: OwnKeys,
    pub(super) sent: Vec<SentCommand>,
    answered: usize,
    unwritten: Vec<u8>,
    /// The latest term whose leader has got a command.
    pub(super) last_term: u64,
}

pub(super) fn encode_reply(status: Status, bytes: &[u8]) -> Vec<u8> {
    [&[status as u8, bytes.len() as u8], bytes].concat()
}

impl Application {
    pub(super) fn new(world: &mut World) -> Application {
        let keys = OwnKeys::new(world.random.number());
        Application { keys, sent: Vec::new(), answered: 0, unwritten: Vec::new(), last_term: 0 }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.answered == self.sent.len()
    }

    /// Sends more commands, also before it has all replies, and sometimes only a part of one.
    pub(super) fn write(&mut self, world: &mut World, proxy: &mut Resumable) {
        if !world.quiet && world.random.per_mille(if self.is_idle() { 300 } else { 20 }) {
            let room = UNANSWERED_MAX - (self.sent.len() - self.answered);
            for _ in 0..world.random.between((0, room as u64)) {
                self.unwritten.extend((self.sent.len() as u64).to_le_bytes());
                self.sent.push(SentCommand {
                    command: draw(&mut world.random, 0),
                    starts: world.counts.starts,
                    terms: BTreeSet::new(),
                    batches: Vec::new(),
                    found_in: BTreeSet::new(),
                });
            }
        }
        let all = self.unwritten.len();
        let count = if world.random.per_mille(200) { world.random.below(all as u64) as usize } else { all };
        proxy.input.tail().extend(self.unwritten.drain(..count));
    }

    pub(super) fn read(&mut self, world: &mut World, proxy: &mut Resumable) {
        while let [status, length, rest @ ..] = proxy.released() {
            let length = usize::from(*length);
            self.check_reply(world, Status::from_byte(*status), &rest[..length]);
            proxy.note_delivered(2 + length);
        }
        if self.is_idle() {
            world.oracle.check_own_keys(&self.keys);
        }
    }

    fn check_reply(&mut self, world: &mut World, status: Status, bytes: &[u8]) {
        let SentCommand { command, terms, batches, found_in, .. } = &self.sent[self.answered];
        self.answered += 1;
        if status == Status::Ok {
            self.keys.check_reply(*command, bytes);
        } else {
            let has_cause = batches.iter().any(|batch| world.sent_batches[*batch].has_failure());
            assert!(status == Status::Busy && has_cause, "{command:?} is told {status:?} after the terms {terms:?}");
        }
        world.counts.proxy_replies += 1;
        world.counts.proxy_two_failovers += u64::from(found_in.len() >= 2);
        world.counts.proxy_fourth_leaders += u64::from(terms.len() >= 4);
    }

    pub(super) fn check_close(&self, world: &World, close: &Close) {
        let has_death =
            world.counts.starts > self.sent[self.answered].starts || world.processes(0).count() < world.members.len();
        // A leader ends a connection only at a gap, which its thread has checked.
        let is_listed = matches!(close, Close::Leader(_)) || (*close == Close::Crashes && has_death);
        assert!(is_listed, "the proxy closes a connection: {close:?}");
    }
}
