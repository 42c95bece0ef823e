//! Parses RESP requests: arrays of bulk strings, which borrow the received bytes, and inline commands. Every length is
//! checked before the bytes are awaited or memory is reserved.

use crate::commands::numbers::parse_integer;
use crate::keyspace::args::{Args, Spans};
use crate::protocols::resp::encode::put_request;
use crate::runtime::grants::account::LASTING_SHORTAGE;
use crate::runtime::grants::step;
use crate::runtime::memory::Claim;
use crate::service::limits::{ARGUMENTS_MAX, LINE_BYTES_MAX, REQUEST_BYTES_MAX};
use std::borrow::Cow;
use std::ops::Range;

const UNGRANTED_ARGUMENTS_MAX: usize = 4 << 10;
const EMPTY_ARGUMENT: &str = "$0\r\n\r\n";

/// Whether a connection that begins with this byte speaks the Redis protocol.
pub(crate) fn begins_redis(first: u8) -> bool {
    matches!(first, b'\n' | b'\r' | 0x20..=0x7f)
}

/// The result of parsing the start of the received bytes.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Split<'a> {
    /// A request with at least one argument, and its size.
    Args(Args<'a>, usize),
    /// An empty line or array of this size, to be skipped.
    Nothing(usize),
    /// Incomplete; the size as far as it is known.
    Incomplete(usize),
    /// The rest cannot be parsed.
    Fault(Cow<'static, str>),
}

/// How far an incomplete array has been parsed. Without it, a long array would be parsed from the start for each
/// packet.
#[derive(Debug, Default)]
pub(super) struct ParseProgress {
    /// Where the next argument begins; 0 if nothing has been read.
    at: usize,
    left: usize,
}

/// Splits the request at the start of `bytes`.
pub(super) fn split<'a>(bytes: &'a [u8], progress: &mut ParseProgress, value_bytes_max: usize) -> Split<'a> {
    match bytes.first() {
        None => Split::Incomplete(1),
        Some(b'*') => array(bytes, progress, value_bytes_max).unwrap_or_else(Split::Fault),
        Some(_) => inline(bytes, value_bytes_max).unwrap_or_else(Split::Fault),
    }
}

fn array<'a>(
    bytes: &'a [u8],
    progress: &mut ParseProgress,
    value_bytes_max: usize,
) -> Result<Split<'a>, Cow<'static, str>> {
    let resumed = progress.at > 0;
    if !resumed {
        let Some((count, next)) = line(bytes, 1, "too big mbulk count string")? else {
            return Ok(Split::Incomplete(bytes.len() + 1));
        };
        let count = parse_integer(count).filter(|count| *count <= i32::MAX.into()).ok_or("invalid multibulk length")?;
        if count > ARGUMENTS_MAX as i64 {
            return Err(
                format!("invalid multibulk length: a request has at most {ARGUMENTS_MAX} arguments; split it").into()
            );
        }
        if count <= 0 {
            return Ok(Split::Nothing(next));
        }
        *progress = ParseProgress { at: next, left: count as usize };
    }
    let mut spans = Spans::new();
    if !resumed && progress.left > UNGRANTED_ARGUMENTS_MAX {
        let count = progress.left.min(bytes.len() / EMPTY_ARGUMENT.len());
        // Ignore errors: only a parsed request can be refused in its place. Its next step will fail.
        let _ = step::cover(Claim::Request, count * size_of::<Range<u32>>(), LASTING_SHORTAGE);
        spans.reserve_exact(count);
    }
    // Many arguments may follow: let the buffer double.
    let unknown = || (2 * bytes.len()).min(REQUEST_BYTES_MAX).max(bytes.len() + 1);
    while progress.left > 0 {
        let Some((length, start)) = line(bytes, progress.at + 1, "too big bulk count string")? else {
            return Ok(Split::Incomplete(unknown()));
        };
        if bytes[progress.at] != b'$' {
            return Err(format!("expected '$', got '{}'", char::from(bytes[progress.at])).into());
        }
        let length =
            parse_integer(length).and_then(|length| usize::try_from(length).ok()).ok_or("invalid bulk length")?;
        let end = start.saturating_add(length).saturating_add(2);
        if length > value_bytes_max {
            return Err(too_long(length, value_bytes_max));
        }
        if end > REQUEST_BYTES_MAX {
            return Err(format!("a request has at most {} MiB; split it", REQUEST_BYTES_MAX >> 20).into());
        }
        if end > bytes.len() {
            return Ok(Split::Incomplete(if progress.left == 1 { end } else { end.max(unknown()) }));
        }
        if !resumed {
            spans.push(start as u32..(end - 2) as u32);
        }
        *progress = ParseProgress { at: end, left: progress.left - 1 };
    }
    let end = std::mem::take(progress).at;
    // The request is complete: one more pass finds the arguments of the earlier packets.
    if resumed {
        array(bytes, progress, value_bytes_max)
    } else {
        Ok(Split::Args(Args::new(&bytes[..end], spans), end))
    }
}

fn too_long(length: usize, limit: usize) -> Cow<'static, str> {
    format!("invalid bulk length: {length} bytes are over this server's limit of {limit} (--max-value-bytes)").into()
}

/// Returns the line at `start` without its terminator, and the offset of the next line, or `None` if it is incomplete.
/// Fails with `error` if it is too long.
#[inline]
fn line<'a>(bytes: &'a [u8], start: usize, error: &'static str) -> Result<Option<(&'a [u8], usize)>, &'static str> {
    let rest = bytes.get(start..).unwrap_or_default();
    let end = rest[..rest.len().min(LINE_BYTES_MAX)].iter().position(|byte| *byte == b'\r');
    match end {
        Some(end) if start + end + 2 <= bytes.len() => Ok(Some((&rest[..end], start + end + 2))),
        None if rest.len() >= LINE_BYTES_MAX => Err(error),
        _ => Ok(None),
    }
}

/// Parses an inline command. Its arguments may contain escapes, so it is copied and re-encoded as an array.
fn inline(bytes: &[u8], value_bytes_max: usize) -> Result<Split<'static>, Cow<'static, str>> {
    let Some(end) = bytes.iter().take(LINE_BYTES_MAX).position(|byte| *byte == b'\n') else {
        return if bytes.len() < LINE_BYTES_MAX {
            Ok(Split::Incomplete(bytes.len() + 1))
        } else {
            Err("too big inline request".into())
        };
    };
    let args = split_line(&bytes[..end]).ok_or("unbalanced quotes in request")?;
    match args.iter().find(|arg| arg.len() > value_bytes_max) {
        Some(arg) => Err(too_long(arg.len(), value_bytes_max)),
        None if args.is_empty() => Ok(Split::Nothing(end + 1)),
        None => Ok(Split::Args(request_of(args.iter().map(Vec::as_slice)), end + 1)),
    }
}

/// Encodes these arguments as if a client had sent them in an array.
pub(super) fn request_of<'a>(args: impl IntoIterator<Item = &'a [u8], IntoIter: Clone>) -> Args<'static> {
    let args = args.into_iter();
    let mut wire = Vec::new();
    put_request(&mut wire, args.clone());
    let head_bytes = |number: usize| "$\r\n".len() + itoa::Buffer::new().format(number).len();
    let mut at = head_bytes(args.clone().count());
    let mut spans = Spans::new();
    for arg in args {
        let start = at + head_bytes(arg.len());
        let end = start + arg.len();
        spans.push(start as u32..end as u32);
        at = end + 2;
    }
    Args::new(wire, spans)
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

/// Splits a line into arguments, handling quotes and escapes. Returns `None` if a quote is not closed, or does not end
/// an argument.
fn split_line(mut line: &[u8]) -> Option<Vec<Vec<u8>>> {
    let mut args = Vec::new();
    loop {
        while let [first, rest @ ..] = line
            && is_space(*first)
        {
            line = rest;
        }
        if line.is_empty() {
            return Some(args);
        }
        let mut arg = Vec::new();
        while let [first, rest @ ..] = line
            && !is_space(*first)
        {
            line = rest;
            if matches!(first, b'"' | b'\'') {
                line = quoted(line, *first, &mut arg)?;
                break;
            }
            arg.push(*first);
        }
        args.push(arg);
    }
}

/// Appends the text before the closing quote to `arg`, and returns the rest of the line.
fn quoted<'a>(mut line: &'a [u8], quote: u8, arg: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let (byte, rest) = match (line, quote) {
            ([b'\\', b'x', high, low, rest @ ..], b'"') if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {
                let digits = [*high, *low];
                (u8::from_str_radix(std::str::from_utf8(&digits).ok()?, 16).ok()?, rest)
            }
            ([b'\\', escaped, rest @ ..], b'"') => match escaped {
                b'n' => (b'\n', rest),
                b'r' => (b'\r', rest),
                b't' => (b'\t', rest),
                b'b' => (8, rest),
                b'a' => (7, rest),
                other => (*other, rest),
            },
            ([b'\\', b'\'', rest @ ..], b'\'') => (b'\'', rest),
            ([first, rest @ ..], _) if *first == quote => {
                return rest.first().is_none_or(|next| is_space(*next)).then_some(rest);
            }
            ([first, rest @ ..], _) => (*first, rest),
            ([], _) => return None,
        };
        arg.push(byte);
        line = rest;
    }
}

#[cfg(test)]
mod tests;
