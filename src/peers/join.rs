//! The network side of bootstrapping or joining a cluster. An empty node polls all its peers, replies to their polls,
//! and returns how it was admitted. This module stores nothing, and never sends a bootstrap record that has not been
//! stored.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::{Receiver, Sender, bounded};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;

use crate::error::{Error, Result};
use crate::net::sockets::{Timing, describe_error};
use crate::net::stream::Stream;
use crate::peers::endpoint::LocalEndpoint;
use crate::peers::exchange::{self, HandshakeError, greet};
use crate::peers::founded_file;
use crate::peers::members::bootstrap::{BootstrapReply, BootstrapStep, EmptyNode};
use crate::peers::port::{PeerPort, PendingSlot};
use crate::peers::wire::handshake::{Hello, Invitation, LinkClass, Rejection, RejectionCause};
use crate::peers::wire::proof::{ProofPurpose, prove};
use crate::replica::controller::JoinMode;
use crate::runtime::notices::{Notices, Throttle};
use crate::runtime::notify;
use crate::storage::files::cluster_id;
use crate::storage::files::membership::{LEVEL, LEVEL_MAX, MembershipEntry};
use crate::storage::recovery::directory::InitialMember;

/// Pause between polling rounds.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Pause once nothing has changed for a while.
const POLL_INTERVAL_IDLE: Duration = Duration::from_millis(250);
/// Idle pause for a joining node, which may wait days for an operator.
const POLL_INTERVAL_JOINING: Duration = Duration::from_secs(1);
/// Number of rounds without a change after which the pause grows.
const FAST_ROUNDS: u32 = 100;
/// Timeout for a peer's reply, so that one hung peer does not delay the others.
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// After a running cluster has dialed this node, it does not bootstrap a new cluster for this long.
const BOOTSTRAP_HOLDOFF: Duration = Duration::from_secs(10);

/// What an empty node knows when it starts.
#[derive(Clone, Copy)]
pub(crate) struct JoinConfig<'a> {
    pub(crate) endpoint: &'a LocalEndpoint,
    /// The sorted ids of all members, including this node.
    pub(crate) members: &'a [String],
    /// Whether and how the node wants to join a running cluster.
    pub(crate) wish: JoinMode,
    /// The listeners of the peer port. `Peers::start` gets them afterwards.
    pub(crate) listeners: &'a [TcpListener],
    /// While this file exists, the node takes no part in a bootstrap.
    pub(crate) founded_file: Option<&'a Path>,
}

/// Waits until this node may bootstrap a cluster, or until a peer shows that it is a member of one. Returns the
/// invitation, which the caller must store before it starts `Peers`.
///
/// If no cluster admits this node, or its command line contradicts a peer's, this logs the reason and keeps waiting.
/// Fails with [`Error::Closed`] once `stop` is set.
pub(crate) fn bootstrap_or_join(config: &JoinConfig<'_>, stop: &AtomicBool) -> Result<Invitation> {
    let endpoint = config.endpoint;
    let own = InitialMember { id: endpoint.id.clone(), uuid: endpoint.identity.uuid };
    let empty = EmptyNode::new(own, config.members.to_vec(), rand::random_range(1..=u128::MAX));
    let (sender, wakeups) = bounded(1);
    let responder = Arc::new(JoinResponder {
        hello: empty_hello(config),
        timing: endpoint.timing,
        founded_file: config.founded_file.map(Path::to_owned),
        wake_poller: sender,
        known: Mutex::default(),
        certificates: Mutex::default(),
        unknown_peer_throttle: Throttle::new(Duration::from_secs(1)),
        finished: AtomicBool::new(false),
    });
    let serving = Arc::clone(&responder);
    let serve = Arc::new(move |stream: &Arc<Stream>, _: &mut PendingSlot| serving.serve(stream));
    let mut acceptor = PeerPort::start(config.listeners, endpoint.tls.as_ref(), serve)?;
    let poller = JoinPoller {
        config,
        empty,
        responder: &responder,
        leader: None,
        all_empty_since: None,
        levels: BTreeMap::new(),
        notices: Notices::default(),
    };
    let outcome = poller.run(&wakeups, stop);
    responder.finished.store(true, Ordering::SeqCst);
    acceptor.stop();
    outcome
}

fn empty_hello(config: &JoinConfig<'_>) -> Hello {
    Hello { members: config.members.to_vec(), wish: Some(config.wish), ..config.endpoint.hello(LinkClass::Founding) }
}

/// Polls the peers.
struct JoinPoller<'a> {
    config: &'a JoinConfig<'a>,
    empty: EmptyNode,
    responder: &'a JoinResponder,
    /// Id and address of the leader of the cluster to join. Only the leader can admit this node.
    leader: Option<(String, String)>,
    /// Since when all peers have reported that they are empty.
    all_empty_since: Option<Instant>,
    /// The feature level that each empty peer supports.
    levels: BTreeMap<String, u32>,
    notices: Notices,
}

/// The result of one polling round.
enum PollOutcome {
    Admitted(Invitation),
    Changed,
    Unchanged,
}

impl JoinPoller<'_> {
    fn run(mut self, wakeups: &Receiver<()>, stop: &AtomicBool) -> Result<Invitation> {
        let peers: Vec<String> = self.empty.peers().cloned().collect();
        let mut unchanged = 0;
        while !stop.load(Ordering::SeqCst) {
            let mut asked: Vec<(String, String)> = peers.iter().map(|peer| (peer.clone(), peer.clone())).collect();
            if let Some((id, address)) = self.leader.take()
                && !peers.contains(&id)
                && id != self.config.endpoint.id
            {
                asked.push((id, address));
            }
            for (peer, address) in asked {
                if stop.load(Ordering::SeqCst) {
                    return Err(Error::Closed);
                }
                let answer = self.ask(&peer, &address);
                self.empty.answered(&peer, answer);
            }
            while wakeups.try_recv().is_ok() {}
            let step = self.empty.step();
            let applies = matches!(step, BootstrapStep::Apply(_));
            match self.handle_step(step) {
                PollOutcome::Admitted(invitation) => return check_level(invitation),
                PollOutcome::Changed => unchanged = 0,
                PollOutcome::Unchanged => unchanged += 1,
            }
            let idle = if applies { POLL_INTERVAL_JOINING } else { POLL_INTERVAL_IDLE };
            // A hello from a bootstrapped node only triggers the next poll early. This node trusts only replies from
            // addresses that it dialed itself, so a second process using a member's id cannot lure it into another
            // cluster.
            let _ = wakeups.recv_timeout(if unchanged < FAST_ROUNDS { POLL_INTERVAL } else { idle });
        }
        Err(Error::Closed)
    }

    /// Acts on a step, and logs it if it is new.
    fn handle_step(&mut self, step: BootstrapStep) -> PollOutcome {
        let all_empty_since = self.all_empty_since.take();
        let objection = self.config.founded_file.and_then(founded_file::objection);
        let (level, text) = match step {
            BootstrapStep::Found(_) if let Some(objection) = &objection => (log::Level::Warn, held_back(objection)),
            BootstrapStep::Wait(peers) if let Some(objection) = &objection => {
                (log::Level::Warn, format!("{}. Waiting to join a member among {peers}", held_back(objection)))
            }
            BootstrapStep::Found(mut record) => {
                let since = all_empty_since.unwrap_or_else(Instant::now);
                self.all_empty_since = Some(since);
                if let Some(cluster) = self.responder.known_to() {
                    let text = format!(
                        "not bootstrapping, because {cluster} knows this node: name one of its members with --peers"
                    );
                    (log::Level::Warn, text)
                } else if since.elapsed() < self.config.endpoint.timing.listen {
                    return PollOutcome::Changed;
                } else {
                    let common_level = self.levels.values().copied().fold(LEVEL_MAX, u32::min);
                    if common_level > LEVEL {
                        record.cluster = cluster_id::marked(record.cluster, common_level);
                    }
                    let cluster = record.cluster;
                    let members = record.members.len();
                    log::info!(
                        target: "founded",
                        "bootstrap: this node founds cluster {cluster:032x} with {members} members"
                    );
                    return PollOutcome::Admitted(Invitation::founded(record));
                }
            }
            BootstrapStep::Adopt(invitation) => {
                let cluster = invitation.founding.cluster;
                if invitation.members.is_first() {
                    log::info!(target: "founded", "bootstrap: joining cluster {cluster:032x}");
                } else {
                    log::info!(target: "admitted", "{}", describe(&invitation, self.config.endpoint.identity.uuid));
                }
                return PollOutcome::Admitted(*invitation);
            }
            BootstrapStep::Wait(peers) => {
                (log::Level::Info, format!("not bootstrapped yet, waiting for {peers}; bootstrap needs all nodes"))
            }
            BootstrapStep::Apply(text) => (log::Level::Info, text),
            BootstrapStep::Refused(text) | BootstrapStep::Mismatch(text) => (log::Level::Error, text),
        };
        if !self.notices.changed("founding", &text) {
            return PollOutcome::Unchanged;
        }
        notify::status(&text);
        log::log!(target: "founding_waits", level, "{text}");
        PollOutcome::Changed
    }

    /// Asks one node which cluster it belongs to.
    fn ask(&mut self, peer: &str, address: &str) -> BootstrapReply {
        let stream = dial(self.config, peer, address);
        if let Ok(stream) = &stream {
            self.responder.pin_certificate(peer, stream);
        }
        match stream.and_then(|stream| introduce_as_empty(self.config, &stream, peer)) {
            Ok(Hello { invitation: Some(invitation), .. }) => BootstrapReply::Member(invitation),
            Ok(welcome) if welcome.cluster != 0 => {
                BootstrapReply::Silent("it belongs to a cluster but sent no invitation".to_owned())
            }
            Ok(welcome) => {
                self.levels.insert(peer.to_owned(), welcome.level());
                BootstrapReply::Empty { uuid: welcome.uuid, members: welcome.members }
            }
            Err(HandshakeError::Refused(Rejection { text, grounds })) => match grounds {
                Some(RejectionCause::NoMember { leader, .. }) => {
                    if leader.is_some() {
                        self.leader = leader;
                    }
                    BootstrapReply::Outside(text)
                }
                Some(RejectionCause::Empty(_)) => BootstrapReply::Silent(text),
                _ => BootstrapReply::Refused(text),
            },
            Err(HandshakeError::Silent(reason)) => BootstrapReply::Silent(reason),
        }
    }
}

/// Says why the founded file keeps this node from bootstrapping, with the remedies.
fn held_back(objection: &str) -> String {
    format!(
        "this node has no data and bootstraps no cluster, because {objection}. If no node has its data any more, \
         restore a backup, or delete that file on all nodes to begin with an empty store"
    )
}

/// Asks a peer whether this node is a member of its cluster, using the hello of an empty node.
fn greet_as_empty(
    config: &JoinConfig<'_>,
    seen: &MembershipEntry,
    peer: &str,
    address: &str,
) -> std::result::Result<Hello, HandshakeError> {
    let stream = dial(config, peer, address)?;
    if let Some(member) = seen.membership.members.iter().rfind(|member| member.id == peer) {
        config.endpoint.check_member(&stream, member.number, peer).map_err(HandshakeError::Silent)?;
    }
    introduce_as_empty(config, &stream, peer)
}

fn dial(config: &JoinConfig<'_>, peer: &str, address: &str) -> std::result::Result<Arc<Stream>, HandshakeError> {
    let address = config.endpoint.dial.get(peer).map_or(address, String::as_str);
    config.endpoint.connect(address, peer, |_| Ok(())).map_err(HandshakeError::Silent)
}

fn introduce_as_empty(
    config: &JoinConfig<'_>,
    stream: &Stream,
    peer: &str,
) -> std::result::Result<Hello, HandshakeError> {
    greet(stream, empty_hello(config), peer, REPLY_TIMEOUT.min(config.endpoint.timing.handshake))
}

/// Checks, before a node leads as the only voter, that its data directory is not an old copy from before the cluster
/// had other members. Asks the nodes in `--peers` and in `seen`, the newest membership that it knows. Fails if any of
/// them knows a newer membership.
pub(crate) fn check_alone(config: &JoinConfig<'_>, cluster: u128, seen: &MembershipEntry) -> Result<()> {
    let known = seen.membership.members.iter().map(|member| (member.id.as_str(), member.address.as_str()));
    let named = config.members.iter().map(|id| (id.as_str(), id.as_str()));
    let others: BTreeMap<&str, &str> = named.chain(known).filter(|(id, _)| *id != config.endpoint.id).collect();
    let has_moved_on = |answer: std::result::Result<Hello, HandshakeError>| match answer {
        Ok(Hello { invitation: Some(invitation), .. }) => {
            invitation.founding.cluster == cluster && invitation.members.id > seen.id
        }
        Err(HandshakeError::Refused(Rejection {
            grounds: Some(RejectionCause::NoMember { cluster: theirs, entry, .. }),
            ..
        })) => theirs == cluster && entry > seen.id,
        _ => false,
    };
    thread::scope(|scope| {
        let mut asked = Vec::new();
        for (id, address) in &others {
            asked.push((id, scope.spawn(|| has_moved_on(greet_as_empty(config, seen, id, address)))));
        }
        for (id, answer) in asked {
            if let Ok(true) = answer.join() {
                return Err(old_copy(&config.endpoint.id, id, cluster));
            }
        }
        Ok(())
    })
}

/// The error for a node that would lead alone although `other` shows that the cluster has gained members.
pub(crate) fn old_copy(id: &str, other: &str, cluster: u128) -> Error {
    Error::Directory(format!(
        "the data directory of {id} is an old copy: {other} knows later members of cluster {cluster:032x}. Start it \
         with its newest directory, or with an empty one"
    ))
}

/// Describes how this node became a member, for the log.
fn describe(invitation: &Invitation, uuid: u128) -> String {
    let Some(member) = invitation.members.membership.with_uuid(uuid) else { return "admitted".to_owned() };
    let replacing = member.replaces.map_or(String::new(), |old| format!(", replacing member {}", old.0));
    format!(
        "admitted to cluster {:032x} as member {}{replacing}; catching up",
        invitation.founding.cluster, member.number.0
    )
}

/// Refuses to join a cluster whose feature level is newer than this binary supports.
fn check_level(invitation: Invitation) -> Result<Invitation> {
    let level = invitation.members.membership.level;
    if level > LEVEL_MAX {
        return Err(Error::Config(format!(
            "this cluster uses feature level {level}, but this binary supports {LEVEL_MAX}: upgrade it"
        )));
    }
    Ok(invitation)
}

/// A running cluster that knows this node.
struct KnownBy {
    /// The id of one of its nodes.
    by: String,
    cluster: u128,
    /// When one of its nodes last dialed this one.
    at: Instant,
}

/// Replies to peers while this node is empty.
struct JoinResponder {
    hello: Hello,
    timing: Timing,
    founded_file: Option<PathBuf>,
    wake_poller: Sender<()>,
    /// The running cluster whose nodes dial this one.
    known: Mutex<Option<KnownBy>>,
    /// The certificate that each node in `--peers` presented when it was dialed.
    certificates: Mutex<BTreeMap<String, CertificateDer<'static>>>,
    unknown_peer_throttle: Throttle,
    /// Set when the search for a cluster is over. This node then closes the connections itself, so their errors are not
    /// logged.
    finished: AtomicBool,
}

impl JoinResponder {
    fn serve(&self, stream: &Stream) {
        let Err(error) = exchange::receive(stream, &self.timing, |hello| Ok(self.answer(stream, hello))) else {
            return;
        };
        if !self.finished.load(Ordering::SeqCst)
            && let Some(left_out) = self.unknown_peer_throttle.allow()
        {
            log::warn!(
                target: "stranger_refused",
                "a connection on the peer port is not a peer: {}{left_out}",
                describe_error(&error)
            );
        }
    }

    /// Records that a running cluster dialed this node. Several of its nodes dial in turn; only the first id is kept,
    /// so that the log line does not repeat.
    fn note(&self, hello: &Hello) {
        let mut known = self.known.lock();
        let by = match known.take() {
            Some(before) if before.cluster == hello.cluster && before.at.elapsed() < BOOTSTRAP_HOLDOFF => before.by,
            _ => hello.id.escape_debug().to_string(),
        };
        *known = Some(KnownBy { by, cluster: hello.cluster, at: Instant::now() });
    }

    /// Describes the running cluster that has recently dialed this node, if any.
    fn known_to(&self) -> Option<String> {
        let known = self.known.lock();
        let recent = known.as_ref().filter(|known| known.at.elapsed() < BOOTSTRAP_HOLDOFF)?;
        Some(format!("{} of cluster {:032x}", recent.by, recent.cluster))
    }

    /// Remembers the certificate that `peer` presented on a connection that this node dialed.
    fn pin_certificate(&self, peer: &str, stream: &Stream) {
        let is_initial_member = self.hello.members.iter().any(|member| member == peer);
        if is_initial_member && let Some(certificate) = stream.certificate() {
            self.certificates.lock().insert(peer.to_owned(), certificate);
        }
    }

    /// Whether the dialer is the node `id`, as far as TLS can tell. A certificate without the node URI may belong to
    /// another service on that host, so it is accepted only if the node presented the same one when it was dialed.
    fn is_peer(&self, stream: &Stream, id: &str) -> bool {
        stream
            .certificate()
            .is_none_or(|presented| stream.names_node(id) || self.certificates.lock().get(id) == Some(&presented))
    }

    /// Replies to a hello. Only the other initial members learn this node's uuid. The leader of a running cluster gets
    /// just a proof that this node is at this address.
    fn answer(&self, stream: &Stream, hello: &Hello) -> exchange::HandshakeReply {
        let own = &self.hello;
        let presence = Some(RejectionCause::Empty(prove(ProofPurpose::Presence, own.uuid, hello)));
        if hello.cluster != 0 || hello.link != LinkClass::Founding {
            self.note(hello);
            // A full channel already holds a wake-up.
            let _ = self.wake_poller.try_send(());
            return Err(Rejection { text: format!("{} does not belong to a cluster yet", own.id), grounds: presence });
        }
        if let Some(cluster) = self.known_to() {
            return Err(Rejection { text: format!("{cluster} knows {}", own.id), grounds: presence });
        }
        if !own.members.contains(&hello.id) {
            return Err(format!(
                "{} was started with the members {}: give all nodes the same set",
                own.id,
                own.members.join(",")
            )
            .into());
        }
        if !self.is_peer(stream, &hello.id) {
            return Err(Rejection {
                text: format!("{} has not seen this certificate at {} yet", own.id, hello.id),
                grounds: presence,
            });
        }
        // A bootstrap record needs this node's uuid, so withholding the uuid also stops peers that lack the file. If a
        // record has the uuid already, this node still gets its invitation by polling.
        if self.founded_file.as_deref().and_then(founded_file::objection).is_some() {
            let text = "it has no data, but its --founded-file exists: restore a backup, or delete that file";
            return Err(Rejection { text: text.to_owned(), grounds: presence });
        }
        Ok(own.clone())
    }
}
