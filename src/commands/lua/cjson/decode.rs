//! `cjson.decode`.

use crate::commands::lua::cjson::settings::{Settings, Switch};
use crate::commands::lua::frame::{Frame, until_nul};
use crate::service::limits::SCRIPT_NESTING_MAX;
use mlua::{Error, Result, Table, Value};

pub(super) fn decode(frame: &Frame<'_>, settings: &Settings, text: &[u8]) -> Result<Value> {
    if matches!(text, [0, _, ..] | [_, 0, ..]) {
        return Err(frame.error("JSON parser does not support UTF-16 or UTF-32"));
    }
    let mut decoder = Decoder { frame, settings, text: until_nul(text), at: 0, token_at: 0 };
    let value = decoder.value()?;
    match decoder.token()? {
        Token::End => Ok(value),
        other => Err(decoder.expected("the end", &other)),
    }
}

enum Token {
    /// One of `{}[]:,`.
    Punctuation(u8),
    Scalar(Value),
    End,
    /// With its description.
    Invalid(&'static str),
}

/// A table whose entries are being read, and the key of its next value: a string in an object, an index in an array.
struct OpenTable {
    table: Table,
    key: Value,
}

struct Decoder<'a> {
    frame: &'a Frame<'a>,
    settings: &'a Settings,
    text: &'a [u8],
    at: usize,
    /// Where the last token begins, or where it became invalid.
    token_at: usize,
}

impl Decoder<'_> {
    /// Reads one value. It does not recurse, because the input decides the depth.
    fn value(&mut self) -> Result<Value> {
        let mut open: Vec<OpenTable> = Vec::new();
        let mut token = self.token()?;
        loop {
            let mut value = match token {
                Token::Scalar(value) => value,
                Token::Punctuation(bracket @ (b'[' | b'{')) => {
                    let table = self.new_table(open.len() + 1)?;
                    token = self.token()?;
                    let closing = if bracket == b'[' { b']' } else { b'}' };
                    let is_empty = matches!(token, Token::Punctuation(found) if found == closing);
                    if !is_empty {
                        let mut key = Value::Integer(1);
                        if bracket == b'{' {
                            key = self.key(token)?;
                            token = self.token()?;
                        }
                        open.push(OpenTable { table, key });
                        continue;
                    }
                    Value::Table(table)
                }
                other => return Err(self.expected("value", &other)),
            };
            // Store the value, and each table that ends after it.
            loop {
                let Some(OpenTable { table, key }) = open.pop() else { return Ok(value) };
                table.raw_set(&key, value)?;
                let key = match (key.as_integer(), self.token()?) {
                    (Some(_), Token::Punctuation(b']')) | (None, Token::Punctuation(b'}')) => {
                        value = Value::Table(table);
                        continue;
                    }
                    (Some(index), Token::Punctuation(b',')) => Value::Integer(index + 1),
                    (None, Token::Punctuation(b',')) => {
                        let token = self.token()?;
                        self.key(token)?
                    }
                    (Some(_), other) => return Err(self.expected("comma or array end", &other)),
                    (None, other) => return Err(self.expected("comma or object end", &other)),
                };
                open.push(OpenTable { table, key });
                break;
            }
            token = self.token()?;
        }
    }

    fn new_table(&self, depth: usize) -> Result<Table> {
        if depth > self.settings.decode_max_depth.min(SCRIPT_NESTING_MAX) {
            return Err(self
                .frame
                .error(format!("Found too many nested data structures ({depth}) at character {}", self.at)));
        }
        self.frame.lua.create_table()
    }

    /// Takes a token as the key of an object, and reads the colon after it.
    fn key(&mut self, token: Token) -> Result<Value> {
        let Token::Scalar(key @ Value::String(_)) = token else {
            return Err(self.expected("object key string", &token));
        };
        match self.token()? {
            Token::Punctuation(b':') => Ok(key),
            other => Err(self.expected("colon", &other)),
        }
    }

    fn expected(&self, what: &str, found: &Token) -> Error {
        let found = match found {
            Token::Punctuation(b'{') => "T_OBJ_BEGIN",
            Token::Punctuation(b'}') => "T_OBJ_END",
            Token::Punctuation(b'[') => "T_ARR_BEGIN",
            Token::Punctuation(b']') => "T_ARR_END",
            Token::Punctuation(b':') => "T_COLON",
            Token::Punctuation(_) => "T_COMMA",
            Token::Scalar(Value::String(_)) => "T_STRING",
            Token::Scalar(Value::Number(_)) => "T_NUMBER",
            Token::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(description) => description,
        };
        self.frame.error(format!("Expected {what} but found {found} at character {}", self.token_at + 1))
    }

    fn token(&mut self) -> Result<Token> {
        self.frame.check_time()?;
        self.at += self.text[self.at..].iter().take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r')).count();
        self.token_at = self.at;
        let rest = &self.text[self.at..];
        let is_lenient = self.settings.decodes_invalid_numbers == Switch::On;
        let (token, length) = match rest {
            [] => (Token::End, 0),
            [byte @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (Token::Punctuation(*byte), 1),
            [b'"', ..] => return self.string(),
            [b't', b'r', b'u', b'e', ..] => (Token::Scalar(Value::Boolean(true)), 4),
            [b'f', b'a', b'l', b's', b'e', ..] => (Token::Scalar(Value::Boolean(false)), 5),
            [b'n', b'u', b'l', b'l', ..] => (Token::Scalar(Value::NULL), 4),
            [b'-' | b'0'..=b'9', ..] if !is_lenient && is_invalid_number(rest) => (Token::Invalid("invalid number"), 0),
            [b'-' | b'0'..=b'9', ..] => self.number(rest)?,
            _ if is_lenient && is_invalid_number(rest) => self.number(rest)?,
            _ => (Token::Invalid("invalid token"), 0),
        };
        self.at += length;
        Ok(token)
    }

    fn number(&self, rest: &[u8]) -> Result<(Token, usize)> {
        let digits = &rest[..number_length(rest)];
        let number = match str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()) {
            None => self.frame.lua.coerce_number(self.frame.new_string(digits)?)?,
            decimal => decimal,
        };
        let token = match number {
            Some(number) => Token::Scalar(Value::Number(number)),
            None => Token::Invalid("invalid number"),
        };
        Ok((token, digits.len()))
    }

    fn string(&mut self) -> Result<Token> {
        let mut string = self.frame.buffer();
        self.at += 1;
        let description = loop {
            let rest = &self.text[self.at..];
            let (plain, rest) = rest.split_at(memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len()));
            string.push(plain)?;
            self.at += plain.len();
            let (letter, length) = match rest {
                [] => break "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    return Ok(Token::Scalar(Value::String(string.finish(self.frame.lua)?)));
                }
                [_, byte @ (b'"' | b'\\' | b'/'), ..] => (char::from(*byte), 2),
                [_, b'b', ..] => ('\x08', 2),
                [_, b't', ..] => ('\t', 2),
                [_, b'n', ..] => ('\n', 2),
                [_, b'f', ..] => ('\x0c', 2),
                [_, b'r', ..] => ('\r', 2),
                [_, b'u', ..] => match unicode_escape(rest) {
                    Some(letter) => (letter, 6 * letter.len_utf16()),
                    None => break "invalid unicode escape code",
                },
                _ => break "invalid escape code",
            };
            self.frame.check_time()?;
            string.push(letter.encode_utf8(&mut [0; 4]).as_bytes())?;
            self.at += length;
        };
        self.token_at = self.at;
        Ok(Token::Invalid(description))
    }
}

/// Reads `\uXXXX`, or two of them that are a surrogate pair.
fn unicode_escape(text: &[u8]) -> Option<char> {
    let (escapes, _) = text.as_chunks();
    let units = escapes.iter().map_while(code_unit);
    char::decode_utf16(units).next()?.ok()
}

/// Reads one `\uXXXX`.
fn code_unit(escape: &[u8; 6]) -> Option<u16> {
    let mut unit = 0;
    for digit in escape.strip_prefix(b"\\u")? {
        unit = unit << 4 | char::from(*digit).to_digit(16)? as u16;
    }
    Some(unit)
}

fn starts_with_word(text: &[u8], word: &str) -> bool {
    text.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word.as_bytes()))
}

/// Whether a text begins with one of the numbers that only the setting `decode_invalid_numbers` allows.
fn is_invalid_number(text: &[u8]) -> bool {
    let unsigned = text.trim_prefix(b"-");
    text.starts_with(b"+")
        || matches!(unsigned, [b'0', b'x' | b'X' | b'0'..=b'9', ..])
        || starts_with_word(unsigned, "inf")
        || starts_with_word(unsigned, "nan")
}

/// Returns the length of the number at the start of a text, as C's `strtod` reads it, or 0.
fn number_length(text: &[u8]) -> usize {
    let start = skip_sign(text, 0);
    let unsigned = &text[start..];
    if starts_with_word(unsigned, "nan(") {
        let end = skip_while(text, start + 4, |byte| byte.is_ascii_alphanumeric() || *byte == b'_');
        return if text.get(end) == Some(&b')') { end + 1 } else { start + 3 };
    }
    for word in ["infinity", "inf", "nan"] {
        if starts_with_word(unsigned, word) {
            return start + word.len();
        }
    }
    if starts_with_word(unsigned, "0x")
        && let Some(end) = unsigned_end(text, start + 2, u8::is_ascii_hexdigit, "p")
    {
        return end;
    }
    unsigned_end(text, start, u8::is_ascii_digit, "e").unwrap_or(0)
}

/// Returns the end of the digits, the fraction and the exponent that begin at `from`, or `None` if there is no digit.
fn unsigned_end(text: &[u8], from: usize, is_digit: fn(&u8) -> bool, exponent_letter: &str) -> Option<usize> {
    let point = skip_while(text, from, is_digit);
    let end = if text.get(point) == Some(&b'.') { skip_while(text, point + 1, is_digit) } else { point };
    if point == from && end <= point + 1 {
        return None;
    }
    if starts_with_word(&text[end..], exponent_letter) {
        let exponent = skip_sign(text, end + 1);
        if text.get(exponent).is_some_and(u8::is_ascii_digit) {
            return Some(skip_while(text, exponent, u8::is_ascii_digit));
        }
    }
    Some(end)
}

fn skip_while(text: &[u8], from: usize, accepts: fn(&u8) -> bool) -> usize {
    from + text[from..].iter().take_while(|byte| accepts(byte)).count()
}

fn skip_sign(text: &[u8], from: usize) -> usize {
    if matches!(text.get(from), Some(b'+' | b'-')) { from + 1 } else { from }
}
