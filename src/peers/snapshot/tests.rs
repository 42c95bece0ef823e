//! Receiving a snapshot in chunks, over connections that break, from senders that misbehave.

use std::io::Write;
use std::net::TcpStream;
use std::time::Instant;

use crate::peers::fixture::*;
use crate::peers::wire::frame;
use crate::peers::wire::handshake::LinkClass;
use crate::peers::wire::snapshot::{self, Begin, SnapshotFrame, behind};
use crate::peers::*;
use crate::raft::{EntryId, Fork};
use crate::replica;
use crate::storage::compaction::snapshot::{ReceivedSnapshot, SnapshotPosition};
use crate::storage::files::membership::MembershipEntry;
use crate::storage::files::record::{self, Operation};
use crate::storage::files::state_hash::StateHash;

const LAST: EntryId = EntryId { term: 1, index: 9 };
const BEGIN: Begin = Begin { term: 1, last: LAST, transfer: 5, files: 2, bytes: 100, hash: StateHash::START };
const START: SnapshotPosition = SnapshotPosition { file: 0, record: 0 };

fn initial_membership() -> MembershipEntry {
    MembershipEntry::founded(&sites(2).1)
}

/// Node 1, which receives, and the control link of node 2, which sends.
struct TransferPair {
    sites: Vec<TestHost>,
    bootstrap: BootstrapRecord,
    node: RunningPeers,
    attempt: u64,
    _control: TcpStream,
}

impl TransferPair {
    fn new() -> TransferPair {
        let (mut sites, bootstrap) = sites(2);
        sites[0].timing.silence = long_timeouts().silence;
        let node = sites[0].start(1, &bootstrap);
        let control = welcomed(&sites[0], &bootstrap, sites[1].hello(&bootstrap, LinkClass::Control, 1, 1));
        node.wait_up(NodeId(2));
        TransferPair { sites, bootstrap, node, attempt: 1, _control: control }
    }

    /// A new connection for a snapshot.
    fn open(&mut self) -> TcpStream {
        self.attempt += 1;
        welcomed(
            &self.sites[0],
            &self.bootstrap,
            self.sites[1].hello(&self.bootstrap, LinkClass::Snapshot, 1, self.attempt),
        )
    }

    /// Opens a new connection and sends `begin`. Returns the connection and the reply.
    fn begin(&mut self, begin: Begin) -> (TcpStream, SnapshotFrame) {
        let stream = self.open();
        send(&stream, &SnapshotFrame::Begin(begin));
        let answer = receive(&stream);
        (stream, answer)
    }

    fn wait_received(&self) -> (Box<ReceivedSnapshot>, u64, Sender<()>) {
        self.node.wait("snapshot", |event| match event {
            Event::Received { received, term, unwanted } => Some((received, term, unwanted)),
            Event::Link(_, LinkChange::Down) => panic!("a snapshot connection must not be reported as a link"),
            _ => None,
        })
    }
}

fn send(mut stream: &TcpStream, message: &SnapshotFrame) {
    let mut bytes = Vec::new();
    snapshot::encode(&mut bytes, message).expect("within the limits");
    stream.write_all(&bytes).expect("the connection is open");
}

/// Returns the next reply. A busy receiver repeats its last one.
fn receive(stream: &TcpStream) -> SnapshotFrame {
    let frame = frame::read(&mut &*stream).expect("an answer in time").expect("not the end");
    snapshot::decode(frame).expect("a good answer")
}

/// Returns the next reply, skipping repeated acknowledgements of `known`.
fn receive_after(known: SnapshotPosition, stream: &TcpStream) -> SnapshotFrame {
    loop {
        let answer = receive(stream);
        if answer != SnapshotFrame::Ack(known) {
            return answer;
        }
    }
}

/// A chunk of one record for each of these keys, whose versions rise from `first` on.
fn chunk(from: SnapshotPosition, first: u64, keys: &[&str]) -> SnapshotFrame {
    let mut records = Vec::new();
    for (key, index) in keys.iter().zip(first..) {
        let start = records.len();
        record::encode_operation(&mut records, &Operation::Set { key: key.as_bytes(), value: &[7; 100] });
        record::seal(&mut records[start..], EntryId { term: 1, index });
    }
    SnapshotFrame::Chunk { from, count: keys.len() as u32, records }
}

#[test]
fn a_forked_node_refuses_a_transfer() {
    let mut pair = TransferPair::new();
    pair.node.position.publish_fork(Some(Fork { committed: EntryId { term: 2, index: 5 }, from_leader: LAST }));
    let (_, answer) = pair.begin(BEGIN);
    assert!(matches!(&answer, SnapshotFrame::Failed(reason) if reason.contains("contradicts")), "{answer:?}");
}

#[test]
fn a_transfer_continues_where_its_connection_broke() {
    let mut pair = TransferPair::new();
    let (stream, answer) = pair.begin(BEGIN);
    assert_eq!(answer, SnapshotFrame::Resume(START));
    send(&stream, &chunk(START, 1, &["a", "b"]));
    let taken = behind(START, 2).expect("small numbers");
    assert_eq!(receive_after(START, &stream), SnapshotFrame::Ack(taken));
    // Half a frame, then end of stream.
    (&stream).write_all(&[1, 0, 0]).expect("the connection is open");
    drop(stream);

    let (stream, answer) = pair.begin(BEGIN);
    assert_eq!(answer, SnapshotFrame::Resume(taken), "what had arrived was kept");
    let next = SnapshotPosition { file: 1, record: 0 };
    send(&stream, &chunk(next, 5, &["c"]));
    assert_eq!(receive_after(taken, &stream), SnapshotFrame::Ack(SnapshotPosition { file: 1, record: 1 }));
    send(&stream, &SnapshotFrame::End(initial_membership()));
    let (received, term, unwanted) = pair.wait_received();
    assert_eq!(received.last, LAST);
    assert_eq!(term, 1);
    assert!(matches!(receive(&stream), SnapshotFrame::Ack(_)), "nothing is decided yet");
    unwanted.send(()).expect("the receiver waits");
    let until = Instant::now() + DEADLINE;
    while receive(&stream) != SnapshotFrame::Done {
        assert!(Instant::now() < until, "only keepalives");
    }
    assert!(
        matches!(pair.begin(Begin { transfer: 6, ..BEGIN }), (_, SnapshotFrame::Resume(START))),
        "nothing is left of it"
    );
}

#[test]
fn a_sender_learns_that_all_is_done_when_the_receiver_has_loaded_the_snapshot() {
    let mut pair = TransferPair::new();
    let (stream, _) = pair.begin(BEGIN);
    send(&stream, &chunk(START, 1, &["a"]));
    send(&stream, &SnapshotFrame::End(initial_membership()));
    // The process is about to restart itself. The snapshot must not be sent again meanwhile.
    drop(pair.wait_received());
    let mut again = pair.open();
    send(&again, &SnapshotFrame::Begin(BEGIN));
    assert_closed(&mut again);
    pair.node.position.publish(Arc::new(replica::position::Position {
        term: 1,
        last: LAST,
        commit: LAST.index,
        ..Default::default()
    }));
    assert_eq!(pair.begin(BEGIN).1, SnapshotFrame::Done);
}

#[test]
fn a_new_transfer_replaces_one_in_progress() {
    let mut pair = TransferPair::new();
    let (mut old, _) = pair.begin(BEGIN);
    send(&old, &chunk(START, 1, &["a"]));
    assert_eq!(receive_after(START, &old), SnapshotFrame::Ack(behind(START, 1).expect("small numbers")));
    let (_new, answer) = pair.begin(Begin { transfer: 6, ..BEGIN });
    assert_eq!(answer, SnapshotFrame::Resume(START));
    assert_closed(&mut old);
}

#[test]
fn a_transfer_continues_once_its_older_connection_has_finished_a_disk_write() {
    let mut pair = TransferPair::new();
    let stalled = Arc::new(pair.open().into());
    let shared = pair.node.peers.shared.clone();
    shared.intake.claim(NodeId(2), BEGIN, 1, &stalled, Duration::ZERO).expect("no other connection receives");
    let mut partial = snapshot_intake::PartialSnapshot::new(NodeId(2), BEGIN, &shared.snapshots);
    let mut again = pair.open();
    send(&again, &SnapshotFrame::Begin(BEGIN));
    assert_closed(&mut again);
    let other = pair.begin(Begin { transfer: 6, ..BEGIN }).1;
    assert!(matches!(&other, SnapshotFrame::Failed(reason) if reason.contains("up to 1:9")), "{other:?}");
    let SnapshotFrame::Chunk { records, .. } = chunk(START, 1, &["a"]) else { panic!("a chunk") };
    partial.writer.take(START, &records).expect("taken");
    shared.intake.release(Some(partial));
    assert_eq!(pair.begin(BEGIN).1, SnapshotFrame::Resume(behind(START, 1).expect("small numbers")), "nothing is lost");
}

#[test]
fn a_snapshot_that_does_not_fit_on_the_disk_is_refused_before_it_is_sent() {
    let mut pair = TransferPair::new();
    let answer = pair.begin(Begin { bytes: u64::MAX, ..BEGIN }).1;
    assert!(
        matches!(&answer, SnapshotFrame::Failed(reason) if reason.contains("18446744073709551615 bytes")),
        "{answer:?}"
    );
    assert_eq!(pair.begin(BEGIN).1, SnapshotFrame::Resume(START), "the intake is free");
}

#[test]
fn a_snapshot_of_a_term_that_is_over_is_refused() {
    let mut pair = TransferPair::new();
    pair.node.publish(4, EntryId::default());
    let (mut stream, answer) = pair.begin(BEGIN);
    assert!(matches!(&answer, SnapshotFrame::Failed(reason) if reason.contains("in term 4")), "{answer:?}");
    assert_closed(&mut stream);
}

#[test]
fn records_that_belong_to_no_snapshot_end_it_with_a_reason() {
    let corrupt = |mut message: SnapshotFrame| {
        if let SnapshotFrame::Chunk { records, .. } = &mut message {
            records[40] ^= 1;
        }
        message
    };
    let mut pair = TransferPair::new();
    let later = SnapshotPosition { file: 0, record: 3 };
    let miscounted = |message: SnapshotFrame| match message {
        SnapshotFrame::Chunk { from, records, .. } => SnapshotFrame::Chunk { from, count: 2, records },
        other => other,
    };
    for (message, word) in [
        (corrupt(chunk(START, 1, &["a"])), "a bad record"),
        (chunk(later, 1, &["a"]), "records from"),
        (chunk(START, 10, &["a"]), "1:10 in a snapshot up to 1:9"),
        (miscounted(chunk(START, 1, &["a"])), "2 records"),
    ] {
        let (stream, answer) = pair.begin(BEGIN);
        assert_eq!(answer, SnapshotFrame::Resume(START), "nothing is kept of an unusable snapshot");
        send(&stream, &message);
        let answer = receive_after(START, &stream);
        assert!(matches!(&answer, SnapshotFrame::Failed(reason) if reason.contains(word)), "{message:?}: {answer:?}");
    }
}

#[test]
fn the_same_key_twice_in_a_file_is_found_at_the_end() {
    let mut pair = TransferPair::new();
    let (stream, _) = pair.begin(BEGIN);
    send(&stream, &chunk(START, 1, &["a", "a"]));
    let taken = behind(START, 2).expect("small numbers");
    assert_eq!(receive_after(START, &stream), SnapshotFrame::Ack(taken));
    send(&stream, &SnapshotFrame::End(initial_membership()));
    let answer = receive_after(taken, &stream);
    assert!(matches!(answer, SnapshotFrame::Failed(_)), "{answer:?}");
}

#[test]
fn a_connection_that_begins_with_another_frame_is_closed() {
    let mut pair = TransferPair::new();
    for message in [
        SnapshotFrame::End(initial_membership()),
        chunk(START, 1, &["a"]),
        SnapshotFrame::Begin(Begin { term: 2, ..BEGIN }),
    ] {
        let mut stream = pair.open();
        send(&stream, &message);
        assert_closed(&mut stream);
    }
    assert!(matches!(pair.begin(BEGIN), (_, SnapshotFrame::Resume(START))), "the intake is free");
}

#[test]
fn a_node_stops_without_waiting_for_a_transfer() {
    let mut pair = TransferPair::new();
    let (mut stream, _) = pair.begin(BEGIN);
    pair.node.stop_without_timeout();
    assert_closed(&mut stream);
}
