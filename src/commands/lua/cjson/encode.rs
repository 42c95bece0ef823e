//! `cjson.encode`.

use crate::commands::lua::cjson::settings::{Settings, Switch};
use crate::commands::lua::frame::{Frame, as_index, as_number, type_name};
use crate::commands::lua::watchdog::Buffer;
use crate::commands::numbers::significant_digits;
use crate::service::limits::SCRIPT_NESTING_MAX;
use mlua::{Error, Function, LuaString, Result, Table, Value};

/// It does not recurse, because the script decides the depth.
pub(super) fn encode(frame: &Frame<'_>, settings: &Settings, value: &Value) -> Result<LuaString> {
    let mut encoder =
        Encoder { frame, settings, next: frame.helper("next")?, open: Vec::new(), output: frame.buffer() };
    encoder.begin(value)?;
    while let Some(innermost) = encoder.open.pop() {
        frame.check_time()?;
        encoder.resume(innermost)?;
    }
    encoder.output.finish(frame.lua)
}

struct Encoder<'a> {
    frame: &'a Frame<'a>,
    settings: &'a Settings,
    /// Lua's `next`. An iterator of `mlua` borrows its table, so it could not be kept in `open`.
    next: Function,
    open: Vec<OpenTable>,
    output: Buffer<'a>,
}

/// A table whose entries are being written.
enum OpenTable {
    Array { table: Table, written: usize, length: usize },
    Object { table: Table, last_key: Value },
}

impl Encoder<'_> {
    /// Writes a scalar, or opens a table.
    fn begin(&mut self, value: &Value) -> Result<()> {
        let Some(table) = value.as_table().cloned() else { return self.scalar(value) };
        let depth = self.open.len() + 1;
        if depth > self.settings.encode_max_depth.min(SCRIPT_NESTING_MAX) {
            return Err(self.frame.error(format!("Cannot serialise, excessive nesting ({depth})")));
        }
        let (bracket, open) = match self.array_length(&table)? {
            0 => (b"{", OpenTable::Object { table, last_key: Value::Nil }),
            length => (b"[", OpenTable::Array { table, written: 0, length }),
        };
        self.open.push(open);
        self.output.push(bracket)
    }

    /// Begins the next entry of a table, or closes the table.
    fn resume(&mut self, open: OpenTable) -> Result<()> {
        match open {
            OpenTable::Array { written, length, .. } if written == length => self.output.push(b"]"),
            OpenTable::Array { table, written, length } => {
                self.output.push(if written == 0 { b"" } else { b"," })?;
                let value = table.raw_get(written + 1)?;
                self.open.push(OpenTable::Array { table, written: written + 1, length });
                self.begin(&value)
            }
            OpenTable::Object { table, last_key } => {
                let (key, value): (Value, Value) = self.next.call((&table, &last_key))?;
                if key.is_nil() {
                    return self.output.push(b"}");
                }
                self.output.push(if last_key.is_nil() { b"\"" } else { b",\"" })?;
                if let Value::String(text) = &key {
                    self.escaped(&text.as_bytes())?;
                } else if let Some(number) = as_number(&key) {
                    self.number(number)?;
                } else {
                    return Err(self.refuse(type_name(&key), "table key must be a number or string"));
                }
                self.output.push(b"\":")?;
                self.open.push(OpenTable::Object { table, last_key: key });
                self.begin(&value)
            }
        }
    }

    /// Returns the last index of a table that is an array, and 0 for an object. An empty table is an object.
    fn array_length(&self, table: &Table) -> Result<usize> {
        let mut count = 0;
        let mut last = 0;
        for pair in table.pairs::<Value, Value>() {
            self.frame.check_time()?;
            let Some(index) = as_index(&pair?.0) else { return Ok(0) };
            count += 1;
            last = last.max(index);
        }
        let Settings { sparse_ratio, sparse_safe, converts_sparse, .. } = *self.settings;
        let is_too_sparse = sparse_ratio > 0 && last > count * sparse_ratio && last > sparse_safe;
        if !is_too_sparse {
            Ok(last)
        } else if converts_sparse == Switch::On {
            Ok(0)
        } else {
            Err(self.refuse("table", "excessively sparse array"))
        }
    }

    fn scalar(&mut self, value: &Value) -> Result<()> {
        if let Some(number) = as_number(value) {
            return self.number(number);
        }
        match value {
            Value::String(text) => {
                self.output.push(b"\"")?;
                self.escaped(&text.as_bytes())?;
                self.output.push(b"\"")
            }
            Value::Boolean(truth) => self.output.push(if *truth { b"true" } else { b"false" }),
            _ if value.is_nil() || value.is_null() => self.output.push(b"null"),
            _ => Err(self.refuse(type_name(value), "type not supported")),
        }
    }

    fn number(&mut self, number: f64) -> Result<()> {
        match self.settings.encodes_invalid_numbers {
            Switch::Off if !number.is_finite() => Err(self.refuse("number", "must not be NaN or Inf")),
            Switch::Null if !number.is_finite() => self.output.push(b"null"),
            _ => self.output.push(significant_digits(number, self.settings.precision).as_bytes()),
        }
    }

    fn escaped(&mut self, mut text: &[u8]) -> Result<()> {
        while let Some(at) = text.iter().position(|byte| matches!(byte, ..b' ' | b'"' | b'\\' | b'/' | 0x7f)) {
            self.frame.check_time()?;
            self.output.push(&text[..at])?;
            match text[at] {
                byte @ (b'"' | b'\\' | b'/') => self.output.push(&[b'\\', byte])?,
                0x08 => self.output.push(b"\\b")?,
                b'\t' => self.output.push(b"\\t")?,
                b'\n' => self.output.push(b"\\n")?,
                0x0c => self.output.push(b"\\f")?,
                b'\r' => self.output.push(b"\\r")?,
                byte => self.output.push(format!("\\u{byte:04x}").as_bytes())?,
            }
            text = &text[at + 1..];
        }
        self.output.push(text)
    }

    fn refuse(&self, type_name: &str, reason: &str) -> Error {
        self.frame.error(format!("Cannot serialise {type_name}: {reason}"))
    }
}
