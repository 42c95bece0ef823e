//! Which requests of a batch get which reply, and which are sent again.

use super::*;
use crate::dispatch::request::Action;
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Call, Command, KeySpec};
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::fixture::queue;

static GET: Command = Command::new("get", 1, KeySpec::None, READ, |_, _| Ok(Reply::Nil));
static SET: Command = Command::new("set", 1, KeySpec::None, WRITE, |_, _| Ok(Reply::Nil));

/// One letter for each reply: `n` for not executed, `u` for unknown, `d` for one that the protocol has made.
const LETTERS: ReplyFormat = ReplyFormat::new(
    |out, _, reply| {
        let (letter, status) = match reply {
            Reply::Error(Fault { kind: FaultKind::Unknown, .. }) => (&b"u"[..], Status::Unknown),
            Reply::Error(_) => (&b"n"[..], Status::NotLeader),
            Reply::Bytes(bytes) => (&**bytes, Status::Ok),
            _ => (&b"d"[..], Status::Ok),
        };
        out.bytes.extend_from_slice(letter);
        status
    },
    0,
);

fn give_up(replies: &BatchReplies, end: BatchEnd) -> Result<bool, Closed> {
    let state = &mut replies.state.lock();
    let status =
        BatchStatus { end: Some(end), follows_log: false, has_partial_reply: state.is_streaming, has_time: true };
    assert!(!replies.must_wait(state, status));
    replies.give_up(state, status, &SharedState::default(), 2)
}

/// Runs a batch of reads (`r`), writes (`w`) and answered requests (`d`) against the leader's replies (`n` for not
/// executed), which arrive in chunks of `chunk_size` bytes. Returns what the client received, and how many requests are
/// left for the next attempt.
fn outcome(requests: &str, leader: &str, end: Option<BatchEnd>, chunk_size: usize) -> (String, usize) {
    let action = |letter| match letter {
        'd' => Action::Done(Reply::Nil),
        _ => Action::Call(Call { command: if letter == 'w' { &SET } else { &GET }, args: Args::default() }),
    };
    let requests =
        requests.chars().map(|letter| Request { action: action(letter), format: LETTERS, timeout_ms: 1 }).collect();
    let (queue, sink) = queue(1);
    let replies =
        BatchReplies { requests, slot: queue.reserve_slot(), queue, unsent_bytes: 1, term: 1, state: Mutex::default() };
    let mut sent = Encoded::default();
    for letter in leader.bytes() {
        let reply = if letter == b'n' { Fault::NO_LEADER.into() } else { Reply::bytes([letter; 2]) };
        sent.push(ReplyFormat { enveloped: true, ..LETTERS }, &reply);
    }
    let mut is_complete = false;
    for chunk in sent.bytes.chunks(chunk_size) {
        (is_complete, _) = replies.receive(chunk).expect("valid");
    }
    assert_eq!(is_complete, end.is_none());
    if let Some(end) = end {
        give_up(&replies, end).expect("no reply was begun");
    }
    assert!(replies.queue.with(|slots| slots.is_answered()));
    let left = replies.requests.len() - replies.state.lock().answered;
    (sink.text(), left)
}

#[test]
fn only_what_certainly_had_no_effect_is_sent_again() {
    let cases = [
        ("rdwdd", "AB", None, "AAdBBdd", 0),
        ("wdwdr", "Ann", None, "AAd", 3),
        ("rdwr", "nAn", None, "ndAA", 1),
        ("rr", "", Some(BatchEnd::Broken), "", 2),
        ("rrwdrwdr", "A", Some(BatchEnd::Broken), "AAnudnu", 2),
        ("wrw", "n", Some(BatchEnd::Broken), "nnu", 0),
        ("wr", "n", Some(BatchEnd::Broken), "", 2),
        ("wdw", "", Some(BatchEnd::NotExecuted), "", 3),
    ];
    for (requests, leader, end, replies, left) in cases {
        for chunk_size in 1..=32 {
            assert_eq!(
                outcome(requests, leader, end, chunk_size),
                (replies.to_owned(), left),
                "{requests} in chunks of {chunk_size} bytes"
            );
        }
    }
}

#[test]
fn a_reply_that_breaks_off_closes_the_connection_only_if_it_is_long() {
    // The command, the bytes that arrive, and what the client gets instead: `None` if it is closed.
    let cases = [
        (&GET, CHUNK_BYTES - 1, Some("")),
        (&GET, CHUNK_BYTES, None),
        (&SET, COLLECTED_BYTES - 1, Some("u")),
        (&SET, COLLECTED_BYTES, None),
    ];
    for (command, arrived, expected) in cases {
        let requests = vec![Request {
            action: Action::Call(Call { command, args: Args::default() }),
            format: LETTERS,
            timeout_ms: 1,
        }];
        let (queue, sink) = queue(1);
        let mut sent = Encoded::default();
        let replies = BatchReplies {
            requests,
            slot: queue.reserve_slot(),
            queue,
            unsent_bytes: 1,
            term: 1,
            state: Mutex::default(),
        };
        sent.push(ReplyFormat { enveloped: true, ..LETTERS }, &Reply::bytes(vec![b'x'; arrived + 1]));
        assert!(!replies.receive(&sent.bytes[..sent.bytes.len() - 1]).expect("valid").0);
        let received = give_up(&replies, BatchEnd::Broken).ok().map(|_| sink.text());
        assert_eq!(received.as_deref(), expected, "{} after {arrived} bytes", command.name);
    }
}
