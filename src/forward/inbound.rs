//! The leader's side of forwarding: runs the batches of another node's clients, and sends that node the messages for
//! its subscribers.

use crate::dispatch::node::NodeContext;
use crate::dispatch::nonblocking;
use crate::dispatch::pipeline::{Interrupt, Pipeline, Scope};
use crate::dispatch::request::{Action, Request};
use crate::dispatch::route::dispatch;
use crate::executor::numbered::NumberedBatch;
use crate::forward::call::{InboundCall, ReturnPath, ServeCalls};
use crate::forward::frames::{
    BatchHeader, CHUNK_BYTES, CREDIT_BYTES, FrameKind, PROGRESS_LANE, SUBSCRIPTIONS_LANE, read_request_id,
};
use crate::forward::link::{self, Frame, FrameHandler, Reserved};
use crate::forward::outbox::Outbox;
use crate::forward::read_point;
use crate::net::stream::Stream;
use crate::peers::wire::handshake::SUPPORTS_LEVEL_4;
use crate::raft::NodeId;
use crate::replica::position::PublishedPosition;
use crate::runtime::grants::audit;
use crate::runtime::grants::step::{self, Step};
use crate::runtime::slow::{self, ClientLabel};
use crate::runtime::workers::{WorkerPool, WorkerTask};
use crate::service::fault::Fault;
use crate::service::pubsub::{self, ChannelMessage, RemoteNode};
use crate::service::replies::reply_queue::{Closed, ReplyQueue, ReplySink};
use crate::service::session::SharedState;
use crate::service::users::caller::Principal;
use crate::service::users::identity::ClientIdentity;
use crate::storage::files::fields::{Fields, Malformed};
use ahash::RandomState;
use crossbeam_channel::{Receiver, Sender};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The number of identities whose permissions a link caches.
const PRINCIPALS_MAX: usize = 256;

/// Decodes the requests of a batch, given its context.
pub(crate) type DecodeBatch = for<'a> fn(&'a [u8], u64, &SharedState) -> Vec<Request<'a>>;

/// The unfinished batches, by link id and batch id.
type RunningBatches = Mutex<HashMap<(u64, u64), (Arc<ReplyQueue>, Arc<BatchSink>), RandomState>>;

/// What all inbound links of a node share.
pub(super) struct ForwardServer {
    node: Arc<NodeContext>,
    position: Arc<PublishedPosition>,
    decode: DecodeBatch,
    serve_calls: ServeCalls,
    workers: Arc<WorkerPool<BatchTask>>,
    running: Arc<RunningBatches>,
    links: Mutex<HashMap<u64, Arc<Inbound>>>,
}

/// A link from another node.
struct Inbound {
    id: u64,
    peer: NodeId,
    sends_labels: bool,
    node: Arc<NodeContext>,
    outbox: Arc<Outbox>,
    last_batch: AtomicU64,
}

impl RemoteNode for Inbound {
    fn send(&self, term: u64, ChannelMessage { channel, payload }: ChannelMessage<'_>) {
        self.node.outlet.memory.make_room_for_message();
        let term = term.to_le_bytes();
        let users = self.node.users.last_change().to_le_bytes();
        let length = (channel.len() as u32).to_le_bytes();
        self.outbox.send(FrameKind::Message, SUBSCRIPTIONS_LANE, &[&term, &users, &length, channel, payload]);
    }
}

impl ForwardServer {
    pub(super) fn new(
        node: Arc<NodeContext>,
        position: Arc<PublishedPosition>,
        decode: DecodeBatch,
        serve_calls: ServeCalls,
    ) -> ForwardServer {
        let workers = WorkerPool::new("forward-worker", node.shared.limits.connections_max);
        ForwardServer { node, position, decode, serve_calls, workers, running: Arc::default(), links: Mutex::default() }
    }

    /// Serves a link until it closes, and returns the cause. `id` must be unique among all links.
    pub(super) fn serve(&self, id: u64, peer: NodeId, features: u64, stream: &Arc<Stream>) -> io::Error {
        let outbox = Outbox::counted_in(&self.node.outlet.memory);
        outbox.send(
            FrameKind::EtcdUrl,
            SUBSCRIPTIONS_LANE,
            &[self.node.shared.etcd_urls.own().unwrap_or_default().as_bytes()],
        );
        let link = Arc::new(Inbound {
            id,
            peer,
            sends_labels: features & SUPPORTS_LEVEL_4 != 0,
            node: Arc::clone(&self.node),
            outbox,
            last_batch: AtomicU64::new(0),
        });
        self.links.lock().insert(id, Arc::clone(&link));
        let mut reader = InboundReader {
            server: self,
            link: &link,
            principals: Vec::new(),
            tasks: Vec::new(),
            calls: Vec::new(),
            last_ordered: None,
        };
        let cause = link::run(stream, &link.outbox, &self.node.outlet.memory.input, &mut reader);
        self.links.lock().remove(&id);
        self.node.shared.channels.remove_remote(id);
        for replies in self.reply_queues_of(id) {
            replies.close();
        }
        reader.caught_up();
        cause
    }

    /// Returns the reply queues of a link's unfinished batches.
    fn reply_queues_of(&self, link_id: u64) -> Vec<Arc<ReplyQueue>> {
        let running = self.running.lock();
        let of_link = running.iter().filter(|((link, _), _)| *link == link_id);
        of_link.map(|(_, (replies, _))| Arc::clone(replies)).collect()
    }

    /// Sends the end marker on all links. This node has quiesced and stepped down from `term`: all its messages are in
    /// the outboxes, and it runs no further batch of that term.
    pub(super) fn end_term(&self, term: u64) {
        for link in self.links.lock().values() {
            link.outbox.send(
                FrameKind::EndMarker,
                SUBSCRIPTIONS_LANE,
                &[&term.to_le_bytes(), &link.last_batch.load(SeqCst).to_le_bytes()],
            );
        }
    }

    pub(super) fn announce_progress(&self) {
        for link in self.links.lock().values() {
            link.outbox.send(FrameKind::Ping, PROGRESS_LANE, &[]);
        }
    }

    /// Whether all batches have finished and their replies have been sent.
    pub(super) fn is_idle(&self) -> bool {
        let has_none = self.running.lock().is_empty();
        has_none && self.links.lock().values().all(|link| link.outbox.is_flushed())
    }
}

/// The state of a link's reading thread.
struct InboundReader<'a> {
    server: &'a ForwardServer,
    link: &'a Arc<Inbound>,
    /// A cache of principals, most recently used first.
    principals: Vec<Arc<Principal>>,
    /// Batches that go to the workers together.
    tasks: Vec<BatchTask>,
    calls: Vec<InboundCall>,
    /// Disconnects when the last ordered batch has been dispatched.
    last_ordered: Option<Receiver<()>>,
}

impl InboundReader<'_> {
    fn principal(&mut self, identity: ClientIdentity) -> Arc<Principal> {
        let principal = match self.principals.iter().position(|principal| principal.identity == identity) {
            Some(at) => self.principals.remove(at),
            None => {
                let peer = self.link.peer;
                let origin = self.server.node.outlet.cluster.client_address(peer);
                Principal::new(
                    &self.server.node.users,
                    identity,
                    origin.unwrap_or_else(|| format!("member-{}", peer.0)).into(),
                )
            }
        };
        self.principals.truncate(PRINCIPALS_MAX);
        self.principals.insert(0, Arc::clone(&principal));
        principal
    }

    fn batch(&mut self, id: u64, mut payload: Vec<u8>, reserved: Option<Reserved>) -> Result<(), Malformed> {
        let ForwardServer { node, decode, running, .. } = self.server;
        let link = self.link;
        let mut fields = Fields::new(&payload);
        let (header, identity) = BatchHeader::read(&mut fields)?;
        let start = payload.len() - fields.rest().len();
        link.last_batch.fetch_max(id, SeqCst);
        let sink = Arc::new(BatchSink {
            link: Arc::clone(link),
            id,
            client: header.client,
            credit: AtomicUsize::new(CREDIT_BYTES),
            holds_input: reserved.is_some(),
            is_cancelled: AtomicBool::new(false),
            label_request: OnceLock::new(),
            running: Arc::clone(running),
        });
        let replies =
            Arc::new(ReplyQueue::new(header.client, Arc::clone(&sink) as Arc<dyn ReplySink>, Arc::clone(&node.outlet)));
        let mut running = running.lock();
        let earlier = if header.follows_gap {
            let sinks = running.values().map(|(_, sink)| sink);
            sinks.filter(|other| other.link.peer == link.peer && other.client == header.client).cloned().collect()
        } else {
            Vec::new()
        };
        running.insert((link.id, id), (Arc::clone(&replies), sink));
        drop(running);
        let principal = self.principal(identity);
        if header.is_call {
            payload.drain(..start);
            self.calls.push(InboundCall {
                peer: link.peer,
                term: header.term,
                id: header.first,
                context: header.context,
                deadline: header.call_deadline(Instant::now()),
                principal,
                request: payload,
                path: ReturnPath { replies, _reserved: reserved },
            });
            return Ok(());
        }
        let pipeline = Pipeline::new(Arc::clone(node), replies, Scope::Forwarded(header.term));
        let turn = header.is_ordered.then(|| Turn::after(&mut self.last_ordered));
        self.tasks.push(BatchTask {
            turn,
            header,
            payload,
            start,
            _reserved: reserved,
            principal,
            pipeline,
            earlier,
            arrived: Instant::now(),
            decode: *decode,
        });
        Ok(())
    }
}

impl FrameHandler for InboundReader<'_> {
    fn frame(&mut self, Frame { kind, lane, payload, reserved }: Frame<'_>) -> Result<(), Malformed> {
        let node = &self.server.node;
        let link = self.link;
        let Some(payload) = payload else {
            link.outbox.send(FrameKind::Rejected, lane, &[]);
            return Ok(());
        };
        let mut fields = Fields::new(&payload);
        let batch = || self.server.running.lock().get(&(link.id, lane)).cloned();
        match kind {
            FrameKind::Batch => return self.batch(lane, payload.into_owned(), reserved),
            FrameKind::Credit => {
                let bytes = fields.u32()? as usize;
                if let Some((replies, sink)) = batch() {
                    sink.credit.fetch_add(bytes, SeqCst);
                    replies.resume();
                }
            }
            FrameKind::Cancel => {
                if let Some((replies, sink)) = batch() {
                    sink.is_cancelled.store(true, SeqCst);
                    replies.close();
                }
            }
            FrameKind::Interest => {
                let kind = if fields.flag()? { pubsub::TopicKind::Pattern } else { pubsub::TopicKind::Channel };
                let count = fields.u32()?;
                node.shared.channels.set_remote(
                    link.id,
                    Arc::clone(link) as Arc<dyn RemoteNode>,
                    kind,
                    fields.rest(),
                    count as usize,
                );
            }
            FrameKind::EtcdUrl => node.shared.etcd_urls.learn(link.peer, &payload),
            FrameKind::Fence => {
                let term = fields.u64()?;
                nonblocking::propose_fence(node, term, read_request_id(&mut fields)?);
            }
            FrameKind::ReadRequest => {
                read_point::serve(node, &self.server.position, link.peer, fields.u64()?, &link.outbox);
            }
            FrameKind::Label => {
                let entry = fields.u64()?;
                let label = ClientLabel { address: fields.text(CHUNK_BYTES)?, name: fields.text(CHUNK_BYTES)? };
                // In this order, a command that ends between the two calls gets the label too.
                slow::name_client(entry, label.clone());
                node.shared.slow_commands.name_client(entry, &label);
            }
            FrameKind::Sync => {
                let numbers = [fields.u64()?, node.serving(), node.users.last_change()].map(u64::to_le_bytes);
                link.outbox.send(
                    FrameKind::Synced,
                    SUBSCRIPTIONS_LANE,
                    &[numbers.as_flattened(), &[node.users.require_login().into()]],
                );
            }
            other => return Err(Malformed(format!("a frame of kind {other:?} from the dialing node"))),
        }
        Ok(())
    }

    fn caught_up(&mut self) {
        if !self.tasks.is_empty() {
            self.server.workers.submit(self.tasks.drain(..));
        }
        if !self.calls.is_empty() {
            (self.server.serve_calls)(&mut self.calls);
        }
    }
}

/// The sink for the replies of a batch. Without credit it behaves like a full socket.
struct BatchSink {
    link: Arc<Inbound>,
    id: u64,
    client: u64,
    credit: AtomicUsize,
    /// Whether the requests are charged to the input budget.
    holds_input: bool,
    is_cancelled: AtomicBool,
    label_request: OnceLock<u64>,
    running: Arc<RunningBatches>,
}

impl BatchSink {
    fn is_running(&self) -> bool {
        self.running.lock().contains_key(&(self.link.id, self.id))
    }
}

impl ReplySink for BatchSink {
    fn offer(&self, bytes: &[u8]) -> io::Result<(usize, bool)> {
        let taken = &bytes[..bytes.len().min(self.credit.load(SeqCst))];
        self.credit.fetch_sub(taken.len(), SeqCst);
        for chunk in taken.chunks(CHUNK_BYTES) {
            if !self.link.outbox.send(FrameKind::Replies, self.id, &[chunk]) {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
        }
        Ok((taken.len(), !taken.is_empty()))
    }

    fn may_pause(&self) -> bool {
        let node = &self.link.node;
        // Each batch may hold a worker, and all nodes share them.
        let lacks_workers = self.running.lock().len() > node.shared.limits.connections_max.get() / 2;
        let holds_scarce_input = self.holds_input && node.outlet.memory.input.is_scarce();
        !lacks_workers && !holds_scarce_input
    }

    fn is_link_congested(&self) -> bool {
        self.link.outbox.backlog(self.id) > 0
    }

    fn ask_for_label(&self, entry: u64) -> u64 {
        if self.label_request.set(entry).is_ok() && self.link.sends_labels {
            self.link.outbox.send(FrameKind::LabelRequest, self.id, &[&entry.to_le_bytes()]);
        }
        self.label_request.get().copied().unwrap_or(entry)
    }

    fn close(&self) {
        if !self.is_cancelled.load(SeqCst) {
            self.link.outbox.send(FrameKind::Evicted, self.id, &[]);
        }
    }

    fn finished(&self) {
        let _ended = self.running.lock().remove(&(self.link.id, self.id));
    }
}

/// The place of a batch among the ordered batches of its link. Dropping it lets the next batch proceed.
struct Turn {
    previous: Option<Receiver<()>>,
    _own: Sender<()>,
}

impl Turn {
    fn after(last: &mut Option<Receiver<()>>) -> Turn {
        let (own, receiver) = crossbeam_channel::bounded(0);
        Turn { previous: last.replace(receiver), _own: own }
    }

    fn wait(&self, limit: Duration) {
        if let Some(previous) = &self.previous {
            // Ignore the result: nothing is ever sent.
            let _ = previous.recv_timeout(limit);
        }
    }
}

/// A batch for a worker, which dispatches it without waiting for its last replies.
struct BatchTask {
    turn: Option<Turn>,
    header: BatchHeader,
    payload: Vec<u8>,
    /// Where the requests begin in `payload`.
    start: usize,
    _reserved: Option<Reserved>,
    principal: Arc<Principal>,
    pipeline: Pipeline,
    /// Batches of the same client that its node has given up on. Their writes must not take effect after those of this
    /// batch.
    earlier: Vec<Arc<BatchSink>>,
    arrived: Instant,
    decode: DecodeBatch,
}

impl WorkerTask for BatchTask {
    fn run(mut self) {
        audit::enrol();
        let _step = Step::begin();
        // Ignore errors: the batch was cancelled, or its link has ended.
        let _ = self.dispatch();
        self.pipeline.replies.finish();
    }
}

impl BatchTask {
    fn dispatch(&mut self) -> Result<(), Closed> {
        let BatchTask { header, pipeline, .. } = self;
        let mut requests = (self.decode)(&self.payload[self.start..], header.context, &pipeline.node.shared);
        for request in &mut requests {
            request.format.enveloped = true;
            request.timeout_ms = header.timeout_ms;
            if let Some(metric) = request.metric() {
                pipeline.node.outlet.metrics.count_request(metric);
            }
        }
        pipeline.begin(Some(self.arrived));
        if let Some(turn) = &self.turn {
            turn.wait(pipeline.time_left(header.timeout_ms));
        }
        let must_wait = || self.earlier.iter().any(|earlier| earlier.is_running());
        while must_wait() && !pipeline.time_left(header.timeout_ms).is_zero() {
            step::pause();
            std::thread::sleep(Duration::from_millis(1));
        }
        let mut runnable = if must_wait() {
            0
        } else if header.has_scripts {
            requests.len()
        } else {
            requests.iter().take_while(|request| !request.lacks_script()).count()
        };
        if let Some(first) = header.first {
            pipeline.number = first.number;
            pipeline.numbered = Some(NumberedBatch::new(first, requests.iter().map(Request::writes)));
            // No entry records the reply to a request that failed to decode, so it must be the first of its batch.
            if let Some(at) = requests.windows(2).position(|pair| pair[0].done().is_none() && pair[1].done().is_some())
            {
                runnable = runnable.min(at + 1);
            }
        }
        let mut done = 0;
        while done < runnable {
            pipeline.wait_for_capacity()?;
            done += match dispatch(pipeline, &requests[done..runnable], &self.principal) {
                Ok(count) => count,
                Err(Interrupt::NotLeading) => break,
                Err(Interrupt::Closed) => return Err(Closed),
            };
        }
        if done < requests.len() {
            // Any other reply among these would keep their node from resending the ones before it.
            for request in &mut requests[done..] {
                request.action = Action::Done(Fault::NO_LEADER.into());
            }
            pipeline.answer(&requests[done..], Fault::NO_LEADER);
        }
        Ok(())
    }
}
