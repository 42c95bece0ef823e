//! Parsers for flag values that have a unit. Each error gives an example of a valid value.

use apexkv_client::protocol::coordination::LEASE_TTL_MIN;
use apexkv_client::{LeaseId, input};
use std::time::Duration;

/// Parses `host:port`. Accepts the empty entry that follows a trailing comma.
pub(crate) fn endpoint(text: &str) -> Result<String, String> {
    let endpoint = input::address(text)?;
    if !endpoint.is_empty() {
        apexkv_client::check_endpoint(&endpoint)?;
    }
    Ok(endpoint)
}

/// A duration above zero, with its unit.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let duration =
        input::duration(text).map_err(|error| format!("{error}; give a number and a unit, for example 250ms or 5s"))?;
    if duration.is_zero() { Err("it must be longer than zero, for example 250ms".to_owned()) } else { Ok(duration) }
}

/// A duration that may be zero, with its unit.
pub(crate) fn duration_or_zero(text: &str) -> Result<Duration, String> {
    if text.trim() == "0" || text.trim() == "0s" { Ok(Duration::ZERO) } else { duration(text) }
}

/// A TTL as the command line reads and prints it; `None` means no expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ttl(pub(crate) Option<Duration>);

/// A duration above zero, or `never`.
pub(crate) fn ttl(text: &str) -> Result<Ttl, String> {
    if text.trim().eq_ignore_ascii_case("never") { Ok(Ttl(None)) } else { duration(text).map(|ttl| Ttl(Some(ttl))) }
}

impl std::fmt::Display for Ttl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Some(ttl) => write!(f, "{}s", ttl.as_millis() as f64 / 1000.0),
            None => f.write_str("never"),
        }
    }
}

/// The TTL of a lease.
pub(crate) fn lease_ttl(text: &str) -> Result<Duration, String> {
    let ttl = duration(text)?;
    if ttl.as_millis() < LEASE_TTL_MIN.into() {
        Err(format!("it must be at least {LEASE_TTL_MIN}ms, for example 10s"))
    } else {
        Ok(ttl)
    }
}

/// The id of a lease, in hexadecimal.
pub(crate) fn lease_id(text: &str) -> Result<LeaseId, String> {
    let id = u64::from_str_radix(text.trim(), 16).ok().and_then(LeaseId::new);
    id.ok_or_else(|| "give the hexadecimal id that `lease grant` printed".to_owned())
}

/// How long to wait for a lock; `None` means without limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Wait(pub(crate) Option<Duration>);

/// A duration that may be zero, or `forever`.
pub(crate) fn wait(text: &str) -> Result<Wait, String> {
    if text.trim().eq_ignore_ascii_case("forever") {
        return Ok(Wait(None));
    }
    duration_or_zero(text).map(|wait| Wait(Some(wait))).map_err(|reason| format!("{reason}, or 0, or forever"))
}

/// A size in bytes, plain or with a unit.
pub(crate) fn size(text: &str) -> Result<u64, String> {
    input::decimal_size(text).map_err(|error| format!("{error}; give bytes, or a number and a unit, for example 4KiB"))
}

/// A number per second, plain or with k (a thousand) or M (a million).
pub(crate) fn rate(text: &str) -> Result<f64, String> {
    let text = text.trim();
    let (digits, unit) = match text.char_indices().last() {
        Some((end, 'k' | 'K')) => (&text[..end], 1e3),
        Some((end, 'M')) => (&text[..end], 1e6),
        _ => (text, 1.0),
    };
    match digits.parse::<f64>().map(|number| number * unit) {
        Ok(rate) if (0.001..=1e9).contains(&rate) => Ok(rate),
        _ => Err("give a number per second from 0.001 to 1000M, for example 500 or 10k".to_owned()),
    }
}

#[cfg(test)]
mod tests;
