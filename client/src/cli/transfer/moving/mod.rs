//! The command `move`. It has one mechanism for Redis and etcd, and for both directions: copy a changed key again.
//!
//! 1. Open a *feed* of the names of changed keys.
//! 2. Make a *pass*: copy all keys, and delete at the target what the source lacks.
//! 3. Repeat *rounds*: copy or delete each announced key. A key that changes while it is read is announced again.
//! 4. To cut over, *fence* the source so that it refuses writes, drain the feed, and make the last round.
//!
//! The exit code 0 means that the target durably has every acknowledged write, and that whatever the move has replaced
//! is in a file. Where the tool cannot make sure of that, it ends with a *caveat*.
//!
//! The tool's memory grows with the ledger, with the number of streams, leases and leased keys, and by up to 64 MiB of
//! changed names.
//!
//! | file | what it does |
//! |---|---|
//! | `arguments`, `side`, `scope` | the flags; the cluster or the other server; the keys that move |
//! | `consent`, `preview` | decide whether a copy may begin; word the questions before it |
//! | `ledger`, `undo` | the target's keys that this run may change; the file that saves them |
//! | `copy` | runs the four steps, and says which side is in charge after a failure |
//! | `mover`, `fence` | what the steps need from a protocol |
//! | `marker` | the key at the target on which every batch is conditional |
//! | `changes` | the names that a feed has announced |
//! | `pause` | lifts the fence when the last round takes too long or fails |
//! | `redis`, `etcd` | the two protocols |
//! | `findings`, `capacity`, `differences` | the result of `check`; whether the keys fit; the result of `verify` |
//! | `progress` | the progress bar, Ctrl-C, questions and caveats |

mod arguments;
mod capacity;
mod changes;
mod consent;
mod copy;
mod differences;
mod etcd;
mod fence;
mod findings;
mod ledger;
mod marker;
mod mover;
mod pause;
mod preview;
mod progress;
mod redis;
mod scope;
mod side;
mod undo;

pub(crate) use arguments::MoveCommand;

use super::arguments::{ImportArguments, LoginArguments};
use super::role::Role;
use super::source::{Product, Source};
use super::stop::Stop;
use crate::cli::cluster::ConnectionOptions;
use crate::cli::exit::{CliError, Exit};
use crate::cli::json;
use crate::cli::output::{Output, complain};
use crate::cli::signals::Interruptible;
use arguments::{CopyArguments, Direction, ScopeArguments};
use fence::Fence;
use findings::Findings;
use mover::Mover;
use pause::GuardedFence;
use progress::Progress;
use scope::Scope;
use side::{Route, Side};
use std::os::unix::ffi::OsStrExt;

pub(crate) fn run_move(
    options: &ConnectionOptions,
    output: &mut Output,
    command: &MoveCommand,
) -> Result<Exit, CliError> {
    match run(options, output, command).and_then(|exit| output.flush().map(|()| exit)) {
        // The keys in these messages are escaped already.
        Err(CliError::Other { exit, message, .. }) if !output.is_json() => {
            complain(&message);
            Ok(exit)
        }
        // Elsewhere a closed pipe is a success. Here the exit code 0 permits switching the applications.
        Err(CliError::BrokenPipe) if !matches!(command, MoveCommand::Copy(_)) => {
            Err(CliError::LocalIo("write to standard output", std::io::ErrorKind::BrokenPipe.into()))
        }
        result => result,
    }
}

fn run(options: &ConnectionOptions, output: &mut Output, command: &MoveCommand) -> Result<Exit, CliError> {
    match command {
        MoveCommand::Check { from, scope } => check(&route(options, from, false, scope)?)?.print(output),
        MoveCommand::Copy(arguments) => Ok(copy(options, output, arguments)?),
        MoveCommand::Verify { direction, scope } => {
            let route = directed_route(options, direction, scope)?;
            let verify = if route.product == Product::Redis { redis::verify } else { etcd::verify };
            let differences = verify(&route, &Progress::new(None))?;
            differences.print(output)
        }
        MoveCommand::Unfence { from, login } => unfence(options, output, from.as_deref(), login),
    }
}

fn directed_route(options: &ConnectionOptions, direction: &Direction, scope: &ScopeArguments) -> Result<Route, Stop> {
    let url = direction.from.as_ref().or(direction.to.as_ref()).expect("clap requires one of them");
    route(options, url, direction.to.is_some(), scope)
}

fn route(options: &ConnectionOptions, url: &str, is_way_back: bool, arguments: &ScopeArguments) -> Result<Route, Stop> {
    let role = if is_way_back { Role::Target } else { Role::Source };
    let other = Source::new(role, url, &arguments.login, arguments.into_db, options.timeout).map_err(Stop::usage)?;
    let product = other.product;
    if product == Product::Etcd && arguments.into_db.is_some_and(|database| database > 0) {
        return Err(Stop::usage("the etcd API sees only database 0: leave out --into-db, or use `import`"));
    }
    let scope = Scope::new(arguments.prefix.as_bytes(), &other, arguments.into_db)?;
    let other = Side::other(other);
    Ok(if is_way_back {
        Route { product, source: Side::cluster(Role::Source, options)?, target: other, scope: scope.reversed() }
    } else {
        Route { product, source: other, target: Side::cluster(Role::Target, options)?, scope }
    })
}

fn open_fence(side: &Side, prefix: &[u8]) -> Result<Box<dyn Fence>, Stop> {
    if side.is_etcd() { etcd::open_fence(side, prefix) } else { redis::open_fence(side, prefix) }
}

fn check(route: &Route) -> Result<Findings, Stop> {
    let check = if route.product == Product::Redis { redis::check } else { etcd::check };
    let mut findings = check(route, &Progress::new(None))?;
    let mut fence = open_fence(&route.source, &route.scope.prefix)?;
    let unfence = route.source.unfence_command();
    if fence.is_raised()? {
        findings.warnings.push(format!("the source is fenced; {unfence} lets it take writes"));
    } else {
        for replica in fence.fenced_replicas()? {
            let risk = "and would refuse writes after a failover";
            findings.warnings.push(format!("the replica {replica} is still fenced, {risk}; run {unfence}"));
        }
    }
    match fence.obstacle()? {
        Some(obstacle) => findings.warnings.push(fence::impossible(&obstacle)),
        None => findings.fence = Some(fence::announcement(&mut *fence, route)?),
    }
    Ok(findings)
}

fn copy(options: &ConnectionOptions, output: &mut Output, arguments: &CopyArguments) -> Result<Exit, Stop> {
    let route = directed_route(options, &arguments.direction, &arguments.scope).map_err(copy::not_begun)?;
    let interrupt = Interruptible::new();
    let progress = Progress::new(Some(interrupt.cancel.clone()));
    let mover = open_mover(&route, &progress, arguments.replace).map_err(copy::not_begun)?;
    let fence = open_fence(&route.source, &route.scope.prefix).map_err(copy::not_begun)?;
    let target_fence = open_fence(&route.target, &route.scope.prefix).map_err(copy::not_begun)?;
    let source = GuardedFence::new(fence);
    copy::Move { arguments, route: &route, mover, source, progress, output, recipe: None }.run(target_fence)?;
    Ok(Exit::Success)
}

fn open_mover(route: &Route, progress: &Progress, may_replace: bool) -> Result<Box<dyn Mover>, Stop> {
    Ok(match route.product {
        Product::Redis => Box::new(redis::RedisMover::open(route, progress, may_replace)?),
        Product::Etcd => Box::new(etcd::EtcdMover::open(route, progress)?),
    })
}

fn unfence(
    options: &ConnectionOptions,
    output: &mut Output,
    url: Option<&str>,
    login: &LoginArguments,
) -> Result<Exit, CliError> {
    let side = match url {
        Some(url) => Side::other(Source::new(Role::Source, url, login, None, options.timeout).map_err(Stop::usage)?),
        None => Side::cluster(Role::Source, options)?,
    };
    let was_fenced = open_fence(&side, b"")?.lift()?;
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("was_fenced".to_owned(), was_fenced.into());
        output.object(object)?;
    } else {
        output.line(&format!("{side} {}", if was_fenced { "takes writes again" } else { "was not fenced" }))?;
    }
    Ok(Exit::Success)
}

/// Whether the cluster has keys where an import from `source` writes. Returns false if the user may not list them.
pub(super) fn has_keys_in_scope(options: &ConnectionOptions, source: &Source, arguments: &ImportArguments) -> bool {
    let look = || {
        let scope = Scope::new(arguments.prefix.as_bytes(), source, arguments.into_db)?;
        redis::Link::open(&Side::cluster(Role::Target, options)?)?.has_keys(&scope)
    };
    look().unwrap_or(false)
}
