//! Writes the JSON lines of an export. `docs/export-format.md` specifies them, and `apexkv-client import` reads them.

use crate::commands::contents::{ExportedItem, make_room};
use crate::commands::streams::contents::StreamItem;
use crate::service::fault::Fault;
use crate::storage::files::value_type::ValueType;
use apexkv_client::text::base64;
use serde_json::{Map, Value, json};
use std::time::SystemTime;

/// The version of the format.
const FORMAT: u32 = 1;
/// A multiple of 3, so that only the last step has padding.
const BASE64_STEP_BYTES: usize = 48 << 10;
/// Enough for the name of the field `value_base64`, its padding and quotes, and the end of the line.
const VALUE_FRAME_BYTES: usize = 32;

/// What all lines of one key have in common.
pub(super) struct KeyFields {
    pub(super) name: Vec<u8>,
    pub(super) database: u8,
    pub(super) value_type: ValueType,
    pub(super) ttl_ms: Option<u64>,
    pub(super) is_leased: bool,
}

type Object = Map<String, Value>;
/// Converts bytes to a JSON string, if it can.
type Encoding = fn(&[u8]) -> Option<String>;

/// Most control characters count as binary. They would take six bytes each, and many programs refuse them.
fn as_text(bytes: &[u8]) -> Option<&str> {
    let is_text = bytes.iter().all(|byte| *byte >= b' ' || b"\t\n\r".contains(byte));
    if is_text { std::str::from_utf8(bytes).ok() } else { None }
}

/// Adds the field `name` if all its strings are text, and otherwise `{name}_base64`.
fn put(line: &mut Object, name: &str, encode: impl Fn(Encoding) -> Option<Value>) {
    match encode(|bytes| as_text(bytes).map(str::to_owned)) {
        Some(value) => line.insert(name.to_owned(), value),
        None => line.insert(format!("{name}_base64"), encode(|bytes| Some(base64(bytes))).into()),
    };
}

fn write(out: &mut Vec<u8>, line: &Object) {
    serde_json::to_writer(&mut *out, line).expect("JSON can be written to memory");
    out.push(b'\n');
}

fn set(line: &mut Object, name: &str, value: impl Into<Value>) {
    line.insert(name.to_owned(), value.into());
}

pub(crate) fn header(out: &mut Vec<u8>, cluster: u128, index: u64, prefix: &[u8], is_restricted: bool) {
    let mut line = Object::new();
    set(&mut line, "type", "header");
    set(&mut line, "format", FORMAT);
    set(&mut line, "cluster_id", format!("{cluster:032x}"));
    set(&mut line, "index", index);
    set(&mut line, "time", humantime::format_rfc3339_millis(SystemTime::now()).to_string());
    put(&mut line, "prefix", |encode| encode(prefix).map(Value::String));
    if is_restricted {
        set(&mut line, "restricted", true);
    }
    write(out, &line);
}

pub(super) fn library(out: &mut Vec<u8>, name: &[u8], source: &[u8]) {
    let mut line = Object::new();
    set(&mut line, "type", "library");
    set(&mut line, "name", String::from_utf8_lossy(name));
    put(&mut line, "value", |encode| encode(source).map(Value::String));
    write(out, &line);
}

pub(super) fn end(out: &mut Vec<u8>, keys: u64) {
    let mut line = Object::new();
    set(&mut line, "type", "end");
    set(&mut line, "keys", keys);
    write(out, &line);
}

impl KeyFields {
    fn begin_line(&self) -> Object {
        let mut line = Object::new();
        put(&mut line, "key", |encode| encode(&self.name).map(Value::String));
        if self.database > 0 {
            set(&mut line, "db", self.database);
        }
        set(&mut line, "type", self.value_type.name());
        if let Some(ttl_ms) = self.ttl_ms {
            set(&mut line, "ttl_ms", ttl_ms);
        }
        if self.is_leased {
            set(&mut line, "leased", true);
        }
        line
    }

    /// The value may be large, so it is encoded straight into `out`.
    pub(super) fn write_string(&self, out: &mut Vec<u8>, value: &[u8]) -> Result<(), Fault> {
        write(out, &self.begin_line());
        out.truncate(out.len() - b"}\n".len());
        if let Some(text) = as_text(value) {
            let escapes = value.iter().filter(|byte| matches!(byte, ..b' ' | b'"' | b'\\')).count();
            make_room(out, value.len() + escapes + VALUE_FRAME_BYTES)?;
            out.extend_from_slice(b",\"value\":");
            serde_json::to_writer(&mut *out, text).expect("JSON can be written to memory");
        } else {
            make_room(out, value.len() / 3 * 4 + VALUE_FRAME_BYTES)?;
            out.extend_from_slice(b",\"value_base64\":\"");
            for step in value.chunks(BASE64_STEP_BYTES) {
                out.extend_from_slice(base64(step).as_bytes());
            }
            out.push(b'"');
        }
        out.extend_from_slice(b"}\n");
        Ok(())
    }

    /// Writes one line of a collection. Parts count from 1.
    pub(super) fn write_part(&self, out: &mut Vec<u8>, items: &[ExportedItem], part: u64, has_more: bool) {
        let mut line = self.begin_line();
        if part > 1 {
            set(&mut line, "part", part);
        }
        if has_more {
            set(&mut line, "more", true);
        }
        put(&mut line, "value", |encode| collection(items, encode));
        if items.iter().any(|item| matches!(item, ExportedItem::Field(.., Some(_)))) {
            put(&mut line, "field_ttls_ms", |encode| field_ttls(items, encode));
        }
        write(out, &line);
    }
}

fn field_ttls(items: &[ExportedItem], encode: Encoding) -> Option<Value> {
    let mut object = Object::new();
    for item in items {
        if let ExportedItem::Field(name, _, Some(ttl_ms)) = item {
            set(&mut object, &encode(name)?, *ttl_ms);
        }
    }
    Some(object.into())
}

fn collection(items: &[ExportedItem], encode: Encoding) -> Option<Value> {
    let mut object = Object::new();
    let mut array = Vec::new();
    for item in items {
        match item {
            ExportedItem::Field(name, value, _) => {
                object.insert(encode(name)?, encode(value)?.into());
            }
            ExportedItem::Plain(value) => array.push(Value::String(encode(value)?)),
            ExportedItem::Scored(name, score) => {
                // JSON has no infinite numbers.
                let score = if score.is_finite() { json!(score) } else { json!(score.to_string()) };
                object.insert(encode(name)?, score);
            }
            ExportedItem::Stream(item) => put_stream_item(&mut object, item, encode)?,
        }
    }
    Some(if array.is_empty() { object.into() } else { array.into() })
}

fn put_stream_item(stream: &mut Object, item: &StreamItem, encode: Encoding) -> Option<()> {
    let (list, value) = match item {
        StreamItem::Counters { last_id, max_deleted_id, entries_added } => {
            set(stream, "last_id", last_id.as_str());
            set(stream, "max_deleted_id", max_deleted_id.as_str());
            set(stream, "entries_added", *entries_added);
            return Some(());
        }
        StreamItem::Entry { id, fields } => (
            "entries",
            json!({"id": id, "fields": fields.iter().map(|field| encode(field)).collect::<Option<Vec<_>>>()?}),
        ),
        StreamItem::Group { name, last_delivered_id, entries_read } => (
            "groups",
            json!({"name": encode(name)?, "last_delivered_id": last_delivered_id, "entries_read": entries_read}),
        ),
        StreamItem::Consumer { group, name } => ("consumers", json!({"group": encode(group)?, "name": encode(name)?})),
        StreamItem::Pending { group, id, consumer, delivered_at, deliveries } => {
            let group = encode(group)?;
            let consumer = encode(consumer)?;
            (
                "pending",
                json!({
                    "group": group,
                    "id": id,
                    "consumer": consumer,
                    "delivered_at_ms": delivered_at,
                    "deliveries": deliveries,
                }),
            )
        }
    };
    stream.entry(list).or_insert_with(|| json!([])).as_array_mut()?.push(value);
    Some(())
}
