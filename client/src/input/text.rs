//! Text from files and environment variables: encodings, stray quotes and whitespace, and likely typos.

use std::ffi::OsString;

/// Strips surrounding whitespace and byte order marks.
pub(super) fn trim(text: &str) -> &str {
    text.trim_matches(|ch: char| ch.is_whitespace() || ch == '\u{feff}')
}

/// Like [`trim`], but also strips surrounding quotes, which `docker run --env-file` keeps.
pub(super) fn unquote(text: &str) -> &str {
    let text = trim(text);
    let inside = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote).filter(|inside| !inside.contains(quote));
    inside('"').or_else(|| inside('\'')).unwrap_or(text)
}

/// Decodes a file in UTF-8, or in UTF-16 with a byte order mark as PowerShell writes it. Removes the byte order mark.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    let utf16 = |bytes: &[u8], low: usize| {
        let units: Vec<u16> =
            bytes.as_chunks::<2>().0.iter().map(|pair| u16::from(pair[low]) | u16::from(pair[1 - low]) << 8).collect();
        String::from_utf16(&units).map_err(|_| "it begins like UTF-16, but is not: save it as UTF-8".to_owned())
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, 0),
        [0xfe, 0xff, rest @ ..] => utf16(rest, 1),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => std::str::from_utf8(rest).map(str::to_owned).map_err(|error| {
            let line = rest[..error.valid_up_to()].iter().filter(|byte| **byte == b'\n').count() + 1;
            format!("line {line} is not UTF-8: save it as UTF-8")
        }),
    }
}

/// Returns an environment variable without surrounding whitespace and quotes; `None` if it is unset or nothing is left.
pub fn variable(name: &std::ffi::OsStr) -> Option<OsString> {
    let value = std::env::var_os(name)?;
    let clean = match value.to_str() {
        Some(text) => unquote(text).into(),
        None => value,
    };
    if clean.is_empty() { None } else { Some(clean) }
}

/// Returns a warning for each environment variable that is not in `known` but resembles a name that is.
pub fn misspelt_variables(known: &[&str]) -> Vec<String> {
    let given = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let warning = |name: String| {
        let candidate = closest_name(&name, known)?;
        Some(format!("there is no setting {} in the environment; did you mean {candidate}?", name.escape_default()))
    };
    given.filter_map(warning).collect()
}

/// Returns the known name that differs from `name` by at most two adjacent characters, ignoring case and a byte order
/// mark.
fn closest_name<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let plain = trim(name).to_ascii_uppercase();
    if known.contains(&name) || !plain.starts_with("APEXKV_") {
        return None;
    }
    let is_near = |candidate: &&&str| {
        let alike = |(one, other): &(u8, u8)| one == other;
        let common_prefix = plain.bytes().zip(candidate.bytes()).take_while(alike).count();
        let common_suffix = plain.bytes().rev().zip(candidate.bytes().rev()).take_while(alike).count();
        common_prefix + common_suffix + 2 >= plain.len().max(candidate.len())
    };
    known.iter().find(|candidate| **candidate == plain).or_else(|| known.iter().find(is_near)).copied()
}

/// Returns a warning if a duration uses the unit `M`, which means months, not minutes.
pub fn duration_warning(text: &str) -> Option<String> {
    let has_months = text.split(|ch: char| !ch.is_alphabetic()).any(|unit| unit == "M");
    let minutes = text.replace('M', "m");
    let months = text.replace('M', "months");
    has_months.then(|| {
        format!("the M in {text} means months: write {minutes} for minutes, or {months} to avoid this warning")
    })
}

#[cfg(test)]
mod tests;
