//! The `apexkv-client` binary. This file dispatches to the subcommand and reports its error.
//!
//! | file | what it does |
//! |---|---|
//! | `args` | defines subcommands and flags, with `values` (parsers) and `cluster` (connection flags) |
//! | `keys`, `transaction`, `scan`, `status`, `member`, `check`, `backup`, `users`, `config`, `usage` | run these commands |
//! | `delete` | runs `del` |
//! | `backup_dir` | names and deletes the files of `backup --keep` |
//! | `archiver` | runs `backup --follow` and `backup --forget` |
//! | `watch`, `lock`, `lease` | run `watch`; `lock`, `elect` and `leader`; `lease` and `register` |
//! | `transfer` | runs `export`, `import` and `move` |
//! | `job` | runs their COMMAND |
//! | `signals` | receives Ctrl-C and other signals |
//! | `bench` | generates load |
//! | `shell` | reads lines and runs each as a command |
//! | `lines`, `script` | read the lines of a file; those of `shell` and `txn` |
//! | `words` | splits the lines of `shell` and `txn` |
//! | `secret_file` | reads a secret from a file, and writes a new one |
//! | `help`, `manual` | lay out `--help`; generate man pages and completion scripts |
//! | `output` | prints results and errors as text, or as JSON with `json`; no other file writes to standard output |
//! | `exit` | defines errors and exit codes |

mod archiver;
mod args;
mod backup;
mod backup_dir;
mod bench;
mod check;
mod cluster;
mod config;
mod delete;
mod exit;
mod help;
mod job;
mod json;
mod keys;
mod lease;
mod lines;
mod lock;
mod manual;
mod member;
mod output;
mod scan;
mod script;
mod secret_file;
mod shell;
mod signals;
mod status;
mod transaction;
pub(crate) mod transfer;
mod usage;
mod users;
mod values;
mod watch;
mod words;

use apexkv_client::{Client, Error, Failure};
use args::{Arguments, Command};
use exit::{CliError, Exit};
use output::Output;
use serde_json::Value;
use std::time::Duration;

/// The minimum timeout of a membership change, which may have to wait for a machine to start and to copy the data.
const MEMBER_CHANGE_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs the command line and returns the exit code.
pub(crate) fn run() -> Exit {
    if let Some(exit) = job::run_as_helper() {
        return exit;
    }
    let mut arguments = Arguments::read();
    signals::start(arguments.command.runs_command());
    let mut client = match build_client(&mut arguments) {
        Ok(client) => client,
        Err(error) => return report(&mut output_of(&arguments, &arguments.command), None, Err(error.into())),
    };
    match &arguments.command {
        Command::Shell => shell::run(&arguments, &mut client),
        command => perform(&arguments, command, &mut client),
    }
}

fn build_client(arguments: &mut Arguments) -> Result<Client, Error> {
    arguments.cluster.use_setup_dir()?;
    arguments.cluster.choose_secret()?;
    arguments.cluster.client()
}

fn output_of(arguments: &Arguments, command: &Command) -> Output {
    let in_shell = matches!(arguments.command, Command::Shell);
    Output::new(arguments.output).ending_lines(in_shell).on_standard_error(command.streams_to_stdout())
}

/// Runs one command and reports its error.
fn perform(arguments: &Arguments, command: &Command, client: &mut Client) -> Exit {
    let mut output = output_of(arguments, command);
    let result = match execute(arguments, command, client, &mut output) {
        Ok(exit) => output.flush().map(|()| exit),
        Err(error) => Err(explain_lost_quorum(command, client, &error).unwrap_or(error)),
    };
    report(&mut output, command.key(), result)
}

/// Returns a more specific error than "no leader" if a reachable node reports that fewer than a quorum of voters are
/// alive.
fn explain_lost_quorum(command: &Command, client: &Client, error: &CliError) -> Option<CliError> {
    let CliError::Client(Error::Unavailable { attempts, .. }) = error else { return None };
    let node = attempts.iter().find(|attempt| attempt.failure == Failure::NotLeader { leader: None })?;
    let status: Value = serde_json::from_str(&client.status(&node.endpoint).ok()?).ok()?;
    let quorum = &status["quorum"];
    if quorum["live"].as_u64() >= quorum["needed"].as_u64() {
        return None;
    }
    let text = quorum["text"].as_str()?;
    let reads = matches!(command, Command::Get { .. } | Command::Scan(_));
    let remedy = if reads {
        "; --max-age 1h allows a stale read"
    } else {
        "; `apexkv-client member list` shows which nodes are missing"
    };
    Some(CliError::Unavailable(format!("no leader: {text}{remedy}")))
}

fn report(output: &mut Output, key: Option<&[u8]>, result: Result<Exit, CliError>) -> Exit {
    match result {
        Ok(exit) => exit,
        Err(error) => {
            output.print_error(&error, key);
            error.exit()
        }
    }
}

fn execute(
    arguments: &Arguments,
    command: &Command,
    client: &mut Client,
    output: &mut Output,
) -> Result<Exit, CliError> {
    let change_timeout = arguments.cluster.timeout.max(MEMBER_CHANGE_TIMEOUT);
    match command {
        Command::Check => check::run(client, output),
        Command::Set(options) => keys::set(client, output, options),
        Command::Get { key, max_age } => keys::get(&arguments.cluster, client, output, key, *max_age),
        Command::Getv { key, ttl } => keys::get_versioned(&arguments.cluster, client, output, key, *ttl),
        Command::Ttl { key } => keys::time_to_live(client, output, key),
        Command::Expire { key, ttl, condition } => keys::expire(client, output, key, *ttl, condition.as_deref()),
        Command::Incr { key, by } => keys::add(client, output, key, *by),
        Command::Append { key, value } => keys::append(client, output, key, value),
        Command::Txn { parts } => transaction::run(client, output, parts),
        Command::Del { keys, prefix: false, .. } => delete::keys(client, output, keys),
        Command::Del { keys, prefix: true, yes } => delete::prefix(client, output, keys, *yes),
        Command::Cas { key, version, value } => keys::compare_and_set(client, output, key, *version, value),
        Command::Scan(options) => scan::run(client, output, options),
        Command::Count { prefix } => scan::count(client, output, prefix),
        Command::Watch(options) => watch::run(client, output, options, matches!(arguments.command, Command::Shell)),
        Command::Lock(options) => lock::lock(client, output, options),
        Command::Elect(options) => lock::elect(client, output, options),
        Command::Leader { name } => lock::leader(client, output, name),
        Command::Register(options) => lease::register(client, output, options),
        Command::Lease(command) => lease::run(client, output, command),
        Command::Status(options) => status::run(client, output, options),
        Command::Config { name, value } => {
            config::run(&arguments.cluster, client, output, name.as_deref(), value.as_deref())
        }
        Command::Usage { prefix } => usage::run(&arguments.cluster, client, output, prefix),
        Command::Ping => status::ping(client, output),
        Command::Member(command) => member::run(client, output, command, change_timeout),
        Command::Transfer { id } => member::transfer(client, output, id.as_deref(), change_timeout),
        Command::Upgrade => member::upgrade(client, output, change_timeout),
        Command::ReadLeases { switch: None } => member::show_read_leases(client, output),
        Command::ReadLeases { switch: Some(switch) } => {
            member::switch_read_leases(client, output, switch, change_timeout)
        }
        Command::Backup(options) if options.follow => archiver::follow(client, options),
        Command::Backup(options) if options.forget => archiver::forget(client, output),
        Command::Backup(args::BackupArguments { record_copy: Some(file), .. }) => {
            archiver::record_copy(client, output, file)
        }
        Command::Backup(options) => backup::run(client, output, options, command.streams_to_stdout()),
        Command::Export(options) => transfer::export(&arguments.cluster, client, output, options),
        Command::Import(options) => transfer::import(&arguments.cluster, client, output, options),
        Command::Move(command) => transfer::run_move(&arguments.cluster, output, command),
        Command::User(options) => users::run(client, output, options),
        Command::Bench(options) => bench::run(&arguments.cluster, output, options),
        Command::Man { dir } => manual::pages(dir),
        Command::Completions { shell } => manual::completions(output, *shell),
        Command::Shell => Err(Error::Usage("this is already a shell; type help for the commands".to_owned()).into()),
    }
}
