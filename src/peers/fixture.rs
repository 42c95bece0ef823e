//! Nodes in one process, connected over loopback. The tests read their inboxes; there are no Raft threads. Every wait
//! has a deadline.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Weak;
use std::time::{Instant, SystemTime};

use crate::net::tls::Mode;
use crate::net::tls::ca::{CERTIFICATE_TIME, CertificateAuthority, Signed};
use crate::runtime::mailbox::{Receiver, unbounded};
use tempfile::TempDir;

use super::*;
use crate::net::sockets::Timing;
use crate::net::tls::Tls;
use crate::peers::exchange::send_hello;
use crate::peers::join::{JoinConfig, bootstrap_or_join};
use crate::peers::members::presence::ProcessId;
use crate::peers::wire::handshake::bare_hello;
use crate::peers::wire::handshake::{Greeting, Hello, Invitation, LinkClass};
use crate::peers::wire::messages;
use crate::peers::wire::proof::{ProofPurpose, prove};
use crate::raft::{Entries, EntryId, Envelope, Message};
use crate::replica::controller::JoinMode;
use crate::replica::event::Incoming;
use crate::replica::position::Position;
use crate::storage::Options;
use crate::storage::disk::Disk;
use crate::storage::disk::real::RealDisk;
use crate::storage::disk::simulated::SimulatedDisk;
use crate::storage::files::identity::Identity;
use crate::storage::files::membership::MembershipEntry;
use crate::storage::files::record::{self, Operation};
use crate::storage::log::jobs::{Completion, Job};
use crate::storage::log::{LogSlice, LogSpace};
use crate::storage::recovery::OpenedStorage;
use crate::storage::recovery::directory::{Directory, InitialMember};
use crate::storage::repair::OpenOutcome;

pub(super) const DEADLINE: Duration = Duration::from_secs(30);

pub(super) fn timing() -> Timing {
    Timing {
        handshake: Duration::from_millis(700),
        keepalive: Duration::from_millis(50),
        silence: Duration::from_millis(1500),
        pause_max: Duration::from_millis(100),
        marks: Duration::from_millis(50),
        listen: Duration::ZERO,
        ..Timing::default()
    }
}

/// Timeouts that are longer than any wait in a test, so nothing that happens within [`DEADLINE`] is caused by one.
pub(super) fn long_timeouts() -> Timing {
    Timing { handshake: 4 * DEADLINE, silence: 4 * DEADLINE, ..timing() }
}

/// A node's address and disk, which outlive its processes.
pub(super) struct TestHost {
    pub(super) id: String,
    pub(super) listener: TcpListener,
    pub(super) uuid: u128,
    pub(super) directory: TempDir,
    pub(super) tls: Option<Arc<Tls>>,
    pub(super) timing: Timing,
    /// The process that was started last.
    pub(super) running: Mutex<Weak<PeerContext>>,
}

impl TestHost {
    pub(super) fn new() -> TestHost {
        let listener = apexkv_kit::ports::listener();
        let id = listener.local_addr().expect("a bound socket has an address").to_string();
        let site = TestHost {
            id,
            listener,
            uuid: rand::random(),
            directory: TempDir::new().expect("a scratch directory"),
            tls: None,
            timing: timing(),
            running: Mutex::default(),
        };
        SlotFile::create(&site.disk(), "marks", 16 << 10, &[]).expect("the scratch directory is writable");
        site
    }

    pub(super) fn disk(&self) -> Arc<dyn Disk> {
        Arc::new(RealDisk::open(self.directory.path()).expect("the scratch directory opens"))
    }

    pub(super) fn listeners(&self) -> Vec<TcpListener> {
        vec![self.listener.try_clone().expect("a descriptor is left")]
    }

    pub(super) fn identity(&self, boot: u64) -> Identity {
        Identity { uuid: self.uuid, boot, nonce: boot + 1000 }
    }

    fn endpoint(&self, boot: u64) -> LocalEndpoint {
        LocalEndpoint {
            id: self.id.clone(),
            identity: self.identity(boot),
            address: self.id.clone(),
            client_address: format!("client-of-{}", self.id),
            dial: BTreeMap::new(),
            timing: self.timing,
            tls: self.tls.clone(),
        }
    }

    pub(super) fn start(&self, boot: u64, bootstrap: &BootstrapRecord) -> RunningPeers {
        self.start_at(boot, bootstrap, 1, EntryId::default())
    }

    pub(super) fn start_at(&self, boot: u64, bootstrap: &BootstrapRecord, term: u64, last: EntryId) -> RunningPeers {
        let own = number_of(&self.id, bootstrap);
        let position = Position { term, last, ..Position::default() };
        self.start_with(
            boot,
            bootstrap,
            own,
            MembershipEntry::founded(bootstrap),
            position,
            Arc::new(|error| panic!("fatal: {error}")),
        )
    }

    /// Starts the member `own`, admitted by the membership `seen`.
    pub(super) fn start_as(
        &self,
        boot: u64,
        bootstrap: &BootstrapRecord,
        own: NodeId,
        seen: MembershipEntry,
    ) -> RunningPeers {
        let position = Position { term: 1, ..Position::default() };
        self.start_with(boot, bootstrap, own, seen, position, Arc::new(|error| panic!("fatal: {error}")))
    }

    /// Starts an initial member that calls `fatal` where a real node would exit.
    pub(super) fn start_fatal(&self, bootstrap: &BootstrapRecord, fatal: Fatal) -> RunningPeers {
        let own = number_of(&self.id, bootstrap);
        let position = Position { term: 1, ..Position::default() };
        self.start_with(1, bootstrap, own, MembershipEntry::founded(bootstrap), position, fatal)
    }

    fn start_with(
        &self,
        boot: u64,
        bootstrap: &BootstrapRecord,
        own: NodeId,
        seen: MembershipEntry,
        recovered: Position,
        fatal: Fatal,
    ) -> RunningPeers {
        let (sender, inbox) = unbounded::<Event<()>>();
        let position = Arc::<PublishedPosition>::default();
        position.publish(Arc::new(recovered));
        let (watermarks_file, watermarks_payload) =
            SlotFile::open(&self.disk(), "marks").expect("the watermarks are intact");
        let OpenedStorage { snapshots, store, disk, .. } = opened();
        let config = PeersConfig {
            succession: SuccessionConfig { disk, store, surroundings: Arc::default(), ignored: Vec::new() },
            endpoint: self.endpoint(boot),
            bootstrap: bootstrap.clone(),
            own,
            admitted: seen.id,
            seen,
            replace_after: None,
            cursors: Arc::default(),
            listeners: self.listeners(),
            watermarks_file,
            watermarks_payload,
            snapshots,
            on_corruption: Arc::new(|error| panic!("corruption: {error}")),
            metrics: Arc::default(),
        };
        let peers = Peers::start(config, sender, position.clone(), fatal).expect("the transport starts");
        *self.running.lock() = Arc::downgrade(&peers.shared);
        RunningPeers { peers, inbox, position }
    }

    /// Returns this host's hello for a link that a test dials by hand.
    pub(super) fn hello(&self, bootstrap: &BootstrapRecord, link: LinkClass, boot: u64, attempt: u64) -> Hello {
        let bare = bare_hello(&self.id, "raw", self.identity(boot), Vec::new(), link);
        Hello { cluster: bootstrap.cluster, number: number_of(&self.id, bootstrap), term: 1, attempt, ..bare }
    }
}

pub(super) struct RunningPeers {
    pub(super) peers: Peers,
    pub(super) inbox: Receiver<Event<()>>,
    pub(super) position: Arc<PublishedPosition>,
}

impl RunningPeers {
    pub(super) fn publish(&self, term: u64, last: EntryId) {
        self.position.publish(Arc::new(Position { term, last, ..Position::default() }));
    }

    /// Stops a node with [`long_timeouts`], and fails if that waits for one of them.
    pub(super) fn stop_without_timeout(&self) {
        let began = Instant::now();
        self.peers.stop();
        assert!(began.elapsed() < DEADLINE, "the stop has waited for a timeout");
    }

    /// Publishes these memberships as if they were in the log.
    pub(super) fn follow(&self, in_force: &MembershipEntry, committed: &MembershipEntry) {
        self.position.publish(Arc::new(Position {
            members: Some(in_force.clone()),
            committed_members: Some(committed.clone()),
            commit: committed.id.index,
            ..Position::clone(&self.position.latest())
        }));
        self.peers.membership_changed();
    }

    /// The next event for which `wanted` returns something. Skips all others.
    pub(super) fn wait<T>(&self, what: &str, mut wanted: impl FnMut(Event<()>) -> Option<T>) -> T {
        let until = Instant::now() + DEADLINE;
        loop {
            let event = self
                .inbox
                .recv_timeout(until.saturating_duration_since(Instant::now()))
                .unwrap_or_else(|_| panic!("no {what} within {DEADLINE:?}"));
            if let Some(found) = wanted(event) {
                return found;
            }
        }
    }

    pub(super) fn wait_up(&self, peer: NodeId) -> bool {
        self.wait("open link", |event| match event {
            Event::Link(from, LinkChange::Up { fresh }) if from == peer => Some(fresh),
            _ => None,
        })
    }

    pub(super) fn wait_link(&self, peer: NodeId, change: LinkChange) {
        self.wait(&format!("{change:?}"), |event| {
            matches!(event, Event::Link(from, seen) if from == peer && seen == change).then_some(())
        });
    }

    pub(super) fn wait_message(&self) -> Incoming {
        self.wait("message", |event| match event {
            Event::Peer(incoming) => Some(incoming),
            _ => None,
        })
    }

    /// Repeats the message until it arrives, because the link may not be open yet.
    pub(super) fn send_until_received(&self, receiver: &RunningPeers, outgoing: &Outgoing) -> Incoming {
        let until = Instant::now() + DEADLINE;
        while Instant::now() < until {
            self.peers.send(outgoing.clone());
            let soon = Instant::now() + Duration::from_millis(300);
            while let Ok(event) = receiver.inbox.recv_timeout(soon.saturating_duration_since(Instant::now())) {
                if let Event::Peer(incoming) = event {
                    return incoming;
                }
            }
        }
        panic!("{:?} did not arrive within {DEADLINE:?}", outgoing.envelope);
    }

    pub(super) fn assert_silent(&self) {
        if let Ok(event) = self.inbox.try_recv() {
            panic!("unexpected: {event:?}");
        }
    }
}

/// Returns hosts sorted by id, which is also the order of their numbers, and their bootstrap record.
pub(super) fn sites(count: usize) -> (Vec<TestHost>, BootstrapRecord) {
    let mut sites: Vec<TestHost> = (0..count).map(|_| TestHost::new()).collect();
    sites.sort_by(|a, b| a.id.cmp(&b.id));
    let members = sites.iter().map(|site| InitialMember { id: site.id.clone(), uuid: site.uuid }).collect();
    (sites, BootstrapRecord { cluster: 42, members })
}

pub(super) fn heartbeat(from: u32, to: u32, round: u64) -> Outgoing {
    let message = Message::Heartbeat { commit: 0, round };
    Outgoing { envelope: Envelope { from: NodeId(from), to: NodeId(to), term: 1, message }, records: Vec::new() }
}

/// An append of one record of about this size, and its bytes.
pub(super) fn append(from: u32, to: u32, size: usize) -> (Outgoing, Vec<u8>) {
    let mut bytes = Vec::new();
    record::encode_operation(&mut bytes, &Operation::Set { key: b"key", value: &vec![7; size] });
    record::seal(&mut bytes, EntryId { term: 1, index: 1 });
    let mut entries = Entries::default();
    entries.push(1);
    let message = Message::Append { prev: EntryId::default(), entries, commit: 0, round: 0 };
    let envelope = Envelope { from: NodeId(from), to: NodeId(to), term: 1, message };
    (Outgoing { envelope, records: log_slices(&bytes) }, bytes)
}

/// A new directory on a simulated disk.
pub(super) fn opened() -> OpenedStorage {
    let disk = SimulatedDisk::new(1).boot();
    let mut directory = Directory::open(disk, "a:1").expect("a new disk");
    let member = InitialMember { id: "a:1".to_owned(), uuid: directory.identity().uuid };
    directory.found(&BootstrapRecord { cluster: 1, members: vec![member] }).expect("a new disk");
    directory
        .open_log(&Options { segment_bytes: 1 << 20, reserve_bytes: 0 })
        .and_then(OpenOutcome::or_quarantine)
        .expect("a new disk")
}

/// Returns sealed records as slices of a log on a simulated disk, not yet written.
pub(super) fn log_slices(records: &[u8]) -> Vec<LogSlice> {
    let mut opened = opened();
    while !matches!(opened.log.room(records.len()), LogSpace::Yes) {
        let segment = opened.workers.preparer.prepare(records.len() as u64).expect("a simulated disk has free space");
        match opened.workers.writer.run(Job::List(segment)).expect("nothing fails here") {
            Completion::Listed(segment) => opened.log.add_prepared(segment),
            other => panic!("a listing ended with {other:?}"),
        }
    }
    let count = opened.log.append(records.to_vec()).len() as u64;
    opened.log.freeze();
    opened.log.pieces(1, count)
}

/// Returns the number of an initial member.
pub(super) fn number_of(id: &str, bootstrap: &BootstrapRecord) -> NodeId {
    bootstrap.node(id).expect("the host is an initial member")
}

/// Like [`dial_unconfirmed`], as if the sender of `hello` had answered the host's probe.
pub(super) fn dial(site: &TestHost, hello: Hello) -> (TcpStream, Greeting) {
    let probe = site.running.lock().upgrade().map(|shared| shared.probes.of(hello.number));
    let Some(probe) = probe else { return dial_unconfirmed(site, hello) };
    loop {
        *probe.confirmed.lock() = Some(ProcessId::of(&hello));
        let (stream, reply) = dial_unconfirmed(site, hello.clone());
        // A late welcome of an earlier process replaces the confirmation. A real sender would answer the next probe.
        let is_replaced = *probe.confirmed.lock() != Some(ProcessId::of(&hello));
        if !(is_replaced && matches!(reply, Greeting::Refusal(_))) {
            return (stream, reply);
        }
    }
}

/// Dials a host with `hello` and a member's proof. Returns the socket and the reply.
pub(super) fn dial_unconfirmed(site: &TestHost, hello: Hello) -> (TcpStream, Greeting) {
    let stream = TcpStream::connect(&site.id).expect("the site listens");
    let hello = Hello { proof: Some(prove(ProofPurpose::Introduction, site.uuid, &hello)), ..hello };
    let greeting =
        send_hello(&stream.try_clone().expect("a descriptor is left").into(), hello, DEADLINE).expect("an answer");
    stream.set_read_timeout(Some(DEADLINE)).expect("a limit above zero");
    (stream, greeting)
}

/// Returns the frame with which a dialer accepts a welcome.
pub(super) fn acceptance(bootstrap: &BootstrapRecord) -> Vec<u8> {
    let mut frame = Vec::new();
    messages::encode_members(&mut frame, &MembershipEntry::founded(bootstrap)).expect("within the limits");
    frame
}

pub(super) fn welcomed(site: &TestHost, bootstrap: &BootstrapRecord, hello: Hello) -> TcpStream {
    match dial(site, hello) {
        (mut stream, Greeting::Welcome(_)) => {
            stream.write_all(&acceptance(bootstrap)).expect("the connection is open");
            stream
        }
        (_, other) => panic!("welcome expected, got {other:?}"),
    }
}

pub(super) fn refused(site: &TestHost, hello: Hello) -> String {
    match dial(site, hello) {
        (_, Greeting::Refusal(rejection)) => rejection.text,
        (_, other) => panic!("refusal expected, got {other:?}"),
    }
}

pub(super) fn assert_closed(stream: &mut TcpStream) {
    match stream.read(&mut [0]) {
        Ok(0) => {}
        Err(error) if matches!(error.kind(), std::io::ErrorKind::ConnectionReset | std::io::ErrorKind::BrokenPipe) => {}
        other => panic!("the connection should be closed, and a read gives {other:?}"),
    }
}

pub(super) fn join(site: &TestHost, members: &[String], stop: &AtomicBool) -> Result<Invitation> {
    let endpoint = site.endpoint(1);
    let listeners = site.listeners();
    let config =
        JoinConfig { endpoint: &endpoint, members, wish: JoinMode::Wait, listeners: &listeners, founded_file: None };
    bootstrap_or_join(&config, stop)
}

/// Enables TLS. Each host gets the certificate of the host whose index is in `owners`.
pub(super) fn certify(sites: &mut [TestHost], owners: &[usize], mode: Mode) {
    let (ca, Signed { certificate, .. }) = CertificateAuthority::create().expect("a CA");
    let ids: Vec<String> = sites.iter().map(|site| site.id.clone()).collect();
    for (site, owner) in sites.iter_mut().zip(owners) {
        let signed = ca.sign_node(&ids[*owner], &[], SystemTime::now() + CERTIFICATE_TIME).expect("a certificate");
        let folder = TempDir::new().expect("a scratch directory");
        for (name, text) in [("ca.pem", &certificate), ("node.pem", &signed.certificate), ("node.key", &signed.key)] {
            std::fs::write(folder.path().join(name), text).expect("the scratch directory is writable");
        }
        site.tls = Some(Tls::open(folder.path(), &ids[*owner], mode, &Arc::default()).expect("the folder is complete"));
    }
}
