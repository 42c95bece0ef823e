//! A link between two nodes that a test can partition, heal and throttle: a proxy that one node dials instead of the
//! other.

use crate::harness::Cluster;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

/// Maximum number of bytes copied at a time.
const CHUNK: u64 = 64 << 10;
/// A throttled connection copies this many chunks per second.
const CHUNKS_PER_SECOND: u64 = 50;

/// Proxies, by dialing node and dialed node.
pub(crate) type Proxies = BTreeMap<(usize, usize), Proxy>;

/// Routes all links of a cluster through proxies. The cluster must not be started yet.
pub(crate) fn between_all(cluster: &mut Cluster) -> Proxies {
    let ids: Vec<String> = cluster.nodes.iter().map(|node| node.id.clone()).collect();
    let mut links = Proxies::new();
    for (from, node) in cluster.nodes.iter_mut().enumerate() {
        for (to, id) in ids.iter().enumerate().filter(|(to, _)| *to != from) {
            let proxy = Proxy::start(id.clone());
            node.flags.extend(["--dial".to_owned(), format!("{id}={}", proxy.address)]);
            links.insert((from, to), proxy);
        }
    }
    links
}

/// The proxy for one direction of one pair of nodes. Stops when dropped.
pub(crate) struct Proxy {
    /// Where to dial.
    pub(crate) address: String,
    shared: Arc<ProxyState>,
}

#[derive(Default)]
struct ProxyState {
    partitioned: AtomicBool,
    /// Rate limit of each connection and direction, in bytes per second. 0 means unlimited.
    rate: AtomicU64,
    carried: AtomicU64,
    ended: AtomicBool,
    streams: Mutex<Vec<TcpStream>>,
    /// Whether forwarding links are blocked, and the ones that are open.
    forwarding: Mutex<(bool, Vec<TcpStream>)>,
}

impl Proxy {
    /// Starts proxying connections to `target`.
    pub(crate) fn start(target: String) -> Proxy {
        let listener = apexkv_kit::ports::listener();
        let address = listener.local_addr().expect("a bound listener has an address").to_string();
        let shared = Arc::new(ProxyState::default());
        let accepting = shared.clone();
        thread::spawn(move || {
            for near in listener.incoming() {
                if accepting.ended.load(Ordering::SeqCst) {
                    return;
                }
                if let (Ok(near), false) = (near, accepting.partitioned.load(Ordering::SeqCst))
                    && let Ok(far) = TcpStream::connect(&target)
                {
                    accepting.carry(&near, &far).expect("the process has descriptors left");
                }
            }
        });
        Proxy { address, shared }
    }

    /// Closes all connections and refuses new ones, or accepts them again.
    pub(crate) fn set_partitioned(&self, partitioned: bool) {
        self.shared.partitioned.store(partitioned, Ordering::SeqCst);
        if partitioned {
            self.shared.break_all();
        }
    }

    /// Like [`Proxy::set_partitioned`], but only for forwarding links. They can be recognized only without TLS.
    pub(crate) fn set_forwarding_blocked(&self, blocked: bool) {
        let mut forwarding = self.shared.forwarding.lock();
        forwarding.0 = blocked;
        if blocked {
            // It may be closed already.
            forwarding.1.drain(..).for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
        }
    }

    /// Returns the number of bytes proxied, in both directions.
    pub(crate) fn carried(&self) -> u64 {
        self.shared.carried.load(Ordering::SeqCst)
    }

    /// Limits each connection to `rate` bytes per second in each direction.
    pub(crate) fn set_rate(&self, rate: u64) {
        self.shared.rate.store(rate, Ordering::SeqCst);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.shared.ended.store(true, Ordering::SeqCst);
        self.shared.break_all();
        // Wake the accept thread. If the connection fails, it has already exited.
        let _ = TcpStream::connect(&self.address);
    }
}

/// Whether these bytes are a hello with the feature bit of a forwarding link, see `peers/wire/handshake.rs`.
fn opens_forwarding_link(bytes: &[u8]) -> bool {
    bytes.get(12..21) == Some(b"\x01ApexPeer") && bytes.get(25).is_some_and(|features| features & 2 != 0)
}

impl ProxyState {
    fn carry(self: &Arc<Self>, near: &TcpStream, far: &TcpStream) -> std::io::Result<()> {
        for stream in [near, far] {
            stream.set_nodelay(true)?;
        }
        for (from, to) in [(near, far), (far, near)] {
            self.streams.lock().push(from.try_clone()?);
            let (shared, mut from, mut to) = (self.clone(), from.try_clone()?, to.try_clone()?);
            thread::spawn(move || {
                // Whatever ends the copy, close both sides.
                let _ = shared.copy(&mut from, &mut to);
                let _ = from.shutdown(Shutdown::Both);
                let _ = to.shutdown(Shutdown::Both);
            });
        }
        if self.partitioned.load(Ordering::SeqCst) {
            self.break_all();
        }
        Ok(())
    }

    fn copy(&self, from: &mut TcpStream, to: &mut TcpStream) -> std::io::Result<()> {
        let mut buffer = vec![0; CHUNK as usize];
        loop {
            let rate = self.rate.load(Ordering::SeqCst);
            let chunk = if rate > 0 { (rate / CHUNKS_PER_SECOND).clamp(1, CHUNK) } else { CHUNK };
            let count = from.read(&mut buffer[..chunk as usize])?;
            if count == 0 {
                return Ok(());
            }
            if opens_forwarding_link(&buffer[..count]) {
                match &mut *self.forwarding.lock() {
                    (true, _) => return Ok(()),
                    (false, open) => open.push(from.try_clone()?),
                }
            }
            to.write_all(&buffer[..count])?;
            self.carried.fetch_add(count as u64, Ordering::SeqCst);
            if let Some(time) = (count as u64 * 1_000_000).checked_div(rate) {
                thread::sleep(Duration::from_micros(time));
            }
        }
    }

    fn break_all(&self) {
        for stream in self.streams.lock().drain(..) {
            // It may be closed already.
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}
