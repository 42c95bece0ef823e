//! Commands as rows of a command table, and calls of them.

use crate::keyspace::args::Args;
use crate::keyspace::stop::Stop;
use crate::keyspace::txn::{CommandResult, RESERVED, Txn};
use crate::runtime::crash;
use crate::service::bans::RequestLabel;
use crate::service::fault::Fault;
use crate::service::limits::Limits;
use crate::storage::files::reserved::is_reserved;
use apexkv_client::protocol::Command as Metric;
use std::fmt;

/// Where and how a command runs. One with neither `READ` nor `BLIND` runs on the executor.
pub(crate) mod flags {
    /// The command changes nothing, and can run on the snapshot view.
    pub(crate) const READ: u16 = 1;
    /// The command reads only its first key, with one `Txn::get`. The Raft thread can look that up in log order, so a
    /// pipeline need not wait.
    pub(crate) const POINT: u16 = READ | 1 << 1;
    /// The command may have an effect, so it is resent only if it is known not to have run.
    pub(crate) const WRITE: u16 = 1 << 2;
    /// A write that may end in `Txn::write` without reading. It then goes straight to the log, and does not wait for
    /// scripts.
    pub(crate) const BLIND: u16 = WRITE | 1 << 3;
    /// The command never follows earlier commands of its pipeline to the executor; it waits for them instead.
    pub(crate) const DIRECT: u16 = 1 << 4;
    /// With the feed, a read with a side effect, so it runs only after ReadIndex. Otherwise a write of the executor.
    pub(crate) const PUBLISH: u16 = READ | WRITE | DIRECT | 1 << 5;
    /// A read that any node answers from its own state, without ReadIndex.
    pub(crate) const STALE: u16 = READ | DIRECT | 1 << 6;
    /// The first argument is a script, the SHA-1 of one, or the name of a function.
    pub(crate) const SCRIPT: u16 = NO_SCRIPT | 1 << 7;
    /// Scripts cannot call the command.
    pub(crate) const NO_SCRIPT: u16 = 1 << 8;
    /// The command may need many entries, and has a long timeout.
    pub(crate) const LONG: u16 = 1 << 9;
    /// The command checks the client's secret, so it needs no permission.
    pub(crate) const LOGIN: u16 = READ | DIRECT | 1 << 10;
    /// The command may wait until one of its keys changes. Its function never waits, and replies nil where it would.
    pub(crate) const BLOCKS: u16 = 1 << 11;
    /// The command takes an item that is lost if its client is gone, so it is not resent for a client that has hung up.
    pub(crate) const TAKES: u16 = WRITE | 1 << 12;
    /// The read uses the leader's clock, or what else only the leader knows, so no follower answers it.
    pub(crate) const LEADER: u16 = READ | 1 << 13;
    /// The command carries a client's command, and does its work in `Command::guard` of that command.
    pub(crate) const WRAPS: u16 = 1 << 14;
    /// The first argument is the name of a function, which only the executor looks up.
    pub(crate) const FUNCTION: u16 = SCRIPT | 1 << 15;
}

/// Which arguments are keys.
#[derive(Clone, Copy)]
pub(crate) enum KeySpec {
    None,
    First,
    FirstTwo,
    All,
    /// Every second argument: keys and values alternate.
    Pairs,
    /// This function visits the keys. The command must validate them itself.
    Custom(VisitKeys),
    /// Likewise, if their positions depend on the other arguments.
    Movable(VisitKeys),
}

pub(crate) type VisitKeys = fn(&Args<'_>, &mut dyn FnMut(&[u8]));

/// The implementation of a command. The arity and the keys have already been validated.
pub(crate) type CommandFn = for<'a> fn(&mut Txn<'_>, &'a Args<'a>) -> CommandResult<'a>;

/// The names of subcommands in lower case, with their arities.
pub(crate) type Subcommands = &'static [(&'static str, isize)];

/// A row of a command table.
pub(crate) struct Command {
    pub(crate) name: &'static str,
    /// The number of arguments, including the name. A negative number `-n` means at least `n`.
    pub(crate) arity: isize,
    pub(crate) keys: KeySpec,
    pub(crate) subcommands: Subcommands,
    flags: u16,
    run: CommandFn,
    /// Its label in `apexkv_requests_total`.
    pub(crate) metric: Metric,
}

impl Command {
    pub(crate) const fn new(name: &'static str, arity: isize, keys: KeySpec, flags: u16, run: CommandFn) -> Command {
        let is_blind = flags & flags::BLIND == flags::BLIND;
        let metric = if flags & flags::POINT == flags::POINT {
            Metric::Get
        } else if is_blind && matches!(keys, KeySpec::First) {
            Metric::Set
        } else if is_blind || flags & flags::READ != 0 {
            Metric::Txn
        } else {
            Metric::Update
        };
        Command { name, arity, keys, subcommands: &[], flags, run, metric }
    }

    /// Overrides the metric label that the flags imply.
    pub(crate) const fn counted_as(self, metric: Metric) -> Command {
        Command { metric, ..self }
    }

    /// Declares that the first argument is one of these subcommands. They are validated like the arity, so before MULTI
    /// queues the command.
    pub(crate) const fn with_subcommands(self, subcommands: Subcommands) -> Command {
        Command { subcommands, ..self }
    }

    /// Returns the name and arity of the subcommand, or of the command if it has none. Returns `None` for an unknown
    /// subcommand.
    pub(crate) fn subcommand(&self, args: &Args<'_>) -> Option<(&'static str, isize)> {
        if self.subcommands.is_empty() {
            Some((self.name, self.arity))
        } else {
            self.subcommands.iter().copied().find(|(name, _)| args.is(1, name))
        }
    }

    /// Fails if the subcommand is unknown, or has the wrong number of arguments.
    #[inline]
    pub(crate) fn check_subcommand(&self, args: &Args<'_>) -> Result<(), Fault> {
        if self.subcommands.is_empty() {
            return Ok(());
        }
        match self.subcommand(args) {
            Some((_, arity)) if has_arity(args.len(), arity) => Ok(()),
            Some((name, _)) => Err(wrong_arity(&format!("{}|{name}", self.name))),
            None => {
                Err(format!("unknown subcommand '{}'. Try {} HELP.", args.text(1), self.name.to_uppercase()).into())
            }
        }
    }

    pub(crate) fn has(&self, flags: u16) -> bool {
        self.flags & flags == flags
    }

    /// Whether it is a form of EVAL or EVALSHA.
    fn is_eval(&self) -> bool {
        self.has(flags::SCRIPT) && !self.has(flags::FUNCTION)
    }

    pub(crate) fn for_each_key(&self, args: &Args<'_>, visit: &mut dyn FnMut(&[u8])) {
        let (count, step) = match self.keys {
            KeySpec::None => return,
            KeySpec::Custom(keys) | KeySpec::Movable(keys) => return keys(args, visit),
            KeySpec::First => return visit(&args[1]),
            KeySpec::FirstTwo => (2, 1),
            KeySpec::All => (usize::MAX, 1),
            KeySpec::Pairs => (usize::MAX, 2),
        };
        for key in args.from(1).step_by(step).take(count) {
            visit(key);
        }
    }

    /// Whether it is a Redis command that may take long. Native commands have names in upper case.
    #[inline]
    fn is_timed(&self) -> bool {
        let is_short = self.has(flags::POINT) || (self.has(flags::BLIND) && matches!(self.keys, KeySpec::First));
        !is_short && self.name.as_bytes()[0].is_ascii_lowercase() && !self.name.starts_with("apexkv.")
    }

    /// Like [`Txn::timed`], but reads no clock for a short command.
    #[inline]
    pub(crate) fn timed<T>(&self, txn: &mut Txn<'_>, args: &Args<'_>, work: impl FnOnce(&mut Txn<'_>) -> T) -> T {
        if self.is_timed() { txn.timed(self.name, args.from(0), work) } else { work(txn) }
    }

    /// Runs the command, unless it has crashed another node with these arguments.
    pub(crate) fn call<'a>(&self, txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
        if self.has(flags::WRAPS) {
            return self.validate_and_run(txn, args);
        }
        if txn.is_in_script {
            txn.shared.command_stats.count_call(self.name);
        }
        self.guard(txn, args, |txn| {
            crash::inject(args.get(1));
            self.validate_and_run(txn, args)
        })
    }

    /// Does `work` for a call of this command, unless the call is banned. A crash in `work` is blamed on the call.
    pub(crate) fn guard<'r>(
        &self,
        txn: &mut Txn<'_>,
        args: &Args<'_>,
        work: impl FnOnce(&mut Txn<'_>) -> CommandResult<'r>,
    ) -> CommandResult<'r> {
        // A script is blamed for the commands that it calls, because it may have damaged the heap before.
        if txn.is_in_script {
            return work(txn);
        }
        // Clients retry EVALSHA as EVAL, and the reverse.
        let is_script = self.is_eval();
        let label = RequestLabel { permissions: txn.permissions, command: if is_script { "eval" } else { self.name } };
        let fingerprint = || match &args.script {
            Some(script) if is_script => label.fingerprint(args.database, args.from(2).chain([script.sha.as_bytes()])),
            None if is_script => label.fingerprint(args.database, args.from(2).chain([&*args[1].to_ascii_lowercase()])),
            _ => label.fingerprint(args.database, args.from(1)),
        };
        txn.shared.bans.guard(label, &fingerprint, || work(txn)).map_err(Stop::Abort)?
    }

    /// Validates the keys and runs the command, so an invalid key is found before the first change.
    fn validate_and_run<'a>(&self, txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
        match self.keys {
            KeySpec::Pairs if args.len().is_multiple_of(2) => return Err(wrong_arity(self.name).into()),
            KeySpec::None | KeySpec::Custom(_) | KeySpec::Movable(_) => self.check_subcommand(args)?,
            _ => {
                let mut checked = Ok(());
                self.for_each_key(args, &mut |key| {
                    if checked.is_ok() {
                        checked = check_key(key, &txn.shared.limits);
                    }
                });
                checked?;
            }
        }
        txn.database = args.database;
        txn.counts_lookups = self.has(flags::READ) && !self.has(flags::DIRECT) && !txn.is_probe;
        // Of the memory that a command works with, only its reply remains, which the caller counts.
        if txn.is_nested { txn.briefly(|txn| (self.run)(txn, args)) } else { (self.run)(txn, args) }
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

/// Whether `count` arguments fit an arity; see [`Command::arity`].
pub(crate) fn has_arity(count: usize, arity: isize) -> bool {
    if arity < 0 { count >= arity.unsigned_abs() } else { count == arity.unsigned_abs() }
}

pub(crate) fn wrong_arity(name: &str) -> Fault {
    format!("wrong number of arguments for '{name}' command").into()
}

/// The empty key passes: it is always absent, and [`Txn::require_storable`] refuses to create it.
pub(crate) fn check_key(key: &[u8], limits: &Limits) -> Result<(), Fault> {
    if key.len() > limits.key_bytes_max as usize {
        return Err(Fault::key_length(key, limits.key_bytes_max));
    }
    if is_reserved(key) { Err(RESERVED.into()) } else { Ok(()) }
}

/// The number of arguments before the wrapped command, in a command with [`flags::WRAPS`].
pub(crate) const HEADER_ARGS: usize = 3;
/// The commands that can be wrapped: those with [`flags::BLOCKS`].
pub(crate) const WRAPPED_NAMES: [&str; 10] =
    ["blmove", "blmpop", "blpop", "brpop", "brpoplpush", "bzmpop", "bzpopmax", "bzpopmin", "xread", "xreadgroup"];

/// A command with its arguments.
#[derive(Clone, Debug)]
pub(crate) struct Call<'a> {
    pub(crate) command: &'static Command,
    pub(crate) args: Args<'a>,
}

impl Call<'_> {
    pub(crate) fn run(&self, txn: &mut Txn<'_>) -> CommandResult<'_> {
        self.command.call(txn, &self.args)
    }

    #[inline]
    pub(crate) fn run_timed(&self, txn: &mut Txn<'_>) -> CommandResult<'_> {
        self.command.timed(txn, &self.args, |txn| self.run(txn))
    }

    /// Returns the first argument, which is usually a key.
    pub(crate) fn subject(&self) -> &[u8] {
        if self.command.has(flags::NO_SCRIPT) {
            return &[];
        }
        self.args.get(1).unwrap_or_default()
    }

    /// Returns the name of the command, or of the command that it wraps.
    pub(crate) fn name(&self) -> &'static str {
        if !self.command.has(flags::WRAPS) {
            return self.command.name;
        }
        let wrapped = self.args.get(HEADER_ARGS).unwrap_or_default();
        WRAPPED_NAMES.into_iter().find(|name| name.as_bytes().eq_ignore_ascii_case(wrapped)).unwrap_or_default()
    }

    /// Whether it names a script that this node's cache lacks.
    pub(crate) fn lacks_script(&self) -> bool {
        self.command.is_eval() && self.args.script.is_none()
    }

    pub(crate) fn to_static(&self) -> Call<'static> {
        Call { command: self.command, args: self.args.to_static() }
    }
}
