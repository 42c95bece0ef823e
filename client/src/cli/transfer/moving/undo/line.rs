//! Turns a record into a line of an export; `docs/export-format.md` specifies it.

use crate::cli::json::Object;
use crate::cli::transfer::record::{Contents, Element, Kind, Record};
use apexkv_client::protocol::TXN_LIFE_MAX;
use apexkv_client::text::base64;
use serde_json::{Value, json};

/// Turns bytes into a string of JSON, if it can.
type Encoding = fn(&[u8]) -> Option<String>;

fn as_text(bytes: &[u8]) -> Option<String> {
    let is_binary = |ch: char| ch.is_control() && !matches!(ch, '\t' | '\r' | '\n');
    std::str::from_utf8(bytes).ok().filter(|text| !text.contains(is_binary)).map(str::to_owned)
}

/// Adds the field `name`, or `name_base64` if any string in its value is no text.
fn put<T: Into<Value>>(line: &mut Object, name: &str, build: impl Fn(Encoding) -> Option<T>) {
    match build(as_text) {
        Some(value) => line.insert(name.to_owned(), value.into()),
        None => line.insert(format!("{name}_base64"), build(|bytes| Some(base64(bytes))).into()),
    };
}

/// `part` counts the records of the key, from 1.
pub(super) fn of_record(record: &Record, part: u64, is_leased: bool) -> Value {
    let mut line = Object::new();
    put(&mut line, "key", |encode| encode(&record.key));
    let optional = [
        ("db", (record.database > 0).then(|| json!(record.database))),
        ("ttl_ms", record.ttl_ms.map(|ttl_ms| json!(ttl_ms.min(TXN_LIFE_MAX)))),
        ("leased", is_leased.then_some(Value::Bool(true))),
        ("part", (part > 1).then(|| json!(part))),
        ("more", (!record.is_last).then_some(Value::Bool(true))),
    ];
    line.extend(optional.into_iter().filter_map(|(name, value)| value.map(|value| (name.to_owned(), value))));
    match &record.contents {
        Contents::String(value) => put(&mut line, "value", |encode| encode(value)),
        Contents::Collection(kind, elements) => {
            line.insert("type".to_owned(), kind.name().into());
            put(&mut line, "value", |encode| collection(*kind, elements, encode));
            if elements.iter().any(|element| matches!(element, Element::FieldTtl(..))) {
                put(&mut line, "field_ttls_ms", |encode| field_ttls(elements, encode));
            }
        }
    }
    line.into()
}

pub(super) fn of_library(name: &[u8], code: &[u8]) -> Value {
    let mut line = Object::new();
    line.insert("type".to_owned(), "library".into());
    line.insert("name".to_owned(), String::from_utf8_lossy(name).into());
    put(&mut line, "value", |encode| encode(code));
    line.into()
}

fn field_ttls(elements: &[Element], encode: Encoding) -> Option<Object> {
    let mut ttls = Object::new();
    for element in elements {
        if let Element::FieldTtl(name, ttl_ms) = element {
            ttls.insert(encode(name)?, json!(ttl_ms));
        }
    }
    Some(ttls)
}

fn score(text: &[u8]) -> Value {
    let text = String::from_utf8_lossy(text);
    text.parse::<f64>().ok().filter(|score| score.is_finite()).map_or_else(|| json!(text), Value::from)
}

fn push(object: &mut Object, list: &str, item: Value) {
    if let Value::Array(items) = object.entry(list).or_insert_with(|| json!([])) {
        items.push(item);
    }
}

fn collection(kind: Kind, elements: &[Element], encode: Encoding) -> Option<Value> {
    let mut items = Vec::new();
    let mut object = Object::new();
    for element in elements {
        match element {
            Element::Plain(item) => items.push(encode(item)?),
            Element::Pair(text, member) if kind == Kind::SortedSet => {
                object.insert(encode(member)?, score(text));
            }
            Element::Pair(name, value) => {
                object.insert(encode(name)?, encode(value)?.into());
            }
            Element::FieldTtl(..) => {}
            Element::Entry { id, fields } => {
                let fields: Vec<String> = fields.iter().map(|field| encode(field)).collect::<Option<_>>()?;
                push(&mut object, "entries", json!({"id": id.to_string(), "fields": fields}));
            }
            Element::Counters { last_id, max_deleted_id, entries_added } => {
                object.insert("last_id".to_owned(), last_id.to_string().into());
                object.insert("max_deleted_id".to_owned(), max_deleted_id.map(|id| id.to_string()).into());
                object.insert("entries_added".to_owned(), json!(entries_added));
            }
            Element::Group { name, last_delivered_id, entries_read } => {
                let id = last_delivered_id.to_string();
                let group = json!({"name": encode(name)?, "last_delivered_id": id, "entries_read": entries_read});
                push(&mut object, "groups", group);
            }
            Element::Consumer { group, name } => {
                push(&mut object, "consumers", json!({"group": encode(group)?, "name": encode(name)?}));
            }
            Element::Pending { group, id, consumer, delivered_at_ms, deliveries } => {
                let pending = json!({
                    "group": encode(group)?,
                    "id": id.to_string(),
                    "consumer": encode(consumer)?,
                    "delivered_at_ms": delivered_at_ms,
                    "deliveries": deliveries,
                });
                push(&mut object, "pending", pending);
            }
        }
    }
    Some(if matches!(kind, Kind::List | Kind::Set) { items.into() } else { object.into() })
}
