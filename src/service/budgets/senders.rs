//! Tells the workers of a queue from its producers while space is short, by what their connections have done.
//!
//! A single command cannot show that. Sidekiq's worker pops a job and adds it to a sorted set for a retry, and its
//! scheduler pops one and pushes it onto a list. Producers send the very same additions, but never pop.

use parking_lot::Mutex;
use std::collections::HashMap;

/// What a connection may add after its last pop, or without any. A collection gets as much from all but workers.
const ALLOWANCE_BYTES: u64 = 64 << 10;
/// A command counts with at most this size, so that the allowance covers some jobs of any size.
const COMMAND_BYTES_MAX: i64 = 8 << 10;
/// Closed connections and deleted collections are not reported, so all accounts start anew at this number.
const ACCOUNTS_MAX: usize = 100_000;

/// A client's connection, at any node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ConnectionId {
    /// The process that forwards its commands, or 0.
    pub(crate) source: u64,
    pub(crate) number: u64,
}

/// What a command has done.
#[derive(Debug, Default)]
pub(crate) struct CommandGrowth {
    /// What it adds, less what it frees.
    pub(crate) bytes: i64,
    /// It shortens a list or a sorted set, or acts for a consumer group.
    pub(crate) pops: bool,
    /// The ids of the existing large collections whose length it changes.
    pub(crate) collections: Vec<u64>,
}

/// Who has sent a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueueRole {
    /// Its connection has popped, and has added little since.
    Worker,
    /// Perhaps a worker that is starting, or another connection of its pool.
    Unknown,
    /// Its connection, or a collection that it changes, has used up its allowance.
    Producer,
}

#[derive(Clone, Copy, Debug, Default)]
struct Account {
    has_popped: bool,
    added_bytes: u64,
}

impl Account {
    fn is_used_up(self) -> bool {
        self.added_bytes >= ALLOWANCE_BYTES
    }

    fn add(&mut self, bytes: i64) {
        self.added_bytes = self.added_bytes.saturating_add_signed(bytes.clamp(-COMMAND_BYTES_MAX, COMMAND_BYTES_MAX));
    }
}

#[derive(Debug, Default)]
struct Accounts {
    connections: HashMap<ConnectionId, Account>,
    /// They reveal the producers that connect anew for each job.
    collections: HashMap<u64, Account>,
}

/// Only the executor uses it.
#[derive(Debug, Default)]
pub(crate) struct Senders(Mutex<Accounts>);

impl Senders {
    /// Returns who has sent this command, judged by the earlier ones, and counts it. Refused commands count too.
    pub(crate) fn count(&self, connection: ConnectionId, command: &CommandGrowth) -> QueueRole {
        let mut accounts = self.0.lock();
        if accounts.connections.len() + accounts.collections.len() >= ACCOUNTS_MAX {
            *accounts = Accounts::default();
        }
        let own = accounts.connections.entry(connection).or_default();
        let mut is_used_up = own.is_used_up();
        let is_worker = command.pops || (own.has_popped && !is_used_up);
        if command.pops {
            *own = Account { has_popped: true, added_bytes: 0 };
        } else {
            own.add(command.bytes);
        }
        let charged_bytes = if is_worker { command.bytes.min(0) } else { command.bytes };
        for id in &command.collections {
            let account = accounts.collections.entry(*id).or_default();
            is_used_up |= account.is_used_up();
            account.add(charged_bytes);
        }
        if is_worker {
            QueueRole::Worker
        } else if is_used_up {
            QueueRole::Producer
        } else {
            QueueRole::Unknown
        }
    }
}
