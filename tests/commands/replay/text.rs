//! Bytes and replies as readable text. Besides `\r`, `\n`, `\xff` and the like, there is `a\{20}` for twenty times `a`.

use apexkv_kit::resp::{Args, Value};

/// A shorter run of one byte is written out.
const RUN_MIN: usize = 12;
/// How much of a long reply a recording keeps. A checksum stands for the rest.
const REPLY_CHARS_MAX: usize = 240;

pub(crate) fn escape(bytes: &[u8]) -> String {
    let mut text = String::new();
    for run in bytes.chunk_by(|a, b| a == b) {
        let byte = if run[0] == b'\'' { "'".to_owned() } else { run[0].escape_ascii().to_string() };
        if run.len() < RUN_MIN {
            text += &byte.repeat(run.len());
        } else {
            text += &format!("{byte}\\{{{}}}", run.len());
        }
    }
    // Editors remove a space at the end of a line.
    match text.strip_suffix(' ') {
        Some(start) => format!("{start}\\x20"),
        None => text,
    }
}

/// Reverses [`escape`] up to the first quote, or to the end. Returns the bytes, and the text after that quote.
pub(crate) fn unescape(mut text: &str) -> Option<(Vec<u8>, &str)> {
    let mut bytes = Vec::new();
    while let Some((first, rest)) = text.split_at_checked(1) {
        text = rest;
        match first {
            "\"" => break,
            "\\" => text = unescape_one(text, &mut bytes)?,
            plain => bytes.extend(plain.bytes()),
        }
    }
    Some((bytes, text))
}

/// Appends the bytes of the escape that follows a backslash, and returns the text after it.
fn unescape_one<'a>(text: &'a str, bytes: &mut Vec<u8>) -> Option<&'a str> {
    let (kind, rest) = text.split_at_checked(1)?;
    match kind {
        "{" => {
            let (count, rest) = rest.split_once('}')?;
            let byte = bytes.pop()?;
            bytes.extend(std::iter::repeat_n(byte, count.parse().ok()?));
            return Some(rest);
        }
        "x" => {
            let (digits, rest) = rest.split_at_checked(2)?;
            bytes.push(u8::from_str_radix(digits, 16).ok()?);
            return Some(rest);
        }
        "r" => bytes.push(b'\r'),
        "n" => bytes.push(b'\n'),
        "t" => bytes.push(b'\t'),
        _ => bytes.extend(kind.bytes()),
    }
    Some(rest)
}

/// Parses words and quoted strings. Returns them, and the text after a `#`.
pub(super) fn parse_command(mut line: &str) -> Option<(Args, &str)> {
    let mut args = Args::new();
    loop {
        line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            return Some((args, line.trim_start_matches(['#', ' '])));
        }
        if let Some(quoted) = line.strip_prefix('"') {
            let (bytes, rest) = unescape(quoted)?;
            args.push(bytes);
            line = rest;
        } else {
            let (word, rest) = line.split_once(' ').unwrap_or((line, ""));
            args.push(word.into());
            line = rest;
        }
    }
}

pub(super) fn show(reply: &Value) -> String {
    match reply {
        Value::Line(line) => escape(line.as_bytes()),
        Value::Bulk(bytes) => format!("\"{}\"", escape(bytes)),
        Value::Aggregate(kind, items) => {
            let items: Vec<String> = items.iter().map(show).collect();
            format!("{kind}[{}]", items.join(" "))
        }
    }
}

/// Replaces the end of a long reply by the length and the checksum of the whole.
pub(crate) fn abbreviate(reply: &str) -> String {
    if reply.len() <= REPLY_CHARS_MAX {
        return reply.to_owned();
    }
    let start = &reply[..REPLY_CHARS_MAX / 2];
    format!("{start}... ({} characters, CRC {:08x})", reply.len(), crc32fast::hash(reply.as_bytes()))
}
