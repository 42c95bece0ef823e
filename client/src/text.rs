//! Formats bytes as text, the same way in all ApexKV binaries: escaped (one line, reversible, safe for a terminal), as hex, or as base64.

/// Appends `bytes` to `line`, escaped: `\\`, `\t`, `\n`, `\r`, and `\xNN` for other control characters and for bytes that are not UTF-8.
pub fn escape_into(line: &mut String, bytes: &[u8]) {
    for chunk in bytes.utf8_chunks() {
        for ch in chunk.valid().chars() {
            match ch {
                '\\' => line.push_str("\\\\"),
                '\t' => line.push_str("\\t"),
                '\n' => line.push_str("\\n"),
                '\r' => line.push_str("\\r"),
                letter if letter.is_control() => push_hexadecimal(line, letter.encode_utf8(&mut [0; 4]).as_bytes()),
                letter => line.push(letter),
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
    bytes.iter().for_each(|byte| line.push_str(&format!("\\x{byte:02x}")));
}

/// Encodes bytes as lower-case hex.
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Encodes bytes as padded base64 (RFC 4648).
pub fn base64(bytes: &[u8]) -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut text = String::with_capacity(bytes.len().div_ceil(3) * 4);
    for group in bytes.chunks(3) {
        let bits = group.iter().fold(0u32, |bits, byte| bits << 8 | u32::from(*byte)) << (8 * (3 - group.len()));
        for position in 0..4 {
            let digit = ALPHABET[(bits >> (18 - 6 * position)) as usize & 63];
            text.push(if position <= group.len() { char::from(digit) } else { '=' });
        }
    }
    text
}

/// Decodes the output of [`base64`]; `None` for any other text.
pub fn from_base64(text: &str) -> Option<Vec<u8>> {
    let digit = |letter: u8| match letter {
        b'A'..=b'Z' => Some(letter - b'A'),
        b'a'..=b'z' => Some(letter - b'a' + 26),
        b'0'..=b'9' => Some(letter - b'0' + 52),
        b'+' => Some(62),
        b'/' => Some(63),
        _ => None,
    };
    let mut bytes = Vec::with_capacity(text.len() / 4 * 3);
    for group in text.as_bytes().chunks(4) {
        let letters = group.iter().take_while(|letter| **letter != b'=').count();
        if group.len() != 4 || letters < 2 {
            return None;
        }
        let mut bits = 0;
        for letter in &group[..letters] {
            bits = bits << 6 | u32::from(digit(*letter)?);
        }
        bits <<= 6 * (4 - letters);
        bytes.extend((1..letters).map(|at| (bits >> (24 - 8 * at)) as u8));
    }
    // Reject misplaced padding and any other non-canonical encoding.
    (base64(&bytes) == text).then_some(bytes)
}

#[cfg(test)]
mod tests;
