//! A transaction that a client has queued: MULTI, its commands, and the keys that it watches.

use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::keyspace::stored_scripts;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::budgets::memory::Reservation;
use crate::service::fault::Fault;
use crate::service::limits::ARGUMENT_OVERHEAD;
use crate::service::replies::reply::Reply;
use std::collections::BTreeSet;

/// The end of the key that each batch of `apexkv-client move` watches. That WATCH takes no lock, so the cache entries
/// of the batch stay evictable.
const MOVE_MARKER: &[u8] = b"\0apexkv-move";

/// A command in a transaction.
#[derive(Clone, Debug)]
pub(crate) enum QueuedCommand {
    Call(Call<'static>),
    /// A command that the client's node has answered by itself, with its encoded reply.
    Answered(Args<'static>, Vec<u8>),
}

impl QueuedCommand {
    pub(crate) fn args(&self) -> &Args<'static> {
        match self {
            QueuedCommand::Call(Call { args, .. }) | QueuedCommand::Answered(args, _) => args,
        }
    }

    /// Returns its approximate memory usage.
    pub(crate) fn memory(&self) -> usize {
        let reply = if let QueuedCommand::Answered(_, reply) = self { reply.len() } else { 0 };
        size_of::<QueuedCommand>() + self.args().heap_bytes() + reply
    }
}

/// A watched key. Log indexes are the same on every node, so a WATCH survives a leader change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WatchedKey {
    pub(crate) database: u8,
    pub(crate) key: Box<[u8]>,
    /// The applied index at which the WATCH began. If it is unknown (`None`), the key counts as changed.
    pub(crate) since: Option<u64>,
}

/// Finds the EXPIREs that directly follow an MSET of their keys. Caches such as Django's store several entries so.
#[derive(Default)]
struct LastMset<'a> {
    args: Option<&'a Args<'static>>,
    /// Filled at the first EXPIRE.
    keys: BTreeSet<&'a [u8]>,
}

impl<'a> LastMset<'a> {
    /// Takes each command of a transaction.
    fn is_completed_by(&mut self, args: &'a Args<'static>) -> bool {
        let sets_ttl = args.len() == 3 && (args.is(0, "EXPIRE") || args.is(0, "PEXPIRE"));
        if !sets_ttl {
            let is_mset = args.is(0, "MSET") && !args.len().is_multiple_of(2);
            *self = LastMset { args: is_mset.then_some(args), keys: BTreeSet::new() };
            return false;
        }
        if let Some(mset) = self.args.take().filter(|mset| mset.database == args.database) {
            self.keys = mset.from(1).step_by(2).collect();
        }
        self.keys.contains(&args[1])
    }
}

/// What EXEC runs.
#[derive(Debug, Default)]
pub(crate) struct Multi {
    pub(crate) commands: Vec<QueuedCommand>,
    pub(crate) watched: Vec<WatchedKey>,
    /// Its reservation in the session share, on the client's node.
    pub(crate) _memory: Option<Reservation>,
}

impl Multi {
    pub(crate) fn memory(&self) -> usize {
        let watched = self.watched.iter().map(|watched| size_of::<WatchedKey>() + watched.key.len());
        self.commands.iter().map(QueuedCommand::memory).chain(watched).sum()
    }

    pub(crate) fn lacks_script(&self) -> bool {
        self.commands.iter().any(|command| matches!(command, QueuedCommand::Call(call) if call.lacks_script()))
    }

    /// Whether a command names a script that is neither cached nor stored.
    fn names_unknown_script(&self, txn: &mut Txn<'_>) -> Result<bool, Stop> {
        for command in &self.commands {
            if let QueuedCommand::Call(call) = command
                && call.lacks_script()
                && !stored_scripts::contains(txn, &call.args[1])?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Runs all commands, or none. As in Redis, the error of one command does not stop the others.
    pub(crate) fn run(&self, txn: &mut Txn<'_>) -> CommandResult<'static> {
        if self.names_unknown_script(txn)? {
            let text = "EXECABORT Transaction discarded because of: NOSCRIPT No matching script. Please use EVAL.";
            return Err(Stop::Abort(Fault::coded(text)));
        }
        for WatchedKey { database, key, since } in &self.watched {
            let is_unchanged = match since {
                Some(since) => txn.in_database(*database).is_unchanged(key, *since)?,
                None => false,
            };
            if !is_unchanged {
                return Ok(Reply::NilArray);
            }
        }
        let mut replies = Vec::with_capacity(self.commands.len());
        let txn = &mut txn.nested();
        txn.is_watching = self.watched.iter().any(|watched| !watched.key.ends_with(MOVE_MARKER));
        let mut last_mset = LastMset::default();
        for command in &self.commands {
            txn.meter()?.check_time()?;
            txn.meter()?.expect(command.args().len() * ARGUMENT_OVERHEAD)?;
            txn.completes_mset = last_mset.is_completed_by(command.args());
            let reply = match command {
                QueuedCommand::Answered(_, reply) => Reply::Encoded(reply.clone()),
                QueuedCommand::Call(call) => match call.run_timed(txn) {
                    Ok(reply) => reply,
                    Err(Stop::Error(fault)) => fault.into(),
                    Err(stop) => return Err(stop),
                },
            };
            txn.meter()?.hold(reply.memory())?;
            replies.push(reply);
        }
        txn.keep(Reply::Array(replies))
    }
}
