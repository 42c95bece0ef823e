//! Command line definitions and help texts of the tools.

use super::certs::CertsArguments;
use super::deploy;
use super::output::OutputFormat;
use super::proxy::ProxyArguments;
use super::times::{self, TypedTime, Until};
use crate::config::Flags;
use crate::config::flag_groups::FlagGroups;
use crate::storage::files::reserved::DATABASE_COUNT;
use clap::{Args, Parser, Subcommand};
use std::ffi::OsString;
use std::path::PathBuf;

#[derive(Debug, Parser)]
#[command(name = "apexkv", version, max_term_width = 110)]
pub(super) struct CommandLine {
    #[command(subcommand)]
    pub(super) tool: Tool,
}

#[derive(Debug, Subcommand)]
pub(super) enum Tool {
    /// Back up the data directory of a stopped node, after the cluster has permanently lost its quorum
    ///
    /// If a majority of the members can still be started, use `apexkv-client backup` instead, which is always complete.
    /// This command reads the directory of one survivor without changing it, and reports what may be missing.
    /// `apexkv restore` creates a new cluster from the file. That cluster has a new id, so returning members of the old
    /// cluster cannot join it.
    ///
    /// With - as FILE, the backup goes to standard output and the summary to standard error.
    ///
    /// Exit codes: 0 written; 2 usage, or the file exists; 7 corrupt, in use, unreadable, without a log, or the file
    /// cannot be written.
    Backup(OfflineBackupArguments),
    /// Create or renew TLS certificates for nodes and users
    ///
    /// The first run creates a CA: ca.pem and ca.key. Keep ca.key safe and off the nodes: whoever has it can join the
    /// cluster. Certificates are valid for a year. Run the same command again to renew them; running nodes load new
    /// files within 30 seconds.
    ///
    /// Exit codes: 0 created; 2 usage; 7 a file cannot be read or written.
    Certs(CertsArguments),
    /// Read every byte of a data directory and report all corruption, or verify a backup
    ///
    /// Finds the same corruption as startup does, but continues after the first error. Also reports what startup would
    /// change: seal off a torn write, rewrite a bad copy, remove incomplete files. Changes nothing, and prevents a node
    /// from starting on the directory meanwhile. Refuses the directory of a running node.
    ///
    /// A file, or - for standard input, is verified as `apexkv restore` would, without restoring it: zcat
    /// state.backup.gz | apexkv check -
    ///
    /// In the directory of `apexkv-client backup --follow`, each damaged or missing file is named with the revisions
    /// that it costs.
    ///
    /// Exit codes: 0 a start or a restore would work; 2 usage; 7 corrupt, in use, unreadable, not a backup, or written
    /// by a newer version.
    Check {
        /// The data directory, or a backup; - reads a backup from standard input
        #[arg(value_name = "DIR|FILE")]
        dir: PathBuf,
        /// Expected SHA-256 of the backup, as printed when it was written
        #[arg(long, value_name = "HEX", value_parser = sha256)]
        sha256: Option<String>,
        /// Output format
        #[arg(short, long, env = "APEXKV_OUTPUT", value_name = "FORMAT", value_enum, default_value = "text")]
        output: OutputFormat,
    },
    /// Print the contents of a data directory: its keys, or its log entry by entry
    ///
    /// A corrupt log is printed up to the corruption; the keys of a corrupt directory are not printed at all. Changes
    /// nothing, and prevents a node from starting on the directory meanwhile. Refuses the directory of a running node.
    ///
    /// Keys, one per line: KEY, TAB, VERSION, TAB, VALUE, escaped with backslashes. Further columns name the expiry,
    /// type, collection and database, where they apply. They show the state after the last entry that this directory
    /// proves to be committed; the cluster may have committed more.
    ///
    /// Log, one operation per line: INDEX, TERM, KIND, OPERATION, KEY, LENGTH of the value, its first bytes,
    /// FILE:OFFSET of the record, and `committed` or `open` (not known to be committed), separated by TABs.
    ///
    /// Exit codes: 0 everything was printed; 2 usage; 7 corrupt, in use, unreadable, without a log, or written by a
    /// newer version.
    Dump(DumpArguments),
    /// Check the disk, DNS, network and system limits for problems
    ///
    /// Takes the server's flags, environment and config file: insert `doctor` after `apexkv` in the command that starts
    /// the node. Works before the first start and while the node is running. Changes nothing, and finishes within
    /// seconds.
    ///
    /// Each line starts with [+] (good), [!] (warning) or [-] (must be fixed), and says what to do. The last line is a
    /// summary.
    ///
    /// Exit codes: 0 this node can run; 1 there is a [-]; 2 wrong usage.
    #[command(after_help = "")]
    Doctor(Box<NodeFlags>),
    /// Print the keys of a backup, as they were at some time, for `apexkv-client import`
    ///
    /// This undoes an accident while the cluster serves: apexkv export DIR shop: --until '10m ago' | apexkv-client import -
    ///
    /// The import replaces these keys one by one, and keeps all others. The keys are first copied to TMPDIR.
    ///
    /// Exit codes: 0 printed; 2 usage; 7 a damaged or missing file, or a point that the backup does not have.
    Export(OfflineExportArguments),
    /// Show what a continuous backup can restore, and its writes and deletes over time
    ///
    /// Names the revision before each of the largest bursts of deletes, for --until. Expired keys count as deletes.
    ///
    /// Exit codes: 0 printed; 2 usage; 7 unreadable, or no such backup.
    Timeline(TimelineArguments),
    /// Keep an application's Redis connections open when a node fails
    ///
    /// Run one proxy beside each application, which connects to redis://USER:SECRET@localhost:6379. The next leader
    /// continues each connection from its log, so no command runs twice and no reply is lost. The proxy needs no disk and
    /// no key. After SIGTERM it serves until no connection is left, for at most 25 seconds.
    ///
    /// Exit codes: 0 stopped by a signal; 2 usage, or the port is taken; 7 the system has refused a resource.
    Proxy(ProxyArguments),
    /// Readmit a peer that this node refuses as an old copy
    ///
    /// Clears the boot count, process and term that the stopped node of DIR has recorded for PEER. Run this on each
    /// node that refuses the peer after another process has impersonated it. First make sure that the peer runs on its
    /// newest data directory: until it reconnects, this node cannot recognize an old copy.
    ///
    /// Exit codes: 0 forgotten; 2 usage, or no such peer; 7 the directory is in use, corrupt, or not that of a member.
    Forget {
        /// The data directory of a stopped node
        dir: PathBuf,
        /// The id of the peer
        #[arg(value_parser = apexkv_client::input::address)]
        peer: String,
    },
    /// Restore a backup into the data directory of a member of a new cluster
    ///
    /// Name all sources that are left. The newest is restored, and none is changed. Takes the server's flags,
    /// environment and config file: insert `restore SOURCE --now TIME` after `apexkv` in the command that starts the
    /// node.
    ///
    /// After the loss of a majority, restore one node at the address of an old member, with --peers naming only that
    /// node. Then start the others empty, with --join. Or run this for each member, with the same backup, TIME and
    /// members, before starting any node. The new cluster's id is derived from these.
    ///
    /// Keys keep their versions. With --now, new versions are higher than those of any earlier cluster, and TTLs count
    /// the time since the backup.
    ///
    /// Every source is verified before anything is created. Checksums detect corruption, and --sha256 also
    /// detects tampering. The data directory must be empty. An interrupted restore leaves a directory that is empty or
    /// that a node refuses to start on: empty it and restore again.
    ///
    /// For a pipe or the directory of a node, the data directory's disk also needs space for a temporary copy.
    ///
    /// Never restore a single node of a restored cluster that has served clients since. Restore all nodes, or let that
    /// node catch up from the others.
    ///
    /// Exit codes: 0 restored; 2 usage; 7 a corrupt file, a directory that is not empty or in use, or a disk error.
    #[command(after_help = "")]
    Restore(Box<RestoreArguments>),
    /// Print a deployment file, for example: apexkv deploy systemd > /etc/systemd/system/apexkv.service
    Deploy {
        /// The file to print
        #[arg(value_parser = deploy::names())]
        name: String,
    },
    /// Write the man pages of the server and its tools, for example: apexkv man /usr/local/share/man/man1
    Man {
        /// The output directory; created if missing
        dir: PathBuf,
    },
    /// Print a completion script, for example: apexkv completions bash > /etc/bash_completion.d/apexkv
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
}

#[derive(Debug, Args)]
pub(super) struct OfflineBackupArguments {
    /// The data directory of a stopped node
    pub(super) dir: PathBuf,
    /// The file to write, or - for standard output; must not exist, unless --force is given
    pub(super) file: PathBuf,
    /// Replace the file if it exists
    #[arg(long)]
    pub(super) force: bool,
    /// Output format
    #[arg(short, long, env = "APEXKV_OUTPUT", value_name = "FORMAT", value_enum, default_value = "text")]
    pub(super) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(super) struct DumpArguments {
    /// The data directory
    pub(super) dir: PathBuf,
    /// Print every key with its version and value (the default)
    #[arg(long, conflicts_with = "log")]
    pub(super) keys: bool,
    /// Print every log entry
    #[arg(long)]
    pub(super) log: bool,
    /// Lines of text, or one JSON object per line; in JSON, bytes that are not UTF-8 are base64-encoded under another
    /// name (value_base64)
    #[arg(short, long, env = "APEXKV_OUTPUT", value_name = "FORMAT", value_enum, default_value = "text")]
    pub(super) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(super) struct PointArguments {
    /// The last state to include: '2026-12-26 14:05', with or without a zone, '10m ago', or a revision [default: the
    /// newest]
    #[arg(long, value_name = "TIME|REVISION", value_parser = times::until)]
    pub(super) until: Option<Until>,
    /// Give TTLs and leases the time that they had left, instead of counting the time since
    #[arg(long)]
    pub(super) pause_ttls: bool,
}

#[derive(Debug, Args)]
pub(super) struct OfflineExportArguments {
    /// The directory of a continuous backup, or a backup
    #[arg(value_name = "DIR|FILE")]
    pub(super) source: PathBuf,
    /// Only the keys with this prefix
    #[arg(default_value = "", hide_default_value = true)]
    pub(super) prefix: OsString,
    /// Only the keys of this Redis database, and no functions [default: all databases]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(..i64::from(DATABASE_COUNT)))]
    pub(super) database: Option<u8>,
    #[command(flatten)]
    pub(super) point: PointArguments,
}

#[derive(Debug, Args)]
pub(super) struct TimelineArguments {
    /// The directory of `apexkv-client backup --follow`
    pub(super) dir: PathBuf,
    /// Count only the keys with this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(super) prefix: OsString,
    /// Begin the chart here: '2026-12-26 14:05', 14:05 or '10m ago'
    #[arg(long, value_name = "TIME", value_parser = times::time)]
    pub(super) since: Option<TypedTime>,
    /// End the chart here
    #[arg(long, value_name = "TIME", value_parser = times::time)]
    pub(super) until: Option<TypedTime>,
    /// Output format
    #[arg(short, long, env = "APEXKV_OUTPUT", value_name = "FORMAT", value_enum, default_value = "text")]
    pub(super) output: OutputFormat,
}

#[derive(Debug, Args)]
pub(super) struct RestoreArguments {
    /// A backup, - for standard input, the directory of a continuous backup, or the data directory of a stopped node
    #[arg(required = true, value_name = "SOURCE")]
    pub(super) sources: Vec<PathBuf>,
    /// Restore into TMPDIR, load the result as a node would, and delete it. Needs no settings, and opens no socket
    #[arg(long)]
    pub(super) rehearse: bool,
    #[command(flatten)]
    pub(super) point: PointArguments,
    /// The present, the same on all members and with a zone, as from `date -Iseconds`; a sole member may leave TIME out
    #[arg(long, value_name = "TIME", value_parser = times::time, num_args = 0..=1, default_missing_value = "now")]
    #[arg(conflicts_with = "again")]
    pub(super) now: Option<TypedTime>,
    /// Expected SHA-256 of the backup, as printed when it was written
    #[arg(long, value_name = "HEX", value_parser = sha256)]
    pub(super) sha256: Option<String>,
    /// Without --now: use N for the Nth cluster restored from SOURCE, if clients have used an earlier one
    #[arg(
        long,
        value_name = "N",
        value_parser = clap::value_parser!(u64).range(1..=255),
        default_value = "1",
        hide_default_value = true
    )]
    pub(super) again: u64,
    /// Output format
    #[arg(short, long, env = "APEXKV_OUTPUT", value_name = "FORMAT", value_enum, default_value = "text")]
    pub(super) output: OutputFormat,
    /// The server's flags. The restore uses `id`, `peers` and `data-dir`.
    #[command(flatten, next_help_heading = "Settings of the node")]
    _node: NodeFlags,
}

// All flags of the server. The tools read them through `Settings`.
#[derive(Debug, Args)]
pub(super) struct NodeFlags {
    #[command(flatten)]
    _flags: Flags,
    #[command(flatten)]
    _groups: FlagGroups,
}

fn sha256(text: &str) -> std::result::Result<String, String> {
    let valid = text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if valid { Ok(text.to_owned()) } else { Err("a SHA-256 has 64 hexadecimal digits".to_owned()) }
}
