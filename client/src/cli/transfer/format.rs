//! Parses one line of an export; `docs/export-format.md` specifies it. An unknown field is an error, so that a misspelt
//! TTL is not lost.

use super::json::{self, WalkError, scalar};
use super::parts::Parts;
use super::record::{Bytes, Contents, DATABASES, Element, Kind, Record, StreamId, too_large};
use apexkv_client::protocol::{LARGEST_KEY, LARGEST_VALUE, TXN_LIFE_MAX};
use apexkv_client::text::from_base64;
use serde_json::Value;
use serde_json::value::RawValue;
use std::borrow::Cow;

/// The version of the format that this release reads.
pub(super) const FORMAT: u64 = 1;
/// Far more than any object of the format has.
const FIELDS_MAX: usize = 100;
const FIELD_TTLS: &str = "field_ttls_ms";

pub(super) enum Line<'a> {
    Header,
    Key {
        /// The whole line, or its last elements.
        record: Record,
        /// The number of the line among those of its key, from 1.
        part: u64,
        /// The value, if it has more elements than `record`.
        long_value: Option<CollectionText<'a>>,
    },
    /// The source of a library of functions.
    Library(Bytes),
    /// With the number of keys in the export.
    End(Option<u64>),
}

/// Takes the elements of a collection.
type Sink<'s> = &'s mut dyn FnMut(Element) -> Result<(), String>;

/// An object whose fields are taken one by one. Null counts as absent.
struct Fields<'a> {
    members: Vec<(Cow<'a, str>, &'a RawValue)>,
    /// Whether its byte strings are in base64.
    is_base64: bool,
}

impl<'a> Fields<'a> {
    fn new(text: &'a str, what: &str, is_base64: bool) -> Result<Fields<'a>, String> {
        let mut fields = Fields { members: Vec::new(), is_base64 };
        each_member(text, what, |name, value| {
            let name = json::text(name)?.unwrap_or_default();
            // The last field of a name counts.
            fields.take(&name);
            if fields.members.len() == FIELDS_MAX {
                return Err(format!(
                    "an object has over {FIELDS_MAX} fields; jq -c 'to_entries[]' turns them into keys"
                ));
            }
            if value.get() != "null" {
                fields.members.push((name, value));
            }
            Ok(())
        })?;
        Ok(fields)
    }

    fn take(&mut self, name: &str) -> Option<&'a RawValue> {
        let at = self.members.iter().position(|(other, _)| other == name)?;
        Some(self.members.swap_remove(at).1)
    }

    fn optional<T>(
        &mut self,
        name: &str,
        wanted: &str,
        convert: impl Fn(&Value) -> Option<T>,
    ) -> Result<Option<T>, String> {
        self.take(name)
            .map(|value| convert(&scalar(value)).ok_or_else(|| format!("\"{name}\" must be {wanted}")))
            .transpose()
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
    fn encoded(&mut self, name: &str, base64_name: &str) -> Result<(&'a RawValue, bool), String> {
        match self.take(name) {
            Some(value) => Ok((value, false)),
            None => self.take(base64_name).map(|value| (value, true)).ok_or_else(|| missing(name)),
        }
    }

    /// Converts each object in the array `name`.
    fn each(
        &mut self,
        name: &str,
        sink: Sink<'_>,
        convert: fn(&mut Fields<'_>) -> Result<Element, String>,
    ) -> Result<(), String> {
        let Some(items) = self.take(name) else { return Ok(()) };
        let in_array = |reason: String| format!("in \"{name}\", {reason}");
        each_item(items, name, |item| {
            let mut fields = Fields::new(item.get(), "each item", self.is_base64).map_err(in_array)?;
            let element = convert(&mut fields).map_err(in_array)?;
            fields.finish().map_err(in_array)?;
            sink(element)
        })
    }

    fn finish(self) -> Result<(), String> {
        match self.members.first().map(|(name, _)| &**name) {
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

fn each_member<'a>(
    text: &'a str,
    what: &str,
    visit: impl FnMut(&'a RawValue, &'a RawValue) -> Result<(), String>,
) -> Result<(), String> {
    if !text.starts_with('{') {
        return Err(format!("{what} must be a JSON object"));
    }
    json::walk(text, visit).map_err(|error| explain(text, error))
}

fn each_item<'a>(
    value: &'a RawValue,
    name: &str,
    mut visit: impl FnMut(&'a RawValue) -> Result<(), String>,
) -> Result<(), String> {
    if !value.get().starts_with('[') {
        return Err(format!("\"{name}\" must be an array"));
    }
    json::walk(value.get(), |_, item| visit(item)).map_err(|error| explain(value.get(), error))
}

/// Converts a byte string. An integer stands for its digits; any other number has several spellings.
fn bytes(value: &RawValue, name: &str, is_base64: bool) -> Result<Bytes, String> {
    match json::text(value)? {
        Some(text) if is_base64 => {
            from_base64(&text).ok_or_else(|| format!("\"{name}\" is not valid base64 with padding"))
        }
        Some(text) => Ok(text.into_owned().into_bytes()),
        None if value.get().starts_with(['[', '{']) => Err(format!(
            "\"{name}\" has an array or an object in place of a string: give the \"type\" of a collection, or use jq's \
             tojson"
        )),
        None => match scalar(value) {
            Value::Number(number) if !is_base64 && !number.is_f64() => Ok(number.to_string().into_bytes()),
            _ => Err(format!("\"{name}\" has {:.50} in place of a string: put it in quotes", value.get())),
        },
    }
}

fn score(value: &Value) -> Result<Bytes, String> {
    let score = value.as_f64().or_else(|| value.as_str()?.parse().ok()).filter(|score| !score.is_nan());
    score
        .map(|score| format!("{score:e}").into_bytes())
        .ok_or_else(|| "a score must be a number, \"inf\" or \"-inf\"".to_owned())
}

/// Checks the whole line, so that nothing of a bad one is stored.
pub(super) fn parse(text: &str) -> Result<Line<'_>, String> {
    if text.starts_with('[') {
        return Err("each line must be a JSON object; jq -c '.[]' splits an array into lines".to_owned());
    }
    let mut fields = Fields::new(text, "each line", false)?;
    let type_name = fields.take("type").map(scalar);
    let kind = match type_name.as_ref().map(|name| name.as_str().unwrap_or_default()) {
        None | Some("string") => None,
        // Later releases may add fields to these two.
        Some("header") => {
            let format = fields.take("format").map(scalar);
            if format.is_none_or(|format| format != FORMAT) {
                return Err(format!(
                    "this release reads only exports of format {FORMAT}: use the client that wrote it"
                ));
            }
            return Ok(Line::Header);
        }
        Some("end") => return Ok(Line::End(fields.take("keys").and_then(|keys| scalar(keys).as_u64()))),
        Some("library") => return library(fields),
        Some(name) => Some(Kind::named(name).ok_or("\"type\" must be string, hash, list, set, zset or stream")?),
    };
    let (key, is_base64) = fields.encoded("key", "key_base64")?;
    let key = bytes(key, if is_base64 { "key_base64" } else { "key" }, is_base64)?;
    if key.is_empty() {
        return Err("the key is empty".to_owned());
    }
    if key.len() > LARGEST_KEY {
        return Err(format!("no cluster takes a key of more than {LARGEST_KEY} bytes"));
    }
    let (value, is_base64) = fields.encoded("value", "value_base64")?;
    let name = if is_base64 { "value_base64" } else { "value" };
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
    let field_ttls =
        if kind == Some(Kind::Hash) { fields.encoded(FIELD_TTLS, "field_ttls_ms_base64").ok() } else { None };
    fields.finish()?;
    let Some(kind) = kind else {
        let contents = Contents::String(bytes(value, name, is_base64)?);
        let record = Record { database, key, ttl_ms, is_first: true, is_last: true, contents };
        return Ok(Line::Key { record, part, long_value: None });
    };
    let collection = CollectionText { kind, value, name, is_base64, is_first: part == 1, field_ttls };
    let mut long_value = None;
    let last = collection.cut(database, &key, |_| long_value = Some(collection))?;
    Ok(Line::Key { record: Record { ttl_ms, is_last: !has_more, ..last }, part, long_value })
}

fn library(mut fields: Fields<'_>) -> Result<Line<'_>, String> {
    // The name is only for filters: the source declares it.
    fields.take("name");
    let (source, is_base64) = fields.encoded("value", "value_base64")?;
    fields.finish()?;
    bytes(source, if is_base64 { "value_base64" } else { "value" }, is_base64).map(Line::Library)
}

fn explain(text: &str, error: WalkError<String>) -> String {
    let error = match error {
        WalkError::Syntax(error) => error,
        WalkError::Visit(reason) => return reason,
    };
    // The error's own line number is always 1.
    let reason = error.to_string();
    let reason = reason.rsplit_once(" at line ").map_or(&*reason, |(reason, _)| reason);
    let hint = if text == "{" {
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

/// The value of a collection, as it stands in its line.
#[derive(Clone, Copy)]
pub(super) struct CollectionText<'a> {
    kind: Kind,
    value: &'a RawValue,
    name: &'static str,
    is_base64: bool,
    is_first: bool,
    /// The TTLs of a hash's fields, and whether their names are in base64.
    field_ttls: Option<(&'a RawValue, bool)>,
}

impl CollectionText<'_> {
    /// Cuts it into records. Returns the last, and passes the others to `take`.
    pub(super) fn cut(self, database: u8, key: &[u8], mut take: impl FnMut(Record)) -> Result<Record, String> {
        let mut parts = Parts::new(database, key, self.kind, self.is_first);
        self.each_element(&mut |element| {
            if element.bytes() > LARGEST_VALUE {
                return Err(too_large());
            }
            if let Some(record) = parts.push(element) {
                take(record);
            }
            Ok(())
        })?;
        Ok(parts.take())
    }

    fn each_field_ttl(self, sink: Sink<'_>) -> Result<(), String> {
        let Some((ttls, is_base64)) = self.field_ttls else { return Ok(()) };
        each_member(ttls.get(), FIELD_TTLS, |field, ttl_ms| {
            let ttl_ms = whole(&scalar(ttl_ms)).filter(|ttl_ms| *ttl_ms > 0);
            let ttl_ms = ttl_ms.ok_or("the TTL of a field must be a positive integer")?;
            sink(Element::FieldTtl(bytes(field, FIELD_TTLS, is_base64)?, ttl_ms))
        })
    }

    fn each_element(self, sink: Sink<'_>) -> Result<(), String> {
        let bytes = |value| bytes(value, self.name, self.is_base64);
        let text = self.value.get();
        let what = "the value of a hash, a zset or a stream";
        match self.kind {
            Kind::List | Kind::Set => each_item(self.value, self.name, |item| sink(Element::Plain(bytes(item)?))),
            Kind::Hash => {
                each_member(text, what, |field, value| sink(Element::Pair(bytes(field)?, bytes(value)?)))?;
                self.each_field_ttl(sink)
            }
            Kind::SortedSet => {
                each_member(text, what, |member, value| sink(Element::Pair(score(&scalar(value))?, bytes(member)?)))
            }
            Kind::Stream => stream(Fields::new(text, what, self.is_base64)?, sink),
        }
    }
}

fn stream(mut stream: Fields<'_>, sink: Sink<'_>) -> Result<(), String> {
    stream.each("entries", sink, |entry| {
        let mut fields = Vec::new();
        let mut entry_bytes = 0;
        each_item(entry.take("fields").ok_or_else(|| missing("fields"))?, "fields", |field| {
            let field = bytes(field, "fields", entry.is_base64)?;
            entry_bytes += field.len() + size_of::<Bytes>();
            fields.push(field);
            if entry_bytes > LARGEST_VALUE { Err(too_large()) } else { Ok(()) }
        })?;
        if fields.is_empty() || !fields.len().is_multiple_of(2) {
            return Err("\"fields\" must have one or more names, each followed by its value".to_owned());
        }
        Ok(Element::Entry { id: entry.required_id("id")?, fields })
    })?;
    let last_id = stream.id("last_id")?;
    let max_deleted_id = stream.id("max_deleted_id")?;
    let entries_added = stream.integer("entries_added")?;
    if let Some(last_id) = last_id {
        sink(Element::Counters { last_id, max_deleted_id, entries_added })?;
    } else if max_deleted_id.is_some() || entries_added.is_some() {
        return Err(missing("last_id"));
    }
    stream.each("groups", sink, |group| {
        Ok(Element::Group {
            name: group.bytes("name")?,
            last_delivered_id: group.required_id("last_delivered_id")?,
            entries_read: group.integer("entries_read")?,
        })
    })?;
    stream.each("consumers", sink, |consumer| {
        Ok(Element::Consumer { group: consumer.bytes("group")?, name: consumer.bytes("name")? })
    })?;
    stream.each("pending", sink, |pending| {
        Ok(Element::Pending {
            group: pending.bytes("group")?,
            id: pending.required_id("id")?,
            consumer: pending.bytes("consumer")?,
            delivered_at_ms: pending.integer("delivered_at_ms")?,
            deliveries: pending.integer("deliveries")?,
        })
    })?;
    stream.finish()
}
