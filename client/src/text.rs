//! Formats bytes as text, the same way in all ApexKV binaries: escaped (one line, reversible, safe for a terminal), as
//! hex, or as base64.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Appends `bytes` to `line`, escaped: `\\`, `\t`, `\n`, `\r`, and `\xNN` for other control characters and for bytes
/// that are not UTF-8.
pub fn escape_into(line: &mut String, bytes: &[u8]) {
    for chunk in bytes.utf8_chunks() {
        for ch in chunk.valid().chars() {
            match ch {
                '\\' => line.push_str("\\\\"),
                '\t' => line.push_str("\\t"),
                '\n' => line.push_str("\\n"),
                '\r' => line.push_str("\\r"),
                ch if ch.is_control() => push_hexadecimal(line, ch.encode_utf8(&mut [0; 4]).as_bytes()),
                ch => line.push(ch),
            }
        }
        push_hexadecimal(line, chunk.invalid());
    }
}

/// Like [`escape_into`], as a new string.
pub fn escape(bytes: &[u8]) -> String {
    let mut line = String::with_capacity(bytes.len());
    escape_into(&mut line, bytes);
    line
}

fn push_hexadecimal(line: &mut String, bytes: &[u8]) {
    for byte in bytes {
        line.push_str(&format!("\\x{byte:02x}"));
    }
}

/// Encodes bytes as lower-case hex.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Encodes bytes as padded base64 (RFC 4648).
pub fn base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Decodes the output of [`base64()`]; `None` for any other text, including non-canonical padding.
pub fn from_base64(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

#[cfg(test)]
mod tests;
