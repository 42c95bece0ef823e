//! The links between nodes: ordered streams that break, stall and reconnect.
//!
//! The peer checks, the link registry and the frames are the real code. A real link reports losses to its sender; a
//! harsher mode also loses and duplicates messages silently.

use std::collections::BTreeMap;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use apexkv::peers::members::identity::{Watermark, judge};
use apexkv::peers::registry::{LinkGeneration, Severable};
use apexkv::peers::wire::handshake::{Hello, LinkClass};
use apexkv::peers::wire::messages::LinkFrame;
use apexkv::peers::wire::{frame, messages, read_lease};
use apexkv::raft::{Message, NodeId};
use apexkv::replica::actions::Outgoing;
use apexkv::replica::direct_rounds::Heartbeats;
use apexkv::replica::event::{Incoming, LinkChange, ReplicaMessage};
use apexkv::replica::outcome::Reply;
use apexkv::replica::read_lease::shared::ReadLeaseMessage;

use crate::simulation::plan::{Death, MILLISECOND, SECOND, Time};
use crate::simulation::world::node::{CLASSES, number_of, position_of, this_node};
use crate::simulation::world::{ProcessEvent, SimEvent, World};

/// A link is closed after this long without a byte.
pub(crate) const SILENCE: Time = 5 * SECOND;
const PAUSE_MIN: Time = 10 * MILLISECOND;
const PAUSE_MAX: Time = 500 * MILLISECOND;
/// As in `peers/inbound.rs`.
const HEARTBEAT_EVERY: Time = 5 * MILLISECOND;
/// A link with this many queued messages drops the next one.
const QUEUE_MAX: usize = 256;

/// A packet on a connection.
pub(crate) enum Packet {
    Bytes(Vec<u8>),
    /// A message that is encoded on arrival, the latest moment at which a worker thread could do so.
    Late(Outgoing),
    End,
}

/// A connection, for one direction and link class.
pub(crate) struct PeerConnection {
    pub(crate) from: usize,
    pub(crate) to: usize,
    class: LinkClass,
    sender_incarnation: u64,
    receiver_incarnation: u64,
    age: LinkGeneration,
    queue: VecDeque<Packet>,
    sending: bool,
    receiving: bool,
    last_arrival: Time,
    last_heard: Time,
    term_seen: u64,
    /// When the Raft thread last got a heartbeat. The receiving thread answers some heartbeats itself.
    passed_on: Time,
}

/// A handshake in progress.
pub(crate) struct Handshake {
    pub(crate) from: usize,
    pub(crate) to: usize,
    sender_incarnation: u64,
    receiver_incarnation: u64,
    dialing: u64,
    /// The dialer's watermark for the acceptor before the handshake.
    before: Option<Watermark>,
    hello: Hello,
    welcome: Option<Hello>,
}

/// All connections of the run, and the current network faults.
#[derive(Default)]
pub(crate) struct Network {
    pub(crate) connections: Vec<PeerConnection>,
    /// Until when packets from one node to another are held back.
    blocked: Vec<Vec<Time>>,
    slow: Vec<Vec<(Time, Time)>>,
    severed: Arc<Mutex<Vec<usize>>>,
    /// The nodes get no measurements of round trips.
    pub(crate) is_unmeasured: bool,
}

struct Sever {
    connection: usize,
    list: Arc<Mutex<Vec<usize>>>,
}

impl Severable for Sever {
    fn sever(&self) {
        self.list.lock().push(self.connection);
    }
}

impl Network {
    pub(crate) fn new(nodes: usize) -> Network {
        Network { blocked: vec![vec![0; nodes]; nodes], slow: vec![vec![(0, 0); nodes]; nodes], ..Network::default() }
    }

    /// Grows the network to `nodes` nodes. The new ones have no faults.
    pub(crate) fn grow(&mut self, nodes: usize) {
        let nodes = nodes.max(self.blocked.len());
        self.blocked.resize(nodes, Vec::new());
        self.slow.resize(nodes, Vec::new());
        self.blocked.iter_mut().for_each(|row| row.resize(nodes, 0));
        self.slow.iter_mut().for_each(|row| row.resize(nodes, (0, 0)));
    }

    pub(crate) fn block(&mut self, from: usize, to: usize, until: Time) {
        self.blocked[from][to] = self.blocked[from][to].max(until);
    }

    pub(crate) fn slow_down(&mut self, from: usize, to: usize, until: Time, extra: Time) {
        self.slow[from][to] = (until, extra);
    }

    /// Clears all network faults, and isolates the nodes for which `keep` is true.
    pub(crate) fn heal(&mut self, keep: impl Fn(usize) -> bool) {
        for from in 0..self.blocked.len() {
            for to in 0..self.blocked.len() {
                self.slow[from][to] = (0, 0);
                self.blocked[from][to] = if from != to && (keep(from) || keep(to)) { Time::MAX / 2 } else { 0 };
            }
        }
    }
}

impl World {
    pub(crate) fn latency(&mut self, from: usize, to: usize) -> Time {
        let (until, extra) = self.network.slow[from][to];
        let mut latency = self.random.between(self.plan.latency);
        if self.random.per_mille(self.plan.late) {
            latency *= 10;
        }
        latency + if self.now < until { extra } else { 0 }
    }

    /// Returns the round trips of a node's open links, which the node stats measure once a second.
    pub(crate) fn round_trips(&self, node: usize) -> BTreeMap<NodeId, Duration> {
        let mut round_trips = BTreeMap::new();
        for peer in 0..self.members.len() {
            if self.network.is_unmeasured || self.now < self.blocked_until(node, peer) {
                continue;
            }
            let delays = [self.network.slow[node][peer], self.network.slow[peer][node]];
            let extra: Time = delays.iter().filter(|(until, _)| self.now < *until).map(|(_, extra)| extra).sum();
            let round_trip = self.plan.latency.0 + self.plan.latency.1 + extra;
            if self.members[node].running().registry.alive(number_of(peer)) {
                round_trips.insert(number_of(peer), Duration::from_micros(round_trip));
            }
        }
        round_trips
    }

    pub(crate) fn is_blocked(&self, from: usize, to: usize) -> bool {
        self.now < self.network.blocked[from][to]
    }

    /// Returns until when two nodes cannot communicate.
    pub(crate) fn blocked_until(&self, one: usize, other: usize) -> Time {
        self.network.blocked[one][other].max(self.network.blocked[other][one])
    }

    // ---- opening ----

    pub(super) fn can_connect(&self, one: usize, other: usize) -> bool {
        self.blocked_until(one, other) <= self.now && !self.lacks_evidence(one, other)
    }

    /// Dials a link after a pause.
    pub(crate) fn dial_later(&mut self, from: usize, to: usize, class: LinkClass, pause: Time) {
        let at = self.now + pause;
        let Some(process) = &mut self.members[from].process else { return };
        let Some(link) = process.links.get_mut(&(to, class)) else { return };
        link.dialing += 1;
        let dialing = link.dialing;
        self.schedule_on(from, at, ProcessEvent::Dial { to, class, dialing });
    }

    fn dial_again(&mut self, from: usize, to: usize, class: LinkClass, extra: Time) {
        let random = self.random.between((500, 1000));
        let Some(process) = &mut self.members[from].process else { return };
        let Some(link) = process.links.get_mut(&(to, class)) else { return };
        link.connection = None;
        let pause = link.pause.max(PAUSE_MIN);
        link.pause = (pause * 2).min(PAUSE_MAX);
        self.dial_later(from, to, class, extra + pause * random / 1000);
    }

    pub(crate) fn dial(&mut self, from: usize, to: usize, class: LinkClass, dialing: u64) {
        let is_reachable = self.can_connect(from, to);
        let receiver_incarnation = self.members[to].process.as_ref().map(|process| process.incarnation);
        let process = self.members[from].running_mut();
        if process.links.get(&(to, class)).is_none_or(|link| link.dialing != dialing || link.connection.is_some()) {
            return;
        }
        let Some(receiver_incarnation) = receiver_incarnation.filter(|_| is_reachable) else {
            let timeout = if self.members[to].powered && !self.is_blocked(from, to) { 0 } else { 500 * MILLISECOND };
            return self.dial_again(from, to, class, timeout);
        };
        let before = process.watermarks.of(Some(number_of(to)), &process.position);
        let hello = process.hello(&self.bootstrap, class);
        let sender_incarnation = process.incarnation;
        let handshake =
            Handshake { from, to, sender_incarnation, receiver_incarnation, dialing, before, hello, welcome: None };
        let at = self.now + self.latency(from, to);
        self.schedule(at, SimEvent::Hello(Box::new(handshake)));
    }

    /// Whether both processes are alive, can communicate, and know each other. If not, the dialer tries again.
    fn can_continue(&mut self, handshake: &Handshake) -> bool {
        let Handshake { from, to, .. } = *handshake;
        let alive = self.alive(from, handshake.sender_incarnation) && self.alive(to, handshake.receiver_incarnation);
        let open = alive && self.can_connect(from, to);
        if open && self.introduce(from, to) {
            return true;
        }
        if self.alive(from, handshake.sender_incarnation) {
            self.refused(handshake, if open { 0 } else { 2 * SECOND });
        }
        false
    }

    fn refused(&mut self, handshake: &Handshake, extra: Time) {
        let class = handshake.hello.link;
        let link =
            self.members[handshake.from].process.as_ref().and_then(|process| process.links.get(&(handshake.to, class)));
        if link.is_some_and(|link| link.dialing == handshake.dialing) {
            self.dial_again(handshake.from, handshake.to, class, extra);
        }
    }

    pub(crate) fn hello_arrives(&mut self, mut handshake: Box<Handshake>) {
        if !self.can_continue(&handshake) {
            return;
        }
        let to = handshake.to;
        match self.members[to].running().admit(&self.bootstrap, handshake.from, &handshake.hello) {
            Ok(Ok(())) => {
                self.check_accepted_peer(to, handshake.from);
                handshake.welcome = Some(self.members[to].running_mut().hello(&self.bootstrap, handshake.hello.link));
                let at = self.now + self.latency(to, handshake.from) + self.random.below(2 * MILLISECOND);
                self.schedule(at, SimEvent::Welcome(handshake));
            }
            Ok(Err(refusal)) => {
                self.note_refusal(handshake.from, &refusal);
                self.refused(&handshake, 0);
            }
            Err(error) => self.fatal_link(to, &error),
        }
    }

    pub(crate) fn welcome_arrives(&mut self, handshake: Box<Handshake>) {
        if !self.can_continue(&handshake) {
            return;
        }
        let (from, to) = (handshake.from, handshake.to);
        let Some(welcome) = &handshake.welcome else { return };
        let Some(process) = &mut self.members[from].process else { return };
        let now = process.watermarks.of(Some(number_of(to)), &process.position);
        let known = |mark: Option<Watermark>| mark.map(|mark| (mark.boot, mark.nonce));
        let mark = if known(handshake.before) == known(now) { handshake.before } else { now };
        if let Err(refusal) = judge(this_node(&process.name, &self.bootstrap), mark.as_ref(), welcome) {
            self.note_refusal(to, &refusal);
            return self.refused(&handshake, 0);
        }
        self.check_accepted_peer(from, to);
        let class = handshake.hello.link;
        let number = self.network.connections.len();
        let Some(link) = self.members[from].running_mut().links.get_mut(&(to, class)) else { return };
        if link.dialing != handshake.dialing || link.connection.is_some() {
            return;
        }
        link.connection = Some(number);
        self.network.connections.push(PeerConnection {
            from,
            to,
            class,
            sender_incarnation: handshake.sender_incarnation,
            receiver_incarnation: handshake.receiver_incarnation,
            age: LinkGeneration::of(&handshake.hello),
            queue: VecDeque::new(),
            sending: true,
            receiving: false,
            last_arrival: 0,
            last_heard: self.now,
            term_seen: handshake.hello.term,
            passed_on: 0,
        });
        self.wake_soon(from);
        let at = self.now + self.latency(from, to);
        self.network.connections[number].last_arrival = at;
        self.schedule(at, SimEvent::Opened(number, Box::new(handshake.hello)));
        self.schedule(self.now + SILENCE / 2, SimEvent::Keepalive(number));
    }

    /// Handles the arrival of the dialer's first keepalive.
    pub(crate) fn opened(&mut self, number: usize, hello: &Hello) {
        let PeerConnection { from, to, receiver_incarnation, sending, .. } = self.network.connections[number];
        if self.is_blocked(from, to) && sending {
            let at = self.network.blocked[from][to];
            return self.schedule(at, SimEvent::Opened(number, Box::new(hello.clone())));
        }
        if !self.alive(to, receiver_incarnation) {
            return;
        }
        let stream = Arc::new(Sever { connection: number, list: self.network.severed.clone() });
        if !self.members[to].running().registry.open(number_of(from), hello, stream) {
            return self.sender_ends(number);
        }
        self.network.connections[number].receiving = true;
        self.network.connections[number].last_heard = self.now;
        let severed = std::mem::take(&mut *self.network.severed.lock());
        for older in severed {
            self.network.connections[older].receiving = false;
            self.end_at_sender_later(older);
        }
        self.wake_soon(to);
        self.redial_now(to, from);
    }

    /// Redials the links to a peer immediately, skipping their backoff, because the peer is alive.
    fn redial_now(&mut self, from: usize, to: usize) {
        for class in CLASSES {
            let Some(process) = &mut self.members[from].process else { return };
            let Some(link) = process.links.get_mut(&(to, class)) else { continue };
            if link.connection.is_none() {
                link.pause = PAUSE_MIN;
                let pause = self.random.below(MILLISECOND);
                self.dial_later(from, to, class, pause);
            }
        }
    }

    // ---- sending and delivery ----

    /// Hands a member's message to its transport.
    pub(crate) fn send(&mut self, from: usize, outgoing: Outgoing) {
        self.counts.messages += 1;
        self.check_restored_message(from, &outgoing.envelope);
        if self.is_observed(from) {
            self.oracle.sent(from, &outgoing.envelope);
        }
        self.count_vote(from, &outgoing.envelope.message);
        let to = position_of(outgoing.envelope.to);
        let class = if outgoing.envelope.message.is_bulk() { LinkClass::Bulk } else { LinkClass::Control };
        if self.members[from].process.is_none() {
            return;
        }
        let Some(number) = self.connection_with_room(from, to, class) else { return self.dropped(from, to, class) };
        if self.random.per_mille(self.plan.silent_loss) {
            self.counts.lost += 1;
            return;
        }
        if self.random.per_mille(400) {
            self.enqueue(number, Packet::Late(outgoing));
        } else if let Some(bytes) = self.encode(from, &outgoing) {
            self.maybe_duplicate(from, to, &bytes);
            self.enqueue(number, Packet::Bytes(bytes));
        }
    }

    /// Returns the connection of a link, unless the link is closed or its queue is full.
    fn connection_with_room(&self, from: usize, to: usize, class: LinkClass) -> Option<usize> {
        let link = self.members[from].process.as_ref()?.links.get(&(to, class))?;
        link.connection.filter(|number| self.network.connections[*number].queue.len() < QUEUE_MAX)
    }

    fn maybe_duplicate(&mut self, from: usize, to: usize, bytes: &[u8]) {
        if self.random.per_mille(self.plan.duplication) {
            let at = self.now + self.random.spread((MILLISECOND, 2 * SECOND));
            let incarnation = self.members[from].incarnations;
            self.schedule(at, SimEvent::Duplicate { from, to, incarnation, bytes: bytes.to_vec() });
        }
    }

    /// Sends a note on the control link. Without an open link the note is lost.
    pub(crate) fn send_note(&mut self, from: usize, peer: NodeId, note: &ReplicaMessage) {
        let Some(number) = self.connection_with_room(from, position_of(peer), LinkClass::Control) else { return };
        let mut bytes = Vec::new();
        messages::encode_note(&mut bytes, note).unwrap_or_else(|error| panic!("{from} cannot send {note:?}: {error}"));
        self.counts.notes += 1;
        self.enqueue(number, Packet::Bytes(bytes));
    }

    /// Sends an ask or a grant on the control link. Like a Raft message, it may be lost, or arrive a second time much
    /// later.
    pub(crate) fn send_read_lease_message(&mut self, from: usize, peer: NodeId, message: &ReadLeaseMessage) {
        let to = position_of(peer);
        assert!(self.oracle.levels.raised_at.is_some(), "{from} sends {message:?} at feature level 1");
        let Some(number) = self.connection_with_room(from, to, LinkClass::Control) else { return };
        let mut bytes = Vec::new();
        read_lease::encode(&mut bytes, message)
            .unwrap_or_else(|error| panic!("{from} cannot send {message:?}: {error}"));
        self.maybe_duplicate(from, to, &bytes);
        if !self.random.per_mille(self.plan.silent_loss) {
            self.enqueue(number, Packet::Bytes(bytes));
        }
    }

    fn dropped(&mut self, from: usize, to: usize, class: LinkClass) {
        self.counts.dropped += 1;
        if class == LinkClass::Bulk
            && let Some(process) = &self.members[from].process
        {
            process.registry.inbox().link(number_of(to), LinkChange::Dropped);
            self.wake_soon(from);
        }
    }

    fn encode(&mut self, from: usize, outgoing: &Outgoing) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        let records = |out: &mut Vec<u8>| outgoing.records.iter().try_for_each(|slice| slice.write_to(out));
        match messages::encode(&mut bytes, &outgoing.envelope, records) {
            Ok(()) => Some(bytes),
            Err(error) => {
                assert!(self.members[from].is_corrupt(), "{from} cannot send {:?}: {error}", outgoing.envelope);
                self.fatal_link(from, &error);
                None
            }
        }
    }

    /// A worker thread keeps a message, and the files that it pins, for at most [`SILENCE`].
    fn encode_queue(&mut self, number: usize) {
        let from = self.network.connections[number].from;
        for packet in std::mem::take(&mut self.network.connections[number].queue) {
            let packet = match packet {
                Packet::Late(outgoing) => match self.encode(from, &outgoing) {
                    Some(bytes) => Packet::Bytes(bytes),
                    None => return,
                },
                other => other,
            };
            self.network.connections[number].queue.push_back(packet);
        }
    }

    fn enqueue(&mut self, number: usize, packet: Packet) {
        let PeerConnection { from, to, last_arrival, .. } = self.network.connections[number];
        let at = last_arrival.max(self.now + self.latency(from, to));
        let connection = &mut self.network.connections[number];
        connection.last_arrival = at;
        connection.queue.push_back(packet);
        self.schedule(at, SimEvent::Deliver(number));
    }

    /// Delivers the next packet of a connection, unless a partition holds it back.
    pub(crate) fn deliver(&mut self, number: usize) {
        let PeerConnection { from, to, class, age, sender_incarnation, receiver_incarnation, receiving, .. } =
            self.network.connections[number];
        if self.is_blocked(from, to) {
            let at = self.network.blocked[from][to];
            if at > self.now + SILENCE && self.alive(from, sender_incarnation) {
                self.encode_queue(number);
            }
            return self.schedule(at, SimEvent::Deliver(number));
        }
        let Some(packet) = self.network.connections[number].queue.pop_front() else { return };
        if !self.alive(to, receiver_incarnation) || !receiving {
            if self.members[to].powered {
                self.end_at_sender_later(number);
            }
            return;
        }
        self.network.connections[number].last_heard = self.now;
        self.check_sender(from, sender_incarnation);
        let bytes = match packet {
            Packet::Bytes(bytes) => bytes,
            Packet::Late(outgoing) if self.alive(from, sender_incarnation) => match self.encode(from, &outgoing) {
                Some(bytes) => bytes,
                None => return,
            },
            // The sender died before its worker thread encoded the message.
            Packet::Late(_) => return,
            Packet::End => return self.receiver_ends(number),
        };
        let frame = read_frame(&bytes);
        if let Some(message) = decode_read_lease(&frame) {
            return self.read_lease_message_arrives(number_of(from), to, message);
        }
        let (envelope, records) = match decode(frame) {
            LinkFrame::Message { envelope, records } => (envelope, records),
            LinkFrame::Note(note) => {
                let registry = &self.members[to].running().registry;
                registry.deliver(number_of(from), class, age, |inbox| inbox.note(number_of(from), note));
                return self.wake_soon(to);
            }
            LinkFrame::Keepalive | LinkFrame::Vitals(_) | LinkFrame::Members(_) => return,
        };
        self.trace.note(&[3, number as u64, envelope.term, records.len() as u64]);
        self.count_refusal(to, &envelope.message);
        if let Message::Snapshot { last } = envelope.message {
            self.note_offer(to, envelope.term, last.index);
        }
        let connection = &mut self.network.connections[number];
        let Some(process) = &self.members[to].process else { return };
        let promises = !matches!(envelope.message, Message::PreVote { .. } | Message::PreVoteReply { .. });
        if envelope.term > connection.term_seen && promises {
            connection.term_seen = envelope.term;
            process.watermarks.note_term(number_of(from), envelope.term);
        }
        if let Message::Heartbeat { .. } = envelope.message {
            let answer = process.position.latest().answer_to(&envelope);
            let awake = self.members[to].paused_until <= self.now;
            if let Some(envelope) = answer.filter(|_| awake && self.now < connection.passed_on + HEARTBEAT_EVERY) {
                return self.send(to, Outgoing { envelope, records: Vec::new() });
            }
            connection.passed_on = self.now;
        }
        if self.members[to].paused_until <= self.now
            && process.registry.deliver(number_of(from), class, age, |_| ())
            && let Some((heartbeats, replies)) = process.direct_rounds.on_message(&envelope)
        {
            return self.end_direct_round(to, heartbeats, replies);
        }
        let incoming = Incoming { envelope, records };
        process.registry.deliver(number_of(from), class, age, |inbox| inbox.message(incoming));
        self.wake_soon(to);
    }

    /// Sends the heartbeats of a direct ReadIndex round.
    pub(crate) fn send_heartbeats(&mut self, node: usize, heartbeats: Heartbeats) {
        heartbeats.into_iter().for_each(|envelope| self.send(node, Outgoing { envelope, records: Vec::new() }));
    }

    fn end_direct_round(&mut self, node: usize, next: Heartbeats, replies: Vec<Reply<u64>>) {
        self.send_heartbeats(node, next);
        for reply in replies {
            self.counts.direct_reads += 1;
            self.members[node].process.iter_mut().for_each(|process| process.traffic.release(reply.client, reply.slot));
            self.answer(node, reply);
        }
    }

    /// Delivers a message a second time, regardless of the state of its connection.
    pub(crate) fn deliver_duplicate(&mut self, from: usize, to: usize, incarnation: u64, bytes: &[u8]) {
        // No message may reach a rolled-back node.
        let outdated = self.is_outdated(from, to, incarnation) || self.members[to].rolled_back.is_some();
        if self.is_blocked(from, to) || self.members[to].process.is_none() || outdated {
            return;
        }
        let frame = read_frame(bytes);
        if let Some(message) = decode_read_lease(&frame) {
            return self.read_lease_message_arrives(number_of(from), to, message);
        }
        let LinkFrame::Message { mut envelope, records } = decode(frame) else { return };
        // This index ends with its process, and a real link delivers nothing from a process that has been replaced.
        // The leader would take a lost append up to that index for received, and never resend it.
        if let Message::HeartbeatReply { verified, .. } = &mut envelope.message
            && incarnation != self.members[from].incarnations
        {
            *verified = 0;
        }
        self.counts.repeated += 1;
        self.members[to].running().registry.inbox().message(Incoming { envelope, records });
        self.wake_soon(to);
    }

    // ---- closing ----

    /// Closes the links of a node that has died.
    pub(crate) fn close_links_of(&mut self, node: usize, death: Death) {
        for number in 0..self.network.connections.len() {
            let PeerConnection { from, to, sending, receiving, .. } = self.network.connections[number];
            if from == node && sending {
                self.network.connections[number].sending = false;
                if death == Death::Kill {
                    // The kernel sends all accepted bytes, and then the end of the stream.
                    self.enqueue(number, Packet::End);
                }
            }
            if to == node && (receiving || sending) {
                self.network.connections[number].receiving = false;
                if death == Death::Kill {
                    self.end_at_sender_later(number);
                }
            }
        }
    }

    /// Breaks both directions of a connection at the same time.
    pub(crate) fn reset(&mut self, number: usize) {
        let PeerConnection { from, to, .. } = self.network.connections[number];
        self.network.connections[number].queue.clear();
        let at = self.now + self.random.below(2 * MILLISECOND);
        self.schedule(at, SimEvent::ReceiverEnds(number));
        let at = self.now + self.random.below(2 * MILLISECOND);
        self.schedule(at, SimEvent::SenderEnds(number));
        self.trace.note(&[4, from as u64, to as u64]);
    }

    fn end_at_sender_later(&mut self, number: usize) {
        if self.network.connections[number].sending {
            let PeerConnection { from, to, .. } = self.network.connections[number];
            let at = self.now + self.latency(to, from);
            self.schedule(at, SimEvent::SenderEnds(number));
        }
    }

    pub(crate) fn sender_ends(&mut self, number: usize) {
        let PeerConnection { from, to, class, sender_incarnation, sending, .. } = self.network.connections[number];
        if !sending || self.is_blocked(to, from) && self.network.connections[number].receiving {
            return;
        }
        self.network.connections[number].sending = false;
        if !self.alive(from, sender_incarnation) {
            return;
        }
        self.enqueue(number, Packet::End);
        self.dropped(from, to, class);
        self.dial_again(from, to, class, 0);
    }

    pub(crate) fn receiver_ends(&mut self, number: usize) {
        let PeerConnection { from, to, class, receiver_incarnation, receiving, age, .. } =
            self.network.connections[number];
        if !receiving {
            return;
        }
        self.network.connections[number].receiving = false;
        if !self.alive(to, receiver_incarnation) {
            return;
        }
        let Some(process) = &self.members[to].process else { return };
        process.registry.close(number_of(from), class, age);
        let flushed = process.watermarks.flush(&process.position);
        self.wake_soon(to);
        if let Err(error) = flushed {
            self.fatal_link(to, &error);
        }
        self.end_at_sender_later(number);
    }

    /// Checks whether both ends of a connection still hear each other.
    pub(crate) fn check_keepalive(&mut self, number: usize) {
        let PeerConnection {
            from, to, sending, receiving, sender_incarnation, receiver_incarnation, last_heard, ..
        } = self.network.connections[number];
        if !sending && !receiving {
            return;
        }
        self.schedule(self.now + SILENCE / 2, SimEvent::Keepalive(number));
        let speaks = sending && self.alive(from, sender_incarnation) && self.members[from].paused_until <= self.now;
        if speaks && !self.is_blocked(from, to) {
            self.network.connections[number].last_heard = self.now;
        } else if receiving && self.now >= last_heard + SILENCE && self.members[to].paused_until <= self.now {
            self.receiver_ends(number);
        }
        if sending && !self.alive(to, receiver_incarnation) {
            self.sender_ends(number);
        }
    }
}

fn read_frame(bytes: &[u8]) -> frame::Frame {
    let frame = frame::read(&mut &*bytes).unwrap_or_else(|error| panic!("a frame of ours is refused: {error}"));
    frame.unwrap_or_else(|| panic!("a frame of ours is empty"))
}

fn decode_read_lease(frame: &frame::Frame) -> Option<ReadLeaseMessage> {
    read_lease::decode(frame).unwrap_or_else(|error| panic!("a message of ours is refused: {error}"))
}

fn decode(frame: frame::Frame) -> LinkFrame {
    messages::decode(frame).unwrap_or_else(|error| panic!("a message of ours is refused: {error}"))
}
