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
    #[arg(long)]
    pub(super) replace: bool,
    /// Follow the source until this file exists, and then cut over
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = CUT_OVER)]
    pub(super) cut_over_on: Option<PathBuf>,
    /// If the cut-over takes longer, let the source take writes again, and try later
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "5s")]
    #[arg(requires = "cut_over_on", help_heading = CUT_OVER)]
    pub(super) max_pause: Duration,
    /// Do not make the source refuse writes; you stop all its writers before you create FILE
    #[arg(long, requires = "cut_over_on", help_heading = CUT_OVER)]
    pub(super) no_fence: bool,
    /// Make an etcd refuse writes by raising its alarm CORRUPT; `move check` lists the side effects
    #[arg(long, requires = "cut_over_on", conflicts_with_all = ["no_fence", "to"], help_heading = CUT_OVER)]
    pub(super) fence_by_alarm: bool,
    #[command(flatten)]
    pub(super) scope: ScopeArguments,
}
