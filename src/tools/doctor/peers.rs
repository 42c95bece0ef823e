//! Checks of the other nodes. They are asked only for their protocol versions and the time, which disturbs neither a
//! running node nor a bootstrap.

use super::finding::DoctorFinding;
use crate::config::{ADMIN_PORT_OFFSET, Config};
use crate::error::Error;
use crate::net::sockets::{Timing, WithDeadline, describe_error};
use crate::net::stream::Stream;
use crate::net::tls::Tls;
use crate::peers::exchange::ask_versions;
use crate::peers::wire::handshake::common_version;
use apexkv_client::text::base64;
use apexkv_client::user::read_secret;
use std::io::{Read, Write};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// Timeout for a peer's response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
const RESPONSE_BYTES_MAX: u64 = 1 << 20;
/// With a larger clock skew, the logs of two nodes are hard to compare.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(2);

/// Checks the node `id`. Skipped if this node's own TLS files are unusable, which `node::certificates` reports.
pub(super) fn peer(config: &Config, id: &str) -> Vec<DoctorFinding> {
    let is_tls_usable = tls(config).is_ok_and(|tls| tls.is_none_or(|tls| tls.valid_until().is_ok()));
    if !is_tls_usable {
        return Vec::new();
    }
    let address = config.dial.get(id).map_or(id, String::as_str);
    let stream = match dial(config, id, address) {
        Ok(stream) => stream,
        Err(reason) => {
            // `Stream::dial` has only a text for its error, and a second lookup could outlast the checks' timeout.
            let remedy = if reason.contains("does not resolve") {
                "add the name to DNS or /etc/hosts, or correct --peers"
            } else {
                "start the node there; if it is running, open this port in the firewall"
            };
            return vec![DoctorFinding::warning(format!("{id} is not reachable at {address} ({reason}): {remedy}"))];
        }
    };
    let asked = Instant::now();
    let versions = match ask_versions(&stream, RESPONSE_TIMEOUT) {
        Ok(versions) => versions,
        Err(error) => {
            let reason = if let Error::Protocol(_) = error {
                "another service listens there".to_owned()
            } else {
                describe_error(&error)
            };
            let remedy = "correct the port in --peers, or check whether the node there hangs";
            return vec![DoctorFinding::warning(format!("{id} does not answer as a node ({reason}): {remedy}"))];
        }
    };
    let round_trip = asked.elapsed();
    if let Err(reason) = common_version(versions) {
        return vec![DoctorFinding::bad(format!("{id} cannot talk to this release: {reason}"))];
    }
    let mut findings = vec![rate_round_trip(id, round_trip, config.flags.election_timeout)];
    findings.extend(clock(config, id));
    findings
}

/// The default flags suit round trips up to this.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(500);

fn rate_round_trip(id: &str, round_trip: Duration, election_timeout: Duration) -> DoctorFinding {
    let milliseconds = round_trip.as_secs_f64() * 1e3;
    if round_trip <= ROUND_TRIP_MAX.max(election_timeout / 3) {
        return DoctorFinding::good(format!("{id} answers in {milliseconds:.1} ms"));
    }
    // Suggest a round number with some margin above three round trips.
    let needed = (round_trip.as_millis() * 4).next_multiple_of(50);
    DoctorFinding::warning(format!(
        "{id} answers in {milliseconds:.0} ms, too slowly for --election-timeout {election_timeout:?}: give all nodes \
         --election-timeout {needed}ms"
    ))
}

/// Returns a warning if the clock of the node `id` differs from ours, and `None` if it agrees or cannot be read.
fn clock(config: &Config, id: &str) -> Option<DoctorFinding> {
    let (host, port) = id.rsplit_once(':')?;
    let port = port.parse::<u16>().ok()?.checked_add(ADMIN_PORT_OFFSET)?;
    let (head, _) = get(config, id, &format!("{host}:{port}"), "/livez")?;
    let date = head.lines().find_map(|line| line.strip_prefix("Date: "))?;
    let theirs = httpdate::parse_http_date(date).ok()?;
    let ours = SystemTime::now();
    // The `Date` header has a resolution of one second.
    let (skew, direction) = match ours.duration_since(theirs) {
        Ok(behind) => (behind.saturating_sub(Duration::from_secs(1)), "behind"),
        Err(ahead) => (ahead.duration(), "ahead of"),
    };
    if skew <= CLOCK_SKEW_MAX {
        return None;
    }
    let remedy = "run a time service such as chrony on both, or logs are hard to compare";
    Some(DoctorFinding::warning(format!("the clock of {id} is {} s {direction} this one: {remedy}", skew.as_secs())))
}

fn tls(config: &Config) -> crate::error::Result<Option<Arc<Tls>>> {
    config
        .flags
        .tls_dir
        .as_ref()
        .map(|directory| Tls::open(directory, &config.id, config.tls_mode, &Arc::default()))
        .transpose()
}

/// Connects to a port of the node `id`, with TLS if it is configured.
fn dial(config: &Config, id: &str, address: &str) -> Result<Arc<Stream>, String> {
    let tls = tls(config).map_err(|error| error.to_string())?;
    Stream::dial(address, id, tls.as_ref(), &Timing::default(), |_| Ok(()))
}

/// Sends a GET request to the admin port of the node `id`. Returns the head and the body of the response.
pub(super) fn get(config: &Config, id: &str, address: &str, path: &str) -> Option<(String, String)> {
    let stream = dial(config, id, address).ok()?;
    let mut limited = WithDeadline::new(&*stream, RESPONSE_TIMEOUT);
    // Never send the root secret to another node.
    let secret = match &config.root_secret_file {
        Some(file) if id == config.id => read_secret(file).ok(),
        _ => None,
    };
    let login = secret.map(|secret| format!("Authorization: Basic {}\r\n", base64(&[b"root:", &*secret].concat())));
    write!(limited, "GET {path} HTTP/1.1\r\nHost: localhost\r\n{}\r\n", login.unwrap_or_default()).ok()?;
    let mut response = String::new();
    limited.take(RESPONSE_BYTES_MAX).read_to_string(&mut response).ok()?;
    response.split_once("\r\n\r\n").map(|(head, body)| (head.to_owned(), body.to_owned()))
}

#[cfg(test)]
mod tests;
