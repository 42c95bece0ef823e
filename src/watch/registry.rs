//! Finds the watches that a change concerns, and remembers from which revision on each is pending. Plain data under the
//! notifier's lock.
//!
//! Watches with the same range form a group. A change costs one hash lookup per prefix length in use, and touches only
//! those watches of its groups that are not pending yet. So the cost of a write does not grow with the number of
//! watchers that are still busy with earlier ones.

use crate::storage::index::history::History;
use crate::storage::index::history_range::KeyRange;
use ahash::RandomState;
use parking_lot::Mutex;
use smallvec::SmallVec;
use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// Ranges are grouped by this many bytes. A longer one is also marked by other keys, and then finds no event.
const INDEXED_BYTES: usize = 128;

/// A connection with watches, as other threads see it. No method may block.
pub(crate) trait Watcher: Send + Sync {
    /// Makes the connection's thread ask its stream for messages.
    fn wake(&self);

    /// Since when its last message has been waiting for the client to read it, if it is.
    fn blocked_since(&self) -> Option<u64> {
        None
    }

    /// Closes the connection, which frees its unsent messages.
    fn evict(&self) {}

    /// Whether it has a file descriptor of its own for its wake-ups.
    fn has_descriptor(&self) -> bool {
        true
    }
}

/// What other threads have to tell the thread of a connection.
pub(crate) struct Mailbox {
    pub(super) watcher: Arc<dyn Watcher>,
    /// The ids of the watches that have become pending.
    pending: Mutex<Vec<u64>>,
    /// Whether `pending` is not empty.
    has_pending: AtomicBool,
}

impl Mailbox {
    pub(crate) fn new(watcher: Arc<dyn Watcher>) -> Mailbox {
        Mailbox { watcher, pending: Mutex::default(), has_pending: AtomicBool::new(false) }
    }

    /// Returns whether the watcher must be woken.
    fn post(&self, id: u64) -> bool {
        let mut pending = self.pending.lock();
        pending.push(id);
        !self.has_pending.swap(true, SeqCst)
    }

    pub(crate) fn take(&self) -> Vec<u64> {
        if !self.has_pending.load(SeqCst) {
            return Vec::new();
        }
        let mut pending = self.pending.lock();
        self.has_pending.store(false, SeqCst);
        std::mem::take(&mut pending)
    }
}

/// A watch's place in the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SlotId(usize);

struct Slot {
    mailbox: Arc<Mailbox>,
    id: u64,
    mark: Mark,
}

#[derive(Clone, Copy)]
enum Mark {
    /// Has this position in [`Group::idle`].
    Idle(usize),
    /// Has no events before this revision that it was not told of.
    Pending(u64),
}

#[derive(Default)]
struct Slots {
    all: Vec<Option<Slot>>,
    free: Vec<SlotId>,
}

impl Slots {
    fn get(&mut self, slot: SlotId) -> &mut Slot {
        self.all[slot.0].as_mut().expect("a watch keeps its slot until it is removed")
    }

    fn insert(&mut self, slot: Slot) -> SlotId {
        if let Some(id) = self.free.pop() {
            self.all[id.0] = Some(slot);
            return id;
        }
        self.all.push(Some(slot));
        SlotId(self.all.len() - 1)
    }
}

#[derive(Default)]
struct Group {
    watches: usize,
    /// The watches that are not pending.
    idle: SmallVec<SlotId, 2>,
    /// No later revision, up to the notifier's position, has changed a key of the group.
    last_change: u64,
}

impl Group {
    /// Records that the revisions `first ..= last` may have changed keys of the group.
    fn mark(&mut self, first: u64, last: u64, slots: &mut Slots, marks: &mut Marks) {
        self.last_change = self.last_change.max(last);
        marks.has_marked = true;
        for slot in self.idle.drain(..) {
            let slot = slots.get(slot);
            slot.mark = Mark::Pending(first);
            if slot.mailbox.post(slot.id) {
                marks.to_wake.push(Arc::clone(&slot.mailbox.watcher));
            }
        }
    }
}

/// What a watch has yet to read: up to `position`, its events can only be in the revisions `first ..= last`. These may
/// be none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) position: u64,
}

/// The result of [`Registry::advance`].
#[derive(Default)]
pub(super) struct Marks {
    /// Whether a watched key has changed.
    pub(super) has_marked: bool,
    /// To be woken once the lock is released.
    pub(super) to_wake: Vec<Arc<dyn Watcher>>,
}

type Groups = HashMap<Box<[u8]>, Group, RandomState>;

/// All watches of a node.
#[derive(Default)]
pub(super) struct Registry {
    /// The notifier has marked the watches for all revisions up to this one.
    pub(super) position: u64,
    keys: Groups,
    prefixes: Groups,
    /// How many watches there are on prefixes of each length.
    lengths: BTreeMap<usize, usize>,
    slots: Slots,
}

fn indexed(key: &[u8]) -> &[u8] {
    &key[..key.len().min(INDEXED_BYTES)]
}

impl Registry {
    pub(super) fn len(&self) -> usize {
        self.slots.all.len() - self.slots.free.len()
    }

    fn groups_of(&mut self, range: &KeyRange) -> (&mut Groups, &mut Slots) {
        let groups = if let KeyRange::Key(_) = range { &mut self.keys } else { &mut self.prefixes };
        (groups, &mut self.slots)
    }

    /// Adds a watch that is pending from the revision `first`.
    pub(super) fn add(&mut self, range: &KeyRange, first: u64, mailbox: Arc<Mailbox>, id: u64) -> SlotId {
        let name = indexed(range.prefix());
        let position = self.position;
        if !matches!(range, KeyRange::Key(_)) {
            *self.lengths.entry(name.len()).or_default() += 1;
        }
        let (groups, slots) = self.groups_of(range);
        // The notifier has not looked for a new group in earlier revisions.
        let group = groups.entry(name.into()).or_insert_with(|| Group { last_change: position, ..Group::default() });
        group.watches += 1;
        slots.insert(Slot { mailbox, id, mark: Mark::Pending(first) })
    }

    pub(super) fn remove(&mut self, range: &KeyRange, slot: SlotId) {
        let name = indexed(range.prefix());
        let (groups, slots) = self.groups_of(range);
        let group = groups.get_mut(name).expect("a watch has a group");
        if let Mark::Idle(at) = slots.get(slot).mark {
            group.idle.swap_remove(at);
            if let Some(moved) = group.idle.get(at) {
                slots.get(*moved).mark = Mark::Idle(at);
            }
        }
        slots.all[slot.0] = None;
        slots.free.push(slot);
        group.watches -= 1;
        if group.watches == 0 {
            groups.remove(name);
        }
        if !matches!(range, KeyRange::Key(_))
            && let Some(count) = self.lengths.get_mut(&name.len())
        {
            *count -= 1;
            if *count == 0 {
                self.lengths.remove(&name.len());
            }
        }
        if self.len() == 0 {
            *self = Registry { position: self.position, ..Registry::default() };
        }
    }

    /// Hands a watch what it has yet to read. The next change after the returned position marks it again.
    pub(super) fn take(&mut self, range: &KeyRange, slot: SlotId) -> Backlog {
        let position = self.position;
        let Mark::Pending(first) = self.slots.get(slot).mark else {
            return Backlog { first: position + 1, last: position, position };
        };
        let (groups, slots) = self.groups_of(range);
        let group = groups.get_mut(indexed(range.prefix())).expect("a watch has a group");
        slots.get(slot).mark = Mark::Idle(group.idle.len());
        group.idle.push(slot);
        Backlog { first, last: group.last_change, position }
    }

    /// The notifier's step: marks the watches for about `max_changes` more changes. `applied` returns the store's
    /// applied index.
    pub(super) fn advance(&mut self, history: &History, applied: impl Fn() -> u64, max_changes: usize) -> Marks {
        let Registry { position, keys, prefixes, lengths, slots } = self;
        let lengths: SmallVec<usize, 8> = lengths.keys().copied().collect();
        let mut marks = Marks::default();
        let mut reached = applied();
        let mut count = 0;
        let mut current = 0;
        let read = history.read(*position + 1, reached, |change| {
            let key = change.key();
            let revision = change.revision();
            if current < revision && count >= max_changes {
                reached = revision - 1;
                return ControlFlow::Break(());
            }
            current = revision;
            count += 1;
            if let Some(group) = keys.get_mut(indexed(key)) {
                group.mark(revision, revision, slots, &mut marks);
            }
            for prefix in lengths.iter().map_while(|length| key.get(..*length)) {
                if let Some(group) = prefixes.get_mut(prefix) {
                    group.mark(revision, revision, slots, &mut marks);
                }
            }
            ControlFlow::Continue(())
        });
        if read.is_err() {
            // The history has overtaken the notifier, so any watch may have missed a change.
            reached = applied();
            for group in keys.values_mut().chain(prefixes.values_mut()) {
                group.mark(*position + 1, reached, slots, &mut marks);
            }
        }
        *position = reached;
        marks
    }
}
