//! The subcommands and flags of `move`.

use crate::cli::transfer::arguments::LoginArguments;
use crate::cli::values::duration;
use clap::{Args, Subcommand, ValueHint};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

const CUT_OVER: &str = "Cutting over";

// URLs have no value parser, because clap would print the password with the error.
#[derive(Debug, Subcommand)]
pub(crate) enum MoveCommand {
    /// Say whether a Redis or an etcd will work here; changes nothing
    ///
    /// Reads all keys, and names each obstacle: a command that the cluster lacks, a key beyond its limits, a foreign
    /// type, or too little memory or disk. The exit code is then 1. Also says what a cut-over will do to the source.
    Check {
        /// redis://HOST:PORT for all databases, redis://HOST:PORT/DB for one, or etcd://HOST:PORT. With TLS: rediss://
        /// and etcds://
        #[arg(long, value_name = "URL")]
        from: String,
        #[command(flatten)]
        scope: ScopeArguments,
    },
    /// Make the target equal to the source; with --cut-over-on, while the applications run
    ///
    /// Without --cut-over-on, copies once: stop the writers first. With it, follows the source until FILE exists, makes
    /// the source refuse writes, and copies the rest. Switch the applications only after the exit code 0. After any
    /// other end, run the same command with --replace: it starts again, or says that the move has finished.
    ///
    /// With `-o json`, the tool prints a line at each change of its `phase`: `copying`, `following` or `done`. The last
    /// line has the number of `keys`, and the `caveats`. The commands that bring replaced keys back are in
    /// `undo_commands`.
    ///
    /// The move exits with 1 if both sides write the same key, but it misses some changes at the target: the deletion
    /// of a key with a TTL, any change of a hash whose fields have TTLs, and in a Redis a change that keeps a
    /// collection's length or only sets a TTL.
    ///
    /// The move goes on if a connection breaks, or the cluster's leader dies. The cut-over waits up to a minute for a
    /// replica that a Redis has lost. The exit code is 4 if a side stays away for 12 times --timeout, and 1 if a Redis
    /// restarts or fails over.
    Copy(CopyArguments),
    /// Compare both sides while nothing writes to them, and name the keys that differ
    ///
    /// Compares types, values, consumer groups, leases and TTLs. TTLs may differ by 10 s, and a key that expires within
    /// 10 s may be absent. The exit code is 1 if anything differs.
    Verify {
        #[command(flatten)]
        direction: Direction,
        #[command(flatten)]
        scope: ScopeArguments,
    },
    /// Let the source of a move take writes again
    ///
    /// Its data lacks everything that the applications have written to the target since. To keep those writes, run
    /// `move copy` in the other direction instead.
    ///
    /// The fence of a Redis raises min-replicas-to-write by 99, also on its direct replicas. That fence survives a
    /// restart only after CONFIG REWRITE, which Sentinel runs in a failover. The fence of an etcd is the alarm CORRUPT,
    /// and that of the cluster is its setting read-only. Both survive a restart, but a restore drops the setting.
    ///
    /// A read-only cluster still expires and evicts keys, publishes messages and redelivers popped items. It renews no
    /// leases. A `GET` between two refused writes of one pipeline may be refused with them.
    Unfence {
        /// The Redis or etcd [default: the cluster]
        #[arg(long, value_name = "URL")]
        from: Option<String>,
        #[command(flatten)]
        login: LoginArguments,
    },
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct Direction {
    /// The source: redis://HOST:PORT for all databases, redis://HOST:PORT/DB for one, or etcd://HOST:PORT. With TLS:
    /// rediss:// and etcds://
    #[arg(long, value_name = "URL")]
    pub(super) from: Option<String>,
    /// The way back: this server is the target, and the cluster is the source
    #[arg(long, value_name = "URL")]
    pub(super) to: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ScopeArguments {
    /// Only the keys with this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(super) prefix: OsString,
    /// The cluster's database, 0 to 15, for the Redis database in the URL; also with --to [default: the same number]
    #[arg(long, value_name = "DB", value_parser = clap::value_parser!(u8).range(..16))]
    pub(super) into_db: Option<u8>,
    #[command(flatten)]
    pub(super) login: LoginArguments,
}

#[derive(Debug, Args)]
pub(crate) struct CopyArguments {
    #[command(flatten)]
    pub(super) direction: Direction,
    /// Overwrite the target's keys, and delete those that the source lacks; --prefix and the URL's database limit both
    ///
    /// On a terminal, the tool first says how many keys it will replace, and asks. It goes on after a minute without an
    /// answer. A run that resumes an unfinished move does not ask, and also deletes the keys that others have written
    /// within its scope.
    ///
    /// Libraries of functions belong to no database, and are left out with --prefix or --into-db. Otherwise --replace
    /// overwrites a library of the same name, and in a move of all databases it deletes the target's other libraries.
    ///
    /// Each run saves the replaced keys in a new undo file, which stays until you delete it. For a Redis or an etcd,
    /// the printed undo commands need the program apexkv, and leave out leased keys.
    #[arg(long)]
    pub(super) replace: bool,
    /// Follow the source until this file exists, and then cut over
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = CUT_OVER)]
    pub(super) cut_over_on: Option<PathBuf>,
    /// If the cut-over takes longer, let the source take writes again, and try later
    ///
    /// The tool copies changed keys in rounds, and cuts over once a round takes under half of this time. The last round
    /// also copies the consumer groups of all streams, and renews all of etcd's leases. Until FILE exists, a Redis key
    /// rests for a second per kB after each copy, so `move verify` may find that key behind.
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "5s")]
    #[arg(requires = "cut_over_on", help_heading = CUT_OVER)]
    pub(super) max_pause: Duration,
    /// Do not make the source refuse writes; you stop all its writers before you create FILE
    ///
    /// The cut-over waits until the last write is 2 s old. It misses a slower writer. It also misses writes that look
    /// like expiry: the deletion of a key with a TTL, a key that is gone before the tool reads it, and changes of a
    /// hash whose fields have TTLs.
    ///
    /// Of several moves from one source, only one may fence. Start the others with --no-fence before its cut-over, and
    /// cut them over afterwards.
    #[arg(long, requires = "cut_over_on", help_heading = CUT_OVER)]
    pub(super) no_fence: bool,
    /// Make an etcd refuse writes by raising its alarm CORRUPT; `move check` lists the side effects
    ///
    /// The alarm makes `/health` and `/readyz` fail, so probes may restart members. It is tested with etcd 3.4. Before
    /// etcd 3.6, the tool refuses it together with authentication.
    #[arg(long, requires = "cut_over_on", conflicts_with_all = ["no_fence", "to"], help_heading = CUT_OVER)]
    pub(super) fence_by_alarm: bool,
    #[command(flatten)]
    pub(super) scope: ScopeArguments,
}
