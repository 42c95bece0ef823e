//! Builds the objects of the JSON output. Bytes that are not UTF-8 are printed as base64 under a different field name,
//! so nothing is lost.

use apexkv_client::text::base64;
use serde_json::{Map, Value, json};
use std::time::Duration;

/// One result. Its fields keep the order of insertion.
pub(crate) type Object = Map<String, Value>;

/// Starts a result: `{"ok":…,"status":…`.
pub(crate) fn object(ok: bool, status: &str) -> Object {
    let mut object = Object::new();
    object.insert("ok".to_owned(), json!(ok));
    object.insert("status".to_owned(), json!(status));
    object
}

/// Adds bytes as text under `name`, or as base64 under `{name}_base64` if they are not UTF-8.
pub(crate) fn put_bytes(object: &mut Object, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => object.insert(name.to_owned(), json!(text)),
        Err(_) => object.insert(format!("{name}_base64"), json!(base64(bytes))),
    };
}

/// Adds `ttl_ms`: the remaining TTL in milliseconds, or null if the key does not expire.
pub(crate) fn put_ttl(object: &mut Object, ttl: Option<Duration>) {
    object.insert("ttl_ms".to_owned(), json!(ttl.map(|ttl| ttl.as_millis() as u64)));
}

#[cfg(test)]
mod tests;
