//! The commands `lock`, `elect` and `leader`. An election is a lock whose value the user chooses.

use super::args::{ElectArguments, LockArguments, bytes};
use super::exit::{CliError, Exit};
use super::job::Job;
use super::json;
use super::output::{Output, warn};
use super::signals::Interruptible;
use apexkv_client::text::escape;
use apexkv_client::{Cancel, Client, Error, Lock, LockOptions, Pair};
use serde_json::json;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, Instant, SystemTime};

/// How often a holder without a COMMAND looks for an interrupt.
const TICK: Duration = Duration::from_millis(50);
/// A holder with a longer value is named by its key.
const LABEL_BYTES_MAX: usize = 200;

/// What `lock` and `elect` have in common.
struct LockRequest<'a> {
    name: &'a [u8],
    options: LockOptions,
    ttl: Duration,
    wait: Option<Duration>,
    or_skip: bool,
    command: &'a [OsString],
}

pub(crate) fn lock(client: &mut Client, output: &mut Output, arguments: &LockArguments) -> Result<Exit, CliError> {
    let LockArguments { name, ttl, wait, slots, or_skip, command } = arguments;
    let options = LockOptions::new(bytes(name)).slots(*slots as usize).value(this_process().as_bytes());
    run(client, output, LockRequest { name: bytes(name), options, ttl: *ttl, wait: wait.0, or_skip: *or_skip, command })
}

/// Returns the value of a lock's key. A change would end the lock, so it has the time of the request.
fn this_process() -> String {
    let host = nix::unistd::gethostname().unwrap_or_default();
    let now = humantime::format_rfc3339_seconds(SystemTime::now());
    format!("pid {} on {}, asked at {now}", std::process::id(), host.display())
}

/// Describes the first holder of a lock, as far as it can still be found.
fn other_client(client: &mut Client, name: &[u8]) -> String {
    let Ok(Some(Pair { key, value, .. })) = client.leader(name) else { return "another client".to_owned() };
    let label = if (1..=LABEL_BYTES_MAX).contains(&value.len()) { value } else { key };
    format!("another client ({})", escape(&label))
}

pub(crate) fn elect(client: &mut Client, output: &mut Output, arguments: &ElectArguments) -> Result<Exit, CliError> {
    let ElectArguments { name, value, ttl, wait, command } = arguments;
    let options = LockOptions::new(bytes(name)).value(bytes(value));
    run(client, output, LockRequest { name: bytes(name), options, ttl: *ttl, wait: wait.0, or_skip: false, command })
}

pub(crate) fn leader(client: &mut Client, output: &mut Output, name: &OsStr) -> Result<Exit, CliError> {
    let leader = client
        .leader(bytes(name))?
        .ok_or_else(|| CliError::NoLeader(String::from_utf8_lossy(bytes(name)).into_owned()))?;
    if output.is_json() {
        let mut object = holder(&leader.key, leader.version);
        json::put_bytes(&mut object, "value", &leader.value);
        output.object(object)?;
    } else {
        output.raw(&leader.value)?;
        output.newline_on_terminal()?;
    }
    Ok(Exit::Success)
}

fn holder(key: &[u8], token: u64) -> json::Object {
    let mut object = json::object(true, "OK");
    json::put_bytes(&mut object, "key", key);
    object.insert("token".to_owned(), json!(token));
    object
}

fn run(client: &mut Client, output: &mut Output, request: LockRequest<'_>) -> Result<Exit, CliError> {
    let LockRequest { name, options, ttl, wait, or_skip, command } = request;
    let interruptible = Interruptible::new();
    let lock = match acquire(client, options, ttl, wait, &interruptible.cancel) {
        Err(Error::NotAcquired { .. }) if or_skip => return Ok(Exit::Success),
        acquired => acquired.map_err(|error| acquire_error(client, error, name, wait))?,
    };
    let name = String::from_utf8_lossy(name);
    let lost = |reason: String| CliError::LockLost(format!("lost {name}: {reason}"));
    let exit = if command.is_empty() {
        hold(output, &lock, &interruptible.cancel)?;
        Ok(Exit::Success)
    } else {
        let token = lock.token().to_string();
        let variables = [("APEXKV_LOCK_TOKEN", token.as_ref()), ("APEXKV_LOCK_KEY", OsStr::from_bytes(lock.key()))];
        let job = Job {
            command,
            variables: &variables,
            lease: Some(&lock.monitor()),
            whole_group: true,
            cancel: &interruptible.cancel,
        };
        let ended = job.run(|| {})?;
        let cause = match lock.check() {
            Ok(()) => "its lease was not renewed for half of --ttl".to_owned(),
            Err(error) => error.to_string(),
        };
        if ended.was_stopped {
            Err(lost(format!("{cause}; the command was stopped, and ended with code {}", ended.code)))
        } else {
            Ok(Exit::Command(ended.code))
        }
    };
    let released = match lock.check() {
        Ok(()) => lock.release(),
        Err(error) => {
            // The key is gone or about to expire. A release would only wait for a cluster that may be out of reach.
            std::mem::forget(lock);
            Err(error)
        }
    };
    let exit = exit?;
    match released {
        Ok(()) => Ok(exit),
        Err(error @ Error::LeaseLost { .. }) if command.is_empty() => Err(lost(error.to_string())),
        Err(error @ Error::LeaseLost { .. }) => {
            Err(lost(format!("{error}; the command had ended with code {}", exit.code())))
        }
        Err(error) => {
            warn(&format!("{name} stays locked until its TTL ends: {error}"));
            Ok(exit)
        }
    }
}

/// Explains why the wait for the lock `name` failed.
fn acquire_error(client: &mut Client, error: Error, name: &[u8], wait: Option<Duration>) -> CliError {
    let mut holder = || other_client(client, name);
    let name = String::from_utf8_lossy(name);
    match error {
        Error::NotAcquired { .. } if wait == Some(Duration::ZERO) => {
            CliError::NotAcquired(format!("{name} is held by {}", holder()))
        }
        Error::NotAcquired { .. } if let Some(wait) = wait => {
            let wait = humantime::format_duration(wait);
            CliError::NotAcquired(format!(
                "{name} is still held by {} after {wait}; raise --wait, or use --wait forever",
                holder()
            ))
        }
        // Nothing has run, so the exit code must not be that of a lost lock.
        Error::LeaseLost { .. } => CliError::Unavailable(format!("gave up waiting for {name}: {error}")),
        _ => error.into(),
    }
}

/// Waits for the lock. A waiter that loses its lease, as in an outage, takes a new one and joins the queue again.
fn acquire(
    client: &Client,
    options: LockOptions,
    ttl: Duration,
    wait: Option<Duration>,
    cancel: &Cancel,
) -> Result<Lock, Error> {
    let began = Instant::now();
    let options = options.cancel(cancel);
    let left = || wait.map_or(Duration::MAX, |wait| wait.saturating_sub(began.elapsed()));
    let mut has_queued = false;
    loop {
        match client.lease(ttl).and_then(|lease| lease.acquire(&options.clone().timeout(left()))) {
            Err(_) if cancel.is_cancelled() => return Err(Error::Cancelled),
            Err(error @ Error::LeaseLost { .. }) if !left().is_zero() => {
                warn(&format!("joining the queue again: {error}"));
                has_queued = true;
            }
            Err(Error::Unavailable { .. } | Error::Unknown { .. }) if has_queued && !left().is_zero() => {}
            result => return result,
        }
    }
}

/// Prints the lock, and returns after an interrupt or when the lock is lost.
fn hold(output: &mut Output, lock: &Lock, cancel: &Cancel) -> Result<(), CliError> {
    if output.is_json() {
        output.object(holder(lock.key(), lock.token()))?;
    } else {
        output.line(&format!("{}\t{}", escape(lock.key()), lock.token()))?;
    }
    output.flush()?;
    let monitor = lock.monitor();
    while !cancel.is_cancelled() {
        if monitor.wait_lost(TICK).is_some() {
            break;
        }
    }
    Ok(())
}
