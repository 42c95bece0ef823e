//! Decodes the elements of a stream for an export.

use crate::commands::streams::layout::{
    Consumer, Counters, GROUPS, Label, Pending, Position, decode_fields, id_in, split_label,
};
use crate::service::fault::Fault;

/// The first bytes of the keys of the elements that make up a stream, in the order in which commands can create them
/// again.
pub(in crate::commands) const TAGS: &[u8] = b"eigcp";

/// A part of a stream. Ids are in their text form.
pub(crate) enum StreamItem {
    Entry { id: String, fields: Vec<Vec<u8>> },
    Counters { last_id: String, max_deleted_id: String, entries_added: i64 },
    Group { name: Vec<u8>, last_delivered_id: String, entries_read: Option<i64> },
    Consumer { group: Vec<u8>, name: Vec<u8> },
    Pending { group: Vec<u8>, id: String, consumer: Vec<u8>, delivered_at: u64, deliveries: i64 },
}

/// Decodes an element; `None` if it is malformed. `get` returns the value of another element, for names that are too
/// long for a key.
pub(in crate::commands) fn decode(
    key: &[u8],
    value: &[u8],
    get: impl Fn(&[u8]) -> Result<Vec<u8>, Fault>,
) -> Result<Option<StreamItem>, Fault> {
    let Some((&tag, rest)) = key.split_first() else { return Ok(None) };
    match tag {
        b'e' => return Ok(entry(key, value)),
        b'i' => return Ok(counters(value)),
        b'g' => return Ok(group(rest, value)),
        _ => {}
    }
    // The other elements belong to a group.
    let Some((group_label, rest)) = split_label(rest) else { return Ok(None) };
    let group = group_name(&group_label, &get)?;
    if tag == b'c' {
        let consumer = Consumer::decode(rest, value).ok();
        return Ok(group.zip(consumer).map(|(group, consumer)| StreamItem::Consumer { group, name: consumer.name }));
    }
    let Ok(Pending { id, consumer, delivered_at, deliveries }) = id_in(key).and_then(|id| Pending::decode(id, value))
    else {
        return Ok(None);
    };
    let Some(consumer) = consumer_name(&group_label, &consumer, &get)? else { return Ok(None) };
    Ok(group.map(|group| StreamItem::Pending { group, id: id.to_string(), consumer, delivered_at, deliveries }))
}

fn entry(key: &[u8], value: &[u8]) -> Option<StreamItem> {
    let id = id_in(key).ok()?;
    let fields = decode_fields(value).ok()?;
    Some(StreamItem::Entry { id: id.to_string(), fields: fields.into_iter().map(<[u8]>::to_vec).collect() })
}

fn counters(value: &[u8]) -> Option<StreamItem> {
    let Counters { last_id, max_deleted_id, entries_added, .. } = Counters::decode(value).ok()?;
    Some(StreamItem::Counters {
        last_id: last_id.to_string(),
        max_deleted_id: max_deleted_id.to_string(),
        entries_added,
    })
}

fn group(label: &[u8], value: &[u8]) -> Option<StreamItem> {
    let (position, name) = Position::decode(label, value).ok()?;
    Some(StreamItem::Group {
        name,
        last_delivered_id: position.last_delivered.to_string(),
        entries_read: position.entries_read,
    })
}

fn group_name(group: &Label, get: impl Fn(&[u8]) -> Result<Vec<u8>, Fault>) -> Result<Option<Vec<u8>>, Fault> {
    if let Some(name) = group.name() {
        return Ok(Some(name.to_vec()));
    }
    let key = group.group_key();
    let decoded = Position::decode(&key[GROUPS.len()..], &get(&key)?);
    Ok(decoded.ok().map(|(_, name)| name))
}

fn consumer_name(
    group: &Label,
    consumer: &Label,
    get: impl Fn(&[u8]) -> Result<Vec<u8>, Fault>,
) -> Result<Option<Vec<u8>>, Fault> {
    if let Some(name) = consumer.name() {
        return Ok(Some(name.to_vec()));
    }
    let key = group.consumer_key(consumer);
    let decoded = Consumer::decode(&key[group.consumers().len()..], &get(&key)?);
    Ok(decoded.ok().map(|consumer| consumer.name))
}
