//! Writes the JSON lines of an export. `docs/migrating.md` specifies them, and `apexkv-client import` reads them.

use crate::commands::contents::Item;
use crate::commands::streams::contents::StreamItem;
use crate::storage::files::value_type::ValueType;
use apexkv_client::text::base64;
use serde_json::{Map, Value, json};
use std::time::SystemTime;

/// The version of the format.
const FORMAT: u32 = 1;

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
fn as_text(bytes: &[u8]) -> Option<String> {
    let is_text = bytes.iter().all(|byte| *byte >= b' ' || b"\t\n\r".contains(byte));
    std::str::from_utf8(bytes).ok().filter(|_| is_text).map(str::to_owned)
}

/// Adds the field `name` if all its strings are text, and otherwise `{name}_base64`.
fn put(line: &mut Object, name: &str, encode: impl Fn(Encoding) -> Option<Value>) {
    match encode(as_text) {
        Some(value) => line.insert(name.to_owned(), value),
        None => line.insert(format!("{name}_base64"), encode(|bytes| Some(base64(bytes))).into()),
    };
}

fn write(out: &mut Vec<u8>, line: impl Fn(&mut Object)) {
    let mut object = Object::new();
    line(&mut object);
    serde_json::to_writer(&mut *out, &object).expect("JSON can be written to memory");
    out.push(b'\n');
}

fn set(line: &mut Object, name: &str, value: Option<impl Into<Value>>) {
    line.extend(value.map(|value| (name.to_owned(), value.into())));
}

pub(super) fn header(out: &mut Vec<u8>, cluster: u128, index: u64, prefix: &[u8], is_restricted: bool) {
    write(out, |line| {
        set(line, "type", Some("header"));
        set(line, "format", Some(FORMAT));
        set(line, "cluster_id", Some(format!("{cluster:032x}")));
        set(line, "index", Some(index));
        set(line, "time", Some(humantime::format_rfc3339_millis(SystemTime::now()).to_string()));
        put(line, "prefix", |encode| encode(prefix).map(Value::String));
        set(line, "restricted", is_restricted.then_some(true));
    });
}

pub(super) fn end(out: &mut Vec<u8>, keys: u64) {
    write(out, |line| {
        set(line, "type", Some("end"));
        set(line, "keys", Some(keys));
    });
}

impl KeyFields {
    fn put_into(&self, line: &mut Object) {
        put(line, "key", |encode| encode(&self.name).map(Value::String));
        set(line, "db", (self.database > 0).then_some(self.database));
        set(line, "type", Some(self.value_type.name()));
        set(line, "ttl_ms", self.ttl_ms);
        set(line, "leased", self.is_leased.then_some(true));
    }

    pub(super) fn write_string(&self, out: &mut Vec<u8>, value: &[u8]) {
        write(out, |line| {
            self.put_into(line);
            put(line, "value", |encode| encode(value).map(Value::String));
        });
    }

    /// Writes one line of a collection. Parts count from 1.
    pub(super) fn write_part(&self, out: &mut Vec<u8>, items: &[Item], part: u64, has_more: bool) {
        write(out, |line| {
            self.put_into(line);
            set(line, "part", (part > 1).then_some(part));
            set(line, "more", has_more.then_some(true));
            put(line, "value", |encode| collection(items, encode));
        });
    }
}

fn collection(items: &[Item], encode: Encoding) -> Option<Value> {
    let (mut object, mut array) = (Object::new(), Vec::new());
    for item in items {
        match item {
            Item::Field(name, value) => drop(object.insert(encode(name)?, encode(value)?.into())),
            Item::Plain(value) => array.push(Value::String(encode(value)?)),
            // JSON has no infinite numbers.
            Item::Scored(name, score) => {
                drop(object.insert(encode(name)?, if score.is_finite() { json!(score) } else { json!(score.to_string()) }))
            }
            Item::Stream(item) => put_stream_item(&mut object, item, encode)?,
        }
    }
    Some(if array.is_empty() { object.into() } else { array.into() })
}

fn put_stream_item(stream: &mut Object, item: &StreamItem, encode: Encoding) -> Option<()> {
    let (list, value) = match item {
        StreamItem::Counters { last_id, max_deleted_id, entries_added } => {
            set(stream, "last_id", Some(last_id.as_str()));
            set(stream, "max_deleted_id", Some(max_deleted_id.as_str()));
            set(stream, "entries_added", Some(*entries_added));
            return Some(());
        }
        StreamItem::Entry { id, fields } => {
            ("entries", json!({"id": id, "fields": fields.iter().map(|field| encode(field)).collect::<Option<Vec<_>>>()?}))
        }
        StreamItem::Group { name, last_delivered_id, entries_read } => {
            ("groups", json!({"name": encode(name)?, "last_delivered_id": last_delivered_id, "entries_read": entries_read}))
        }
        StreamItem::Consumer { group, name } => ("consumers", json!({"group": encode(group)?, "name": encode(name)?})),
        StreamItem::Pending { group, id, consumer, delivered_at, deliveries } => {
            let (group, consumer) = (encode(group)?, encode(consumer)?);
            ("pending", json!({"group": group, "id": id, "consumer": consumer, "delivered_at_ms": delivered_at, "deliveries": deliveries}))
        }
    };
    stream.entry(list).or_insert_with(|| json!([])).as_array_mut()?.push(value);
    Some(())
}
