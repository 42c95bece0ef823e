//! The frames that past releases send. Later releases must understand them, so their bytes never change. Greetings and
//! node stats have such tests next to their code.

use std::fmt::Debug;

use crate::error::Result;
use crate::peers::wire::cursor::{self, CursorState, ScanPosition};
use crate::peers::wire::frame::{self, Frame};
use crate::peers::wire::messages::{self, LinkFrame};
use crate::peers::wire::read_lease;
use crate::peers::wire::repair::{self, RepairFrame};
use crate::peers::wire::snapshot::{self, Begin, SnapshotFrame};
use crate::peers::wire::snapshot_offer::{self, Offer, OfferFrame};
use crate::raft::{Entries, EntryId, Envelope, Message, NodeId, TermRun};
use crate::replica::event::{DataStatus, ReplicaMessage};
use crate::replica::read_lease::shared::{Ask, ReadLeaseMessage};
use crate::runtime::fixture::assert_released_frames;
use crate::storage::compaction::snapshot::{SnapshotPosition, SnapshotSize};
use crate::storage::files::membership::MembershipEntry;
use crate::storage::files::record::{Operation, encode_operation, seal};
use crate::storage::files::state_hash::{Checkpoint, StateHash};
use crate::storage::recovery::directory::{BootstrapRecord, InitialMember};
use crate::storage::repair::{EntryRequest, MissingReason};

const LAST: EntryId = EntryId { term: 2, index: 9 };
const POSITION: SnapshotPosition = SnapshotPosition { file: 1, record: 2 };

/// Encodes a frame and decodes it again. Returns its bytes.
fn round_trip<F: Debug + PartialEq>(
    frame: &F,
    encode: impl FnOnce(&mut Vec<u8>, &F) -> Result<()>,
    decode: impl FnOnce(Frame) -> Result<F>,
) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(&mut bytes, frame).expect("within the limits");
    let read = frame::read(&mut &bytes[..]).expect("a frame").expect("not the end");
    assert_eq!(decode(read).expect("a good frame"), *frame);
    bytes
}

fn link_frames() -> Vec<LinkFrame> {
    let messages = [
        Message::PreVote { proposed_term: 4, last: LAST },
        Message::PreVoteReply { proposed_term: 4, granted: true },
        Message::Vote { last: LAST, transfer: true },
        Message::VoteReply { granted: true },
        Message::Appended { matched: 5, round: 6 },
        Message::AppendRejected { prev_index: 5, hint: LAST, round: 6 },
        Message::Heartbeat { commit: 5, round: 6 },
        Message::HeartbeatReply { round: 5, verified: 6, able: true, short: false },
        Message::HeartbeatReply { round: 5, verified: 6, able: false, short: true },
        Message::Snapshot { last: LAST },
        Message::SnapshotReply { matched: 5 },
        Message::TimeoutNow,
        Message::LastIndex { token: 5 },
        Message::LastIndexReply { token: 5, index: 6 },
        Message::Arriving,
    ];
    let envelope = |message| Envelope { from: NodeId(1), to: NodeId(2), term: 3, message };
    let mut frames: Vec<_> = messages
        .map(|message| LinkFrame::Message { envelope: envelope(message), records: Vec::new() })
        .into_iter()
        .collect();
    let mut records = Vec::new();
    encode_operation(&mut records, &Operation::Set { key: b"key", value: b"value" });
    seal(&mut records, EntryId { term: 3, index: 10 });
    let entries = Entries { runs: vec![TermRun { term: 3, count: 1 }], configs: Vec::new() };
    let message = Message::Append { prev: LAST, entries, commit: 5, round: 6 };
    frames.push(LinkFrame::Message { envelope: envelope(message), records });
    let [expected, found] = [7, 8].map(StateHash::from_number);
    let notes = [
        ReplicaMessage::StateHash(Checkpoint { index: 5, hash: found }),
        ReplicaMessage::Diverged { index: 5, expected, found },
        ReplicaMessage::LeaderTime { term: 1, time: 2, commit: 3, stamp: 4 },
        ReplicaMessage::Heard { stamp: 5 },
    ];
    frames.extend(notes.map(LinkFrame::Note));
    frames.extend([LinkFrame::Keepalive, LinkFrame::Members(members())]);
    frames
}

fn encode_link(out: &mut Vec<u8>, frame: &LinkFrame) -> Result<()> {
    match frame {
        LinkFrame::Keepalive => messages::encode_keepalive(out),
        LinkFrame::Note(note) => messages::encode_note(out, note),
        LinkFrame::Vitals(stats) => messages::encode_vitals(out, stats),
        LinkFrame::Members(members) => messages::encode_members(out, members),
        LinkFrame::Message { envelope, records } => messages::encode(out, envelope, |out| {
            out.extend_from_slice(records);
            Ok(())
        }),
    }
}

fn members() -> MembershipEntry {
    MembershipEntry::founded(&BootstrapRecord {
        cluster: 1,
        members: vec![InitialMember { id: "a:1".to_owned(), uuid: 5 }],
    })
}

fn snapshot_frames() -> [SnapshotFrame; 7] {
    let hash = StateHash::from_number(4);
    [
        SnapshotFrame::Begin(Begin { term: 3, last: LAST, hash, transfer: 5, files: 6, bytes: 7 }),
        SnapshotFrame::Resume(POSITION),
        SnapshotFrame::Chunk { from: POSITION, count: 3, records: vec![4] },
        SnapshotFrame::Ack(POSITION),
        SnapshotFrame::End(members()),
        SnapshotFrame::Done,
        SnapshotFrame::Failed("why".to_owned()),
    ]
}

fn repair_frames() -> Vec<RepairFrame> {
    let mut frames = vec![
        RepairFrame::Look,
        RepairFrame::Want(EntryRequest { first: 1, last: 2, terms: vec![3, 4], commit: 5 }),
        RepairFrame::Records { first: 1, records: vec![2] },
    ];
    frames.extend((0..4).map(|flag| {
        let [running, whole, filled, has_state] = [0, 1, 2, 3].map(|other| other == flag);
        RepairFrame::Standing(DataStatus { running, whole, filled, has_state, last: LAST })
    }));
    let reasons = [MissingReason::Damaged, MissingReason::Other, MissingReason::Compacted, MissingReason::Unsure];
    frames.extend(reasons.map(|why| RepairFrame::Missing { through: 1, why }));
    frames
}

#[test]
fn this_release_sends_and_understands_the_frames_of_0_1_0() {
    let mut frames: Vec<_> =
        link_frames().iter().map(|frame| round_trip(frame, encode_link, messages::decode)).collect();
    frames.extend(snapshot_frames().iter().map(|frame| round_trip(frame, snapshot::encode, snapshot::decode)));
    frames.extend(repair_frames().iter().map(|frame| round_trip(frame, repair::encode, repair::decode)));
    assert_released_frames("0.1.0/peer_frames", &frames);
}

#[test]
fn this_release_sends_and_understands_the_read_lease_frames_of_0_2_0() {
    let ask = Ask { term: 7, stamp: 1 << 40, promise_ms: 150 };
    let decode = |frame| Ok(read_lease::decode(&frame)?.expect("a frame of read leases"));
    let frames = [ReadLeaseMessage::Ask(ask), ReadLeaseMessage::Grant(ask)]
        .map(|message| round_trip(&message, read_lease::encode, decode));
    assert_released_frames("0.2.0/read_lease_frames", &frames);
}

#[test]
fn this_release_sends_and_understands_the_scan_cursors_of_0_5_0() {
    let decode = |frame| Ok(cursor::decode(&frame)?.expect("the frame of a cursor"));
    let frames = [false, true].map(|is_spent| {
        let position = ScanPosition { after: b"key"[..].into(), fewest_left: 5 };
        round_trip(&CursorState { cursor: 2, previous: 3, rank: 4, is_spent, position }, cursor::encode, decode)
    });
    assert_released_frames("0.5.0/scan_cursor_frames", &frames);
}

#[test]
fn this_release_sends_and_understands_the_snapshot_offers_of_0_5_0() {
    let size = SnapshotSize { record_bytes: 2, hint_bytes: 3 };
    let offer = |is_checked| OfferFrame::Offer(Offer { size, is_checked });
    let decode = |frame| Ok(snapshot_offer::decode(&frame)?.expect("a frame of snapshot offers"));
    let frames = [offer(false), offer(true), OfferFrame::CheckFirst]
        .map(|message| round_trip(&message, snapshot_offer::encode, decode));
    assert_released_frames("0.5.0/snapshot_offer_frames", &frames);
}
