//! Finds out whether the cluster supports watches and leases, by trying them.

use super::watched;
use crate::load::session::{LoadSession, client};
use apexkv_client::Error;
use apexkv_client::protocol::Status;
use std::time::Duration;

/// Timeout of each request.
const TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(50);
const TOO_OLD: &str = "the server is too old";

/// What the cluster supports. An error is the reason why it does not.
pub(super) struct Features {
    /// A revision before the first write to the watched keys.
    pub(super) revision: u64,
    pub(super) watches: Result<(), &'static str>,
    /// Leases and sessions, which come with the same feature level.
    pub(super) leases: Result<(), &'static str>,
}

/// Tries until the cluster responds. Returns the last error if the session ends first.
pub(super) fn probe(session: &LoadSession) -> Result<Features, Error> {
    loop {
        match probe_once(session) {
            Err(_) if session.is_writing() => std::thread::sleep(RETRY_PAUSE),
            result => return result,
        }
    }
}

fn probe_once(session: &LoadSession) -> Result<Features, Error> {
    let settings = &session.settings;
    let mut client = client(&settings.endpoints, TIMEOUT).build()?;
    // The write comes first, because it waits for a new cluster to raise its feature level.
    let revision = client.set(&watched::neighbour(settings), b"")?;
    let leases = support(client.grant_lease(Duration::from_secs(1)))?;
    // The library looks for a node that has watches, and would keep waiting for one that is down.
    let watches = if leases == Err(TOO_OLD) { leases } else { support(client.snapshot(&watched::prefix(settings)))? };
    Ok(Features { revision, watches, leases })
}

/// Tells a missing feature from a failure that another attempt may not have.
fn support<T>(tried: Result<T, Error>) -> Result<Result<(), &'static str>, Error> {
    match tried {
        Ok(_) => Ok(Ok(())),
        Err(Error::Refused { status: Status::BadRequest, .. }) => Ok(Err(TOO_OLD)),
        Err(Error::Refused { status: Status::Denied, .. }) => Ok(Err("the user lacks the permission")),
        // The protocol has no status for a feature level that is too low, so only the server's text tells.
        Err(Error::Refused { message, .. }) if message.contains("upgrade") => {
            Ok(Err("the cluster is at feature level 1"))
        }
        Err(error) => Err(error),
    }
}
