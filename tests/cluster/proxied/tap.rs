//! A relay between a proxy and the nodes, which shows the frames of attachments to a rule.

use crate::comparison::client::listen;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::Redis;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS};
use apexkv_kit::TIMEOUT;
use parking_lot::Mutex;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

const OPENING: &[u8] = b"*3\r\n$6\r\nAPEXKV\r\n$5\r\nPROXY\r\n$1\r\n1\r\n";
pub(super) const GREETING: u8 = 2;
pub(super) const PREAMBLE: u8 = 4;
pub(super) const BATCH: u8 = 5;
pub(super) const OUTPUT: u8 = 8;
pub(super) const CHECKPOINT: u8 = 9;

pub(super) struct Frame {
    pub(super) kind: u8,
    pub(super) payload: Vec<u8>,
}

impl Frame {
    pub(super) fn find(&self, text: &str) -> Option<usize> {
        self.payload.windows(text.len()).position(|window| window == text.as_bytes())
    }

    pub(super) fn has(&self, kind: u8, text: &str) -> bool {
        self.kind == kind && self.find(text).is_some()
    }

    /// Whether this is a checkpoint after a reply, or of a blocked command.
    pub(super) fn advances(&self) -> bool {
        self.kind == CHECKPOINT && self.payload[18] == 1
    }
}

pub(super) enum Verdict {
    Pass,
    /// Closes the attachment instead.
    Cut,
    /// Delays this frame and all later ones, and sends a [`Held`] to the test.
    Hold(Sender<Held>),
}

/// A delayed frame. Dropping it closes its attachment.
pub(super) struct Held {
    pub(super) bytes: Vec<u8>,
    pub(super) from: TcpStream,
    pub(super) to: TcpStream,
}

impl Held {
    /// The receiver may have closed the attachment.
    pub(super) fn deliver(&mut self) {
        let _ = self.to.write_all(&self.bytes);
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        close([&self.from, &self.to]);
    }
}

pub(super) struct Trap(Receiver<Held>);

impl Trap {
    #[track_caller]
    pub(super) fn wait(&self) -> Held {
        self.0.recv_timeout(TIMEOUT).expect("the frame comes")
    }
}

type Rule = Box<dyn FnMut(&mut Frame) -> Verdict + Send>;

#[derive(Clone, Default)]
pub(super) struct Tap(Arc<Mutex<Option<Rule>>>);

fn close(sockets: [&TcpStream; 2]) {
    for socket in sockets {
        let _ = socket.shutdown(Shutdown::Both);
    }
}

impl Tap {
    pub(super) fn set_rule(&self, rule: impl FnMut(&mut Frame) -> Verdict + Send + 'static) {
        *self.0.lock() = Some(Box::new(rule));
    }

    /// Calls `run` with the number of a frame that breaks its attachment, until a run has had no such frame.
    pub(super) fn cut_each_frame_in_turn(&self, mut run: impl FnMut(usize)) {
        for broken in 0.. {
            let frames = Arc::new(AtomicUsize::new(0));
            let counter = Arc::clone(&frames);
            self.set_rule(move |_| if counter.fetch_add(1, SeqCst) == broken { Verdict::Cut } else { Verdict::Pass });
            run(broken);
            if frames.load(SeqCst) <= broken {
                return self.set_rule(|_| Verdict::Pass);
            }
        }
    }

    /// Holds the next frame that `is_wanted`.
    pub(super) fn trap(&self, mut is_wanted: impl FnMut(&Frame) -> bool + Send + 'static) -> Trap {
        let (sender, receiver) = channel();
        let mut sender = Some(sender);
        self.set_rule(move |frame| sender.take_if(|_| is_wanted(frame)).map_or(Verdict::Pass, Verdict::Hold));
        Trap(receiver)
    }

    /// Sends a command, and breaks the attachment in place of the reply.
    #[track_caller]
    pub(super) fn lose_reply<'a>(&self, redis: &'a mut Redis, command: &str) -> &'a mut Redis {
        let trap = self.trap(|frame| frame.kind == OUTPUT);
        redis.send(&[command]).expect("the proxy reads");
        drop(trap.wait());
        redis
    }

    /// Returns an address whose connections go to these nodes in turn.
    pub(super) fn relay_to(&self, nodes: Vec<String>) -> String {
        let (listener, address) = listen();
        let tap = self.clone();
        thread::spawn(move || {
            for (proxy, node) in listener.incoming().flatten().zip(nodes.iter().cycle()) {
                let (tap, node) = (tap.clone(), node.clone());
                thread::spawn(move || tap.relay(proxy, &node));
            }
        });
        address
    }

    fn relay(&self, mut proxy: TcpStream, node: &str) -> io::Result<()> {
        let mut node = TcpStream::connect(node)?;
        proxy.set_nodelay(true)?;
        node.set_nodelay(true)?;
        let mut first = [0];
        proxy.peek(&mut first)?;
        // The harness's own clients follow redirects to this address.
        let has_frames = first[0] == OPENING[0];
        if has_frames {
            let mut opening = [0; OPENING.len()];
            proxy.read_exact(&mut opening)?;
            node.write_all(&opening)?;
        }
        let pass = |mut from: &TcpStream, mut to: &TcpStream| {
            if !has_frames {
                let _ = io::copy(&mut from, &mut to);
            }
            if !has_frames || self.pass_frames(from, to).is_err() {
                let _ = to.shutdown(Shutdown::Write);
            }
        };
        thread::scope(|scope| {
            scope.spawn(|| pass(&node, &proxy));
            pass(&proxy, &node);
        });
        Ok(())
    }

    /// Succeeds if the test has taken over.
    fn pass_frames(&self, mut from: &TcpStream, mut to: &TcpStream) -> io::Result<()> {
        loop {
            let mut header = [0; 5];
            from.read_exact(&mut header)?;
            let [kind, length @ ..] = header;
            let mut frame = Frame { kind, payload: vec![0; u32::from_le_bytes(length) as usize] };
            from.read_exact(&mut frame.payload)?;
            let verdict =
                self.0.lock().as_mut().filter(|_| kind >= GREETING).map_or(Verdict::Pass, |rule| rule(&mut frame));
            let bytes = [&header[..], &frame.payload].concat();
            match verdict {
                Verdict::Pass => to.write_all(&bytes)?,
                Verdict::Cut => {
                    close([from, to]);
                    return Ok(());
                }
                Verdict::Hold(test) => {
                    return test
                        .send(Held { bytes, from: from.try_clone()?, to: to.try_clone()? })
                        .map_err(io::Error::other);
                }
            }
        }
    }
}

/// Starts a cluster whose nodes are behind a tap.
pub(super) fn start_tapped(cluster: Cluster) -> (Cluster, Tap) {
    let mut cluster = cluster.with_flags(&LONG_REDIS_TIMEOUTS);
    let tap = Tap::default();
    for node in &mut cluster.nodes {
        node.advertise_client(tap.relay_to(vec![node.client_address.clone()]));
    }
    cluster.start_all();
    (cluster, tap)
}

/// Also starts a proxy that is told of one node.
pub(super) fn start(cluster: Cluster) -> (Cluster, Tap, ProxyProcess) {
    let (cluster, tap) = start_tapped(cluster);
    let proxy = ProxyProcess::start(&cluster, cluster.nodes[0].advertised(), |command| command);
    (cluster, tap, proxy)
}
