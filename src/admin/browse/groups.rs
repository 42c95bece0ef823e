//! The consumer groups of a stream, as XINFO and XPENDING describe them.

use crate::admin::browse::reader::Reader;
use crate::admin::browse::text::escape_start;
use crate::service::limits::{BROWSE_ITEMS_MAX, BROWSE_NAME_BYTES_MAX, BROWSE_SHOWN_KEYS_MAX};
use crate::service::replies::reply::Reply;
use serde_json::{Value, json};

/// Returns null if the groups cannot be read now.
pub(super) fn view(reader: &Reader<'_>, stream: &[u8]) -> Value {
    let Some(Reply::Array(groups)) = reader.command(&[b"XINFO", b"GROUPS", stream]) else { return Value::Null };
    let rows: Value = groups.iter().take(BROWSE_ITEMS_MAX as usize).map(|group| row(reader, stream, group)).collect();
    json!({ "rows": rows, "total": groups.len() })
}

fn row(reader: &Reader<'_>, stream: &[u8], group: &Reply<'_>) -> Value {
    let mut row = to_json(group);
    if let Reply::Map(fields) = group
        && let Some((_, Reply::Bytes(name))) = fields.first()
    {
        let count = BROWSE_SHOWN_KEYS_MAX.to_string();
        let oldest = reader.command(&[b"XPENDING", stream, name, b"-", b"+", count.as_bytes()]);
        row["oldest"] = oldest.as_ref().map_or(Value::Null, to_json);
    }
    row
}

fn to_json(reply: &Reply<'_>) -> Value {
    match reply {
        Reply::Int(number) => json!(number),
        Reply::Bytes(bytes) => json!(escape_start(bytes, true, BROWSE_NAME_BYTES_MAX)),
        Reply::Array(items) => items.iter().map(to_json).collect(),
        Reply::Map(fields) => fields
            .iter()
            .filter_map(|(name, value)| Some((to_json(name).as_str()?.to_owned(), to_json(value))))
            .collect(),
        _ => Value::Null,
    }
}
