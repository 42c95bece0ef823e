//! The library `struct`: binary records, with the sizes and the byte order of C on x86-64.

use crate::commands::lua::frame::{Frame, Library, RESULTS_MAX, Results, until_nul};
use mlua::{Error, MultiValue, Result, Value};

/// The size of the largest integer, of which 8 bytes carry the value.
const INTEGER_BYTES_MAX: usize = 32;

pub(super) fn define(library: &Library<'_>) -> Result<()> {
    library.define("pack", pack)?;
    library.define("unpack", unpack)?;
    library.define("size", size)
}

/// An option of a format.
struct Field {
    letter: u8,
    /// 0 if the data decide, and for options that are settings.
    size: usize,
    /// The bytes before the field that align it.
    padding: usize,
}

/// Reads a format, and keeps its settings.
struct Format<'a> {
    frame: &'a Frame<'a>,
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    fn new(frame: &'a Frame<'a>, text: &'a [u8]) -> Format<'a> {
        Format { frame, rest: until_nul(text), is_big_endian: false, alignment: 1 }
    }

    /// Returns the next option, for a record that has `offset` bytes so far.
    fn next(&mut self, offset: usize) -> Result<Option<Field>> {
        let Some(&letter) = self.rest.split_off_first() else { return Ok(None) };
        self.frame.check_time()?;
        let size = match letter {
            b'b' | b'B' | b'x' => 1,
            b'h' | b'H' => 2,
            b'f' => 4,
            b'l' | b'L' | b'T' | b'd' => 8,
            b'c' => self.count(1)?,
            b'i' | b'I' => match self.count(4)? {
                size @ ..=INTEGER_BYTES_MAX => size,
                size => {
                    return Err(self
                        .frame
                        .error(format!("integral size {size} is larger than limit of {INTEGER_BYTES_MAX}")));
                }
            },
            _ => 0,
        };
        let mask = if letter == b'c' { 0 } else { size.min(self.alignment).saturating_sub(1) };
        Ok(Some(Field { letter, size, padding: (mask + 1 - (offset & mask)) & mask }))
    }

    fn count(&mut self, default: usize) -> Result<usize> {
        let digit_count = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, rest) = self.rest.split_at(digit_count);
        self.rest = rest;
        let count =
            digits.iter().try_fold(0_i32, |count, digit| count.checked_mul(10)?.checked_add(i32::from(digit - b'0')));
        let count = count.ok_or_else(|| self.frame.error("integral size overflow"))?;
        Ok(if digits.is_empty() { default } else { count as usize })
    }

    /// Applies an option that is not a field.
    fn set(&mut self, letter: u8) -> Result<()> {
        match letter {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = letter == b'>',
            b'!' => match self.count(8)? {
                alignment if alignment.is_power_of_two() => self.alignment = alignment,
                alignment => return Err(self.frame.error(format!("alignment {alignment} is not a power of 2"))),
            },
            _ => return Err(self.frame.bad_argument(1, format!("invalid format option '{}'", char::from(letter)))),
        }
        Ok(())
    }

    fn encode(&self, bits: u64, size: usize) -> Vec<u8> {
        let mut bytes = bits.to_le_bytes().to_vec();
        bytes.resize(size, 0);
        if self.is_big_endian {
            bytes.reverse();
        }
        bytes
    }

    fn decode(&self, bytes: &[u8]) -> u64 {
        let append = |bits: u64, byte: &u8| bits << 8 | u64::from(*byte);
        if self.is_big_endian { bytes.iter().fold(0, append) } else { bytes.iter().rev().fold(0, append) }
    }
}

fn is_integer(letter: u8) -> bool {
    b"bBhHlLTiI".contains(&letter)
}

fn pack(frame: &Frame<'_>) -> Results {
    let text = frame.string(1)?.as_bytes();
    // Redis reports a missing value as nil.
    let frame = &Frame { args: &[frame.args, &[Value::Nil]].concat(), ..*frame };
    let mut format = Format::new(frame, &text);
    let mut record = frame.buffer();
    // The argument that has the next value.
    let mut position = 2;
    while let Some(Field { letter, size, padding }) = format.next(record.len())? {
        record.push(&[0; INTEGER_BYTES_MAX][..padding])?;
        match letter {
            b'x' => record.push(&[0])?,
            b'f' => {
                let number = frame.number(position)? as f32;
                record.push(&format.encode(number.to_bits().into(), size))?;
                position += 1;
            }
            b'd' => {
                let number = frame.number(position)?;
                record.push(&format.encode(number.to_bits(), size))?;
                position += 1;
            }
            b'c' | b's' => {
                let string = frame.string(position)?.as_bytes();
                let part = if size == 0 { Some(&*string) } else { string.get(..size) };
                // Redis names the argument after it.
                record.push(part.ok_or_else(|| frame.bad_argument(position + 1, "string too short"))?)?;
                record.push(if letter == b's' { &[0] } else { &[] })?;
                position += 1;
            }
            _ if is_integer(letter) => {
                let number = frame.number(position)?;
                let bits = if number < 0.0 { number as i64 as u64 } else { number as u64 };
                record.push(&format.encode(bits, size))?;
                position += 1;
            }
            _ => format.set(letter)?,
        }
    }
    frame.results(record.finish(frame.lua)?)
}

fn unpack(frame: &Frame<'_>) -> Results {
    let text = frame.string(1)?.as_bytes();
    let data = frame.string(2)?.as_bytes();
    // As in C, a negative position is a very large one.
    let offset = (frame.integer_or(3, 1)? as usize).checked_sub(1);
    let mut offset = offset.ok_or_else(|| frame.bad_argument(3, "offset must be 1 or greater"))?;
    let mut format = Format::new(frame, &text);
    let mut values = MultiValue::new();
    let too_short = || -> Error { frame.bad_argument(2, "data string too short") };
    while let Some(Field { letter, mut size, padding }) = format.next(offset)? {
        offset = offset.saturating_add(padding);
        let rest = data.get(offset..).ok_or_else(too_short)?;
        let bytes = rest.get(..size).ok_or_else(too_short)?;
        if values.len() >= RESULTS_MAX {
            return Err(frame.error("stack overflow (too many results)"));
        }
        match letter {
            b'x' => {}
            b'f' => values.push_back(Value::Number(f32::from_bits(format.decode(bytes) as u32).into())),
            b'd' => values.push_back(Value::Number(f64::from_bits(format.decode(bytes)))),
            b'c' => {
                if size == 0 {
                    let length = match values.pop_back() {
                        Some(previous) => frame.lua.coerce_number(previous)?,
                        None => None,
                    };
                    let length = length.ok_or_else(|| frame.error("format 'c0' needs a previous size"))?;
                    size = if length > -1.0 { length as usize } else { usize::MAX };
                }
                values.push_back(frame.new_string(rest.get(..size).ok_or_else(too_short)?)?);
            }
            b's' => {
                let length = memchr::memchr(0, rest).ok_or_else(|| frame.error("unfinished string in data"))?;
                values.push_back(frame.new_string(&rest[..length])?);
                size = length + 1;
            }
            _ if is_integer(letter) && letter.is_ascii_uppercase() => {
                values.push_back(Value::Number(format.decode(bytes) as f64))
            }
            _ if is_integer(letter) => {
                let bits = format.decode(bytes);
                let sign = u64::MAX.wrapping_shl((size as u32 * 8).wrapping_sub(1));
                let extended = if bits & sign == 0 { bits } else { bits | sign };
                values.push_back(Value::Integer(extended as i64));
            }
            _ => format.set(letter)?,
        }
        offset += size;
    }
    values.push_back(Value::Integer((offset + 1) as i64));
    Ok(values)
}

fn size(frame: &Frame<'_>) -> Results {
    let text = frame.string(1)?.as_bytes();
    let mut format = Format::new(frame, &text);
    let mut total = 0;
    while let Some(Field { letter, size, padding }) = format.next(total)? {
        match letter {
            b's' => return Err(frame.bad_argument(1, "option 's' has no fixed size")),
            b'c' if size == 0 => return Err(frame.bad_argument(1, "option 'c0' has no fixed size")),
            _ if !letter.is_ascii_alphanumeric() => format.set(letter)?,
            _ => total += padding + size,
        }
    }
    frame.results(total)
}
