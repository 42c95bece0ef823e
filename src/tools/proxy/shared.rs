//! What the threads of a proxy share.

use super::link::Link;
use super::reach::Reach;
use super::resumable::Close;
use super::view::{ClusterView, NodeAddress, Route, Target};
use crate::connection::attachment::frames::PAYLOAD_BYTES_MAX;
use crate::net::accept::Connections;
use crate::net::sockets::has_hung_up;
use crate::runtime::allocator;
use crate::runtime::bell::Bell;
use crate::runtime::memory::{self, allowance, census};
use crate::runtime::metrics::{Counter, Histogram};
use crate::runtime::notices::Throttle;
use parking_lot::{Condvar, Mutex};
use rustls::ClientConfig;
use std::collections::BTreeMap;
use std::io;
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};

/// So many connections dial at a time. Each step of a handshake waits for the processor behind the connections that have
/// already resumed, so a few at a time would starve the last of thousands.
const HANDSHAKES_MAX: usize = 64;
/// A connection with TLS that has been used, with the kernel's part and its empty buffers.
const CONNECTION_BYTES: usize = 96 << 10;
/// Connections leave this part of the process's memory to the buffers and the gaps between them.
const BUFFERS_PART_MIN: usize = 16;
/// A connection of this size never evicts itself, so that workers with usual jobs outlast a crowd of uploads.
const SHARE_MIN: usize = 16 << 10;
const LOG_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Settings {
    /// For CLIENT LIST.
    pub(super) name: String,
    pub(super) endpoints: Vec<String>,
    pub(super) memory_max: usize,
    /// How long connections wait for a leader.
    pub(super) patience: Duration,
}

/// An application's connection, as other threads see it.
pub(super) struct Application {
    pub(super) socket: TcpStream,
    memory: AtomicUsize,
    spared_memory: AtomicUsize,
    pub(super) is_evicted: AtomicBool,
    /// A connection that has begun under an old leader can never resume.
    pub(super) is_relayed: AtomicBool,
}

impl Application {
    pub(super) fn new(socket: TcpStream) -> Application {
        Application {
            socket,
            memory: 0.into(),
            spared_memory: 0.into(),
            is_evicted: false.into(),
            is_relayed: false.into(),
        }
    }

    pub(super) fn has_hung_up(&self) -> bool {
        has_hung_up(&self.socket)
    }

    fn evict(&self) {
        self.is_evicted.store(true, SeqCst);
        // This wakes its thread. Ignore errors: the application may have disconnected.
        let _ = self.socket.shutdown(Shutdown::Both);
    }
}

pub(super) struct Proxy {
    pub(super) settings: Settings,
    pub(super) tls: Mutex<Option<Arc<ClientConfig>>>,
    view: Mutex<ClusterView>,
    pub(super) reach: Reach,
    /// Rings when the route changes.
    pub(super) bell: Bell,
    must_ring: AtomicBool,
    handshakes: Mutex<usize>,
    handshake_ended: Condvar,
    pub(super) connections: Arc<Connections<Application>>,
    pub(super) memory: AtomicUsize,
    /// The memory of arriving jobs that is not part of `memory`.
    spared_memory: AtomicUsize,
    /// The limit on `memory`: `--memory`, or what the connections leave of the process's memory.
    pub(super) buffers_max: AtomicUsize,
    /// An equal share of `buffers_max`. Threads must not wait for the lock on the connections while their buffers grow.
    share_max: AtomicUsize,
    has_lacked_memory: AtomicBool,
    /// Held by the one thread that chooses connections to close. The lists of all threads would exceed their buffers.
    evictor: Mutex<()>,
    pub(super) pauses: Histogram,
    /// By reason.
    pub(super) closes: BTreeMap<&'static str, (Counter, Throttle)>,
}

impl Proxy {
    pub(super) fn new(settings: Settings) -> Proxy {
        Proxy {
            buffers_max: settings.memory_max.into(),
            share_max: settings.memory_max.into(),
            has_lacked_memory: false.into(),
            settings,
            evictor: Mutex::default(),
            tls: Mutex::default(),
            view: Mutex::new(ClusterView::new(Instant::now())),
            reach: Reach::default(),
            bell: Bell::default(),
            must_ring: false.into(),
            handshakes: Mutex::default(),
            handshake_ended: Condvar::new(),
            connections: Connections::new(),
            memory: 0.into(),
            spared_memory: 0.into(),
            pauses: Histogram::default(),
            closes: Close::LABELS.map(|label| (label, (Counter::default(), Throttle::new(LOG_INTERVAL)))).into(),
        }
    }

    pub(super) fn look<T>(&self, look: impl FnOnce(&ClusterView) -> T) -> T {
        look(&self.view.lock())
    }

    pub(super) fn route(&self) -> Route {
        self.look(|view| view.route.clone())
    }

    /// Changes the view, and tells the connections of a new route.
    pub(super) fn update(&self, change: impl FnOnce(&mut ClusterView)) {
        let view = &mut *self.view.lock();
        let before = view.route.clone();
        change(view);
        if view.route.target != before.target {
            log_route(&view.route);
        }
        if view.route != before || self.must_ring.load(SeqCst) {
            // Without a free descriptor, the next tick tries again.
            let rung = self.bell.ring();
            self.must_ring.store(rung.is_err(), SeqCst);
        }
    }

    /// Dials for a connection, in its turn.
    pub(super) fn dial(
        &self,
        address: &NodeAddress,
        timeout: Duration,
        is_wanted: &dyn Fn() -> bool,
    ) -> io::Result<Link> {
        let mut handshakes = self.handshakes.lock();
        self.handshake_ended.wait_while(&mut handshakes, |count| *count >= HANDSHAKES_MAX);
        *handshakes += 1;
        drop(handshakes);
        let tls = self.tls.lock().clone();
        let link = if is_wanted() {
            Link::dial(address, tls, timeout, is_wanted)
        } else {
            Err(io::ErrorKind::TimedOut.into())
        };
        *self.handshakes.lock() -= 1;
        self.handshake_ended.notify_one();
        link
    }

    /// Returns the memory that the buffers could have. Sockets and the allocator get the margin.
    fn memory_for_buffers(&self) -> usize {
        let plan = memory::plan();
        let available = usize::try_from(plan.physical - plan.margin()).unwrap_or(usize::MAX);
        available.saturating_sub(self.connections.count() * CONNECTION_BYTES)
    }

    pub(super) fn has_memory_for_connection(&self) -> bool {
        let buffers_min = usize::try_from(memory::plan().physical).unwrap_or(usize::MAX) / BUFFERS_PART_MIN;
        self.memory_for_buffers() > buffers_min.min(self.settings.memory_max)
    }

    /// Divides the memory anew, after the number of connections has changed. The limit on buffers rises by at most
    /// `growth_max`, because a closed connection keeps its thread and its part of the heap for a while.
    pub(super) fn share_memory(&self, growth_max: usize) {
        let connections = self.connections.count();
        // Each connection has two sockets.
        census::set_connections(2 * connections);
        // Buffers that grow and shrink leave gaps in the heap.
        let affordable = self.settings.memory_max.min(self.memory_for_buffers() / 2);
        let buffers_max = affordable.min(self.buffers_max.load(SeqCst).saturating_add(growth_max));
        self.buffers_max.store(buffers_max, SeqCst);
        self.share_max.store(SHARE_MIN.max(buffers_max / connections.max(1)), SeqCst);
    }

    pub(super) fn memory_in_use(&self) -> usize {
        self.memory.load(SeqCst) + self.spared_memory.load(SeqCst) + self.connections.count() * CONNECTION_BYTES
    }

    /// Sets a connection's memory. Above the limit, the largest connections are closed. Far above it, so is every
    /// connection that grows beyond an equal share.
    pub(super) fn charge(&self, application: &Application, bytes: usize) {
        self.charge_sparing_job(application, bytes, 0);
    }

    /// Returns how much of an arriving job is not charged. All such jobs get half as much as the buffers, because
    /// thousands may arrive at once.
    fn spare(&self, application: &Application, job_bytes: usize) -> usize {
        let before = application.spared_memory.load(SeqCst);
        if job_bytes == before {
            return job_bytes;
        }
        let room = (self.buffers_max.load(SeqCst) / 2).saturating_sub(self.spared_memory.load(SeqCst));
        let spared = job_bytes.min(before + room);
        application.spared_memory.store(spared, SeqCst);
        self.spared_memory.fetch_add(spared, SeqCst);
        self.spared_memory.fetch_sub(before, SeqCst);
        spared
    }

    /// Like [`Proxy::charge`], but `job_bytes` of the memory are an arriving job, which an eviction would lose.
    pub(super) fn charge_sparing_job(&self, application: &Application, bytes: usize, job_bytes: usize) {
        let bytes = bytes - self.spare(application, job_bytes);
        let before = application.memory.swap(bytes, SeqCst);
        if bytes <= before {
            self.memory.fetch_sub(before - bytes, SeqCst);
            return;
        }
        self.memory.fetch_add(bytes - before, SeqCst);
        if self.has_memory_to_spare() {
            return;
        }
        if allowance::get().is_some() && !self.has_lacked_memory.swap(true, SeqCst) {
            allocator::map_large_blocks();
        }
        let memory = self.memory.load(SeqCst);
        let buffers_max = self.buffers_max.load(SeqCst);
        if memory <= buffers_max {
            return;
        }
        // Among thousands of busy threads, the evictor gets the processor too rarely to keep up.
        let is_far_above = memory - buffers_max > buffers_max / 4;
        if is_far_above && bytes > self.share_max.load(SeqCst) {
            application.evict();
        } else if let Some(_evictor) = self.evictor.try_lock() {
            self.evict_largest();
        }
    }

    /// Has the largest connections closed, until the others are within the limit.
    fn evict_largest(&self) {
        let all = self.connections.all();
        let staying = all.iter().filter(|application| !application.is_evicted.load(SeqCst));
        let mut sizes: Vec<_> = staying.map(|application| (application.memory.load(SeqCst), application)).collect();
        sizes.sort_unstable_by_key(|(size, _)| *size);
        let mut total: usize = sizes.iter().map(|(size, _)| size).sum();
        while total > self.buffers_max.load(SeqCst)
            && let Some((size, largest)) = sizes.pop()
        {
            total -= size;
            largest.evict();
        }
    }

    /// Whether the buffers are so far below their limit that reading ahead closes no connection.
    pub(super) fn has_memory_to_spare(&self) -> bool {
        self.memory.load(SeqCst) < self.buffers_max.load(SeqCst) / 4
    }

    /// Returns how much input a connection may read ahead in one step. A step is charged only afterwards, and all
    /// connections may be in one at once.
    pub(super) fn read_ahead_bytes(&self) -> usize {
        if self.has_memory_to_spare() { PAYLOAD_BYTES_MAX.min(self.share_max.load(SeqCst) / 4) } else { 0 }
    }

    /// Whether replies of any size may wait for their checkpoints.
    pub(super) fn has_memory_for_output(&self) -> bool {
        self.memory.load(SeqCst) < self.buffers_max.load(SeqCst) / 2
    }

    /// Returns why new connections reach no leader, if they do not.
    pub(super) fn problem(&self) -> Option<String> {
        let route = self.route();
        match route.target {
            Target::Leader(_) => self.reach.failure_of(&route).map(|failure| failure.problem),
            Target::Plain(_) => None,
            Target::Unknown | Target::Outage => {
                Some(self.reach.conflict.lock().clone().unwrap_or_else(|| "no leader is reachable".to_owned()))
            }
        }
    }

    pub(super) fn note_close(&self, close: &Close) {
        let (label, text) = close.label_and_text();
        let (counter, throttle) = &self.closes[label];
        counter.increment();
        if !matches!(close, Close::Application | Close::Drain)
            && let Some(left_out) = throttle.allow()
        {
            log::warn!(target: "proxy_closed", "closed a connection: {text}{left_out}");
        }
    }
}

fn log_route(Route { target, term, .. }: &Route) {
    match target {
        Target::Leader(address) => {
            log::info!(target: "proxy_route", "the leader of term {term} is at {}", address.name)
        }
        Target::Unknown => log::info!(target: "proxy_route", "the leader is gone; connections wait for the next one"),
        Target::Outage => {
            log::error!(target: "proxy_route", "no leader is reachable; connections are refused until there is one")
        }
        Target::Plain(address) => log::warn!(target: "proxy_route",
"the leader cannot resume connections, so they are relayed to {} and end with that node; upgrade all \
             nodes, and run `apexkv-client upgrade`", address.name),
    }
}

#[cfg(test)]
mod tests;
