//! WATCH. The first one dedicates its connection to watches. From then on the connection's thread sleeps in poll(2), on
//! its socket and on the notifier's signal, and sends the messages of its watches as fast as the client reads them.

use crate::connection::client::ConnectedClient;
use crate::connection::socket::ClientSocket;
use crate::keyspace::txn::RESERVED;
use crate::runtime::system::has_spare_files;
use crate::runtime::wake::Wake;
use crate::service::cluster::clock::machine_time;
use crate::service::fault::Fault;
use crate::service::replies::flusher::timespec;
use crate::service::replies::format::{Encoded, ReplyFormat};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::{Closed, ReplyQueue};
use crate::service::replies::slots::ReplySlot;
use crate::service::users::AWAITS_RECORDS;
use crate::storage::files::fields::Put;
use crate::storage::files::reserved::is_reserved;
use crate::storage::index::history_range::KeyRange;
use crate::watch::message::{Body, Failure, WatchItem, WatchMessage, WatchRequest};
use crate::watch::node::Watches;
use crate::watch::notifier::refresh;
use crate::watch::registry::Watcher;
use crate::watch::stream::WatchStream;
use apexkv_client::protocol::coordination::{
    STATE_FIRST, STATE_LAST, WATCH, WATCH_CANCEL, WATCH_ENDED, WATCH_EVENTS, WATCH_EXACT, WATCH_KEYS_ONLY, WATCH_STATE,
    WATCH_STATE_ONLY, WATCH_WITH_STATE,
};
use apexkv_client::protocol::{Command, EXTENDED, EXTENDED_RESPONSE_HEADER, RequestHeader, Status, response_crc};
use apexkv_client::user::Need;
use byteorder::{ByteOrder, LE};
use rustix::event::{PollFd, PollFlags, poll};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The value of a WATCH: flags (1), cluster id (16), seen (8).
const VALUE_BYTES: usize = 25;
/// An item without its key and value: deleted (1), two lengths (4 each), version and created (8 each).
const ITEM_HEADER_BYTES: usize = 25;
/// Messages are collected for at most this long before they are sent and the input is checked, in milliseconds.
const BATCH_MS_MAX: u64 = 2;

pub(super) const DEDICATED: &str =
    "this connection has had a WATCH, and takes only WATCH and PING; use another connection";
const NOT_SERVING: &str = "this node serves no watches yet; try again, or ask another node";
const NO_DESCRIPTOR: &str =
    "this node has too few file descriptors left for a watch; raise its ulimit -n, or ask another node";

/// A WATCH request.
#[derive(Debug)]
pub(super) enum WatchCommand {
    Open(WatchRequest),
    Cancel,
}

impl WatchCommand {
    pub(super) fn parse(header: &RequestHeader, key: &[u8], value: &[u8]) -> Result<WatchCommand, Fault> {
        if header.extension.is_none() {
            return Err("WATCH needs an extended frame, whose request id names the watch".into());
        }
        if value.len() != VALUE_BYTES {
            let fields = "flags (1 byte), a cluster id (16 bytes) and a revision (8 bytes)";
            return Err(format!("WATCH takes {fields}, {} bytes were sent", value.len()).into());
        }
        let has = |flag: u8| value[0] & flag != 0;
        if has(!(WATCH_EXACT | WATCH_KEYS_ONLY | WATCH_WITH_STATE | WATCH_STATE_ONLY | WATCH_CANCEL)) {
            return Err(format!(
                "WATCH flags {:#04x} are not known to this server; only 1, 2, 4, 8 and 128 are",
                value[0]
            )
            .into());
        }
        if has(WATCH_CANCEL) {
            return Ok(WatchCommand::Cancel);
        }
        if is_reserved(key) {
            return Err(RESERVED.into());
        }
        if has(WATCH_EXACT) && key.is_empty() {
            return Err("a WATCH of one key needs a key of at least 1 byte".into());
        }
        let range = if has(WATCH_EXACT) { KeyRange::Key(key.into()) } else { KeyRange::Prefix(key.into()) };
        Ok(WatchCommand::Open(WatchRequest {
            cluster: LE::read_u128(&value[1..]),
            seen: LE::read_u64(&value[17..]),
            keys_only: has(WATCH_KEYS_ONLY),
            with_state: has(WATCH_WITH_STATE),
            state_only: has(WATCH_STATE_ONLY),
            ..WatchRequest::new(range)
        }))
    }
}

/// Whether a dedicated connection takes the frame that starts with this byte.
pub(super) fn may_follow(first: u8) -> bool {
    [WATCH, Command::Ping as u8].contains(&(first & !EXTENDED))
}

/// Carries out a WATCH. `format` is that of an extended frame, so its tag is the watch's id.
pub(super) fn run(
    connection: &mut Option<WatchConnection>,
    client: &mut ConnectedClient,
    format: ReplyFormat,
    command: WatchCommand,
) -> Result<(), Closed> {
    let connection = match connection {
        Some(connection) => connection,
        None => {
            client.pipeline.wait_for_replies()?;
            match WatchConnection::new(client, format) {
                Ok(new) => connection.insert(new),
                Err(fault) => {
                    client.reply(format, fault);
                    return Ok(());
                }
            }
        }
    };
    match command {
        WatchCommand::Open(request) => {
            if let Err(fault) = connection.stream.open(format.tag, request, machine_time()) {
                client.reply(format, fault);
            }
        }
        WatchCommand::Cancel => {
            let revision = connection.stream.cancel(format.tag).unwrap_or(0);
            let mut ended = Vec::new();
            put_head(&mut ended, WATCH_ENDED, connection.watches.cluster, revision);
            client.reply(format, Reply::Bytes(ended.into()));
        }
    }
    Ok(())
}

/// A client that is still reading one message after this long counts as blocked, although it makes progress.
const READING_MS_MAX: u64 = 5_000;

/// A dedicated connection, as the notifier sees it.
struct Signals {
    wake: Wake,
    replies: Arc<ReplyQueue>,
    /// When the last message was queued, while anything is unsent; otherwise 0.
    queued_at: AtomicU64,
}

impl Watcher for Signals {
    fn wake(&self) {
        self.wake.signal();
    }

    fn blocked_since(&self) -> Option<u64> {
        let last_progress = machine_time().saturating_sub(self.replies.stalled_for()?.as_millis() as u64);
        match self.queued_at.load(Relaxed) {
            0 => Some(last_progress),
            queued_at => Some(last_progress.min(queued_at + READING_MS_MAX)),
        }
    }

    fn evict(&self) {
        self.queued_at.store(0, Relaxed);
        self.replies.evict(format_args!(
            "the watcher had not read its messages while the node's memory for watches was exhausted"
        ));
    }
}

/// The state of a dedicated connection.
pub(super) struct WatchConnection {
    watches: Arc<Watches>,
    stream: WatchStream,
    signals: Arc<Signals>,
    /// The format of errors, except for its id.
    format: ReplyFormat,
}

impl WatchConnection {
    fn new(client: &ConnectedClient, format: ReplyFormat) -> Result<WatchConnection, Fault> {
        let watches = Arc::clone(client.host.watches().ok_or(Fault::overload(NOT_SERVING))?);
        if client.host.node.users.awaits_records() {
            return Err(Fault::overload(AWAITS_RECORDS));
        }
        if !client.session.caller.permissions().include(Need::User) {
            return Err(client.session.caller.principal().denial());
        }
        let wake = Wake::new()
            .ok()
            .filter(|wake| has_spare_files(&wake.descriptor()))
            .ok_or(Fault::overload(NO_DESCRIPTOR))?;
        let signals =
            Arc::new(Signals { wake, replies: Arc::clone(&client.session.replies), queued_at: AtomicU64::new(0) });
        signals.replies.dedicate_to_watches();
        let stream = WatchStream::new(Arc::clone(&watches), Arc::clone(&signals) as Arc<dyn Watcher>);
        Ok(WatchConnection { watches, stream, signals, format })
    }

    pub(super) fn has_watches(&self) -> bool {
        !self.stream.is_empty()
    }

    /// See [`Protocol::wait_for_input`](crate::connection::protocol::Protocol::wait_for_input).
    pub(super) fn send_until_input(
        &mut self,
        client: &ConnectedClient,
        socket: &ClientSocket,
        timeout: Option<Duration>,
    ) -> Result<bool, Closed> {
        let signals = Arc::clone(&self.signals);
        let limit = client.node().shared.limits.unsent_bytes;
        let until = timeout.map_or(u64::MAX, |timeout| machine_time() + timeout.as_millis() as u64);
        let unsent_now =
            || signals.replies.with(|slots| if slots.is_closed() { Err(Closed) } else { Ok(slots.unsent()) });
        let mut unsent = unsent_now()?;
        while self.has_watches() || unsent > 0 {
            let has_more = if unsent < limit { self.send_some(client, limit) } else { true };
            let now = machine_time();
            unsent = unsent_now()?;
            if unsent == 0 {
                signals.queued_at.store(0, Relaxed);
            } else {
                // Replies to other requests use the same memory.
                let _ = signals.queued_at.compare_exchange(0, now, Relaxed, Relaxed);
            }
            let wake_at = if unsent >= limit {
                until
            } else if has_more {
                now
            } else {
                self.stream.deadline().min(until)
            };
            let timeout = Duration::from_millis(wake_at.saturating_sub(now).min(u32::MAX.into()));
            let input = if unsent > 0 { PollFlags::IN | PollFlags::OUT } else { PollFlags::IN };
            let signal = PollFd::from_borrowed_fd(signals.wake.descriptor(), PollFlags::IN);
            let mut descriptors = [PollFd::new(socket, input), client.bell.poll_entry(&signal), signal];
            // Ignore errors: after an interruption, nothing is reported as ready.
            let _ = poll(&mut descriptors, Some(&timespec(timeout)));
            let [socket_events, _, signal_events] = descriptors.map(|descriptor| descriptor.revents());
            if !signal_events.is_empty() {
                signals.wake.clear();
            }
            if !(socket_events - PollFlags::OUT).is_empty() {
                return Ok(true);
            }
            if machine_time() >= until || client.bell.has_rung() {
                return Ok(false);
            }
            if unsent > 0 {
                signals.replies.resume();
                unsent = unsent_now()?;
            }
        }
        signals.queued_at.store(0, Relaxed);
        Ok(true)
    }

    /// Queues about `limit` bytes of messages at most. Returns whether there may be more.
    fn send_some(&mut self, client: &ConnectedClient, limit: usize) -> bool {
        let caller = &client.session.caller;
        let began = refresh(&self.watches);
        let mut encoded = Encoded::default();
        // The messages keep their memory reserved until the reply queue is charged.
        let mut messages = Vec::new();
        let has_more = loop {
            let Some(message) = self.stream.next(began, &|need| caller.access().in_database(0).include(need)) else {
                break false;
            };
            let format = ReplyFormat { tag: message.id, ..self.format };
            match &message.body {
                Body::Failed(Failure::Denied) => encoded.push(format, &caller.principal().denial().into()),
                Body::Failed(Failure::Fault(fault)) => encoded.push(format, &fault.clone().into()),
                Body::Ended => self.put_message(&mut encoded.bytes, &message, WATCH_ENDED, &[], None),
                Body::Events(items) => self.put_message(&mut encoded.bytes, &message, WATCH_EVENTS, &[], Some(items)),
                Body::State { is_first, is_last, items } => {
                    let flags = if *is_first { STATE_FIRST } else { 0 } | if *is_last { STATE_LAST } else { 0 };
                    self.put_message(&mut encoded.bytes, &message, WATCH_STATE, &[flags], Some(items));
                }
            }
            messages.push(message);
            if encoded.bytes.len() >= limit || machine_time() >= began + BATCH_MS_MAX {
                break true;
            }
        };
        if !messages.is_empty() {
            self.signals.replies.push([ReplySlot::Ready(Box::new(encoded))], |_| ());
            self.signals.queued_at.store(machine_time(), Relaxed);
        }
        has_more
    }

    /// Appends a whole response. It is not encoded as a [`Reply`], which would copy the values once more.
    fn put_message(
        &self,
        out: &mut Vec<u8>,
        message: &WatchMessage,
        kind: u8,
        flags: &[u8],
        items: Option<&[WatchItem]>,
    ) {
        let start = out.len();
        let bytes = |item: &WatchItem| ITEM_HEADER_BYTES + item.key.len() + item.value.as_ref().map_or(0, Vec::len);
        out.reserve(64 + items.unwrap_or_default().iter().map(bytes).sum::<usize>());
        out.resize(start + EXTENDED_RESPONSE_HEADER, 0);
        put_head(out, kind, self.watches.cluster, message.revision);
        out.extend_from_slice(flags);
        if let Some(items) = items {
            out.put_u32(items.len() as u32);
        }
        for WatchItem { key, revision, created, value, .. } in items.unwrap_or_default() {
            out.push(value.is_none().into());
            let value = value.as_deref().unwrap_or_default();
            out.put_u32(key.len() as u32);
            out.put_u32(value.len() as u32);
            out.put_u64(*revision);
            out.put_u64(*created);
            out.extend_from_slice(key);
            out.extend_from_slice(value);
        }
        let frame = &mut out[start..];
        let length = u32::try_from(frame.len() - EXTENDED_RESPONSE_HEADER)
            .expect("a message ends with the revision that fills it");
        frame[0] = Status::Ok as u8 | EXTENDED;
        LE::write_u32(&mut frame[1..], length);
        LE::write_u64(&mut frame[5..], message.id);
        let crc = response_crc(frame);
        LE::write_u32(&mut frame[13..], crc);
    }
}

fn put_head(out: &mut Vec<u8>, kind: u8, cluster: u128, revision: u64) {
    out.push(kind);
    out.put_u128(cluster);
    out.put_u64(revision);
}

#[cfg(test)]
mod tests;
