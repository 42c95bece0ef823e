//! Times as people type them. Whatever could mean two moments is refused.

use apexkv_client::input;
use jiff::Timestamp;
use jiff::civil::{Date, Time};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::{AmbiguousOffset, TimeZone};

const FORMS: &str = "write '2026-12-26 14:05', '2026-12-26T14:05:30+01:00', 14:05, 'yesterday 14:05' or '10m ago'";

/// A moment, and how it was given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TypedTime {
    pub(super) unix_ms: u64,
    /// Whether it means the same on every machine and on every day.
    pub(super) is_absolute: bool,
}

/// A value of `--until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Until {
    Revision(u64),
    /// In milliseconds since 1970.
    Time(u64),
}

pub(super) fn until(text: &str) -> Result<Until, String> {
    match text.trim().parse() {
        Ok(revision) => Ok(Until::Revision(revision)),
        Err(_) => Ok(Until::Time(time(text)?.unix_ms)),
    }
}

pub(super) fn time(text: &str) -> Result<TypedTime, String> {
    parse(text, Timestamp::now(), &local_zone())
}

fn local_zone() -> TimeZone {
    TimeZone::try_system().unwrap_or(TimeZone::UTC)
}

/// Shows a time in the local zone, in a form that [`time`] reads.
pub(super) fn show(unix_ms: u64) -> String {
    timestamp(unix_ms).to_zoned_datetime(local_zone()).strftime("%F %T%.f %:z").to_string()
}

/// Shows a time as RFC 3339 does.
pub(super) fn show_utc(unix_ms: u64) -> String {
    timestamp(unix_ms).to_string()
}

fn timestamp(unix_ms: u64) -> Timestamp {
    Timestamp::from_millisecond(unix_ms as i64).unwrap_or(Timestamp::MAX)
}

fn typed(moment: Timestamp, is_absolute: bool) -> Result<TypedTime, String> {
    let unix_ms = u64::try_from(moment.as_millisecond()).map_err(|_| "that is before 1970")?;
    Ok(TypedTime { unix_ms, is_absolute })
}

fn parse(text: &str, now: Timestamp, local: &TimeZone) -> Result<TypedTime, String> {
    let text = text.trim();
    if text.eq_ignore_ascii_case("now") {
        return typed(now, false);
    }
    if let Some(age) = text.strip_suffix("ago") {
        let age = input::duration(age.trim()).map_err(|error| format!("{error}; {FORMS}"))?;
        return typed(now.checked_sub(age).map_err(|_| "that is before 1970")?, false);
    }
    if let Some(seconds) = text.strip_prefix('@') {
        let moment = seconds.parse().ok().and_then(|seconds| Timestamp::from_second(seconds).ok());
        return typed(moment.ok_or("after @ come the whole seconds since 1970")?, true);
    }
    let Some(colon) = text.find(':') else { return Err(format!("it has no time of day; {FORMS}")) };
    let (day, rest) = text.split_at(text[..colon].trim_end_matches(|ch: char| ch.is_ascii_digit()).len());
    let (clock, zone) = rest.split_at(rest.find(|ch: char| !"0123456789:.,".contains(ch)).unwrap_or(rest.len()));
    let padding = if clock.find(':') == Some(1) { "0" } else { "" };
    let clock: Time = format!("{padding}{clock}").parse().map_err(|_| format!("{clock} is no time of day; {FORMS}"))?;
    let named_zone = parse_zone(zone.trim())?;
    let zone = named_zone.as_ref().unwrap_or(local);
    let today = zone.to_datetime(now).date();
    let day = day.trim_end().trim_end_matches(['T', 't', ',', '_']).to_lowercase();
    let date = match day.as_str() {
        "" | "today" => today,
        "yesterday" => today.yesterday().unwrap_or(today),
        _ => {
            day.replace('/', "-").parse::<Date>().map_err(|_| format!("{day} is no date as YEAR-MONTH-DAY; {FORMS}"))?
        }
    };
    let moment = zone.to_ambiguous_timestamp(date.to_datetime(clock));
    match moment.offset() {
        AmbiguousOffset::Unambiguous { .. } => {}
        AmbiguousOffset::Fold { before, after } => {
            return Err(format!(
                "that time came twice, as clocks were set back; add {before} for the first, or {after}"
            ));
        }
        AmbiguousOffset::Gap { .. } => return Err("that time was skipped, as clocks were set forward".to_owned()),
    }
    let moment = moment.unambiguous().map_err(|error| error.to_string())?;
    if day.is_empty() && moment > now {
        return Err(format!("{clock} is still to come today; add the date, or 'yesterday'"));
    }
    typed(moment, named_zone.is_some() && day.starts_with(|ch: char| ch.is_ascii_digit()))
}

/// Abbreviations are refused, since many stand for several zones, or are used in the wrong season.
fn parse_zone(text: &str) -> Result<Option<TimeZone>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    if ["Z", "UTC", "GMT"].iter().any(|name| text.eq_ignore_ascii_case(name)) {
        return Ok(Some(TimeZone::UTC));
    }
    let is_unambiguous = text.starts_with(['+', '-']) || text.contains('/');
    match DateTimeParser::new().parse_time_zone(text) {
        Ok(zone) if is_unambiguous => Ok(Some(zone)),
        _ => Err(format!("{text} is ambiguous or unknown as a zone; use 24 hours, and UTC, +01:00 or Europe/Berlin")),
    }
}

#[cfg(test)]
mod tests;
