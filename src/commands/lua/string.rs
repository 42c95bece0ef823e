//! The functions of the library `string` whose originals could outlast the time limit.

use crate::commands::lua::frame::{Frame, Library, Results, type_name, until_nul};
use crate::commands::lua::library::rethrow;
use crate::commands::lua::memory;
use crate::commands::lua::pattern::{Capture, Matcher};
use crate::commands::lua::watchdog::Buffer;
use mlua::{MultiValue, Result, Value};
use std::ops::Range;

pub(super) fn define(library: &Library<'_>) -> Result<()> {
    library.define("find", find)?;
    library.define("match", first_match)?;
    library.define("gmatch", gmatch)?;
    library.define("gsub", gsub)?;
    library.define("rep", rep)?;
    library.define("lower", |frame| transform(frame, <[u8]>::make_ascii_lowercase))?;
    library.define("upper", |frame| transform(frame, <[u8]>::make_ascii_uppercase))?;
    library.define("reverse", |frame| transform(frame, <[u8]>::reverse))
}

fn transform(frame: &Frame<'_>, change: fn(&mut [u8])) -> Results {
    let original = frame.string(1)?.as_bytes();
    memory::admit(original.len())?;
    let mut text = original.to_vec();
    change(&mut text);
    frame.results(frame.new_string(&text)?)
}

fn rep(frame: &Frame<'_>) -> Results {
    let text = frame.string(1)?.as_bytes();
    let count = frame.number(2)? as usize;
    frame.watchdog.check_room(text.len().saturating_mul(count))?;
    let count = if text.is_empty() { 0 } else { count };
    memory::admit(text.len() * count)?;
    frame.results(frame.new_string(&text.repeat(count))?)
}

/// Returns the offset at which `find` and `match` begin. A negative position counts from the end.
fn start_offset(frame: &Frame<'_>, length: usize) -> Result<usize> {
    let position = frame.integer_or(3, 1)?;
    let offset = if position < 0 { position + length as i64 } else { position - 1 };
    Ok(offset.clamp(0, length as i64) as usize)
}

fn capture_value(frame: &Frame<'_>, capture: Capture<'_>) -> Result<Value> {
    match capture {
        Capture::Text(text) => frame.new_string(text),
        Capture::Position(position) => Ok(Value::Integer(position as i64)),
    }
}

/// Returns the first `count` captures of the match `whole`.
fn captures(frame: &Frame<'_>, matcher: &Matcher<'_>, whole: &Range<usize>, count: usize) -> Results {
    (0..count).map(|index| capture_value(frame, matcher.capture(index, whole)?)).collect()
}

fn find(frame: &Frame<'_>) -> Results {
    let subject = frame.string(1)?.as_bytes();
    let pattern = frame.string(2)?.as_bytes();
    let from = start_offset(frame, subject.len())?;
    let is_plain = frame.optional(4).is_some_and(|plain| plain.as_boolean() != Some(false));
    if is_plain || !until_nul(&pattern).iter().any(|byte| b"^$*+?.([%-".contains(byte)) {
        // This search takes linear time.
        let Some(at) = memchr::memmem::find(&subject[from..], &pattern) else { return frame.results(Value::Nil) };
        return frame.results((from + at + 1, from + at + pattern.len()));
    }
    let mut matcher = Matcher::new(frame, &subject, &pattern, true)?;
    let Some(whole) = matcher.find(from)? else { return frame.results(Value::Nil) };
    let captures = captures(frame, &matcher, &whole, matcher.capture_count())?;
    frame.results((whole.start + 1, whole.end, captures))
}

fn first_match(frame: &Frame<'_>) -> Results {
    let subject = frame.string(1)?.as_bytes();
    let pattern = frame.string(2)?.as_bytes();
    let from = start_offset(frame, subject.len())?;
    let mut matcher = Matcher::new(frame, &subject, &pattern, true)?;
    let Some(whole) = matcher.find(from)? else { return frame.results(Value::Nil) };
    captures(frame, &matcher, &whole, matcher.capture_count().max(1))
}

/// The iterator is a Lua closure. One in Rust would hold references until it is collected, and `mlua` has only 8,000 of
/// them.
fn gmatch(frame: &Frame<'_>) -> Results {
    frame.helper("iterator")?.call((frame.string(1)?, frame.string(2)?))
}

/// One step of `gmatch`, from an offset. Returns the offset for the next step and the captures, or nothing.
pub(super) fn next_match(frame: &Frame<'_>) -> Results {
    let subject = frame.string(1)?.as_bytes();
    let pattern = frame.string(2)?.as_bytes();
    let mut matcher = Matcher::new(frame, &subject, &pattern, false)?;
    let Some(whole) = matcher.find(frame.number(3)? as usize)? else { return frame.results(()) };
    let next_offset = whole.end.max(whole.start + 1);
    let captures = captures(frame, &matcher, &whole, matcher.capture_count().max(1))?;
    frame.results((next_offset, captures))
}

fn gsub(frame: &Frame<'_>) -> Results {
    let subject = frame.string(1)?.as_bytes();
    let pattern = frame.string(2)?.as_bytes();
    let count_max = frame.integer_or(4, i32::MAX.into())? as i32;
    let replacement = match frame.optional(3) {
        Some(Value::String(_) | Value::Integer(_) | Value::Number(_)) => Value::String(frame.string(3)?),
        Some(value @ (Value::Table(_) | Value::Function(_))) => value.clone(),
        _ => return Err(frame.bad_argument(3, "string/function/table expected")),
    };
    let mut matcher = Matcher::new(frame, &subject, &pattern, true)?;
    let mut output = frame.buffer();
    let mut count = 0;
    let mut from = 0;
    let mut copied = 0;
    while count < count_max
        && (count == 0 || !matcher.is_anchored())
        && let Some(whole) = matcher.find(from)?
    {
        output.push(&subject[copied..whole.start])?;
        match &replacement {
            Value::String(template) => expand(&mut matcher, &subject, &whole, &template.as_bytes(), &mut output)?,
            _ => substitute(frame, &matcher, &subject, &whole, &replacement, &mut output)?,
        }
        count += 1;
        from = whole.end.max(whole.start + 1);
        copied = whole.end;
    }
    output.push(&subject[copied..])?;
    frame.results((output.finish(frame.lua)?, count))
}

/// Appends a replacement string, in which `%0` to `%9` stand for the match and its captures.
fn expand(
    matcher: &mut Matcher<'_>,
    subject: &[u8],
    whole: &Range<usize>,
    mut template: &[u8],
    output: &mut Buffer<'_>,
) -> Result<()> {
    while let Some(at) = memchr::memchr(b'%', template) {
        matcher.charge(1)?;
        output.push(&template[..at])?;
        // As in Lua, a `%` at the end escapes the terminator of the C string.
        match template.get(at + 1).copied().unwrap_or(0) {
            b'0' => output.push(&subject[whole.clone()])?,
            digit @ b'1'..=b'9' => match matcher.capture(usize::from(digit - b'1'), whole)? {
                Capture::Text(text) => output.push(text)?,
                Capture::Position(position) => output.push(itoa::Buffer::new().format(position).as_bytes())?,
            },
            byte => output.push(&[byte])?,
        }
        template = template.get(at + 2..).unwrap_or_default();
    }
    output.push(template)
}

/// Appends what a table or a function has for a match.
fn substitute(
    frame: &Frame<'_>,
    matcher: &Matcher<'_>,
    subject: &[u8],
    whole: &Range<usize>,
    source: &Value,
    output: &mut Buffer<'_>,
) -> Result<()> {
    let count = if source.is_table() { 1 } else { matcher.capture_count().max(1) };
    let mut args: MultiValue = captures(frame, matcher, whole, count)?;
    args.push_front(source.clone());
    match frame.helper("replacer")?.call(args)? {
        (false, error) => {
            frame.watchdog.note_caught(frame.lua, &error);
            Err(rethrow(frame.lua, error))
        }
        (true, Value::Nil | Value::Boolean(false)) => output.push(&subject[whole.clone()]),
        (true, value) => {
            let type_name = type_name(&value);
            let text = frame
                .lua
                .coerce_string(value)?
                .ok_or_else(|| frame.error(format!("invalid replacement value (a {type_name})")))?;
            output.push(&text.as_bytes())
        }
    }
}
