//! Durations and sizes. No text makes these parsers panic, and their results leave room for arithmetic.
//!
//! People write a huge value to say "no limit", so such a value is capped and not refused.

use crate::protocol::TXN_LIFE_MAX;
use humantime::DurationError;
use parse_size::UnitSystem;
use std::time::Duration;

/// The longest TTL that a cluster stores, about 146 million years. An `Instant` has room for 1,000 times as much.
const DURATION_MAX: Duration = Duration::from_millis(TXN_LIFE_MAX);
/// 64 PiB. An `i64` has room for 100 times as much, as a percentage needs.
const SIZE_MAX: u64 = 1 << 56;

/// Parses a duration such as `1h 30m`, and caps it at about 146 million years.
pub fn duration(text: &str) -> Result<Duration, String> {
    let parsed = if sum_overflows(text) { Err(DurationError::NumberOverflow) } else { humantime::parse_duration(text) };
    match parsed {
        Ok(duration) => Ok(duration.min(DURATION_MAX)),
        Err(DurationError::NumberOverflow) => Err("the duration is too long or too precise".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// Whether the terms of a duration, such as `1h` and `30m`, add up to more than a `Duration` holds. `humantime` panics
/// on some of these sums, but never on a single term.
fn sum_overflows(mut text: &str) -> bool {
    let mut sum = Duration::ZERO;
    while let Some(unit) = text.find(char::is_alphabetic) {
        let rest = text[unit..].trim_start_matches(char::is_alphabetic);
        let term = match humantime::parse_duration(&text[..text.len() - rest.len()]) {
            Ok(term) => term,
            Err(error) => return error == DurationError::NumberOverflow,
        };
        let Some(next) = sum.checked_add(term) else { return true };
        sum = next;
        text = rest;
    }
    false
}

/// Parses a size in which `1kB` is 1,000 bytes, and caps it at 64 PiB.
pub fn decimal_size(text: &str) -> Result<u64, String> {
    size(text, UnitSystem::Decimal)
}

/// Parses a size in which `1kB` is 1,024 bytes, and caps it at 64 PiB.
pub fn binary_size(text: &str) -> Result<u64, String> {
    size(text, UnitSystem::Binary)
}

fn size(text: &str, units: UnitSystem) -> Result<u64, String> {
    if rounding_overflows(text) {
        return Err("the number has too many digits".to_owned());
    }
    match parse_size::Config::new().with_unit_system(units).parse_size(text) {
        Ok(bytes) => Ok(bytes.min(SIZE_MAX)),
        Err(parse_size::Error::PosOverflow) => Err("the size is too large".to_owned()),
        Err(error) => Err(error.to_string()),
    }
}

/// Whether a size has the digits of `u64::MAX`, and then a digit that rounds them up. `parse_size` panics on these.
fn rounding_overflows(text: &str) -> bool {
    let digits: String = text.chars().take_while(|ch| !ch.is_alphabetic()).filter(char::is_ascii_digit).collect();
    let excess = digits.trim_start_matches('0').strip_prefix(&u64::MAX.to_string());
    excess.is_some_and(|excess| excess.starts_with(['5', '6', '7', '8', '9']))
}

#[cfg(test)]
mod tests;
