//! The commands `lease` and `register`, which tie keys to the lifetime of a process.

use super::args::{LeaseCommand, RegisterArguments, bytes};
use super::exit::{CliError, Exit};
use super::job::Job;
use super::json;
use super::output::{Output, warn};
use super::signals::Interruptible;
use super::values::Ttl;
use apexkv_client::text::escape;
use apexkv_client::{Client, Registration};
use serde_json::json;
use std::thread;
use std::time::Duration;

/// How often a registration without a COMMAND is checked.
const TICK: Duration = Duration::from_millis(50);

pub(crate) fn run(client: &mut Client, output: &mut Output, command: &LeaseCommand) -> Result<Exit, CliError> {
    let (id, ttl) = match *command {
        LeaseCommand::Grant { ttl } => (client.grant_lease(ttl)?, Some(ttl)),
        LeaseCommand::Renew { id } => (id, Some(client.renew_lease(id)?)),
        LeaseCommand::Revoke { id } => {
            client.revoke_lease(id)?;
            (id, None)
        }
    };
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("lease".to_owned(), json!(id.to_string()));
        if ttl.is_some() {
            json::put_ttl(&mut object, ttl);
        }
        output.object(object)?;
        return Ok(Exit::Success);
    }
    match command {
        LeaseCommand::Grant { .. } => output.line(&id.to_string())?,
        LeaseCommand::Renew { .. } => output.line(&Ttl(ttl).to_string())?,
        LeaseCommand::Revoke { .. } => {}
    }
    Ok(Exit::Success)
}

pub(crate) fn register(client: &Client, output: &mut Output, arguments: &RegisterArguments) -> Result<Exit, CliError> {
    let RegisterArguments { key, value, ttl, command } = arguments;
    let interruptible = Interruptible::new();
    let registration = client.register(bytes(key), bytes(value), *ttl)?;
    let mut reporter = Reporter {
        registration: &registration,
        key: escape(bytes(key)).to_string(),
        is_registered: true,
        has_failed: false,
    };
    let exit = if command.is_empty() {
        if output.is_json() {
            let mut object = json::object(true, "OK");
            json::put_bytes(&mut object, "key", bytes(key));
            output.object(object)?;
        } else {
            output.line(&format!("registered {}", reporter.key))?;
        }
        output.flush()?;
        while !interruptible.cancel.is_cancelled() {
            registration.check()?;
            reporter.report();
            thread::sleep(TICK);
        }
        Exit::Success
    } else {
        // A service that is missing from the registry does no harm, so it keeps running.
        let job = Job { command, variables: &[], lease: None, whole_group: true, cancel: &interruptible.cancel };
        let ended = job.run(|| reporter.report())?;
        Exit::Command(ended.code)
    };
    if let Err(error) = registration.deregister() {
        warn(&format!("the key stays until its TTL ends: {error}"));
    }
    Ok(exit)
}

/// Warns when a registration lapses, and when it is back.
struct Reporter<'a> {
    registration: &'a Registration,
    key: String,
    is_registered: bool,
    has_failed: bool,
}

impl Reporter<'_> {
    fn report(&mut self) {
        if self.has_failed {
            return;
        }
        let key = &self.key;
        if let Err(error) = self.registration.check() {
            self.has_failed = true;
            warn(&format!("{key} is no longer registered: {error}"));
            return;
        }
        let is_registered = self.registration.is_registered();
        if is_registered != self.is_registered {
            self.is_registered = is_registered;
            let state = if is_registered { "is registered again" } else { "is not registered now; still trying" };
            warn(&format!("{key} {state}"));
        }
    }
}
