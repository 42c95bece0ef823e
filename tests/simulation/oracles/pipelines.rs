//! Each request of a pipeline takes effect exactly once, in order, and gets its true reply.
//!
//! A connection has a number and a list of its own. So its replies, and the committed state between its batches, must
//! be those of running its commands one by one. The origins in the log are checked as well, since a repeated SET leaves
//! no other trace.

use std::collections::{BTreeSet, VecDeque};

use apexkv::storage::files::origin::{OriginValue, RequestId};
use apexkv::storage::files::record::Op;
use apexkv::storage::files::reserved::database_key;
use apexkv::storage::index::applier::Effect;

use crate::simulation::oracles::Oracle;
use crate::simulation::oracles::model::ops;
use crate::simulation::oracles::queues::items;

/// No other client uses this database.
pub(crate) const DATABASE: u8 = 7;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PipelineCommand {
    Get,
    Set(u64),
    SetIfAbsent(u64),
    Delete,
    Increment,
    Push(u64),
    Pop,
    /// Also increments a key that all connections share, so that one entry holds requests of several nodes.
    IncrementShared,
    /// Writes that key directly, so that such entries are refused.
    ResetShared,
    /// Reads a pair of shared keys and etcd's key, works for so many milliseconds, and increments.
    Script(u64),
    SetPair,
    /// Always alone in its batch.
    EtcdPut,
}

/// The keys of one connection, and what they must hold.
#[derive(Debug)]
pub(crate) struct OwnKeys {
    pub(crate) number_key: Vec<u8>,
    pub(crate) list_key: Vec<u8>,
    number: Option<u64>,
    list: VecDeque<u64>,
}

impl OwnKeys {
    pub(crate) fn new(id: u64) -> OwnKeys {
        OwnKeys {
            number_key: format!("n{id}").into_bytes(),
            list_key: format!("l{id}").into_bytes(),
            number: None,
            list: VecDeque::new(),
        }
    }

    /// Checks the reply to the connection's next command that has run.
    pub(crate) fn check_reply(&mut self, command: PipelineCommand, reply: &[u8]) {
        let expected = self.run(command).unwrap_or_else(|| b"nil".to_vec());
        assert!(reply == expected, "{command:?} is told {}, not {}", reply.escape_ascii(), expected.escape_ascii());
    }

    fn run(&mut self, command: PipelineCommand) -> Option<Vec<u8>> {
        let existed = self.number.is_some();
        match command {
            PipelineCommand::Get => self.number.map(decimal),
            PipelineCommand::Set(value) => {
                self.number = Some(value);
                Some(b"OK".to_vec())
            }
            PipelineCommand::SetIfAbsent(value) => {
                self.number.get_or_insert(value);
                Some(decimal((!existed).into()))
            }
            PipelineCommand::Delete => {
                self.number = None;
                Some(decimal(existed.into()))
            }
            PipelineCommand::Increment | PipelineCommand::IncrementShared | PipelineCommand::Script(_) => {
                self.number = Some(self.number.unwrap_or(0) + 1);
                self.number.map(decimal)
            }
            PipelineCommand::Push(item) => {
                self.list.push_back(item);
                Some(decimal(self.list.len() as u64))
            }
            PipelineCommand::Pop => self.list.pop_front().map(|item| item.to_le_bytes().to_vec()),
            PipelineCommand::EtcdPut => Some(Vec::new()),
            PipelineCommand::ResetShared | PipelineCommand::SetPair => Some(b"OK".to_vec()),
        }
    }
}

pub(crate) fn decimal(number: u64) -> Vec<u8> {
    number.to_string().into_bytes()
}

/// Numbered requests, by source and number.
#[derive(Debug, Default)]
pub(crate) struct NumberedRequests {
    committed: BTreeSet<(u64, u64)>,
    resent: BTreeSet<(u64, u64)>,
    /// Entries with replies whose condition has failed.
    pub(crate) refused_entries: u64,
}

impl NumberedRequests {
    /// Checks a request that its node takes for not executed.
    pub(crate) fn note_resent(&mut self, id: RequestId) {
        assert!(!self.committed.contains(&(id.source, id.number)), "{id:?} has committed, and is resent");
        self.resent.insert((id.source, id.number));
    }

    /// Checks a request whose reply its node has found in the log.
    pub(crate) fn check_committed(&self, id: RequestId) {
        assert!(self.committed.contains(&(id.source, id.number)), "{id:?} is taken as done, and has not committed");
    }

    fn commit(&mut self, id: RequestId) {
        assert!(!self.resent.contains(&(id.source, id.number)), "{id:?} commits after it was resent");
        let is_new = self.committed.insert((id.source, id.number));
        assert!(is_new, "{id:?} commits twice");
    }
}

impl Oracle {
    /// Checks the origins of a committed entry.
    pub(super) fn check_origins(&mut self, index: u64) {
        for op in ops(self.model.record(index)) {
            let Op::Origin { key, value } = op else { continue };
            let first = RequestId::from_key(key);
            match OriginValue::parse(first.number, value).expect("a leader writes valid origins") {
                OriginValue::Direct => self.numbered.commit(first),
                OriginValue::Replies(replies) if self.model.effect(index) == Effect::Written => {
                    for reply in replies {
                        self.numbered.commit(RequestId { number: reply.number, ..first });
                    }
                }
                OriginValue::Replies(_) => self.numbered.refused_entries += 1,
                OriginValue::Fence => {}
            }
        }
    }

    /// Checks the committed state of a connection that has nothing in flight.
    pub(crate) fn check_own_keys(&self, keys: &OwnKeys) {
        let commit = self.commit();
        let key = database_key(DATABASE, &keys.number_key);
        let number = self.model.value_at(&key, commit).map(<[u8]>::to_vec);
        assert!(number == keys.number.map(decimal), "at {commit}, the number is {number:?} instead of {keys:?}");
        let head = database_key(DATABASE, &keys.list_key);
        let list =
            if self.model.version_at(&head, commit) > 0 { items(&self.model, &head, commit) } else { Vec::new() };
        assert!(keys.list == list, "at {commit}, the list is {list:?} instead of {keys:?}");
    }
}
