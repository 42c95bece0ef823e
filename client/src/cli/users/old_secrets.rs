//! Asks all members who still logs in with the older one of a user's two secrets.

use crate::cli::output::warn;
use crate::cli::status::fetch_statuses;
use apexkv_client::user::{OldSecretReport, OldSecretUse};
use apexkv_client::{Client, Error};
use serde_json::{Value, json};
use std::sync::mpsc;
use std::time::Duration;

/// How long a change of a user waits for what its warnings need.
pub(super) const WARNING_TIME: Duration = Duration::from_secs(1);

/// The answers of the members, by their client addresses.
pub(super) struct Survey(Vec<(String, Result<OldSecretReport, Error>)>);

impl Survey {
    pub(super) fn take(client: &Client) -> Survey {
        let ask = |(endpoint, status): (String, Result<Value, Error>)| {
            let report = status.and_then(|_| client.old_secrets(&endpoint));
            (endpoint, report)
        };
        Survey(fetch_statuses(client).into_iter().map(ask).collect())
    }

    /// Returns `None` unless all members have answered or failed within `limit`.
    pub(super) fn take_within(client: &Client, limit: Duration) -> Option<Survey> {
        let impatient = client.settings().timeout(limit / 3).build().ok()?;
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || sender.send(Survey::take(&impatient)));
        receiver.recv_timeout(limit).ok()
    }

    /// Returns the members that do not know the request, because they run a release before 0.6.0.
    pub(super) fn old_members(&self) -> Vec<&str> {
        let is_old = |report: &Result<_, Error>| matches!(report, Err(Error::Refused { .. }));
        self.0.iter().filter(|(_, report)| is_old(report)).map(|(endpoint, _)| &**endpoint).collect()
    }

    /// Says for each member how the old secret of `user` is used there.
    pub(super) fn describe(&self, user: &str) -> String {
        let describe = |(endpoint, report): &(String, Result<OldSecretReport, Error>)| match report {
            Err(_) => format!("{endpoint}: unknown, because the node does not answer or is older than 0.6.0"),
            Ok(report) => match report.users.get(user) {
                None => format!("{endpoint}: not used since the node started, {} ago", seconds(report.uptime)),
                Some(OldSecretUse { connections: 0, idle, address, .. }) => {
                    format!("{endpoint}: last used {} ago, from {address}", seconds(*idle))
                }
                Some(OldSecretUse { connections, address, .. }) => {
                    format!("{endpoint}: in use by {connections} connections, the last from {address}")
                }
            },
        };
        self.0.iter().map(describe).collect::<Vec<_>>().join("; ")
    }

    pub(super) fn json(&self, user: &str) -> Value {
        let object = |(endpoint, report): &(String, Result<OldSecretReport, Error>)| {
            let Ok(report) = report else { return json!({ "endpoint": endpoint, "known": false }) };
            let usage = report.users.get(user);
            json!({
                "endpoint": endpoint,
                "known": true,
                "known_for_seconds": report.uptime.as_secs(),
                "connections": usage.map_or(0, |usage| usage.connections),
                "idle_seconds": usage.map(|usage| usage.idle.as_secs()),
                "address": usage.map(|usage| &usage.address),
            })
        };
        self.0.iter().map(object).collect()
    }

    /// Warns unless all members say that nobody has used the old secret of `user`.
    pub(super) fn warn_of_use(&self, user: &str) {
        let is_unused = |report: &OldSecretReport| !report.users.contains_key(user);
        if !self.0.iter().all(|(_, report)| report.as_ref().is_ok_and(is_unused)) {
            warn(&format!("the old secret of {user} stops working. {}", self.describe(user)));
        }
    }
}

fn seconds(time: Duration) -> humantime::FormattedDuration {
    humantime::format_duration(Duration::from_secs(time.as_secs()))
}
