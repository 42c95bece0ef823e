//! A consumer group: its position, its consumers and its pending entries.

use crate::commands::streams::id::StreamId;
use crate::commands::streams::layout::{Consumer, GROUPS, Label, Pending, Position, id_in, id_key, malformed};
use crate::commands::streams::stream::Stream;
use crate::keyspace::args::Args;
use crate::keyspace::collection::{Collection, Element, Visit};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::reads::polls::ConsumerId;
use crate::service::replies::reply::Reply;
use std::ops::{Range, RangeInclusive};

/// An error reply quotes at most this many bytes of a name, since it is truncated there anyway.
const QUOTED_BYTES_MAX: usize = 1 << 10;
/// A pending entry and its reply take as much memory as this many elements.
const ITEMS_PER_PENDING: usize = 3;

/// Returns the name of a key or a group, for an error.
pub(super) fn quoted(name: &[u8]) -> String {
    format!("'{}'", String::from_utf8_lossy(&name[..name.len().min(QUOTED_BYTES_MAX)]))
}

/// The error of XGROUP and XINFO for a missing group.
pub(super) fn no_such_group(args: &Args<'_>) -> Fault {
    Fault::coded(format!("NOGROUP No such consumer group {} for key name {}", quoted(&args[3]), quoted(&args[2])))
}

/// The error of XGROUP and XINFO for invalid options.
pub(super) fn invalid_options(args: &Args<'_>) -> Fault {
    format!("unknown subcommand or wrong number of arguments for '{}'. Try {} HELP.", args.text(1), args.option(0))
        .into()
}

pub(super) struct Group<'a> {
    stream: &'a Stream<'a>,
    label: Label,
    pub(super) name: Vec<u8>,
    pub(super) position: Position,
}

impl<'a> Group<'a> {
    pub(super) fn find(txn: &mut Txn<'_>, stream: &'a Stream<'a>, name: &[u8]) -> Result<Option<Group<'a>>, Stop> {
        let Some(element) = stream.collection.get(txn, &Label::new(name).group_key())? else { return Ok(None) };
        Group::read(txn, stream, &element).map(Some)
    }

    /// Returns the groups of a stream, ordered by name.
    pub(super) fn all(txn: &mut Txn<'_>, stream: &'a Stream<'a>) -> Result<Vec<Group<'a>>, Stop> {
        let elements = with_prefix(txn, &stream.collection, GROUPS)?;
        let mut groups =
            elements.iter().map(|element| Group::read(txn, stream, element)).collect::<Result<Vec<_>, _>>()?;
        groups.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(groups)
    }

    fn read(txn: &mut Txn<'_>, stream: &'a Stream<'a>, element: &Element) -> Result<Group<'a>, Stop> {
        let (position, name) = Position::decode(&element.key()[GROUPS.len()..], &element.value(txn)?)?;
        Ok(Group { stream, label: Label::new(&name), name, position })
    }

    /// Adds a group that does not exist.
    pub(super) fn create(txn: &mut Txn<'_>, stream: &Stream<'_>, name: &[u8], position: Position) -> Result<(), Stop> {
        txn.note_delivery();
        stream.collection.put(txn, &Label::new(name).group_key(), position.encode(name))?;
        Ok(())
    }

    fn collection(&self) -> &Collection<'a> {
        &self.stream.collection
    }

    pub(super) fn move_to(&mut self, txn: &mut Txn<'_>, position: Position) -> Result<(), Stop> {
        if self.position != position {
            self.position = position;
            self.collection().put(txn, &self.label.group_key(), position.encode(&self.name))?;
        }
        Ok(())
    }

    /// Removes the group with its consumers and pending entries.
    pub(super) fn destroy(self, txn: &mut Txn<'_>) -> Result<(), Stop> {
        let prefixes = [
            self.label.consumers(),
            self.label.group_key(),
            self.label.pending(None),
            self.label.pending_by_consumer(),
        ];
        let ranges =
            prefixes.iter().map(|prefix| self.collection().ranks(txn, prefix)).collect::<Result<Vec<_>, _>>()?;
        self.collection().remove_ranges(txn, &ranges)
    }

    /// Returns the consumers, ordered by name.
    pub(super) fn consumers(&self, txn: &mut Txn<'_>) -> Result<Vec<Consumer>, Stop> {
        let prefix = self.label.consumers();
        let elements = with_prefix(txn, self.collection(), &prefix)?;
        let consumers =
            elements.iter().map(|element| Consumer::decode(&element.key()[prefix.len()..], &element.value(txn)?));
        let mut consumers = consumers.collect::<Result<Vec<_>, _>>()?;
        consumers.sort_unstable_by(|a, b| a.name.cmp(&b.name));
        Ok(consumers)
    }

    pub(super) fn consumer_count(&self, txn: &mut Txn<'_>) -> Result<u64, Stop> {
        self.collection().ranks(txn, &self.label.consumers()).map(|Range { start, end }| end - start)
    }

    pub(super) fn has_consumer(&self, txn: &mut Txn<'_>, consumer: &Label) -> Result<bool, Stop> {
        Ok(self.collection().get(txn, &self.label.consumer_key(consumer))?.is_some())
    }

    /// Returns the name of a consumer that exists.
    pub(super) fn consumer_name(&self, txn: &mut Txn<'_>, consumer: &Label) -> CommandResult<'static> {
        if let Some(name) = consumer.name() {
            return Ok(Reply::bytes(name));
        }
        let element = self.collection().get(txn, &self.label.consumer_key(consumer))?.ok_or_else(malformed)?;
        let label = &element.key()[self.label.consumers().len()..];
        let consumer = Consumer::decode(label, &element.value(txn)?)?;
        Ok(Reply::Bytes(consumer.name.into()))
    }

    fn consumer_id<'n>(&'n self, txn: &Txn<'_>, name: &'n [u8]) -> ConsumerId<'n> {
        ConsumerId { database: txn.database, stream: self.stream.key, group: &self.name, name }
    }

    /// Records that a consumer has asked for entries, which creates it if necessary.
    pub(super) fn see(&self, txn: &mut Txn<'_>, name: &[u8], now: u64, has_got_any: bool) -> Result<(), Stop> {
        if !has_got_any {
            txn.shared.polls.note(&self.consumer_id(txn, name), now);
            // A full disk or index must not fail a worker that has nothing to do.
            if txn.shared.space.rules().needs_accounting || self.has_consumer(txn, &Label::new(name))? {
                return Ok(());
            }
        }
        self.put_consumer(txn, &Consumer { name: name.to_vec(), seen_at: now, was_active: has_got_any })
    }

    /// Returns when a consumer last asked for entries.
    pub(super) fn last_poll(&self, txn: &Txn<'_>, consumer: &Consumer) -> u64 {
        txn.shared.polls.last(&self.consumer_id(txn, &consumer.name)).unwrap_or(0).max(consumer.seen_at)
    }

    pub(super) fn put_consumer(&self, txn: &mut Txn<'_>, consumer: &Consumer) -> Result<(), Stop> {
        let key = self.label.consumer_key(&Label::new(&consumer.name));
        let is_new = self.collection().put(txn, &key, consumer.encode())?;
        if is_new {
            txn.note_delivery();
            self.collection().notify(txn, "xgroup-createconsumer");
        }
        Ok(())
    }

    /// Removes a consumer, and returns the number of its pending entries, which go with it.
    pub(super) fn remove_consumer(&self, txn: &mut Txn<'_>, consumer: &Label) -> Result<usize, Stop> {
        let elements = with_prefix(txn, self.collection(), &self.label.pending(Some(consumer)))?;
        for element in &elements {
            self.release(txn, id_in(element.key())?, consumer)?;
        }
        let existed = self.collection().remove(txn, &self.label.consumer_key(consumer))?;
        if existed {
            self.collection().notify(txn, "xgroup-delconsumer");
        }
        Ok(elements.len())
    }

    pub(super) fn pending(&self, txn: &mut Txn<'_>, id: StreamId) -> Result<Option<Pending>, Stop> {
        let element = self.collection().get(txn, &id_key(&self.label.pending(None), id))?;
        element.map(|element| Pending::decode(id, &element.value(txn)?)).transpose()
    }

    /// Counts the pending entries of the group, or of one consumer.
    pub(super) fn pending_count(&self, txn: &mut Txn<'_>, consumer: Option<&Label>) -> Result<u64, Stop> {
        self.collection().ranks(txn, &self.label.pending(consumer)).map(|Range { start, end }| end - start)
    }

    /// Returns the least and the greatest pending id.
    pub(super) fn pending_bounds(&self, txn: &mut Txn<'_>) -> Result<Option<[StreamId; 2]>, Stop> {
        let ranks = self.collection().ranks(txn, &self.label.pending(None))?;
        if ranks.is_empty() {
            return Ok(None);
        }
        let mut id_at = |rank| {
            let element = self.collection().select(txn, rank)?.ok_or_else(malformed)?;
            id_in(element.key())
        };
        Ok(Some([id_at(ranks.start)?, id_at(ranks.end - 1)?]))
    }

    /// Visits the pending entries with these ids, of the group or of one consumer, until `visit` returns false. It must
    /// change nothing.
    pub(super) fn scan_pending(
        &self,
        txn: &mut Txn<'_>,
        consumer: Option<&Label>,
        ids: RangeInclusive<StreamId>,
        mut visit: impl FnMut(&mut Txn<'_>, Pending) -> Result<bool, Stop>,
    ) -> Result<(), Stop> {
        let ranks = self.stream.ranks(txn, &self.label.pending(consumer), ids)?;
        self.collection().visit(txn, Visit::search(ranks), |txn, mut element| {
            txn.charge(1, 0)?;
            let id = id_in(element.key)?;
            let pending = txn.briefly(|txn| match consumer {
                Some(_) => self.pending(txn, id)?.ok_or_else(malformed),
                None => Pending::decode(id, &element.value(txn)?),
            })?;
            visit(txn, pending)
        })
    }

    /// Returns the first `count` entries of [`Group::scan_pending`] that pass `filter`.
    pub(super) fn list_pending(
        &self,
        txn: &mut Txn<'_>,
        consumer: Option<&Label>,
        ids: RangeInclusive<StreamId>,
        count: u64,
        filter: impl Fn(&Pending) -> bool,
    ) -> Result<Vec<Pending>, Stop> {
        let mut found = Vec::new();
        if count > 0 {
            self.scan_pending(txn, consumer, ids, |txn, pending| {
                if filter(&pending) {
                    txn.charge_items(ITEMS_PER_PENDING, 0)?;
                    found.push(pending);
                }
                Ok((found.len() as u64) < count)
            })?;
        }
        Ok(found)
    }

    /// Stores a pending entry. `owner` is the consumer that has had it so far.
    pub(super) fn assign(&self, txn: &mut Txn<'_>, pending: &Pending, owner: Option<&Label>) -> Result<(), Stop> {
        txn.note_delivery();
        let key = |consumer| id_key(&self.label.pending(consumer), pending.id);
        if owner != Some(&pending.consumer) {
            if owner.is_some() {
                self.collection().remove(txn, &key(owner))?;
            }
            self.collection().put(txn, &key(Some(&pending.consumer)), Vec::new())?;
        }
        self.collection().put(txn, &key(None), pending.encode())?;
        Ok(())
    }

    /// Removes a pending entry of the consumer `owner`.
    pub(super) fn release(&self, txn: &mut Txn<'_>, id: StreamId, owner: &Label) -> Result<(), Stop> {
        for consumer in [None, Some(owner)] {
            self.collection().remove(txn, &id_key(&self.label.pending(consumer), id))?;
        }
        Ok(())
    }
}

fn with_prefix(txn: &mut Txn<'_>, collection: &Collection<'_>, prefix: &[u8]) -> Result<Vec<Element>, Stop> {
    let ranks = collection.ranks(txn, prefix)?;
    collection.range(txn, ranks)
}
