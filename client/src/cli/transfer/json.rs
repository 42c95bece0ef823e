//! Reads JSON one level at a time. Values stay slices of the line, because a tree of them could take fifty times its
//! memory.

use super::record::too_large;
use apexkv_client::protocol::LARGEST_VALUE;
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::fmt;

/// The length of the largest value in base64.
const TEXT_BYTES_MAX: usize = LARGEST_VALUE.div_ceil(3) * 4;
/// No number, id or name of a type is longer.
const SCALAR_BYTES_MAX: usize = 4 << 10;

/// Why a walk has ended early.
pub(super) enum WalkError<E> {
    Syntax(serde_json::Error),
    Visit(E),
}

/// Passes each member of an object, or each item of an array, to `visit`. An item has null for a name.
pub(super) fn walk<'a, E>(
    text: &'a str,
    mut visit: impl FnMut(&'a RawValue, &'a RawValue) -> Result<(), E>,
) -> Result<(), WalkError<E>> {
    let mut visited = Ok(());
    let mut parser = serde_json::Deserializer::from_str(text);
    let parsed = parser.deserialize_any(Walker(&mut |name, value| {
        visited = visit(name, value);
        visited.is_ok()
    }));
    visited.map_err(WalkError::Visit)?;
    parsed.and_then(|()| parser.end()).map_err(WalkError::Syntax)
}

/// Its function returns whether to go on.
struct Walker<'v, 'a>(&'v mut dyn FnMut(&'a RawValue, &'a RawValue) -> bool);

impl<'a> Visitor<'a> for Walker<'_, 'a> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or an array")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut members: A) -> Result<(), A::Error> {
        while let Some((name, value)) = members.next_entry()? {
            if !self.0(name, value) {
                return Err(de::Error::custom("stopped"));
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut items: A) -> Result<(), A::Error> {
        while let Some(item) = items.next_element()? {
            if !self.0(RawValue::NULL, item) {
                return Err(de::Error::custom("stopped"));
            }
        }
        Ok(())
    }
}

/// Parses a number, a boolean or a short string. Anything long is null.
pub(super) fn scalar(value: &RawValue) -> Value {
    if value.get().len() > SCALAR_BYTES_MAX {
        return Value::Null;
    }
    serde_json::from_str(value.get()).unwrap_or_default()
}

/// Decodes a string; `None` for another type.
pub(super) fn text(value: &RawValue) -> Result<Option<Cow<'_, str>>, String> {
    let Some(inside) = value.get().strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) else { return Ok(None) };
    // An escape is at most five bytes longer than what it stands for.
    if inside.len() > TEXT_BYTES_MAX && inside.len() > TEXT_BYTES_MAX + 5 * inside.matches('\\').count() {
        return Err(too_large());
    }
    if !inside.contains('\\') {
        return Ok(Some(Cow::Borrowed(inside)));
    }
    match serde_json::from_str(value.get()) {
        Ok(text) => Ok(Some(Cow::Owned(text))),
        Err(_) => Err("a string has half of a surrogate pair: write bytes that are not text in base64".to_owned()),
    }
}
