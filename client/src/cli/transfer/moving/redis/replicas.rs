//! Finds and dials the replicas of a Redis.

use super::link::Link;
use crate::cli::transfer::moving::side::Side;
use crate::cli::transfer::redis::info::Info;
use crate::cli::transfer::source::Source;
use crate::cli::transfer::stop::Stop;

/// A replica acknowledges every second. After a partition, its primary still lists it for a minute.
const LAG_SECONDS_MAX: u64 = 3;

/// Returns the addresses that a primary lists. Tools that read the replication stream have no port, and are left out.
pub(super) fn listed(info: &Info) -> Vec<String> {
    addresses(info.lines())
}

/// Like [`listed`], without the replicas that still wait for their first copy.
pub(super) fn online(info: &Info) -> Vec<String> {
    addresses(info.lines().filter(|line| line.contains("state=online")))
}

/// Like [`listed`], for the replicas that have stopped acknowledging.
pub(super) fn silent(info: &Info) -> Vec<String> {
    let lag = |line: &str| line.split(',').find_map(|field| field.strip_prefix("lag=")?.parse().ok());
    addresses(info.lines().filter(|line| lag(line) > Some(LAG_SECONDS_MAX)))
}

fn addresses<'a>(lines: impl Iterator<Item = &'a str>) -> Vec<String> {
    let address = |line: &str| {
        let (_, fields) = line.strip_prefix("slave")?.split_once(':')?;
        let field = |name| fields.split(',').find_map(|field| field.strip_prefix(name));
        let host = field("ip=")?;
        let port = field("port=").filter(|port| *port != "0")?;
        Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
    };
    lines.filter_map(address).collect()
}

/// Connects with the primary's login and TLS settings. Also returns the section `replication` of INFO.
pub(super) fn dial(primary: &Side, address: &str) -> Result<(Link, Info), Stop> {
    let server = Source { address: address.to_owned(), is_optional: true, ..primary.locate()? };
    let mut link = Link::open(&Side::other(server))?;
    let info = link.info("replication")?;
    Ok((link, info))
}
