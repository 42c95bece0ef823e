//! Whole commands on the real request path: the client port, the executor, and a log with its store. Only the other
//! nodes are missing.
//!
//! No public function sets the feature level. So the test binary `fuzz` runs this target at level 1, while libFuzzer
//! and the library's unit tests (`../levels.rs`) run it at level 2 and at the highest.

use super::client::NoCluster;
use super::engine::SingleNodeStore;
use super::generator::{self, KEY_MAX, KnownCommand, SECRET, USER, VALUE_MAX};
use super::memory::bounded;
use apexkv::clients::evaluating::asker::ReplyTo;
use apexkv::clients::limits::ClientLimits;
use apexkv::clients::{ClientPort, ClientPortConfig};
use apexkv::net::accept::listen;
use apexkv::replica::event::Event;
use apexkv::replica::outcome::Outcome;
use apexkv::replica::reads::ReadIndexQueue;
use apexkv::runtime::mailbox::{Receiver, Sender, unbounded};
use apexkv::server::Values;
use apexkv_client::protocol::{AUTH_PUT, Command, ResponseHeader, encode_request};
use apexkv_client::user::{Grant, Hash, User};
use apexkv_kit::resp::{Value, array, reply_end};
use std::collections::BTreeMap;
use std::io::{ErrorKind, Read, Write};
use std::mem::ManuallyDrop;
use std::net::{SocketAddr, TcpStream};
use std::panic;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, Once, OnceLock};
use std::time::{Duration, Instant};

/// The server is replaced after this many inputs, because its log only grows, and is replayed after each.
const INPUTS_MAX: u32 = 20;
/// The timeout for all replies to an input, which may run many slow scripts.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Twice the default of `--command-memory`, because a result is copied into the reply.
const MEMORY_MAX: usize = 768 << 20;
/// The time for a request to reach the executor. If it takes longer, the connections run one after another, which is
/// also valid.
const EXECUTOR_DELAY: Duration = Duration::from_millis(2);
/// The replies that end every exchange in the Redis protocol.
const END: &[u8] = b"+RESET\r\n$3\r\nend\r\n";

/// The start of the error for commands that do not fit into one entry.
const TOO_LONG: &[u8] = b"-OVERLOAD the command and those that ran with it";

/// The bits of an input's first byte that choose the server.
const HAS_USERS: u8 = 4;
pub(super) const STAYS_AT_LEVEL_2: u8 = 8;

/// Set when any thread panics. A panic in a server thread would not fail the test by itself.
static PANICKED: AtomicBool = AtomicBool::new(false);
/// One server for each combination of [`HAS_USERS`] and [`STAYS_AT_LEVEL_2`].
static SERVERS: Mutex<BTreeMap<u8, FuzzServer>> = Mutex::new(BTreeMap::new());

struct FuzzServer {
    /// Stops when it is dropped.
    _port: ClientPort,
    address: SocketAddr,
    engine: Arc<Mutex<SingleNodeStore>>,
    inputs: u32,
}

/// The Raft thread of a cluster with one node.
fn apply(engine: &Mutex<SingleNodeStore>, events: &Receiver<Event<ReplyTo>>) {
    for event in events.iter() {
        let mut engine = engine.lock().expect("no holder panics");
        match event {
            Event::Client(batch) => batch.client.complete(engine.apply(&batch)),
            Event::Reads(queue) => {
                queue.take().iter().for_each(|read| read.client.complete([(read.slot, Outcome::Proceed)]))
            }
            // Its client is answered BUSY.
            Event::Order(_) => {}
            event => panic!("a client port sends no {event:?}"),
        }
        engine.write();
    }
}

pub(super) fn attach_at_level_1(
    port: &mut ClientPort,
    events: Sender<Event<ReplyTo>>,
    read_index: Arc<ReadIndexQueue<ReplyTo>>,
    values: Values,
    _stays_at_2: bool,
) -> apexkv::error::Result<()> {
    port.attach(events.clone(), events, read_index, values)
}

impl FuzzServer {
    fn start(kind: u8) -> FuzzServer {
        let listener = listen("127.0.0.1:0".parse().expect("an address")).expect("a free port");
        let address = listener.local_addr().expect("bound");
        let limits = ClientLimits {
            key_bytes_max: KEY_MAX as u32,
            value_bytes_max: VALUE_MAX as u32,
            ..ClientLimits::default()
        };
        limits.time.publish(1, 1_000, Instant::now());
        let (engine, read_index, (inbox, events)) =
            (SingleNodeStore::new(), Arc::new(ReadIndexQueue::new()), unbounded());
        let values = Values::new(engine.store(), Arc::clone(&limits.time), Arc::new(|error| panic!("{error}")));
        read_index.set_serving(1);
        let config = ClientPortConfig { listeners: vec![listener], limits, tls: None, metrics: Arc::default() };
        let mut port = ClientPort::start(config, Arc::new(NoCluster)).expect("the port starts");
        super::attach(&mut port, inbox, read_index, values, kind & STAYS_AT_LEVEL_2 > 0).expect("a thread");
        let engine = Arc::new(Mutex::new(engine));
        let raft = Arc::clone(&engine);
        std::thread::spawn(move || apply(&raft, &events));
        let server = FuzzServer { _port: port, address, engine, inputs: 0 };
        if kind & HAS_USERS > 0 {
            server.add_users();
        }
        server
    }

    /// Adds one user who logs in, and a `default` admin for all other clients.
    fn add_users(&self) {
        let all = Grant { prefix: Vec::new(), read: true, write: true };
        let user = User { secrets: vec![Hash::of(SECRET)], grants: vec![all], ..User::default() };
        for (name, user) in [("default", User { admin: true, ..User::default() }), (USER, user)] {
            let mut request = Vec::new();
            encode_request(&mut request, Command::Auth, name.as_bytes(), &[&[AUTH_PUT], &[0; 8], &user.encode()]);
            self.binary(&[request]);
        }
        assert_eq!(self.engine.lock().expect("no holder panics").store().users(), 2, "two entries have made two users");
    }

    fn connect(&self) -> TcpStream {
        let socket = TcpStream::connect(self.address).expect("the port is open");
        socket.set_read_timeout(Some(Duration::from_millis(50))).expect("an option");
        socket.set_write_timeout(Some(TIMEOUT)).expect("an option");
        socket
    }

    /// Sends requests, and returns all replies up to and including the bytes `end`.
    fn exchange(socket: &mut TcpStream, requests: &[u8], end: &[u8]) -> Vec<u8> {
        socket.write_all(requests).expect("the server takes requests");
        let (mut answers, mut some, deadline) = (Vec::new(), [0; 16 << 10], Instant::now() + TIMEOUT);
        while !answers.ends_with(end) {
            match socket.read(&mut some) {
                Ok(0) => panic!("the connection ends after {} bytes of answers: {}", answers.len(), tail(&answers)),
                Ok(received) => answers.extend_from_slice(&some[..received]),
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                Err(error) => panic!("{error} after {} bytes of answers", answers.len()),
            }
            assert!(!PANICKED.load(SeqCst), "a thread of the server has panicked");
            assert!(
                Instant::now() < deadline,
                "an answer is missing after {} bytes: {}",
                answers.len(),
                tail(&answers)
            );
        }
        answers
    }

    /// Asks only the first server, as all have the same commands.
    fn known_commands(&self) -> &'static [KnownCommand] {
        static TABLE: OnceLock<Vec<KnownCommand>> = OnceLock::new();
        TABLE.get_or_init(|| {
            let replies = FuzzServer::exchange(&mut self.connect(), &with_trailer(&[array(&[b"COMMAND"])]), END);
            generator::known_commands(&Value::parse(&mut &replies[..]))
        })
    }

    /// Runs the requests of the first connection, and then those of all others concurrently.
    fn redis(&self, connections: &[Vec<Vec<u8>>]) {
        let Some((first, others)) = connections.split_first() else { return };
        FuzzServer::check_replies(first, &FuzzServer::exchange(&mut self.connect(), &with_trailer(first), END));
        if others.is_empty() {
            return;
        }
        // Block the executor on the store, so that it runs all requests that arrive meanwhile in one batch.
        let waits = vec![first[0].clone(), array(&[b"WATCH", b"k"])];
        let mut open: Vec<_> =
            std::iter::once(&waits).chain(others).map(|requests| (self.connect(), requests)).collect();
        for (socket, requests) in &mut open {
            // Cache the connection's permissions, since looking them up would block on the store.
            FuzzServer::exchange(socket, &with_trailer(&requests[..1]), END);
        }
        self.engine.lock().expect("no holder panics").block_readers(|| {
            for (socket, requests) in &mut open {
                socket.write_all(&with_trailer(requests)).expect("the server takes requests");
                std::thread::sleep(EXECUTOR_DELAY);
            }
        });
        open.iter_mut().for_each(|(socket, requests)| {
            FuzzServer::check_replies(requests, &FuzzServer::exchange(socket, b"", END))
        });
    }

    fn check_replies(requests: &[Vec<u8>], answers: &[u8]) {
        let (mut count, mut at) = (0, 0);
        while at < answers.len() {
            assert!(!answers[at..].starts_with(TOO_LONG), "limits of commands keep entries short: {}", tail(answers));
            at += reply_end(&answers[at..]).expect("whole replies");
            count += 1;
        }
        // Some commands have several replies: SUBSCRIBE has one for each channel.
        assert!(count >= requests.len() + 3, "{} commands have {count} replies", requests.len() + 3);
    }

    fn binary(&self, requests: &[Vec<u8>]) {
        let mut last = Vec::new();
        encode_request(&mut last, Command::Ping, b"", &[END]);
        let answers = FuzzServer::exchange(&mut self.connect(), &[requests.concat(), last].concat(), END);
        let (mut count, mut at) = (0, 0);
        while let Some(header) = ResponseHeader::parse(&answers[at..]) {
            at += header.header_bytes() + header.payload_length as usize;
            count += 1;
        }
        assert_eq!((count, at), (requests.len() + 1, answers.len()), "one response for each request");
    }
}

/// Appends the final commands to some Redis requests. They start with EXEC, because a transaction may be open.
fn with_trailer(requests: &[Vec<u8>]) -> Vec<u8> {
    [requests.concat(), array(&[b"EXEC"]), array(&[b"RESET"]), array(&[b"ECHO", b"end"])].concat()
}

fn tail(answers: &[u8]) -> String {
    answers[answers.len().saturating_sub(200)..].escape_ascii().to_string()
}

/// Like [`run`], but fails as soon as any thread of the process panics.
pub(crate) fn commands(data: &[u8]) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            PANICKED.store(true, SeqCst);
            before(info);
        }));
    });
    run(data);
}

/// The two lowest bits of the first byte choose the protocol: RESP2, RESP3, plain native frames or extended ones. The
/// next two choose the server. The remaining bytes choose commands and their arguments. Afterwards, a restart must
/// recover the same state.
pub(super) fn run(data: &[u8]) {
    let Some((mode, bytes)) = data.split_first() else { return };
    PANICKED.store(false, SeqCst);
    let kind = mode & (HAS_USERS | STAYS_AT_LEVEL_2);
    let kept = SERVERS.lock().expect("no holder panics").remove(&kind).filter(|server| server.inputs < INPUTS_MAX);
    // Leak the server after a failure: dropping it would wait forever for a hung thread.
    let mut server = ManuallyDrop::new(kept.unwrap_or_else(|| FuzzServer::start(kind)));
    server.inputs += 1;
    server.redis(&[vec![array(&[b"FLUSHALL"]), array(&[b"SCRIPT", b"FLUSH"])]]);
    let table = server.known_commands();
    bounded(MEMORY_MAX, || match mode % 4 {
        version @ 0..2 => server.redis(&generator::redis(table, bytes, version == 1)),
        form => server.binary(&generator::binary(bytes, form == 3)),
    });
    server.engine.lock().expect("no holder panics").check_restart();
    SERVERS.lock().expect("no holder panics").insert(kind, ManuallyDrop::into_inner(server));
}
