//! The leader's side of forwarding: runs the batches of another node's clients, and sends that node the messages for its subscribers.

use crate::dispatch::node::Node;
use crate::dispatch::pipeline::{Interrupt, Pipeline, Scope};
use crate::dispatch::request::Request;
use crate::dispatch::route::dispatch;
use crate::forward::frames::{BatchHeader, CHUNK_BYTES, CREDIT_BYTES, Kind, SUBSCRIPTIONS_LANE};
use crate::forward::link::{self, Frame, Receiver, Reserved};
use crate::forward::outbox::Outbox;
use crate::forward::workers::{Task, Workers};
use crate::net::stream::Stream;
use crate::raft::NodeId;
use crate::service::fault::Fault;
use crate::service::pubsub::{self, Message, RemoteNode};
use crate::service::reply_queue::{Closed, ReplyQueue, Sink};
use crate::service::session::Shared;
use crate::service::users::caller::Principal;
use crate::service::users::identity::Identity;
use crate::storage::files::fields::{Fields, Malformed};
use ahash::RandomState;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::time::{Duration, Instant};

/// Messages are dropped while a link has this many bytes of them unsent, or any at all while memory is scarce. The other node then closes
/// its subscribers.
const MESSAGES_BACKLOG_MAX: usize = 32 << 20;
/// The number of identities whose permissions a link caches.
const PRINCIPALS_MAX: usize = 256;

/// Decodes the requests of a batch, given its context.
pub(crate) type Decode = for<'a> fn(&'a [u8], u64, &Shared) -> Vec<Request<'a>>;

/// The unfinished batches, by link id and batch id.
type Running = Mutex<HashMap<(u64, u64), (Arc<ReplyQueue>, Arc<BatchSink>), RandomState>>;

/// What all inbound links of a node share.
pub(super) struct Server {
    node: Arc<Node>,
    decode: Decode,
    workers: Arc<Workers<BatchTask>>,
    running: Arc<Running>,
    links: Mutex<HashMap<u64, Arc<Inbound>>>,
}

/// A link from another node.
struct Inbound {
    id: u64,
    peer: NodeId,
    node: Arc<Node>,
    outbox: Arc<Outbox>,
    last_batch: AtomicU64,
}

impl RemoteNode for Inbound {
    fn send(&self, term: u64, Message { channel, payload }: Message<'_>) {
        let backlog = self.outbox.backlog(SUBSCRIPTIONS_LANE);
        if backlog > MESSAGES_BACKLOG_MAX || backlog > 0 && self.node.outlet.memory.output.is_above(2) {
            self.outbox.send(Kind::Lost, SUBSCRIPTIONS_LANE, &[]);
            return;
        }
        let (term, users, length) = (term.to_le_bytes(), self.node.users.changes().to_le_bytes(), (channel.len() as u32).to_le_bytes());
        self.outbox.send(Kind::Message, SUBSCRIPTIONS_LANE, &[&term, &users, &length, channel, payload]);
    }
}

impl Server {
    pub(super) fn new(node: Arc<Node>, decode: Decode) -> Server {
        let workers = Workers::new(node.shared.limits.connections_max);
        Server { node, decode, workers, running: Arc::default(), links: Mutex::default() }
    }

    /// Serves a link until it closes, and returns the cause. `id` must be unique among all links.
    pub(super) fn serve(&self, id: u64, peer: NodeId, stream: &Arc<Stream>) -> io::Error {
        let outbox = Arc::new(Outbox::counted_in(self.node.outlet.memory.output.clone()));
        let link = Arc::new(Inbound { id, peer, node: Arc::clone(&self.node), outbox, last_batch: AtomicU64::new(0) });
        self.links.lock().insert(id, Arc::clone(&link));
        let mut reader = Reader { server: self, link: &link, principals: Vec::new(), tasks: Vec::new() };
        let cause = link::run(stream, &link.outbox, &self.node.outlet.memory.input, &mut reader);
        self.links.lock().remove(&id);
        self.node.shared.channels.remove_remote(id);
        let open: Vec<_> =
            self.running.lock().iter().filter(|((link, _), _)| *link == id).map(|(_, (queue, _))| Arc::clone(queue)).collect();
        open.iter().for_each(ReplyQueue::close);
        reader.caught_up();
        cause
    }

    /// Sends the end marker on all links. This node has drained and stepped down from `term`: all its messages are in the outboxes, and it
    /// runs no further batch of that term.
    pub(super) fn end_term(&self, term: u64) {
        for link in self.links.lock().values() {
            link.outbox.send(Kind::EndMarker, SUBSCRIPTIONS_LANE, &[&term.to_le_bytes(), &link.last_batch.load(SeqCst).to_le_bytes()]);
        }
    }

    /// Whether all batches have finished and their replies have been sent.
    pub(super) fn is_idle(&self) -> bool {
        let has_none = self.running.lock().is_empty();
        has_none && self.links.lock().values().all(|link| link.outbox.is_flushed())
    }
}

/// The state of a link's reading thread.
struct Reader<'a> {
    server: &'a Server,
    link: &'a Arc<Inbound>,
    /// A cache of principals, most recently used first.
    principals: Vec<Arc<Principal>>,
    /// Batches that go to the workers together.
    tasks: Vec<BatchTask>,
}

impl Reader<'_> {
    fn principal(&mut self, identity: Identity) -> Arc<Principal> {
        let at = self.principals.iter().position(|principal| principal.identity == identity);
        let principal = at.map_or_else(|| Principal::new(&self.server.node.users, identity), |at| self.principals.remove(at));
        self.principals.truncate(PRINCIPALS_MAX);
        self.principals.insert(0, Arc::clone(&principal));
        principal
    }

    fn batch(&mut self, id: u64, payload: Vec<u8>, reserved: Option<Reserved>) -> Result<(), Malformed> {
        let (Server { node, decode, running, .. }, link) = (self.server, self.link);
        let mut fields = Fields::new(&payload);
        let (header, identity) = BatchHeader::read(&mut fields)?;
        let start = payload.len() - fields.rest().len();
        link.last_batch.fetch_max(id, SeqCst);
        let (credit, is_cancelled) = (AtomicUsize::new(CREDIT_BYTES), AtomicBool::new(false));
        let sink =
            Arc::new(BatchSink { link: Arc::clone(link), id, client: header.client, credit, is_cancelled, running: Arc::clone(running) });
        let replies = Arc::new(ReplyQueue::new(header.client, Arc::clone(&sink) as Arc<dyn Sink>, Arc::clone(&node.outlet)));
        let mut running = running.lock();
        let is_earlier = |other: &BatchSink| other.link.peer == link.peer && other.client == header.client;
        let earlier = header
            .follows_gap
            .then(|| running.values().filter(|(_, other)| is_earlier(other)).map(|(_, other)| Arc::clone(other)).collect());
        running.insert((link.id, id), (Arc::clone(&replies), sink));
        drop(running);
        let (principal, pipeline) = (self.principal(identity), Pipeline::new(Arc::clone(node), replies, Scope::Forwarded(header.term)));
        let (earlier, arrived, decode) = (earlier.unwrap_or_default(), Instant::now(), *decode);
        self.tasks.push(BatchTask { header, payload, start, _reserved: reserved, principal, pipeline, earlier, arrived, decode });
        Ok(())
    }
}

impl Receiver for Reader<'_> {
    fn frame(&mut self, Frame { kind, lane, payload, reserved }: Frame<'_>) -> Result<(), Malformed> {
        let (node, link) = (&self.server.node, self.link);
        let Some(payload) = payload else {
            link.outbox.send(Kind::Rejected, lane, &[]);
            return Ok(());
        };
        let mut fields = Fields::new(&payload);
        let batch = || self.server.running.lock().get(&(link.id, lane)).cloned();
        match kind {
            Kind::Batch => return self.batch(lane, payload.into_owned(), reserved),
            Kind::Credit => {
                let bytes = fields.u32()? as usize;
                if let Some((replies, sink)) = batch() {
                    sink.credit.fetch_add(bytes, SeqCst);
                    replies.resume();
                }
            }
            Kind::Cancel => {
                if let Some((replies, sink)) = batch() {
                    sink.is_cancelled.store(true, SeqCst);
                    replies.close();
                }
            }
            Kind::Interest => {
                let (kind, count) = (if fields.flag()? { pubsub::Kind::Pattern } else { pubsub::Kind::Channel }, fields.u32()?);
                node.shared.channels.set_remote((link.id, Arc::clone(link) as Arc<dyn RemoteNode>), kind, fields.rest(), count as usize);
            }
            Kind::Sync => {
                let numbers = [fields.u64()?, node.serving(), node.users.changes()].map(u64::to_le_bytes);
                link.outbox.send(Kind::Synced, SUBSCRIPTIONS_LANE, &[numbers.as_flattened(), &[node.users.are_on().into()]]);
            }
            other => return Err(Malformed(format!("a frame of kind {other:?} from the dialing node"))),
        }
        Ok(())
    }

    fn caught_up(&mut self) {
        if !self.tasks.is_empty() {
            self.server.workers.submit(self.tasks.drain(..));
        }
    }
}

/// The sink for the replies of a batch. Without credit it behaves like a full socket.
struct BatchSink {
    link: Arc<Inbound>,
    id: u64,
    client: u64,
    credit: AtomicUsize,
    is_cancelled: AtomicBool,
    running: Arc<Running>,
}

impl BatchSink {
    fn is_running(&self) -> bool {
        self.running.lock().contains_key(&(self.link.id, self.id))
    }
}

impl Sink for BatchSink {
    fn offer(&self, bytes: &[u8]) -> io::Result<(usize, bool)> {
        let taken = &bytes[..bytes.len().min(self.credit.load(SeqCst))];
        self.credit.fetch_sub(taken.len(), SeqCst);
        let is_open = taken.chunks(CHUNK_BYTES).all(|chunk| self.link.outbox.send(Kind::Replies, self.id, &[chunk]));
        if is_open { Ok((taken.len(), !taken.is_empty())) } else { Err(io::ErrorKind::BrokenPipe.into()) }
    }

    fn close(&self) {
        if !self.is_cancelled.load(SeqCst) {
            self.link.outbox.send(Kind::Evicted, self.id, &[]);
        }
    }

    fn finished(&self) {
        let _ended = self.running.lock().remove(&(self.link.id, self.id));
    }
}

/// A batch for a worker, which dispatches it without waiting for its last replies.
struct BatchTask {
    header: BatchHeader,
    payload: Vec<u8>,
    /// Where the requests begin in `payload`.
    start: usize,
    _reserved: Option<Reserved>,
    principal: Arc<Principal>,
    pipeline: Pipeline,
    /// Batches of the same client that its node has given up on. Their writes must not take effect after those of this batch.
    earlier: Vec<Arc<BatchSink>>,
    arrived: Instant,
    decode: Decode,
}

impl Task for BatchTask {
    fn run(mut self) {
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
            (request.format.enveloped, request.timeout_ms) = (true, header.timeout_ms);
            request.metric().into_iter().for_each(|metric| pipeline.node.outlet.metrics.count_request(metric));
        }
        pipeline.begin(Some(self.arrived));
        let must_wait = || self.earlier.iter().any(|earlier| earlier.is_running());
        while must_wait() && !pipeline.time_left(header.timeout_ms).is_zero() {
            std::thread::sleep(Duration::from_millis(1));
        }
        let runnable = match () {
            () if must_wait() => 0,
            () if header.has_scripts => requests.len(),
            () => requests.iter().take_while(|request| !request.lacks_script()).count(),
        };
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
            pipeline.answer(&requests[done..], Fault::NO_LEADER);
        }
        Ok(())
    }
}
