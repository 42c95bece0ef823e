//! Bytes as text that is safe to show. The same form is used in JSON, in the page's URL and in its prefix field:
//! printable UTF-8 stands for itself, and everything else is `\\`, `\n`, `\r`, `\t` or `\xNN`. [`CUT`] ends a text that
//! has lost its end.

use std::fmt::Write;
use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory};

/// No escaped text contains this escape.
pub(super) const CUT: &str = "\\#";

pub(crate) fn escape(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '\\' | '\n' | '\r' | '\t' => text.extend(letter.escape_default()),
                _ if is_printable(letter) => text.push(letter),
                _ => push_hex(&mut text, letter.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        push_hex(&mut text, chunk.invalid());
    }
    text
}

fn push_hex(text: &mut String, bytes: &[u8]) {
    for byte in bytes {
        write!(text, "\\x{byte:02x}").expect("writing to a string does not fail");
    }
}

/// Whether a character is visible and leaves its neighbours in place, unlike control, bidirectional and unassigned
/// ones.
fn is_printable(letter: char) -> bool {
    if letter.is_ascii() {
        return !letter.is_ascii_control();
    }
    !matches!(letter.general_category_group(), GeneralCategoryGroup::Other | GeneralCategoryGroup::Separator)
}

/// Escapes at most `limit` bytes. `is_whole` says whether `bytes` themselves are complete.
pub(super) fn escape_start(bytes: &[u8], is_whole: bool, limit: usize) -> String {
    if is_whole && bytes.len() <= limit {
        return escape(bytes);
    }
    let start = &bytes[..limit.min(bytes.len())];
    escape(whole_characters(start)) + CUT
}

/// Drops the start of a character from the end of `bytes`.
pub(super) fn whole_characters(bytes: &[u8]) -> &[u8] {
    let partial = bytes.utf8_chunks().last().map_or(0, |chunk| chunk.invalid().len());
    &bytes[..bytes.len() - partial]
}

/// The inverse of [`escape`]. Also returns what follows [`CUT`]. A backslash that starts no escape stands for itself.
pub(crate) fn unescape(text: &str) -> (Vec<u8>, Option<&str>) {
    let mut bytes = Vec::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        bytes.extend_from_slice(before.as_bytes());
        let digit = |at: usize| after.as_bytes().get(at).and_then(|digit| char::from(*digit).to_digit(16));
        let (byte, length) = match after.bytes().next() {
            Some(b'#') => return (bytes, Some(&after[1..])),
            Some(b'x')
                if let Some(high) = digit(1)
                    && let Some(low) = digit(2) =>
            {
                ((high * 16 + low) as u8, 3)
            }
            Some(b'\\') => (b'\\', 1),
            Some(b'n') => (b'\n', 1),
            Some(b'r') => (b'\r', 1),
            Some(b't') => (b'\t', 1),
            _ => (b'\\', 0),
        };
        bytes.push(byte);
        rest = &after[length..];
    }
    bytes.extend_from_slice(rest.as_bytes());
    (bytes, None)
}

#[cfg(test)]
mod tests;
