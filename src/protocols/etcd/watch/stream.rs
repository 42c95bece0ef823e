//! The watches of one stream. They take turns, one message each. Times are milliseconds of the machine's monotonic
//! clock.
//!
//! Clients resume from the revisions that they were sent. So a progress request first brings all watches to one
//! revision, the *barrier*. Later events and later requests wait until its reply is sent.

use super::cursor::{Advance, Cursor};
use crate::protocols::etcd::kv::{compact_revision, key_range};
use crate::protocols::etcd::messages::{
    Event, RequestUnion, ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse, decode,
};
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::crash;
use crate::service::budgets::memory::Reservation;
use crate::storage::files::reserved::is_reserved;
use crate::storage::index::history_range::KeyRange;
use crate::watch::node::Watches;
use crate::watch::registry::{Mailbox, Watcher};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

/// How long a new stream waits for a node that has just started, or lacks a leader, and how often it checks meanwhile.
const FIRST_WAIT_MS: u64 = 1_000;
const FIRST_POLL_MS: u64 = 10;
/// The interval of `progress_notify`. It is also how long a progress request waits for a start revision in the future;
/// etcd drops it.
const PROGRESS_MS: u64 = 5_000;
/// How long a stream that must end waits for its watches to reach the barrier.
const WIND_DOWN_MS: u64 = 200;
/// The maximum pause before something is tried again whose end nothing signals.
const RETRY_MS_MAX: u64 = 32;
/// With `fragment`, a message ends before the event that takes it above this size: etcd's default limit for requests.
pub(super) const FRAGMENT_BYTES: usize = 3 << 19;
/// The id in a refusal, and in the reply to a progress request.
const NO_WATCH: i64 = -1;

pub(super) const CANCELED: Status = Status::constant(Code::Cancelled, "etcdserver: watch canceled");

/// What a stream needs to know about its client and its node.
pub(super) trait Viewer {
    /// The latest revision of which the client may have heard from this node. It may not be applied yet.
    fn revision(&self) -> u64;

    fn header(&self, revision: u64) -> ResponseHeader;

    /// Whether the client may read the range, according to the applied state.
    fn check(&self, range: &KeyRange) -> Result<(), Status>;

    /// A watch was refused or cancelled after [`Viewer::check`].
    fn count_denial(&self) {}
}

/// The result of [`WatchStream::next`].
pub(super) enum Next {
    /// A reply, with the memory of its events.
    Send(Vec<u8>, Option<Reservation>),
    /// Nothing is to be sent before a request, a wake-up or this time.
    Wait(Option<u64>),
    End(Status),
}

struct Watch {
    cursor: Cursor,
    is_queued: bool,
    may_fragment: bool,
    wants_progress: bool,
    /// Whether it has sent events in this interval of progress.
    was_active: bool,
    owes_progress: bool,
}

pub(super) struct WatchStream<V> {
    watches: Arc<Watches>,
    viewer: V,
    requires_leader: bool,
    /// Until then a node that is not up to date does not end the stream. `None` before the first poll.
    waits_until: Option<u64>,
    number: u64,
    mailbox: Arc<Mailbox>,
    /// The unanswered requests, each with the time of its arrival.
    requests: VecDeque<(u64, Result<WatchRequest, Status>)>,
    has_all_requests: bool,
    /// Whether the client has cancelled a watch.
    has_cancelled: bool,
    open: BTreeMap<i64, Watch>,
    next_id: i64,
    queue: VecDeque<i64>,
    /// The watches that are queued again at `retry_at`.
    retrying: BTreeSet<i64>,
    retry_at: Option<u64>,
    /// The pause before the next retry. It doubles until a message is sent.
    retry_ms: u64,
    /// Encoded events. Clients cannot tell the fragments of different watches apart, so nothing comes between them.
    unsent: VecDeque<(Vec<u8>, Reservation)>,
    /// Until when a progress request waits for its barrier to be set.
    progress_wanted_until: Option<u64>,
    barrier: Option<u64>,
    /// The end of the current interval of `progress_notify`, if a watch has asked for that.
    progress_at: Option<u64>,
    /// The last change of a user that the watches were checked against.
    users: u64,
    /// Once the stream must end: when it does at the latest.
    ends_at: Option<u64>,
}

impl<V: Viewer> WatchStream<V> {
    pub(super) fn new(
        watches: Arc<Watches>,
        watcher: Arc<dyn Watcher>,
        viewer: V,
        requires_leader: bool,
    ) -> WatchStream<V> {
        WatchStream {
            number: watches.connect(Arc::clone(&watcher)),
            mailbox: Arc::new(Mailbox::new(watcher)),
            watches,
            viewer,
            requires_leader,
            waits_until: None,
            requests: VecDeque::new(),
            has_all_requests: false,
            has_cancelled: false,
            open: BTreeMap::new(),
            next_id: 0,
            queue: VecDeque::new(),
            retrying: BTreeSet::new(),
            retry_at: None,
            retry_ms: 1,
            unsent: VecDeque::new(),
            progress_wanted_until: None,
            barrier: None,
            progress_at: None,
            users: 0,
            ends_at: None,
        }
    }

    pub(super) fn wants_request(&self) -> bool {
        self.requests.is_empty()
    }

    pub(super) fn receive(&mut self, message: &[u8], now: u64) {
        self.requests.push_back((now, decode(message)));
    }

    /// The client has closed its side. Its watches go on, and the stream ends after the last one. etcd leaves it
    /// open, and jetcd leaks one for each watcher that it closes.
    pub(super) fn end_requests(&mut self) {
        self.has_all_requests = true;
    }

    /// Makes the stream end after a progress reply. Quiet watches then resume from the present, which the next node
    /// has in its history. Returns false once the time for that is over.
    pub(super) fn wind_down(&mut self, now: u64) -> bool {
        if self.ends_at.is_none() {
            self.requests.clear();
            self.progress_wanted_until = Some(now + WIND_DOWN_MS);
        }
        now < *self.ends_at.get_or_insert(now + WIND_DOWN_MS)
    }

    /// Returns what to send next.
    pub(super) fn next(&mut self, now: u64) -> Next {
        if let Some((bytes, memory)) = self.unsent.pop_front() {
            return Next::Send(bytes, Some(memory));
        }
        let has_wound_down = self.progress_wanted_until.is_none() && self.barrier.is_none();
        if self.ends_at.is_some() && (has_wound_down || self.open.is_empty() || !self.watches.may_serve(now)) {
            return Next::End(Status::STOPPED);
        }
        if self.is_spent() {
            // After OK, jetcd would tell the listener of a closed watcher a second time that it is complete.
            return Next::End(if self.has_cancelled { CANCELED } else { Status::OK });
        }
        if !self.watches.may_serve(now) {
            let waits_until = *self.waits_until.get_or_insert(now + FIRST_WAIT_MS);
            if now < waits_until {
                return Next::Wait(Some(now + FIRST_POLL_MS));
            }
            // The Go client gives up after the first, as it has asked to, and resumes by itself after the second.
            return Next::End(if self.requires_leader { Status::NO_LEADER } else { Status::TIMED_OUT });
        }
        self.waits_until = Some(0);
        self.fill_queue(now);
        let next = self.answer_request(now).or_else(|| self.take_turns(now)).or_else(|| self.lift_barrier());
        if let Some(next) = next {
            self.retry_ms = 1;
            return next;
        }
        if self.is_spent() {
            return Next::Wait(Some(now));
        }
        let owes_progress = self.progress_wanted_until.is_some() || self.barrier.is_some();
        if !self.retrying.is_empty() || !self.requests.is_empty() || owes_progress {
            self.retry_at.get_or_insert(now + self.retry_ms);
        }
        Next::Wait(self.retry_at.into_iter().chain(self.progress_at).chain(self.ends_at).min())
    }

    /// Whether it has no watch, and can get none.
    fn is_spent(&self) -> bool {
        self.has_all_requests && self.requests.is_empty() && self.open.is_empty()
    }

    /// Queues the watches that were marked, whose timer has expired, or whose permission may be gone.
    fn fill_queue(&mut self, now: u64) {
        for id in self.mailbox.take() {
            self.enqueue(id.cast_signed());
        }
        if self.retry_at.is_some_and(|at| now >= at) {
            self.retry_at = None;
            self.retry_ms = RETRY_MS_MAX.min(2 * self.retry_ms);
            for id in std::mem::take(&mut self.retrying) {
                self.enqueue(id);
            }
        }
        if self.progress_at.is_some_and(|at| now >= at) {
            self.progress_at = None;
            for watch in self.open.values_mut().filter(|watch| watch.wants_progress) {
                watch.owes_progress = !watch.was_active;
                watch.was_active = false;
                self.progress_at = Some(now + PROGRESS_MS);
            }
            self.enqueue_all();
        }
        let users = self.watches.values.store.users();
        if users != self.users {
            self.users = users;
            self.enqueue_all();
        }
    }

    fn enqueue(&mut self, id: i64) {
        if let Some(watch) = self.open.get_mut(&id)
            && !watch.is_queued
        {
            watch.is_queued = true;
            self.queue.push_back(id);
        }
    }

    fn enqueue_all(&mut self) {
        for (id, watch) in &mut self.open {
            if !watch.is_queued {
                watch.is_queued = true;
                self.queue.push_back(*id);
            }
        }
    }

    /// Works through the requests until one has a reply or must wait.
    fn answer_request(&mut self, now: u64) -> Option<Next> {
        loop {
            self.set_barrier(now);
            if self.barrier.is_some() {
                return None;
            }
            let (arrived, request) = self.requests.pop_front()?;
            match request.map(|request| request.request_union) {
                Err(status) => return Some(Next::End(status)),
                Ok(Some(RequestUnion::CreateRequest(request))) => {
                    let reply = self.create(&request, arrived, now);
                    if reply.is_none() {
                        self.requests.push_front((
                            arrived,
                            Ok(WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) }),
                        ));
                    }
                    return reply;
                }
                Ok(Some(RequestUnion::CancelRequest(request))) if self.open.contains_key(&request.watch_id) => {
                    self.close(request.watch_id);
                    self.has_cancelled = true;
                    return Some(send(&WatchResponse {
                        canceled: true,
                        ..self.reply(request.watch_id, self.viewer.revision())
                    }));
                }
                Ok(Some(RequestUnion::ProgressRequest(_))) => self.progress_wanted_until = Some(now + PROGRESS_MS),
                // Like etcd, answer neither the cancellation of an unknown watch nor an unknown request.
                Ok(_) => {}
            }
        }
    }

    /// Sets the barrier if progress was requested and no watch starts in the future.
    fn set_barrier(&mut self, now: u64) {
        let Some(until) = self.progress_wanted_until else { return };
        if now >= until || self.open.is_empty() {
            self.progress_wanted_until = None;
            return;
        }
        let revision = self.viewer.revision();
        if self.open.values().all(|watch| watch.cursor.position <= revision) {
            self.barrier = Some(revision);
            self.progress_wanted_until = None;
            self.enqueue_all();
        }
    }

    /// Answers the progress request once all watches have reached the barrier.
    fn lift_barrier(&mut self) -> Option<Next> {
        let barrier = self.barrier?;
        if self.watches.values.store.applied() < barrier
            || self.open.values().any(|watch| watch.cursor.position < barrier)
        {
            return None;
        }
        self.barrier = None;
        self.enqueue_all();
        Some(send(&self.reply(NO_WATCH, barrier)))
    }

    /// Opens a watch or refuses it. Returns `None` while the node must catch up first.
    fn create(&mut self, request: &WatchCreateRequest, arrived: u64, now: u64) -> Option<Next> {
        crash::inject(Some(&request.key));
        let range = key_range(if request.key.is_empty() { &[0] } else { &request.key }, &request.range_end);
        // The permission may have been granted by an entry that this node has not applied yet.
        let is_fresh = self.watches.is_fresh_at(arrived);
        let permission = self.viewer.check(&range);
        if permission.is_err() && !is_fresh {
            return None;
        }
        let compacted = match compact_revision(&self.watches.values) {
            Ok(revision) => revision,
            Err(status) => return Some(Next::End(status)),
        };
        let revision = self.viewer.revision();
        let opened = match permission {
            Ok(()) => self.open(request, range, revision, compacted),
            Err(status) => {
                self.viewer.count_denial();
                Err(reason(&status))
            }
        };
        let reply = match opened {
            Ok(id) => {
                if request.progress_notify {
                    self.progress_at.get_or_insert(now + PROGRESS_MS);
                }
                WatchResponse { created: true, ..self.reply(id, revision) }
            }
            Err(cancel_reason) => {
                WatchResponse { created: true, canceled: true, cancel_reason, ..self.reply(NO_WATCH, revision) }
            }
        };
        Some(send(&reply))
    }

    /// Returns the id of the watch, or the reason for the refusal. Without a start revision, the events begin after
    /// `revision`.
    fn open(
        &mut self,
        request: &WatchCreateRequest,
        range: KeyRange,
        revision: u64,
        compacted: u64,
    ) -> Result<i64, String> {
        let position = match u64::try_from(request.start_revision) {
            Ok(start) => start.checked_sub(1).unwrap_or(revision),
            Err(_) => return Err(Status::COMPACTED.message.into_owned()),
        };
        if !matches!(request.range_end[..], [] | [0]) && request.key >= request.range_end {
            return Err("mvcc: watcher range is empty".to_owned());
        }
        if request.range_end.is_empty() && is_reserved(&request.key) {
            return Err("keys that start with \\xffapexkv\\0 are reserved for the cluster; use another key".to_owned());
        }
        if self.open.contains_key(&request.watch_id) && request.watch_id != 0 {
            return Err("mvcc: duplicate watch ID provided on the WatchStream".to_owned());
        }
        if request.watch_id == NO_WATCH {
            return Err("the watch id -1 stands for all watches of a stream; use another id".to_owned());
        }
        let mut id = request.watch_id;
        if id == 0 {
            id = (self.next_id..i64::MAX).find(|id| !self.open.contains_key(id)).expect("a stream has few watches");
            self.next_id = id + 1;
        }
        let slot =
            self.watches.register(&range, position, &self.mailbox, id.cast_unsigned()).map_err(|fault| fault.text)?;
        self.watches.metrics.requests.increment();
        let watch = Watch {
            cursor: Cursor::new(request, range, slot, position, compacted),
            is_queued: false,
            may_fragment: request.fragment,
            wants_progress: request.progress_notify,
            was_active: false,
            owes_progress: false,
        };
        self.open.insert(id, watch);
        self.enqueue(id);
        Ok(id)
    }

    fn close(&mut self, id: i64) {
        let Some(Watch { cursor, is_queued, .. }) = self.open.remove(&id) else { return };
        if is_queued {
            self.queue.retain(|queued| *queued != id);
        }
        self.watches.unregister(&cursor.range, cursor.slot);
    }

    /// Gives the queued watches their turns, until one has a message or has worked for long.
    fn take_turns(&mut self, now: u64) -> Option<Next> {
        while let Some(id) = self.queue.pop_front() {
            let watch = self.open.get_mut(&id).expect("only open watches are queued");
            watch.is_queued = false;
            let advance = watch.cursor.step(&self.watches, self.barrier.unwrap_or(u64::MAX));
            let position = watch.cursor.position;
            let may_fragment = watch.may_fragment;
            // After the copy, so that nothing is sent that was written after a revocation.
            if let Err(status) = self.viewer.check(&watch.cursor.range) {
                self.viewer.count_denial();
                self.close(id);
                return Some(send(&WatchResponse {
                    canceled: true,
                    cancel_reason: reason(&status),
                    ..self.reply(id, 0)
                }));
            }
            match advance {
                Advance::Events(events, memory) => {
                    watch.was_active = true;
                    watch.owes_progress = false;
                    self.enqueue(id);
                    self.watches.metrics.events.add(events.len() as u64);
                    self.encode_events(self.reply(id, position), events, may_fragment, memory);
                    return self.unsent.pop_front().map(|(bytes, memory)| Next::Send(bytes, Some(memory)));
                }
                Advance::More => {
                    self.enqueue(id);
                    return Some(Next::Wait(Some(now)));
                }
                Advance::Retry => {
                    self.retrying.insert(id);
                }
                // The notifier has not reached the barrier yet.
                Advance::Idle if self.barrier.is_some_and(|barrier| position < barrier) => {
                    self.retrying.insert(id);
                }
                Advance::Idle if watch.owes_progress => {
                    watch.owes_progress = false;
                    // A position in the future is the client's claim, which this node cannot confirm. No revision is 0.
                    if (1..=self.watches.values.store.applied()).contains(&position) {
                        return Some(send(&self.reply(id, position)));
                    }
                }
                Advance::Idle => {}
                Advance::Compacted(revision) => {
                    self.close(id);
                    self.watches.metrics.resyncs.increment();
                    return Some(send(&WatchResponse {
                        canceled: true,
                        compact_revision: revision.cast_signed(),
                        ..self.reply(id, 0)
                    }));
                }
                Advance::Failed(status) => return Some(Next::End(status)),
            }
        }
        None
    }

    /// Queues the events as one message, or as fragments. `memory` is handed on to them.
    fn encode_events(&mut self, reply: WatchResponse, events: Vec<Event>, may_fragment: bool, memory: Reservation) {
        let mut events = events.into_iter().peekable();
        while let Some(first) = events.next() {
            let mut bytes = first.encoded_len();
            let mut events_of_message = vec![first];
            while let Some(event) = events.peek() {
                if may_fragment {
                    bytes += event.encoded_len();
                    if bytes > FRAGMENT_BYTES {
                        break;
                    }
                }
                events_of_message.extend(events.next());
            }
            let encoded =
                WatchResponse { events: events_of_message, fragment: events.peek().is_some(), ..reply.clone() }
                    .encode_to_vec();
            let mut share = self.watches.memory.reservation();
            share.resize(encoded.len());
            self.unsent.push_back((encoded, share));
        }
        drop(memory);
    }

    fn reply(&self, watch_id: i64, revision: u64) -> WatchResponse {
        WatchResponse { header: Some(self.viewer.header(revision)), watch_id, ..WatchResponse::default() }
    }
}

impl<V> Drop for WatchStream<V> {
    fn drop(&mut self) {
        for watch in self.open.values() {
            self.watches.unregister(&watch.cursor.range, watch.cursor.slot);
        }
        self.watches.disconnect(self.number);
    }
}

fn send(reply: &WatchResponse) -> Next {
    Next::Send(reply.encode_to_vec(), None)
}

/// A denial as gRPC for Go prints it. The Go client compares this text, to know when to log in again.
fn reason(denial: &Status) -> String {
    let code = match denial.code {
        Code::Unauthenticated => "Unauthenticated",
        Code::InvalidArgument => "InvalidArgument",
        _ => "PermissionDenied",
    };
    format!("rpc error: code = {code} desc = {}", denial.message)
}
