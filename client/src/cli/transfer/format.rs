//! Parses one line of an export; `docs/migrating.md` specifies it. An unknown field is an error, so that a misspelt TTL
//! is not lost.

use super::record::{Bytes, Contents, DATABASES, Element, Kind, Record, StreamId};
use apexkv_client::protocol::TXN_LIFE_MAX;
use apexkv_client::text::from_base64;
use serde_json::{Map, Value};

/// The version of the format that this release reads.
const FORMAT: u64 = 1;

#[derive(Debug, PartialEq)]
pub(super) enum Line {
    Header,
    /// With the number of its part, from 1.
    Key(Record, u64),
    /// With the number of keys in the export.
    End(Option<u64>),
}

/// An object whose fields are taken one by one. Null counts as absent.
struct Fields {
    object: Map<String, Value>,
    /// Whether its byte strings are in base64.
    is_base64: bool,
}

impl Fields {
    fn new(value: Value, what: &str, is_base64: bool) -> Result<Fields, String> {
        if let Value::Object(object) = value {
            Ok(Fields { object, is_base64 })
        } else {
            Err(format!("{what} must be a JSON object"))
        }
    }

    fn take(&mut self, name: &str) -> Option<Value> {
        if self.object.is_empty() { None } else { self.object.swap_remove(name).filter(|value| !value.is_null()) }
    }

    fn optional<T>(
        &mut self,
        name: &str,
        wanted: &str,
        convert: impl Fn(&Value) -> Option<T>,
    ) -> Result<Option<T>, String> {
        self.take(name).map(|value| convert(&value).ok_or_else(|| format!("\"{name}\" must be {wanted}"))).transpose()
    }

    fn integer(&mut self, name: &str) -> Result<Option<i64>, String> {
        self.optional(name, "an integer", Value::as_i64)
    }

    fn id(&mut self, name: &str) -> Result<Option<StreamId>, String> {
        self.optional(name, "an id such as \"1700000000000-0\"", |id| StreamId::parse(id.as_str()?))
    }

    fn required_id(&mut self, name: &str) -> Result<StreamId, String> {
        self.id(name)?.ok_or_else(|| missing(name))
    }

    fn bytes(&mut self, name: &str) -> Result<Bytes, String> {
        bytes(self.take(name).ok_or_else(|| missing(name))?, name, self.is_base64)
    }

    /// Takes `name` or `name_base64`, and tells which it is.
    fn encoded(&mut self, name: &str, base64_name: &str) -> Result<(Value, bool), String> {
        match self.take(name) {
            Some(value) => Ok((value, false)),
            None => self.take(base64_name).map(|value| (value, true)).ok_or_else(|| missing(name)),
        }
    }

    /// Converts each object in the array `name`.
    fn each(
        &mut self,
        name: &str,
        out: &mut Vec<Element>,
        convert: fn(&mut Fields) -> Result<Element, String>,
    ) -> Result<(), String> {
        let Some(items) = self.take(name) else { return Ok(()) };
        let in_array = |reason: String| format!("in \"{name}\", {reason}");
        for item in array(items, name)? {
            let mut fields = Fields::new(item, "each item", self.is_base64).map_err(in_array)?;
            let element = convert(&mut fields).map_err(in_array)?;
            fields.finish().map_err(in_array)?;
            out.push(element);
        }
        Ok(())
    }

    fn finish(self) -> Result<(), String> {
        match self.object.iter().find(|(_, value)| !value.is_null()).map(|(name, _)| name.as_str()) {
            None => Ok(()),
            Some("ttl") => Err("there is no field \"ttl\"; give \"ttl_ms\", in milliseconds".to_owned()),
            Some(name @ ("key_base64" | "value_base64")) => {
                Err(format!("\"{name}\" is given in addition to its text form"))
            }
            Some(name) => Err(format!("there is no field \"{}\"", name.chars().take(50).collect::<String>())),
        }
    }
}

/// Also takes `1000.0`, as pandas writes an integer in a column with gaps.
fn whole(value: &Value) -> Option<u64> {
    value
        .as_u64()
        .or_else(|| value.as_f64().filter(|number| *number >= 0.0 && number.fract() == 0.0).map(|number| number as u64))
}

fn missing(name: &str) -> String {
    format!("the field \"{name}\" is missing")
}

fn array(value: Value, name: &str) -> Result<Vec<Value>, String> {
    if let Value::Array(items) = value { Ok(items) } else { Err(format!("\"{name}\" must be an array")) }
}

/// Converts a byte string. An integer stands for its digits; any other number has several spellings.
fn bytes(value: Value, name: &str, is_base64: bool) -> Result<Bytes, String> {
    match value {
        Value::String(text) if is_base64 => {
            from_base64(&text).ok_or_else(|| format!("\"{name}\" is not valid base64 with padding"))
        }
        Value::String(text) => Ok(text.into_bytes()),
        Value::Number(number) if !is_base64 && !number.is_f64() => Ok(number.to_string().into_bytes()),
        Value::Array(_) | Value::Object(_) => Err(format!(
            "\"{name}\" has an array or an object in place of a string: give the \"type\" of a collection, or use jq's \
             tojson"
        )),
        other => Err(format!("\"{name}\" has {other} in place of a string: put it in quotes")),
    }
}

fn score(value: &Value) -> Result<Bytes, String> {
    let score = value.as_f64().or_else(|| value.as_str()?.parse().ok()).filter(|score| !score.is_nan());
    score
        .map(|score| format!("{score:e}").into_bytes())
        .ok_or_else(|| "a score must be a number, \"inf\" or \"-inf\"".to_owned())
}

pub(super) fn parse(text: &str) -> Result<Line, String> {
    let value = serde_json::from_str(text).map_err(|error| explain(text, &error))?;
    let mut fields = Fields::new(value, "each line", false)
        .map_err(|reason| format!("{reason}; jq -c '.[]' splits an array into lines"))?;
    let type_name = fields.take("type");
    let kind = match type_name.as_ref().map(|name| name.as_str().unwrap_or_default()) {
        None | Some("string") => None,
        // Later releases may add fields to these two.
        Some("header") => {
            let format = fields.take("format");
            if format.is_none_or(|format| format != FORMAT) {
                return Err(format!(
                    "this release reads only exports of format {FORMAT}: use the client that wrote it"
                ));
            }
            return Ok(Line::Header);
        }
        Some("end") => return Ok(Line::End(fields.take("keys").and_then(|keys| keys.as_u64()))),
        Some(name) => Some(Kind::named(name).ok_or("\"type\" must be string, hash, list, set, zset or stream")?),
    };
    let (key, is_base64) = fields.encoded("key", "key_base64")?;
    let key = bytes(key, if is_base64 { "key_base64" } else { "key" }, is_base64)?;
    if key.is_empty() {
        return Err("the key is empty".to_owned());
    }
    let (value, is_base64) = fields.encoded("value", "value_base64")?;
    let name = if is_base64 { "value_base64" } else { "value" };
    let contents = match kind {
        None => Contents::String(bytes(value, name, is_base64)?),
        Some(kind) => Contents::Collection(kind, elements(kind, value, name, is_base64)?),
    };
    let is_ttl = |ttl_ms: &u64| (1..=TXN_LIFE_MAX).contains(ttl_ms);
    let ttl_ms = fields
        .optional("ttl_ms", "an integer from 1 to 2^62, or null for no TTL", |ttl_ms| whole(ttl_ms).filter(is_ttl))?;
    let database =
        fields.optional("db", "0 to 15", |db| u8::try_from(whole(db)?).ok().filter(|db| *db < DATABASES))?.unwrap_or(0);
    let part = fields.optional("part", "a positive integer", |part| whole(part).filter(|part| *part > 0))?.unwrap_or(1);
    let has_more = fields.optional("more", "true or false", Value::as_bool)?.unwrap_or(false);
    let is_leased = fields.optional("leased", "true or false", Value::as_bool)?.unwrap_or(false);
    if is_leased && ttl_ms.is_none() {
        return Err("a leased key needs \"ttl_ms\", or it would never expire".to_owned());
    }
    if kind.is_none() && (part > 1 || has_more) {
        return Err("a string cannot have parts".to_owned());
    }
    fields.finish()?;
    Ok(Line::Key(Record { database, key, ttl_ms, is_first: part == 1, is_last: !has_more, contents }, part))
}

fn explain(text: &str, error: &serde_json::Error) -> String {
    // The error's own line number is always 1.
    let reason = error.to_string();
    let reason = reason.rsplit_once(" at line ").map_or(&*reason, |(reason, _)| reason);
    let hint = if matches!(text, "{" | "[") {
        "; each key must be on one line, as jq -c writes it"
    } else if text.contains("}\r") {
        "; the lines end with CR alone: save the file with LF or CRLF"
    } else if error.is_eof() {
        "; the input may be truncated"
    } else {
        ""
    };
    format!("invalid JSON at column {}: {reason}{hint}", error.column())
}

fn elements(kind: Kind, value: Value, name: &str, is_base64: bool) -> Result<Vec<Element>, String> {
    let bytes = |value| bytes(value, name, is_base64);
    if matches!(kind, Kind::List | Kind::Set) {
        return array(value, name)?.into_iter().map(|item| bytes(item).map(Element::Plain)).collect();
    }
    let fields = Fields::new(value, "the value of a hash, a zset or a stream", is_base64)?;
    if kind == Kind::Stream {
        return stream(fields);
    }
    let mut pairs = Vec::new();
    for (name, value) in fields.object {
        let pair = match kind {
            Kind::Hash => Element::Pair(bytes(Value::String(name))?, bytes(value)?),
            _ => Element::Pair(score(&value)?, bytes(Value::String(name))?),
        };
        pairs.push(pair);
    }
    Ok(pairs)
}

fn stream(mut stream: Fields) -> Result<Vec<Element>, String> {
    let mut elements = Vec::new();
    stream.each("entries", &mut elements, |entry| {
        let fields = array(entry.take("fields").ok_or_else(|| missing("fields"))?, "fields")?;
        if fields.is_empty() || !fields.len().is_multiple_of(2) {
            return Err("\"fields\" must have one or more names, each followed by its value".to_owned());
        }
        let fields =
            fields.into_iter().map(|field| bytes(field, "fields", entry.is_base64)).collect::<Result<_, _>>()?;
        Ok(Element::Entry { id: entry.required_id("id")?, fields })
    })?;
    let last_id = stream.id("last_id")?;
    let max_deleted_id = stream.id("max_deleted_id")?;
    let entries_added = stream.integer("entries_added")?;
    if let Some(last_id) = last_id {
        elements.push(Element::Counters { last_id, max_deleted_id, entries_added });
    } else if max_deleted_id.is_some() || entries_added.is_some() {
        return Err(missing("last_id"));
    }
    stream.each("groups", &mut elements, |group| {
        Ok(Element::Group {
            name: group.bytes("name")?,
            last_delivered_id: group.required_id("last_delivered_id")?,
            entries_read: group.integer("entries_read")?,
        })
    })?;
    stream.each("consumers", &mut elements, |consumer| {
        Ok(Element::Consumer { group: consumer.bytes("group")?, name: consumer.bytes("name")? })
    })?;
    stream.each("pending", &mut elements, |pending| {
        Ok(Element::Pending {
            group: pending.bytes("group")?,
            id: pending.required_id("id")?,
            consumer: pending.bytes("consumer")?,
            delivered_at_ms: pending.integer("delivered_at_ms")?,
            deliveries: pending.integer("deliveries")?,
        })
    })?;
    stream.finish()?;
    Ok(elements)
}
