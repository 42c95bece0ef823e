//! Numbers as text: integers, doubles and timeouts as Redis accepts them, and exact decimals for INCRBYFLOAT.

use crate::service::fault::Fault;
use crate::storage::files::reserved::DATABASE_COUNT;
use std::time::Duration;

pub(crate) const NOT_AN_INTEGER: &str = "value is not an integer or out of range";
/// The decimal places of INCRBYFLOAT.
const DECIMALS: i32 = 17;

/// Parses an integer in canonical form: no plus sign, spaces or leading zeros.
pub(crate) fn parse_integer(digits: &[u8]) -> Option<i64> {
    let (sign, digits) = match digits {
        [b'0'] | [b'1'..=b'9', ..] => (1, digits),
        [b'-', b'1'..=b'9', ..] => (-1, &digits[1..]),
        _ => return None,
    };
    let mut number: i64 = 0;
    for digit in digits {
        let digit = i64::from(char::from(*digit).to_digit(10)?);
        number = number.checked_mul(10)?.checked_add(sign * digit)?;
    }
    Some(number)
}

pub(crate) fn integer(digits: &[u8]) -> Result<i64, Fault> {
    parse_integer(digits).ok_or_else(|| NOT_AN_INTEGER.into())
}

/// Parses a count of at least `minimum`. Anything else, even text that is no integer, gets this error.
pub(crate) fn at_least(digits: &[u8], minimum: u64, error: &'static str) -> Result<u64, Fault> {
    let count = parse_integer(digits).and_then(|count| u64::try_from(count).ok());
    count.filter(|count| *count >= minimum).ok_or_else(|| error.into())
}

/// Parses the optional count of a pop.
pub(super) fn pop_count(digits: Option<&[u8]>) -> Result<Option<u64>, Fault> {
    digits.map(|digits| at_least(digits, 0, "value is out of range, must be positive")).transpose()
}

/// Parses the number of a database.
pub(crate) fn database(digits: &[u8]) -> Result<u8, Fault> {
    let out_of_range = "value is out of range, value must between -2147483648 and 2147483647";
    let number = i32::try_from(integer(digits)?).map_err(|_| out_of_range)?;
    match u8::try_from(number) {
        Ok(number) if number < DATABASE_COUNT => Ok(number),
        _ => Err("DB index is out of range".into()),
    }
}

/// Parses what C's `strtod` accepts after its leading spaces, except NaN. Also returns whether the number is in range,
/// and so has not been rounded to zero or infinity.
fn c_double(text: &[u8]) -> Option<(f64, bool)> {
    let text = std::str::from_utf8(text).ok()?;
    let unsigned = text.trim_prefix(['+', '-']);
    let (number, digits) = match unsigned.strip_prefix("0x").or_else(|| unsigned.strip_prefix("0X")) {
        Some(hex) => {
            let (digits, exponent) = hex.split_once(['p', 'P']).unwrap_or((hex, "0"));
            let magnitude = hexadecimal(digits, exponent.parse().ok()?)?;
            (if text.starts_with('-') { -magnitude } else { magnitude }, digits)
        }
        None => (text.parse().ok()?, unsigned.split(['e', 'E']).next()?),
    };
    if number.is_nan() {
        return None;
    }
    let is_exact = || unsigned.starts_with(['i', 'I']) || digits.bytes().all(|digit| matches!(digit, b'0' | b'.'));
    let is_in_range = (number.is_finite() && number != 0.0) || is_exact();
    Some((number, is_in_range))
}

/// Returns hexadecimal digits, which may have a point, times a power of two.
fn hexadecimal(digits: &str, exponent: i32) -> Option<f64> {
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let mut number = 0.0;
    for digit in whole.chars().chain(fraction.chars()) {
        number = number * 16.0 + f64::from(digit.to_digit(16)?);
    }
    // Two factors, because the power alone may be out of range.
    let exponent = (i64::from(exponent) - 4 * fraction.len() as i64).clamp(-2_046, 2_046) as i32;
    Some(number * 2_f64.powi(exponent / 2) * 2_f64.powi(exponent - exponent / 2))
}

/// Parses a score or a weight. Infinity is valid, but a finite number beyond the range of a double is not.
pub(super) fn parse_double(text: &[u8]) -> Option<f64> {
    let (number, is_in_range) = c_double(text)?;
    is_in_range.then_some(number)
}

/// Parses a bound of a score range. Redis also accepts leading spaces, numbers out of range, and nothing at all for 0.
pub(super) fn parse_lenient_double(text: &[u8]) -> Option<f64> {
    if text.is_empty() { Some(0.0) } else { c_double(text.trim_ascii_start()).map(|(number, _)| number) }
}

/// Parses the timeout of a blocking command, and rounds it up to milliseconds. `None` means for ever.
pub(crate) fn timeout_seconds(text: &[u8]) -> Result<Option<Duration>, Fault> {
    let (seconds, _) = c_double(text).ok_or("timeout is not a float or out of range")?;
    let milliseconds = (seconds * 1000.0).ceil();
    if milliseconds >= i64::MAX as f64 {
        return Err("timeout is out of range".into());
    }
    if milliseconds < 0.0 {
        return Err("timeout is negative".into());
    }
    Ok((milliseconds > 0.0).then(|| Duration::from_millis(milliseconds as u64)))
}

/// Returns the integer that has the text of a double, if there is one.
pub(crate) fn whole_number(number: f64) -> Option<i64> {
    let whole = number as i64;
    ((whole as f64).to_bits() == number.to_bits() && whole.unsigned_abs() <= 1 << 62).then_some(whole)
}

/// Formats a double with the fewest digits that identify it. It has an exponent where Redis 7.2 writes one.
pub(crate) fn double_text(number: f64) -> String {
    if !number.is_finite() || number == 0.0 {
        return number.to_string().to_lowercase();
    }
    if let Some(whole) = whole_number(number) {
        return whole.to_string();
    }
    let scientific = format!("{number:e}");
    let (digits, exponent) = scientific.split_once('e').expect("the format has an exponent");
    let exponent: i32 = exponent.parse().expect("it is a number");
    // The power of ten of the last digit.
    let last_place = exponent + 1 - digits.bytes().filter(u8::is_ascii_digit).count() as i32;
    if (-6..=7).contains(&last_place) || exponent.abs() < 4 {
        number.to_string()
    } else {
        format!("{digits}e{exponent:+}")
    }
}

/// Formats a number like C's `%g` with a precision from 1 to 17, except that NaN has no sign.
pub(super) fn significant_digits(number: f64, precision: usize) -> String {
    if !number.is_finite() {
        return number.to_string().to_lowercase();
    }
    if number != 0.0 && number == number.trunc() && number.abs() < 10_u64.pow(precision as u32) as f64 {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:.*e}", precision - 1);
    let (digits, exponent) = scientific.split_once('e').expect("the format has an exponent");
    let exponent: i32 = exponent.parse().expect("it is a number");
    if (-4..precision as i32).contains(&exponent) {
        let decimals = (precision as i32 - 1 - exponent) as usize;
        return without_trailing_zeros(&format!("{number:.decimals$}")).to_owned();
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{}e{sign}{:02}", without_trailing_zeros(digits), exponent.abs())
}

/// Removes the zeros at the end of a fraction, and the point if nothing else follows it.
fn without_trailing_zeros(text: &str) -> &str {
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }
}

pub(super) const INFINITE: &str = "increment would produce NaN or Infinity";
pub(super) const NO_FLOAT: &str = "value is not a valid float";

/// Why [`decimal`] refuses a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DecimalError {
    NoFloat,
    /// It is infinity, or too large.
    Infinite,
}

impl From<DecimalError> for Fault {
    fn from(error: DecimalError) -> Fault {
        match error {
            DecimalError::NoFloat => NO_FLOAT.into(),
            DecimalError::Infinite => INFINITE.into(),
        }
    }
}

/// Parses a decimal number into units of 10^-17, so that sums are exact: 0.1 + 0.2 = 0.3.
pub(super) fn decimal(text: &[u8]) -> Result<i128, DecimalError> {
    use DecimalError::{Infinite, NoFloat};
    let (negative, rest) = match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        rest => (false, rest),
    };
    if rest.eq_ignore_ascii_case(b"inf") || rest.eq_ignore_ascii_case(b"infinity") {
        return Err(Infinite);
    }
    let (number, exponent) = match rest.iter().position(|byte| matches!(byte, b'e' | b'E')) {
        Some(at) => (&rest[..at], &rest[at + 1..]),
        None => (rest, &b"0"[..]),
    };
    let exponent: i32 = std::str::from_utf8(exponent).ok().and_then(|text| text.parse().ok()).ok_or(NoFloat)?;
    let point = number.iter().position(|byte| *byte == b'.').unwrap_or(number.len());
    let whole = &number[..point];
    let fraction = number.get(point + 1..).unwrap_or_default();
    let mut digits = [whole, fraction].concat();
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return Err(NoFloat);
    }
    // The power of ten to scale by. If it is negative, that many digits are rounded away.
    let zeros = exponent.saturating_add(DECIMALS).saturating_sub(i32::try_from(fraction.len()).unwrap_or(i32::MAX));
    let cut = digits.len().checked_sub(zeros.min(0).unsigned_abs() as usize);
    let rounds_up = cut.and_then(|cut| digits.get(cut)).is_some_and(|digit| *digit >= b'5');
    digits.truncate(cut.unwrap_or(0));
    let mut value: i128 = 0;
    for digit in digits {
        value = value.checked_mul(10).and_then(|value| value.checked_add(i128::from(digit - b'0'))).ok_or(Infinite)?;
    }
    for _ in 0..zeros.max(0) {
        if value == 0 {
            break;
        }
        value = value.checked_mul(10).ok_or(Infinite)?;
    }
    if rounds_up {
        value = value.checked_add(1).ok_or(Infinite)?;
    }
    Ok(if negative { -value } else { value })
}

/// Formats a number without an exponent or trailing zeros.
pub(super) fn digits(number: i128) -> String {
    let unit = 10_u128.pow(DECIMALS as u32);
    let sign = if number < 0 { "-" } else { "" };
    let whole = number.unsigned_abs() / unit;
    let fraction = number.unsigned_abs() % unit;
    without_trailing_zeros(&format!("{sign}{whole}.{fraction:017}")).to_owned()
}

#[cfg(test)]
mod tests;
