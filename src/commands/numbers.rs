//! Numbers as text: integers as Redis accepts them, and exact decimals for INCRBYFLOAT.

use crate::service::fault::Fault;
use crate::storage::files::reserved::DATABASE_COUNT;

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
    let append = |number: i64, digit: &u8| number.checked_mul(10)?.checked_add(sign * i64::from(char::from(*digit).to_digit(10)?));
    digits.iter().try_fold(0, append)
}

pub(crate) fn integer(digits: &[u8]) -> Result<i64, Fault> {
    parse_integer(digits).ok_or_else(|| NOT_AN_INTEGER.into())
}

/// Parses the number of a database.
pub(crate) fn database(digits: &[u8]) -> Result<u8, Fault> {
    let out_of_range = "value is out of range, value must between -2147483648 and 2147483647";
    let number = i32::try_from(integer(digits)?).map_err(|_| out_of_range)?;
    u8::try_from(number).ok().filter(|number| *number < DATABASE_COUNT).ok_or_else(|| "DB index is out of range".into())
}

/// Formats a double as Redis 7.0 does, which is C's `%.17g`.
pub(crate) fn double_text(number: f64) -> String {
    if !number.is_finite() {
        return number.to_string().to_lowercase();
    }
    if number == number.trunc() && number.abs() < 1e17 {
        return format!("{number:.0}");
    }
    let scientific = format!("{number:.16e}");
    let (digits, exponent) = scientific.split_once('e').expect("the format has an exponent");
    let exponent: i32 = exponent.parse().expect("it is a number");
    let short = |text: &str| text.trim_end_matches('0').trim_end_matches('.').to_owned();
    if (-4..17).contains(&exponent) {
        return short(&format!("{number:.*}", (16 - exponent) as usize));
    }
    format!("{}e{}{:02}", short(digits), if exponent < 0 { '-' } else { '+' }, exponent.abs())
}

pub(super) const INFINITE: &str = "increment would produce NaN or Infinity";
const NO_FLOAT: &str = "value is not a valid float";

/// Parses a decimal number into units of 10^-17, so that sums are exact: 0.1 + 0.2 = 0.3.
pub(super) fn decimal(text: &[u8]) -> Result<i128, &'static str> {
    let (negative, rest) = match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        rest => (false, rest),
    };
    if rest.eq_ignore_ascii_case(b"inf") || rest.eq_ignore_ascii_case(b"infinity") {
        return Err(INFINITE);
    }
    let at = rest.iter().position(|byte| matches!(byte, b'e' | b'E'));
    let (number, exponent) = at.map_or((rest, &b"0"[..]), |at| (&rest[..at], &rest[at + 1..]));
    let exponent: i32 = std::str::from_utf8(exponent).ok().and_then(|text| text.parse().ok()).ok_or(NO_FLOAT)?;
    let point = number.iter().position(|byte| *byte == b'.').unwrap_or(number.len());
    let (whole, fraction) = (&number[..point], number.get(point + 1..).unwrap_or_default());
    let mut digits = [whole, fraction].concat();
    if digits.is_empty() || !digits.iter().all(u8::is_ascii_digit) {
        return Err(NO_FLOAT);
    }
    // The power of ten to scale by. If it is negative, that many digits are rounded away.
    let zeros = exponent.saturating_add(DECIMALS).saturating_sub(i32::try_from(fraction.len()).unwrap_or(i32::MAX));
    let cut = digits.len().checked_sub(zeros.min(0).unsigned_abs() as usize);
    let rounds_up = cut.and_then(|cut| digits.get(cut)).is_some_and(|digit| *digit >= b'5');
    digits.truncate(cut.unwrap_or(0));
    let mut value: i128 = 0;
    for digit in digits {
        value = value.checked_mul(10).and_then(|value| value.checked_add(i128::from(digit - b'0'))).ok_or(INFINITE)?;
    }
    for _ in 0..zeros.max(0) {
        if value == 0 {
            break;
        }
        value = value.checked_mul(10).ok_or(INFINITE)?;
    }
    value = value.checked_add(i128::from(rounds_up)).ok_or(INFINITE)?;
    Ok(if negative { -value } else { value })
}

/// Formats a number without an exponent or trailing zeros.
pub(super) fn digits(number: i128) -> String {
    let unit = 10_u128.pow(DECIMALS as u32);
    let (whole, fraction) = (number.unsigned_abs() / unit, number.unsigned_abs() % unit);
    let text = format!("{}{whole}.{fraction:017}", if number < 0 { "-" } else { "" });
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests;
