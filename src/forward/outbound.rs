//! This node's link to a voter. It passes the replies of batches to their clients, and keeps the voter informed of the
//! subscriptions.

use crate::dispatch::node::NodeContext;
use crate::forward::frames::{FrameKind, SUBSCRIPTIONS_LANE};
use crate::forward::inquiry::Inquiry;
use crate::forward::link::{self, Frame, FrameHandler};
use crate::forward::outbox::Outbox;
use crate::forward::outcomes::Outcomes;
use crate::forward::read_point::ReadPoints;
use crate::forward::verdict::BatchEnd;
use crate::net::stream::Stream;
use crate::peers::wire::handshake::{ORDERS_POPS, SERVES_PROXIES, TAKES_CLIENT_DEADLINES};
use crate::raft::NodeId;
use crate::replica::position::PublishedPosition;
use crate::runtime::slow::ClientLabel;
use crate::service::limits::timeout_ms;
use crate::service::pubsub::{self, ChannelMessage, Leader, Voter};
use crate::storage::files::feature::Feature;
use crate::storage::files::fields::{Fields, Malformed, Put};
use crate::storage::files::origin::RequestId;
use ahash::RandomState;
use parking_lot::{Condvar, Mutex};
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// How long a message waits for this node to apply the leader's last user change. The replies of all batches are
/// delayed meanwhile.
const USERS_TIMEOUT: Duration = Duration::from_millis(200);

/// How often a fence is asked for while requests wait for it.
const FENCE_INTERVAL: Duration = Duration::from_millis(100);
/// A silent link is replaced this soon if that costs no write its outcome, so that its requests can still be resent.
const SILENCE_MAX: Duration = Duration::from_secs(2);

/// The leader's timeout is this much shorter than the local one, so that this node rarely has to report an unknown
/// outcome.
const MARGIN: Duration = Duration::from_millis(100);
/// How long the old leader may stay silent once another node leads.
pub(super) const DEPOSED_TIMEOUT: Duration = Duration::from_millis(200);

/// Returns the timeout at the leader for requests that have this much time left here.
pub(crate) fn leader_timeout_ms(left: Duration) -> u32 {
    timeout_ms(left.saturating_sub(MARGIN).max(left / 2))
}

/// A batch in flight, as the link's reader sees it. No method blocks.
pub(super) trait Recipient: Send + Sync {
    /// Handles the next bytes of replies. Returns whether all replies have arrived, and how much credit to grant the
    /// leader.
    fn receive(&self, bytes: &[u8]) -> Result<(bool, usize), Malformed>;

    fn end(&self, end: BatchEnd);

    fn term(&self) -> u64;

    fn label(&self) -> ClientLabel {
        ClientLabel::default()
    }
}

/// What the voter has acknowledged of this node's subscriptions.
#[derive(Clone, Copy, Debug, Default)]
struct Synced {
    sequence: u64,
    /// The last term in which it was seen to serve, and the sequence number that it had acknowledged before.
    term: u64,
    sequence_before_term: u64,
    users: u64,
    demands_login: Option<bool>,
}

/// A link to a voter.
pub(crate) struct Outbound {
    peer: NodeId,
    pub(super) takes_client_deadlines: bool,
    pub(super) orders_pops: bool,
    pub(crate) serves_proxies: bool,
    node: Arc<NodeContext>,
    pub(super) outbox: Arc<Outbox>,
    pub(crate) read_points: Arc<ReadPoints>,
    last_batch: AtomicU64,
    batches: Mutex<HashMap<u64, Arc<dyn Recipient>, RandomState>>,
    synced: Mutex<Synced>,
    acknowledged: Condvar,
    outcomes: Arc<Mutex<Outcomes>>,
    /// The requests of earlier links to this voter have lower numbers, and those of this link do not.
    fence: RequestId,
    fence_asked: Mutex<Option<Instant>>,
    /// When the voter last said that long work advances.
    progress: Mutex<Option<Instant>>,
}

impl Voter for Outbound {
    fn announce(&self, kind: pubsub::TopicKind, name: &[u8], count: usize) {
        let is_pattern = [u8::from(kind == pubsub::TopicKind::Pattern)];
        self.outbox.send(FrameKind::Interest, SUBSCRIPTIONS_LANE, &[&is_pattern, &(count as u32).to_le_bytes(), name]);
    }

    fn sync(&self, sequence: u64) {
        self.outbox.send(FrameKind::Sync, SUBSCRIPTIONS_LANE, &[&sequence.to_le_bytes()]);
    }
}

impl Outbound {
    pub(super) fn new(
        peer: NodeId,
        features: u64,
        node: Arc<NodeContext>,
        position: Arc<PublishedPosition>,
        outcomes: Arc<Mutex<Outcomes>>,
    ) -> Outbound {
        let fence = outcomes.lock().next_id();
        let outbox = Arc::default();
        Outbound {
            read_points: ReadPoints::new(peer, Arc::clone(&node), position, Arc::clone(&outbox)),
            peer,
            takes_client_deadlines: features & TAKES_CLIENT_DEADLINES != 0,
            orders_pops: features & ORDERS_POPS != 0,
            serves_proxies: features & SERVES_PROXIES != 0,
            node,
            outbox,
            last_batch: AtomicU64::new(0),
            batches: Mutex::default(),
            synced: Mutex::default(),
            acknowledged: Condvar::new(),
            outcomes,
            fence,
            fence_asked: Mutex::default(),
            progress: Mutex::default(),
        }
    }

    fn has_origins(&self) -> bool {
        Feature::Origins.is_available_at(self.node.level())
    }

    /// Numbers `count` requests that are about to be sent on this link, if the cluster's feature level allows it.
    pub(super) fn number(&self, term: u64, count: u64) -> Option<Inquiry> {
        self.has_origins().then(|| Inquiry::open(&self.outcomes, term, count))
    }

    pub(super) fn ask_for_fence(&self, term: u64) {
        let mut asked = self.fence_asked.lock();
        if asked.is_none_or(|time| time.elapsed() >= FENCE_INTERVAL) {
            *asked = Some(Instant::now());
            self.outbox.send(FrameKind::Fence, SUBSCRIPTIONS_LANE, &[&term.to_le_bytes(), &self.fence.key()]);
        }
    }

    /// Runs the link until it closes, and returns the cause. `id` must be unique among all links.
    pub(super) fn run(self: &Arc<Self>, id: u64, stream: &Arc<Stream>) -> io::Error {
        let channels = &self.node.shared.channels;
        let mut reader = OutboundReader { link: self, marker: None };
        self.outbox.send(
            FrameKind::EtcdUrl,
            SUBSCRIPTIONS_LANE,
            &[self.node.shared.etcd_urls.own().unwrap_or_default().as_bytes()],
        );
        channels.add_voter(id, Arc::clone(self) as Arc<dyn Voter>);
        let cause = link::run(stream, &self.outbox, &self.node.outlet.memory.input, &mut reader);
        self.read_points.close();
        channels.remove_voter(id);
        channels.interrupt(self.peer);
        for (id, batch) in std::mem::take(&mut *self.batches.lock()) {
            let was_not_read =
                reader.marker.is_some_and(|marker| batch.term() == marker.term && id > marker.last_batch);
            batch.end(if was_not_read { BatchEnd::NotExecuted } else { BatchEnd::Broken });
        }
        cause
    }

    /// Sends a batch that consists of these parts, and returns its id. Returns `None`, with nothing sent, if the link
    /// is closed.
    pub(super) fn send(&self, payload: &[&[u8]], recipient: Arc<dyn Recipient>) -> Option<u64> {
        let id = self.last_batch.fetch_add(1, Relaxed) + 1;
        self.batches.lock().insert(id, recipient);
        if !self.outbox.send(FrameKind::Batch, id, payload) {
            self.batches.lock().remove(&id);
            return None;
        }
        Some(id)
    }

    fn send_label(&self, batch: u64, entry: u64) {
        let Some(recipient) = self.batches.lock().get(&batch).cloned() else { return };
        let ClientLabel { address, name } = recipient.label();
        let mut payload = entry.to_le_bytes().to_vec();
        payload.put_blob(address.as_bytes());
        payload.put_blob(name.as_bytes());
        self.outbox.send(FrameKind::Label, SUBSCRIPTIONS_LANE, &[&payload]);
    }

    pub(super) fn grant(&self, batch: u64, credit: usize) {
        if credit > 0 {
            self.outbox.send(FrameKind::Credit, batch, &[&(credit as u32).to_le_bytes()]);
        }
    }

    /// Returns how a batch ends if this node stops waiting for the link.
    pub(super) fn give_up(&self, batch: u64) -> BatchEnd {
        if self.outbox.withdraw(batch) { BatchEnd::Withdrawn } else { BatchEnd::Broken }
    }

    pub(super) fn cancel(&self, batch: u64) {
        if self.batches.lock().remove(&batch).is_some() {
            self.outbox.withdraw(batch);
            self.outbox.send(FrameKind::Cancel, batch, &[]);
        }
    }

    /// Returns when the voter last reported long work, if that was after `time`.
    pub(super) fn progress_after(&self, time: Instant) -> Option<Instant> {
        self.progress.lock().filter(|progress| *progress > time)
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.outbox.is_closed()
    }

    /// Whether the voter required authentication when it last acknowledged the subscriptions, which it first does when
    /// the link opens.
    pub(crate) fn requires_login(&self) -> Option<bool> {
        self.synced.lock().demands_login
    }

    /// Returns the voter as the source of messages in `term`.
    pub(crate) fn as_leader(&self, term: u64) -> Leader {
        let synced = *self.synced.lock();
        let known_sequence = match synced.term.cmp(&term) {
            std::cmp::Ordering::Less => synced.sequence,
            std::cmp::Ordering::Equal => synced.sequence_before_term,
            std::cmp::Ordering::Greater => 0,
        };
        Leader { node: Some(self.peer), term, known_sequence }
    }

    /// Waits up to `timeout` until the voter has acknowledged the subscriptions up to `sequence`. Returns true if it
    /// has, and this node has also applied the voter's last user change.
    pub(crate) fn wait_until_synced(&self, sequence: u64, timeout: Duration) -> bool {
        let deadline = Instant::now() + timeout;
        let mut synced = self.synced.lock();
        while synced.sequence < sequence {
            if self.acknowledged.wait_until(&mut synced, deadline).timed_out() {
                break;
            }
        }
        synced.sequence >= sequence && self.node.users.last_change() >= synced.users
    }
}

/// What a voter sends once it has quiesced and stepped down.
#[derive(Clone, Copy)]
struct EndMarker {
    term: u64,
    /// The last batch that it had read then.
    last_batch: u64,
}

/// The state of a link's reading thread.
struct OutboundReader<'a> {
    link: &'a Outbound,
    /// The last one received.
    marker: Option<EndMarker>,
}

impl OutboundReader<'_> {
    /// Delivers a message. **Permissions are checked only after this node has applied the leader's last user change**;
    /// otherwise a revoked user could receive the message.
    fn message(&self, mut fields: Fields<'_>) -> Result<(), Malformed> {
        let Outbound { node, peer, .. } = self.link;
        let leader = self.link.as_leader(fields.u64()?);
        let users = fields.u64()?;
        let length = fields.u32()?;
        let message = ChannelMessage { channel: fields.bytes(length as usize)?, payload: fields.rest() };
        let channels = &node.shared.channels;
        let began = Instant::now();
        while node.users.last_change() < users {
            if began.elapsed() > USERS_TIMEOUT || !channels.has_subscribers() {
                channels.follow(Some(leader));
                channels.interrupt(*peer);
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        channels.receive(leader, message);
        Ok(())
    }
}

impl FrameHandler for OutboundReader<'_> {
    fn silence_max(&self) -> Duration {
        if self.link.has_origins() { SILENCE_MAX } else { link::STALL_TIMEOUT }
    }

    fn frame(&mut self, Frame { kind, lane, payload, .. }: Frame<'_>) -> Result<(), Malformed> {
        let link = self.link;
        let channels = &link.node.shared.channels;
        let payload = payload.unwrap_or_default();
        let mut fields = Fields::new(&payload);
        match kind {
            FrameKind::Replies => {
                let Some(batch) = link.batches.lock().get(&lane).cloned() else { return Ok(()) };
                let (is_complete, credit) = batch.receive(&payload)?;
                if is_complete {
                    link.batches.lock().remove(&lane);
                } else {
                    link.grant(lane, credit);
                }
            }
            FrameKind::Rejected | FrameKind::Evicted => {
                let batch = link.batches.lock().remove(&lane);
                if let Some(batch) = batch {
                    batch.end(if kind == FrameKind::Rejected { BatchEnd::Congested } else { BatchEnd::Evicted });
                }
            }
            FrameKind::Synced => {
                let sequence = fields.u64()?;
                let serving = fields.u64()?;
                let users = fields.u64()?;
                let demands_login = fields.flag()?;
                link.node.users.is_login_required_elsewhere.fetch_or(demands_login, Relaxed);
                let mut synced = link.synced.lock();
                if serving > synced.term {
                    synced.term = serving;
                    synced.sequence_before_term = synced.sequence;
                }
                synced.sequence = sequence;
                synced.users = users;
                synced.demands_login = Some(demands_login);
                link.acknowledged.notify_all();
            }
            FrameKind::LabelRequest => link.send_label(lane, fields.u64()?),
            FrameKind::ReadPoint => link.read_points.receive(&payload)?,
            FrameKind::Ping => *link.progress.lock() = Some(Instant::now()),
            FrameKind::Message => self.message(fields)?,
            FrameKind::EtcdUrl => link.node.shared.etcd_urls.learn(link.peer, &payload),
            FrameKind::Lost => channels.interrupt(link.peer),
            FrameKind::EndMarker => {
                let marker = EndMarker { term: fields.u64()?, last_batch: fields.u64()? };
                self.marker = Some(marker);
                channels.end_term(link.as_leader(marker.term));
            }
            other => return Err(Malformed(format!("a frame of kind {other:?} from the accepting node"))),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
