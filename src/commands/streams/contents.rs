//! Decodes the elements of a stream for an export.

use crate::commands::streams::layout::{Consumer, Counters, GROUPS, Pending, Position, decode_fields, id_in, split_label};
use crate::service::fault::Fault;

/// The first bytes of the keys of the elements that make up a stream, in the order in which commands can create them again.
pub(in crate::commands) const TAGS: &[u8] = b"eigcp";

/// A part of a stream. Ids are in their text form.
pub(crate) enum StreamItem {
    Entry { id: String, fields: Vec<Vec<u8>> },
    Counters { last_id: String, max_deleted_id: String, entries_added: i64 },
    Group { name: Vec<u8>, last_delivered_id: String, entries_read: Option<i64> },
    Consumer { group: Vec<u8>, name: Vec<u8> },
    Pending { group: Vec<u8>, id: String, consumer: Vec<u8>, delivered_at: u64, deliveries: i64 },
}

/// Decodes an element; `None` if it is malformed. `get` returns the value of another element, for names that are too long for a key.
pub(in crate::commands) fn decode(
    key: &[u8],
    value: &[u8],
    get: impl Fn(&[u8]) -> Result<Vec<u8>, Fault>,
) -> Result<Option<StreamItem>, Fault> {
    let Some((&tag, rest)) = key.split_first() else { return Ok(None) };
    let id = || id_in(key).ok();
    let item = match (tag, split_label(rest)) {
        (b'e', _) => id()
            .zip(decode_fields(value).ok())
            .map(|(id, fields)| StreamItem::Entry { id: id.to_string(), fields: fields.into_iter().map(<[u8]>::to_vec).collect() }),
        (b'i', _) => Counters::decode(value).ok().map(|Counters { last_id, max_deleted_id, entries_added, .. }| StreamItem::Counters {
            last_id: last_id.to_string(),
            max_deleted_id: max_deleted_id.to_string(),
            entries_added,
        }),
        (b'g', _) => Position::decode(rest, value).ok().map(|(position, name)| StreamItem::Group {
            name,
            last_delivered_id: position.last_delivered.to_string(),
            entries_read: position.entries_read,
        }),
        (_, Some((label, rest))) => {
            let group = match label.name() {
                Some(name) => Some(name.to_vec()),
                None => {
                    let key = label.group_key();
                    Position::decode(&key[GROUPS.len()..], &get(&key)?).ok().map(|(_, name)| name)
                }
            };
            if tag == b'c' {
                let consumer = Consumer::decode(rest, value).ok();
                return Ok(group.zip(consumer).map(|(group, consumer)| StreamItem::Consumer { group, name: consumer.name }));
            }
            let Some(Pending { id, consumer, delivered_at, deliveries }) = id().and_then(|id| Pending::decode(id, value).ok()) else {
                return Ok(None);
            };
            let consumer = match consumer.name() {
                Some(name) => Some(name.to_vec()),
                None => {
                    let key = label.consumer_key(&consumer);
                    Consumer::decode(&key[label.consumers().len()..], &get(&key)?).ok().map(|consumer| consumer.name)
                }
            };
            group.zip(consumer).map(|(group, consumer)| StreamItem::Pending {
                group,
                id: id.to_string(),
                consumer,
                delivered_at,
                deliveries,
            })
        }
        (_, None) => None,
    };
    Ok(item)
}
