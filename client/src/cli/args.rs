//! Subcommands and flags with their help texts. Invalid values that can be detected without a connection exit with
//! code 2.

use super::bench::options::BenchOptions;
use super::cluster::ConnectionOptions;
use super::help;
use super::output::{Format, warn};
use super::status::StatusArguments;
use super::transfer::{ExportArguments, ImportArguments, MoveCommand};
use super::users::UserArguments;
use super::values::{Ttl, Wait, duration, lease_id, lease_ttl, ttl, wait};
use apexkv_client::{LeaseId, input};
use clap::builder::Resettable;
use clap::error::{ContextKind, ContextValue};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

const EXIT_CODES: &str = "Exit codes: 0 ok; 1 the operation failed; 2 usage; 3 key not found; 4 no connection, no leader \
    or only BUSY until the timeout; 5 not logged in or permission denied; 6 outcome unknown (the write may have taken \
    effect); 7 local I/O; 8 lock not acquired within --wait; 9 lock or lease lost; 130 Ctrl-C. lock, elect and register \
    pass on the exit code of their COMMAND.";

/// Command-line client for an ApexKV cluster.
///
/// Any one endpoint of the cluster is enough: the client finds the leader, and finds it again after a failover.
#[derive(Debug, Parser)]
#[command(
    name = "apexkv-client",
    version,
    after_long_help = EXIT_CODES,
    max_term_width = 110,
    subcommand_required = true,
    arg_required_else_help = true
)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) cluster: ConnectionOptions,

    /// Output format for results and errors
    #[arg(
        short,
        long,
        env = "APEXKV_OUTPUT",
        global = true,
        value_name = "FORMAT",
        value_enum,
        default_value = "text"
    )]
    pub(crate) output: Format,

    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Smoke-test the cluster: SET, GET, compare and DEL a new key
    Check,
    /// Store a value; prints its version, except with --keep-ttl
    ///
    /// Removes the key's TTL, unless you give --ttl or --keep-ttl. `incr` and `append` keep the TTL.
    #[command(alias = "put")]
    Set(SetArguments),
    /// Print the value of a key of any type
    ///
    /// A string is printed byte for byte; a newline is added only on a terminal. A collection has a line for each item,
    /// with TABs between its parts, escaped with backslashes.
    Get {
        /// The key
        key: OsString,
        /// Read a string from any node and accept data at most this old; works without a leader
        ///
        /// At a leader that is cut off, the value may be two election timeouts older.
        #[arg(long, value_name = "DURATION", value_parser = duration)]
        max_age: Option<Duration>,
    },
    /// Print the version and the value of a key, separated by a TAB
    Getv {
        /// The key
        key: OsString,
        /// Also print the remaining TTL after the version, for example 9.8s, or never
        #[arg(long)]
        ttl: bool,
    },
    /// Print the remaining TTL of a key, for example 9.8s, or never if it does not expire
    Ttl {
        /// The key
        key: OsString,
    },
    /// Set or remove the TTL of a key
    Expire {
        /// The key
        key: OsString,
        /// The new TTL, for example 10s; never removes it
        #[arg(value_name = "DURATION", value_parser = ttl)]
        ttl: Ttl,
        /// Only if the key has no TTL (endless), has one (ending), or would expire later or earlier than before;
        /// otherwise exit with 1
        #[arg(long = "if", value_name = "CONDITION", value_parser = ["endless", "ending", "later", "earlier"])]
        #[arg(ignore_case = true)]
        condition: Option<String>,
    },
    /// Increment an integer value; prints the result. An absent key counts as 0
    Incr {
        /// The key
        key: OsString,
        /// The amount to add; may be negative
        #[arg(default_value_t = 1, allow_hyphen_values = true)]
        by: i64,
    },
    /// Append to a value; prints the new length. An absent key counts as empty
    Append {
        /// The key
        key: OsString,
        /// The bytes to append; - reads standard input
        #[arg(allow_hyphen_values = true)]
        value: OsString,
    },
    /// Check, write and read several keys atomically
    ///
    /// Each operation is an argument or a line of standard input: "check KEY VERSION" (0: the key is absent), "present
    /// KEY", "set KEY VALUE [TTL]", "remove KEY", "get KEY", "else KEY". Quotes and backslashes work as in a shell, so
    /// put JSON in single quotes. Prints the transaction's version, then KEY, TAB, VERSION, TAB, VALUE for each get. If
    /// a condition fails, nothing takes effect: the command prints such a line for each else and exits with 1. Values
    /// that do not fit in one response are read afterwards and may be newer.
    Txn {
        /// The operations, each in quotes [default: standard input, one per line]
        #[arg(value_name = "PART")]
        parts: Vec<OsString>,
    },
    /// Delete keys; prints the version of each deletion, or with --prefix the number of keys
    ///
    /// Several keys are deleted one after the other; if one of them is absent, the exit code is 3. To delete keys
    /// atomically, use `txn`.
    ///
    /// --prefix shows the number of keys and asks first. It deletes them in batches, and can be repeated after an
    /// interruption.
    #[command(aliases = ["delete", "remove"])]
    Del {
        /// The keys, or the prefix
        #[arg(required = true, value_name = "KEY")]
        keys: Vec<OsString>,
        /// Delete all keys that start with KEY, which must not be empty
        #[arg(long)]
        prefix: bool,
        /// Do not ask; needed for --prefix without a terminal
        #[arg(long, short)]
        yes: bool,
    },
    /// Compare-and-set: store a value if the key has VERSION (0: if it is absent); prints the new version
    Cas {
        /// The key
        key: OsString,
        /// The expected version, as printed by getv, set or cas
        version: u64,
        /// The value; - reads standard input
        #[arg(allow_hyphen_values = true)]
        value: OsString,
    },
    /// List keys in byte order: KEY, TAB, VERSION, TAB, VALUE per line, escaped with backslashes
    ///
    /// The list is consistent only within each page of 1,000 keys.
    Scan(ScanArguments),
    /// Print the number of keys
    Count {
        /// Only count keys with this prefix
        #[arg(default_value = "")]
        prefix: OsString,
    },
    /// Print every change of the keys with a prefix, until Ctrl-C
    ///
    /// Prints put, KEY, VERSION, VALUE or delete, KEY, VERSION, separated by TABs and escaped with backslashes. Changes
    /// come in order, once and without gaps, also across failovers. If the cluster no longer has some of them, the
    /// watch says so and prints the net changes.
    Watch(WatchArguments),
    /// Run a command while holding a lock
    ///
    /// Waiters get the lock in the order of their arrival. COMMAND gets the fencing token in APEXKV_LOCK_TOKEN and the
    /// lock's key in APEXKV_LOCK_KEY, and its exit code is passed on. The lock is released when all processes of its
    /// process group have ended.
    ///
    /// If the lock cannot be renewed, the group gets SIGTERM after half of the TTL and SIGKILL after nine tenths, and
    /// the exit code is 9. If this program is killed, the group is killed too.
    Lock(LockArguments),
    /// Stand for an election, and run a command while being its leader
    ///
    /// An election is a lock whose holder publishes a value, which `leader` prints. COMMAND runs as with `lock`.
    Elect(ElectArguments),
    /// Print the value of an election's leader; exits with 3 if there is none
    Leader {
        /// The name of the election
        name: OsString,
    },
    /// Keep a key for as long as a command runs, for service discovery
    ///
    /// The key is deleted when COMMAND ends, or one TTL after this program dies. After an outage it is stored again;
    /// COMMAND keeps running meanwhile. Its exit code is passed on.
    Register(RegisterArguments),
    /// Grant, renew and revoke leases; `set --lease` attaches a key to one
    ///
    /// A lease deletes its keys unless it is renewed in time. `lock`, `elect` and `register` manage one for you.
    ///
    /// `incr`, `append`, `set --keep-ttl` and Redis's `COPY` and `RENAME` keep a key attached to its lease. A plain
    /// `set` and `expire` detach it.
    #[command(subcommand)]
    Lease(LeaseCommand),
    /// Show the status of every node; one endpoint is enough
    Status(StatusArguments),
    /// List, add, remove and replace cluster members
    ///
    /// All subcommands except `list` wait for the change to complete, for up to 30 s, or --timeout if that is longer. A
    /// change that has started continues without the client.
    #[command(subcommand)]
    Member(MemberCommand),
    /// Transfer leadership to another node
    Transfer {
        /// The new leader's --id, client address or member number [default: the voter with the longest log]
        id: Option<String>,
    },
    /// Turn on the features of this release, once all nodes run it; they then cannot go back to an earlier one
    ///
    /// Raises the cluster's feature level to the highest that all members support. Level 4 adds functions, TTLs of hash
    /// fields and eviction. A new cluster does not need this command. Safe to repeat.
    ///
    /// One command may change 4,000 keys and 4 MiB at level 1, and 65,000 keys and 16 MiB at level 2. Below level 3,
    /// stream commands handle fewer entries at once, and an etcd token is as sensitive as its user's secret. A leader
    /// of 0.2.0 or 0.1.0 ignores `flush-requires-admin`.
    Upgrade,
    /// Show whether read leases are on, or turn them on or off for the whole cluster
    ///
    /// With a read lease, the leader answers reads without asking the other nodes. Reads then depend on clocks, and a
    /// failover after a crash takes about the promise time. Read leases are off by default, and unrelated to the leases
    /// of keys.
    ///
    /// Voters promise to elect nobody else for `on --promise`, from 30ms to 10s, which should be at least two round
    /// trips. Reads stay linearizable while clock rates differ by at most 10 %. Leave read leases off where a
    /// hypervisor may stop a clock, as for a snapshot or a live migration: the leader could then serve stale reads for
    /// the promised time.
    ReadLeases {
        #[command(subcommand)]
        switch: Option<ReadLeaseSwitch>,
    },
    /// Show or change the settings that the whole cluster shares
    ///
    /// Without NAME, prints NAME, TAB, VALUE for each setting. Only admins may change one. The settings of a single
    /// node are flags of `apexkv`.
    Config {
        /// The setting, for example maxmemory-policy
        name: Option<String>,
        /// Its new value
        value: Option<OsString>,
    },
    /// Show which prefixes take the most disk space; for admins
    ///
    /// Groups the keys of all databases at the first of : / - _ . | after PREFIX, and lists the largest groups. Pass a
    /// group as PREFIX to look inside it. The leader walks its index, and reads no value. With tens of millions of
    /// keys, raise --timeout.
    Usage {
        /// Only count keys with this prefix
        #[arg(default_value = "")]
        prefix: OsString,
    },
    /// Measure the round-trip time to the first endpoint that responds
    Ping,
    /// Run commands interactively, with history and completion, or read a script from standard input
    ///
    /// A script goes on after a failure, and exits with the last failure's code.
    Shell,
    /// Write the man pages, for example: apexkv-client man /usr/local/share/man/man1
    Man {
        /// The output directory; created if missing
        dir: PathBuf,
    },
    /// Print a completion script, for example: apexkv-client completions bash > /etc/bash_completion.d/apexkv-client
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Write a consistent snapshot of the cluster's data to a file, while the cluster keeps running
    ///
    /// The file contains every write that was acknowledged before the command started. It is written as FILE.tmp and
    /// renamed when it is complete and durable. If the node fails, the backup restarts on the next leader, up to five
    /// times. --timeout applies to each step, not to the whole backup. `apexkv restore` creates a new cluster from the
    /// file.
    ///
    /// With - as FILE, the backup goes to standard output and the summary to standard error. It cannot restart once
    /// bytes have been written, so check the exit code (set -o pipefail), or verify the result with
    /// `apexkv check FILE`.
    ///
    /// With --keep, FILE is a directory, and the backup gets a name of its own there. Once it is durable, the oldest
    /// backups that --keep has made of the same cluster are deleted. Other files stay.
    ///
    /// With --follow, FILE is a directory that gets full backups and every change between them, so that `apexkv restore`
    /// and `apexkv export` can go back to any second. The command waits out failovers and full disks, and continues
    /// where it stopped.
    ///
    /// A backup takes 30 bytes of the node's memory for each key that changes meanwhile. A continuous backup needs a
    /// --base-every well above the time that a full backup takes.
    Backup(BackupArguments),
    /// Write keys of all types and databases to standard output as JSON lines, from one consistent state
    ///
    /// `import` reads the lines, and so do jq and scripts. The lines include TTLs. A leased key gets the time left on
    /// its lease. Versions, users and settings are only in a `backup`. A user who may not read all keys gets the
    /// readable keys, and a warning. The summary goes to standard error. An export cannot resume if its node fails, so
    /// check the exit code (set -o pipefail); `import` notices a missing end.
    ///
    /// An export fails once about a sixth of the keys have changed before it reaches them.
    Export(ExportArguments),
    /// Store the keys of an export, or copy those of a running Redis or etcd
    ///
    /// Each key replaces the one of the same name, and all other keys stay. So an import can be repeated after an
    /// interruption. It continues through a failover, and stops at the first bad line. The simplest line is
    /// {"key":"greeting","value":"hello"}. For an RDB file, an AOF, an etcd snapshot or a compressed file, it prints
    /// the commands that bring it in.
    ///
    /// With --from, writes that the source gets meanwhile may be missing: stop its writers first. A key that cannot be
    /// copied is named and skipped, and the exit code is then 1. A key with an etcd lease gets the time left on it as a
    /// TTL.
    ///
    /// Valkey and Kvrocks work as sources too. The source's user needs +@read +@connection. Without +info the import
    /// cannot notice writes and evictions, and without +eval_ro it reads more slowly. Functions are copied if an admin
    /// imports without --prefix or --into-db. If a collection is skipped, an existing key with that name may be
    /// deleted. If Redis evicts keys, raise its maxmemory by a few MiB. Import a Redis Cluster only while no slots
    /// move.
    ///
    /// The commands for an RDB file or an AOF need a redis-server as new as the file. Repair a copy of a truncated AOF
    /// with `redis-check-aof --fix`.
    ///
    /// TTLs count from the import. If a node hangs meanwhile, restart that node before applications write, or the node
    /// may store some imported values again.
    Import(Box<ImportArguments>),
    /// Move a running Redis or etcd into the cluster, or back
    ///
    /// `move check` looks for obstacles. `move copy` copies and follows while the applications run, and cuts over with a
    /// short pause of their writes. `move verify` compares both sides. With --to in place of --from, the cluster is the
    /// source.
    #[command(subcommand)]
    Move(Box<MoveCommand>),
    /// Manage users and their permissions
    ///
    /// Without users, all clients may do everything. The first user must be an admin, unless the nodes have a root
    /// secret (see apexkv certs).
    User(UserArguments),
    /// Benchmark the leader; reports throughput and latency
    ///
    /// The keys stay afterwards, under `bench:`. For the latency that users would see, set --rate.
    Bench(BenchOptions),
}

#[derive(Debug, Subcommand)]
pub(crate) enum MemberCommand {
    /// List the members and pending join requests, and show how many nodes may fail
    List,
    /// Add nodes, before or after they are started with an empty data directory
    Add {
        /// The --id of each node
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
        /// Add them as learners, which replicate all data but never vote
        #[arg(long)]
        learner: bool,
    },
    /// Remove a member; its data stays on its disk
    ///
    /// A live node first sends its clients away, for at most 20 s. If the removal is then refused, the node serves
    /// again after 10 s.
    Remove {
        /// The member's --id, client address or number
        id: String,
        /// Proceed even if the cluster will tolerate fewer failures
        #[arg(long, short)]
        yes: bool,
    },
    /// Make a learner a voter as soon as it has caught up
    Promote {
        /// The learner's --id, client address or number
        id: String,
    },
    /// Replace a member with an empty node
    Replace {
        /// The --id, client address or number of the member to replace
        id: String,
        /// The --id of the new node [default: the same id, to replace a dead machine]
        new: Option<String>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum ReadLeaseSwitch {
    /// Turn read leases on; the rates of the nodes' clocks must differ by at most 10 %
    #[command(aliases = ["yes", "true"])]
    On {
        /// How long the voters promise to elect no other leader, from 30ms to 10s [default: the leader's
        /// --election-timeout]
        #[arg(long, value_name = "DURATION", value_parser = duration)]
        promise: Option<Duration>,
    },
    /// Turn read leases off
    #[command(aliases = ["no", "false"])]
    Off,
}

#[derive(Debug, Subcommand)]
pub(crate) enum LeaseCommand {
    /// Create a lease; prints its id
    Grant {
        /// The lease expires, and its keys are deleted, if it is not renewed for this long
        #[arg(value_name = "DURATION", value_parser = lease_ttl)]
        ttl: Duration,
    },
    /// Start the TTL of a lease again; prints the TTL, or exits with 9 if the lease is gone
    Renew {
        /// The id of the lease
        #[arg(value_parser = lease_id)]
        id: LeaseId,
    },
    /// End a lease and delete its keys; also succeeds if it is already gone
    Revoke {
        /// The id of the lease
        #[arg(value_parser = lease_id)]
        id: LeaseId,
    },
}

#[derive(Debug, Args)]
pub(crate) struct WatchArguments {
    /// Watch the keys with this prefix; '' for all keys
    pub(crate) prefix: OsString,
    /// Watch only the key that equals PREFIX
    #[arg(long)]
    pub(crate) exact: bool,
    /// Start with the changes of this revision; to resume, give the last version printed plus 1 [default: the next
    /// change]
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) from: Option<u64>,
    /// Start with a put for each existing key, and run COMMAND once for this state
    #[arg(long, conflicts_with = "from")]
    pub(crate) initial: bool,
    /// Omit the values
    #[arg(long)]
    pub(crate) keys_only: bool,
    /// Exit after this many events, and the others of the same revision
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// A program to run after changes, with the revision in APEXKV_WATCH_REVISION. All changes during one run cause one
    /// further run
    #[arg(last = true)]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct LockArguments {
    /// The name of the lock; its keys have the prefix NAME/
    pub(crate) name: OsString,
    /// How long the lock stays held after its holder dies. A longer TTL survives a longer outage
    #[arg(long, value_name = "DURATION", value_parser = lease_ttl, default_value = "10s")]
    pub(crate) ttl: Duration,
    /// Exit with 8 if the lock is not acquired within this time; 0 does not wait, and forever has no limit
    #[arg(long, value_name = "DURATION", value_parser = wait, default_value = "1m")]
    pub(crate) wait: Wait,
    /// Admit this many holders at a time, as a semaphore; all clients must give the same number
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) slots: u32,
    /// If the lock is not acquired within --wait, print nothing and exit with 0
    #[arg(long, requires = "command")]
    pub(crate) or_skip: bool,
    /// The program to run, and its arguments [default: print the lock's key and token, and hold it until Ctrl-C]
    #[arg(last = true)]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct ElectArguments {
    /// The name of the election; its keys have the prefix NAME/
    pub(crate) name: OsString,
    /// What `leader` prints while this candidate leads, for example its address
    pub(crate) value: OsString,
    /// How long a dead leader stays the leader. A longer TTL survives a longer outage
    #[arg(long, value_name = "DURATION", value_parser = lease_ttl, default_value = "10s")]
    pub(crate) ttl: Duration,
    /// Exit with 8 if not elected within this time; 0 does not wait
    #[arg(long, value_name = "DURATION", value_parser = wait, default_value = "forever")]
    pub(crate) wait: Wait,
    /// The program to run, and its arguments [default: print the leader's key and token, and lead until Ctrl-C]
    #[arg(last = true)]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct RegisterArguments {
    /// The key, which should be unique to this instance of the service
    pub(crate) key: OsString,
    /// The value, for example the address of the service
    pub(crate) value: OsString,
    /// How long the key stays after this program dies
    #[arg(long, value_name = "DURATION", value_parser = lease_ttl, default_value = "10s")]
    pub(crate) ttl: Duration,
    /// The program to run, and its arguments [default: keep the key until Ctrl-C]
    #[arg(last = true)]
    pub(crate) command: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct SetArguments {
    /// The key
    pub(crate) key: OsString,
    /// The value; - reads standard input
    #[arg(allow_hyphen_values = true)]
    pub(crate) value: OsString,
    /// Expire the key after this time; it never expires early
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    pub(crate) ttl: Option<Duration>,
    /// Delete the key when this lease ends; see `lease grant`
    #[arg(long, value_name = "ID", value_parser = lease_id, conflicts_with_all = ["ttl", "keep_ttl"])]
    pub(crate) lease: Option<LeaseId>,
    /// Keep the key's current expiry time
    #[arg(long, conflicts_with_all = ["ttl", "if_absent", "if_version"])]
    pub(crate) keep_ttl: bool,
    /// Only if the key is absent; otherwise exit with 1
    #[arg(long, conflicts_with = "if_version")]
    pub(crate) if_absent: bool,
    /// Only if the key has this version; otherwise exit with 1
    #[arg(long, value_name = "VERSION")]
    pub(crate) if_version: Option<u64>,
}

#[derive(Debug, Args)]
pub(crate) struct BackupArguments {
    /// The file to write, which must not exist; - for standard output; with --keep or --follow, a directory
    #[arg(required_unless_present_any = ["record", "record_copy", "forget"])]
    pub(crate) file: Option<PathBuf>,
    /// Replace the file if it exists
    #[arg(long)]
    pub(crate) force: bool,
    /// Add a backup to the directory FILE, and keep the newest N there
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..), conflicts_with = "force")]
    pub(crate) keep: Option<u32>,
    /// Make no backup; tell the cluster's monitoring that one from `backup -` has just been stored. A backup to a file
    /// does that itself
    #[arg(long, conflicts_with_all = ["file", "force", "keep"])]
    pub(crate) record: bool,
    /// Make no backup; tell the cluster's monitoring that the archive has been copied away, up to this change file
    #[arg(long, value_name = "FILE", conflicts_with_all = ["file", "force", "keep", "record", "follow", "forget"])]
    pub(crate) record_copy: Option<PathBuf>,
    /// Keep the directory FILE within a second of the cluster, until interrupted
    #[arg(long, conflicts_with_all = ["force", "keep", "record"])]
    pub(crate) follow: bool,
    /// With --follow: how far back a restore can go
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "7d", requires = "follow")]
    pub(crate) retain: Duration,
    /// With --follow: how often a change file is completed, and so ready to be copied elsewhere
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "1m", requires = "follow")]
    pub(crate) file_every: Duration,
    /// With --follow: how often a full backup is added
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "1d", requires = "follow")]
    pub(crate) base_every: Duration,
    /// Make no backup; release the log that the nodes keep for this user's --follow, which is gone for good, and
    /// forget its copy. An admin does that for all users
    #[arg(long, conflicts_with_all = ["file", "force", "keep", "record", "follow"])]
    pub(crate) forget: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ScanArguments {
    /// Only list keys with this prefix
    #[arg(default_value = "")]
    pub(crate) prefix: OsString,
    /// Stop after this many keys [default: all keys]
    #[arg(long, env = "APEXKV_LIMIT", value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) limit: Option<u64>,
    /// Omit the values: print KEY, TAB, VERSION
    #[arg(long, env = "APEXKV_KEYS_ONLY", value_parser = clap::builder::FalseyValueParser::new())]
    pub(crate) keys_only: bool,
    /// Also print the remaining TTL after each version, for example 9.8s, or never
    #[arg(long)]
    pub(crate) ttl: bool,
    /// Read from any node and accept data at most this old; works without a leader
    #[arg(long, value_name = "DURATION", value_parser = duration, conflicts_with = "ttl")]
    pub(crate) max_age: Option<Duration>,
}

/// Subcommands that etcd users may try, each with a hint at the ApexKV equivalent.
const ETCD_HINTS: [(&str, &str); 6] = [
    ("snapshot", "`backup FILE` writes a consistent snapshot of the cluster"),
    ("restore", "use the server binary: apexkv restore FILE"),
    ("endpoint", "`status` shows every node"),
    ("health", "`status` shows every node"),
    ("move-leader", "`transfer` transfers leadership"),
    ("metrics", "each node serves them at http://HOST:10001/metrics"),
];

impl Arguments {
    /// Parses the command line. Exits the process on a usage error.
    pub(crate) fn read() -> Arguments {
        let command = Arguments::command();
        let template = help::template(&command);
        let mut command = command.help_template(template);
        // These subcommands need no cluster, so invalid cluster settings in the environment must not stop them.
        if std::env::args_os().nth(1).is_some_and(|first| first == "man" || first == "completions") {
            command = command.mut_args(|arg| arg.env(Resettable::Reset));
        }
        let variables: Vec<&str> = command
            .get_arguments()
            .filter_map(|arg| arg.get_env()?.to_str())
            .chain(["APEXKV_SECRET", "APEXKV_FROM_PASSWORD"])
            .collect();
        for warning in input::misspelt_variables(&variables) {
            warn(&warning);
        }
        Arguments::parse_with(&command).unwrap_or_else(|mut error| {
            let word = error.get(ContextKind::InvalidSubcommand).map(|word| word.to_string().to_lowercase());
            if let Some((_, hint)) = ETCD_HINTS.iter().find(|(name, _)| Some(*name) == word.as_deref()) {
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![(*hint).into()]));
            }
            error.exit()
        })
    }

    fn parse_with(command: &clap::Command) -> Result<Arguments, clap::Error> {
        let words: Vec<OsString> = std::env::args_os().collect();
        let (matches, warnings) = input::parse(command, &words)?;
        for warning in &warnings {
            warn(warning);
        }
        let mut arguments = Arguments::from_arg_matches(&matches)?;
        arguments.cluster.endpoints.retain(|endpoint| !endpoint.is_empty());
        Ok(arguments)
    }
}

impl Command {
    /// Whether the command streams a backup or an export to standard output.
    pub(crate) fn streams_to_stdout(&self) -> bool {
        let names = ["-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"].map(Path::new);
        match self {
            Command::Export(_) => true,
            Command::Backup(BackupArguments { file: Some(file), keep: None, .. }) => names.contains(&file.as_path()),
            _ => false,
        }
    }

    /// Whether the command runs another program.
    pub(crate) fn runs_command(&self) -> bool {
        match self {
            Command::Watch(WatchArguments { command, .. })
            | Command::Lock(LockArguments { command, .. })
            | Command::Elect(ElectArguments { command, .. })
            | Command::Register(RegisterArguments { command, .. }) => !command.is_empty(),
            _ => false,
        }
    }

    /// Returns the key of a single-key command.
    pub(crate) fn key(&self) -> Option<&[u8]> {
        match self {
            Command::Set(SetArguments { key, .. })
            | Command::Register(RegisterArguments { key, .. })
            | Command::Get { key, .. }
            | Command::Getv { key, .. }
            | Command::Cas { key, .. }
            | Command::Ttl { key }
            | Command::Expire { key, .. }
            | Command::Incr { key, .. }
            | Command::Append { key, .. } => Some(bytes(key)),
            Command::Del { keys, prefix: false, .. } if keys.len() == 1 => Some(bytes(&keys[0])),
            Command::Del { .. } | Command::Count { .. } => None,
            Command::Check
            | Command::Scan(_)
            | Command::Status(_)
            | Command::Ping
            | Command::Bench(_)
            | Command::Backup(_) => None,
            Command::Member(_) | Command::Transfer { .. } | Command::Upgrade | Command::ReadLeases { .. } => None,
            Command::Watch(_) | Command::Lock(_) | Command::Elect(_) | Command::Leader { .. } | Command::Lease(_) => {
                None
            }
            Command::Export(_) | Command::Import(_) | Command::Usage { .. } | Command::Config { .. } => None,
            Command::Txn { .. }
            | Command::Move(_)
            | Command::User(_)
            | Command::Shell
            | Command::Man { .. }
            | Command::Completions { .. } => None,
        }
    }
}

/// The bytes of an argument, which need not be UTF-8.
pub(crate) fn bytes(argument: &OsStr) -> &[u8] {
    argument.as_bytes()
}

#[cfg(test)]
mod tests;
