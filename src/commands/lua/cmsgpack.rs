//! The library `cmsgpack`: MessagePack without its binary and extension types, which Redis does not read either.

use crate::commands::lua::frame::{Frame, Library, RESULTS_MAX, Results, as_index};
use crate::commands::lua::watchdog::Buffer;
use crate::service::limits::SCRIPT_NESTING_MAX;
use mlua::{Error, MultiValue, Result, Table, Value};

/// A table at this depth is packed as nil, as in Redis. That also ends cycles.
const PACKED_DEPTH_MAX: usize = 16;

const NIL: u8 = 0xc0;
const FALSE: u8 = 0xc2;
const TRUE: u8 = 0xc3;
const FLOAT32: u8 = 0xca;
const FLOAT64: u8 = 0xcb;
// Each of these is the first of consecutive markers, whose number or length has twice as many bytes as the one before.
const UINT8: u8 = 0xcc;
const INT8: u8 = 0xd0;
const STR8: u8 = 0xd9;
const ARRAY16: u8 = 0xdc;
const MAP16: u8 = 0xde;
// The low bits of these markers are the length.
const FIXMAP: u8 = 0x80;
const FIXARRAY: u8 = 0x90;
const FIXSTR: u8 = 0xa0;

pub(super) fn define(library: &Library<'_>) -> Result<()> {
    library.define("pack", pack)?;
    library.define("unpack", |frame| unpack(frame, 0, 0))?;
    library.define("unpack_one", |frame| unpack(frame, 1, frame.integer_or(2, 0)? as i32))?;
    library.define("unpack_limit", |frame| unpack(frame, frame.int(2)?, frame.integer_or(3, 0)? as i32))?;
    library.table.raw_set("_NAME", "cmsgpack")?;
    library.table.raw_set("_VERSION", "lua-cmsgpack 0.4.0")
}

fn pack(frame: &Frame<'_>) -> Results {
    if frame.args.is_empty() {
        return Err(frame.bad_argument(0, "MessagePack pack needs input."));
    }
    let mut packer = Packer { frame, output: frame.buffer() };
    for value in frame.args {
        packer.value(value, 0)?;
    }
    frame.results(packer.output.finish(frame.lua)?)
}

struct Packer<'a> {
    frame: &'a Frame<'a>,
    output: Buffer<'a>,
}

impl Packer<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> Result<()> {
        self.frame.check_time()?;
        match *value {
            Value::Boolean(truth) => self.output.push(&[if truth { TRUE } else { FALSE }]),
            Value::Integer(number) => self.integer(number),
            // -0 is the only whole number of 64 bits that is not presented as an integer.
            Value::Number(0.0) => self.integer(0),
            Value::Number(number) if f64::from(number as f32) == number => {
                self.marked(FLOAT32, (number as f32).to_bits().into(), 4)
            }
            Value::Number(number) => self.marked(FLOAT64, number.to_bits(), 8),
            Value::String(ref text) => {
                let text = text.as_bytes();
                match text.len() {
                    length @ ..32 => self.output.push(&[FIXSTR | length as u8])?,
                    length => self.shortest(STR8, 1, length as u64)?,
                }
                self.output.push(&text)
            }
            Value::Table(ref table) if depth < PACKED_DEPTH_MAX => self.table(table, depth + 1),
            _ => self.output.push(&[NIL]),
        }
    }

    fn integer(&mut self, number: i64) -> Result<()> {
        match number {
            -32..=127 => self.output.push(&[number as u8]),
            128.. => self.shortest(UINT8, 1, number as u64),
            _ => {
                let step = (0..3).take_while(|step| number < -1 << ((8 << step) - 1)).count();
                self.marked(INT8 + step as u8, number as u64, 1 << step)
            }
        }
    }

    /// A table is an array if its keys are 1 to n, so an empty one is, too.
    fn table(&mut self, table: &Table, depth: usize) -> Result<()> {
        let mut count = 0;
        let mut last = 0;
        for pair in table.pairs::<Value, Value>() {
            self.frame.check_time()?;
            let (key, _) = pair?;
            count += 1;
            last = last.max(as_index(&key).unwrap_or(usize::MAX));
        }
        let is_array = last == count;
        let (short, long) = if is_array { (FIXARRAY, ARRAY16) } else { (FIXMAP, MAP16) };
        if count < 16 {
            self.output.push(&[short | count as u8])?;
        } else {
            self.shortest(long, 2, count as u64)?;
        }
        if is_array {
            for index in 1..=count {
                self.value(&table.raw_get(index)?, depth)?;
            }
            return Ok(());
        }
        for pair in table.pairs::<Value, Value>() {
            let (key, value) = pair?;
            self.value(&key, depth)?;
            self.value(&value, depth)?;
        }
        Ok(())
    }

    /// Writes a number with the first marker that can hold it. `marker` itself holds `bytes`.
    fn shortest(&mut self, marker: u8, bytes: usize, number: u64) -> Result<()> {
        if bytes < 8 && number >> (8 * bytes) != 0 {
            self.shortest(marker + 1, 2 * bytes, number)
        } else {
            self.marked(marker, number, bytes)
        }
    }

    #[expect(clippy::big_endian_bytes, reason = "MessagePack is big-endian")]
    fn marked(&mut self, marker: u8, number: u64, bytes: usize) -> Result<()> {
        self.output.push(&[marker])?;
        self.output.push(&number.to_be_bytes()[8 - bytes..])
    }
}

/// Returns the offset of the rest, or -1 at the end, and up to `limit` values. If `limit` and `offset` are both 0,
/// returns just all values.
fn unpack(frame: &Frame<'_>, limit: i32, offset: i32) -> Results {
    let input = frame.string(1)?.as_bytes();
    if offset < 0 || limit < 0 {
        // Redis reports the length as the limit.
        return Err(
            frame.error(format!("Invalid request to unpack with offset of {offset} and limit of {}.", input.len()))
        );
    }
    let beyond = || frame.error(format!("Start offset {offset} greater than input length {}.", input.len()));
    let mut unpacker = Unpacker { frame, rest: input.get(offset as usize..).ok_or_else(beyond)? };
    let is_all = limit == 0 && offset == 0;
    let mut values = MultiValue::new();
    while !unpacker.rest.is_empty() && (is_all || values.len() < limit as usize) {
        if values.len() == RESULTS_MAX {
            return Err(
                frame.error("stack overflow (too many return values at once; use unpack_one or unpack_limit instead.)")
            );
        }
        values.push_back(unpacker.value()?);
    }
    if !is_all {
        let next_offset = if unpacker.rest.is_empty() { -1 } else { (input.len() - unpacker.rest.len()) as i64 };
        values.push_front(Value::Integer(next_offset));
    }
    Ok(values)
}

struct Unpacker<'a> {
    frame: &'a Frame<'a>,
    rest: &'a [u8],
}

/// A scalar, or the header of a table.
enum Unpacked {
    Scalar(Value),
    Table { length: u64, is_map: bool },
}

/// A table whose entries are being read.
struct OpenTable {
    table: Table,
    length: u64,
    is_map: bool,
    filled: u64,
    /// The key whose value is being read.
    key: Option<Value>,
}

impl<'a> Unpacker<'a> {
    /// Reads one value. It does not recurse, because the input decides the depth.
    fn value(&mut self) -> Result<Value> {
        let mut open: Vec<OpenTable> = Vec::new();
        loop {
            self.frame.check_time()?;
            let value = match open.pop_if(|innermost| innermost.filled == innermost.length) {
                Some(complete) => Value::Table(complete.table),
                None => match self.item()? {
                    Unpacked::Scalar(value) => value,
                    Unpacked::Table { .. } if open.len() == SCRIPT_NESTING_MAX => {
                        return Err(self
                            .frame
                            .error(format!("the input is nested more than {SCRIPT_NESTING_MAX} deep")));
                    }
                    Unpacked::Table { length, is_map } => {
                        // No capacity: the length is not to be trusted, and the order of the keys depends on how a
                        // table has grown.
                        open.push(OpenTable {
                            table: self.frame.lua.create_table()?,
                            length,
                            is_map,
                            filled: 0,
                            key: None,
                        });
                        continue;
                    }
                },
            };
            let Some(parent) = open.last_mut() else { return Ok(value) };
            match parent.key.take() {
                None if parent.is_map => {
                    parent.key = Some(value);
                    continue;
                }
                None => parent.table.raw_set(parent.filled + 1, value)?,
                Some(Value::Nil) => return Err(Error::runtime("table index is nil")),
                Some(Value::Number(key)) if key.is_nan() => return Err(Error::runtime("table index is NaN")),
                Some(key) => parent.table.raw_set(key, value)?,
            }
            parent.filled += 1;
        }
    }

    fn item(&mut self) -> Result<Unpacked> {
        let marker = self.take(1)?[0];
        Ok(Unpacked::Scalar(match marker {
            ..FIXMAP | 0xe0.. => Value::Integer((marker as i8).into()),
            FIXMAP..FIXSTR => return Ok(Unpacked::Table { length: (marker & 0xf).into(), is_map: marker < FIXARRAY }),
            ARRAY16..0xe0 => {
                return Ok(Unpacked::Table { length: self.number(2 << (marker & 1))?, is_map: marker >= MAP16 });
            }
            FIXSTR..NIL => self.frame.new_string(self.take((marker - FIXSTR).into())?)?,
            STR8..ARRAY16 => {
                let length = self.number(1 << (marker - STR8))?;
                self.frame.new_string(self.take(length as usize)?)?
            }
            NIL => Value::Nil,
            FALSE | TRUE => Value::Boolean(marker == TRUE),
            FLOAT32 => Value::Number(f32::from_bits(self.number(4)? as u32).into()),
            FLOAT64 => Value::Number(f64::from_bits(self.number(8)?)),
            // As in Redis, a number from 2^63 on becomes negative.
            UINT8..INT8 => Value::Integer(self.number(1 << (marker - UINT8))? as i64),
            INT8..0xd4 => {
                let bytes = 1 << (marker - INT8);
                let unused = 64 - 8 * bytes;
                Value::Integer((self.number(bytes)? << unused) as i64 >> unused)
            }
            _ => return Err(self.frame.error("Bad data format in input.")),
        }))
    }

    fn number(&mut self, bytes: usize) -> Result<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn take(&mut self, bytes: usize) -> Result<&'a [u8]> {
        self.rest.split_off(..bytes).ok_or_else(|| self.frame.error("Missing bytes in input."))
    }
}
