use super::*;
use crate::connection::attachment::frames::{HEADER_BYTES, read_frame};

const READY: Checkpoint<'static> = Checkpoint {
    consumed: 0,
    floor: 5,
    demand: Demand::Batch,
    is_settled: true,
    has_advanced: false,
    awaits_pushes: false,
    replaces_preamble: false,
    cursor: b"",
};

fn reach(connection: &mut Resumable, checkpoint: Checkpoint<'_>) {
    connection.reach(checkpoint, &mut Vec::new()).expect("the checkpoint fits");
}

fn attach(connection: &mut Resumable, term: u64) -> Greeting {
    let mut out = Vec::new();
    connection.detach().and_then(|()| connection.attach(1, term, "", &mut out)).expect("the connection can resume");
    Greeting::read(&out[OPENING.len() + HEADER_BYTES..]).expect("the greeting is valid")
}

/// Returns a connection that has sent a request to the leader of term 1, when the index 9 was committed.
fn with_request() -> Resumable {
    let mut connection = Resumable::new(7);
    assert_eq!(attach(&mut connection, 1).floor, None);
    assert_eq!(connection.receive(FrameKind::Welcome, &[], &mut Vec::new()), Ok(()));
    reach(&mut connection, READY);
    connection.input.tail().extend_from_slice(b"request");
    assert_eq!(connection.pass_input(9, &mut Vec::new()), Ok(()));
    connection
}

#[test]
fn the_floor_stays_until_a_leader_has_settled_all_requests() {
    let mut connection = with_request();
    assert_eq!(attach(&mut connection, 2).floor, Some(9));
    reach(&mut connection, Checkpoint { floor: 9, is_settled: false, ..READY });
    assert_eq!(connection.pass_input(20, &mut Vec::new()), Ok(()));
    let greeting = attach(&mut connection, 3);
    assert_eq!((greeting.floor, greeting.last_term), (Some(9), 2));
    reach(&mut connection, READY);
    assert_eq!(attach(&mut connection, 3).floor, None);
}

/// Returns the end of a frame, in a queue that still holds `parsed` bytes before it.
fn unparsed(parsed: usize, bytes: usize) -> ByteQueue {
    let mut queue = ByteQueue::default();
    queue.tail().resize(parsed + bytes, 0);
    queue.consume(parsed);
    queue
}

#[test]
fn only_a_usual_job_is_spared_and_only_while_it_arrives() {
    for awaits_pushes in [false, true] {
        let blocked = Checkpoint { has_advanced: true, demand: Demand::Nothing, awaits_pushes, ..READY };
        let mut connection = with_request();
        assert_eq!(connection.arriving_job_memory(&unparsed(0, 100)), 0);

        reach(&mut connection, blocked);
        assert_eq!(connection.receive(FrameKind::Output, &[0; 20_000], &mut Vec::new()), Ok(()));
        let rest = USUAL_JOB_BYTES - 20_000;
        assert_eq!(connection.arriving_job_memory(&unparsed(5_000, rest)), USUAL_JOB_BYTES + 5_000);
        assert_eq!(connection.arriving_job_memory(&unparsed(0, rest + 1)), 0);

        // The worker blocks again, and has not read its last job.
        reach(&mut connection, blocked);
        assert_eq!(connection.arriving_job_memory(&unparsed(0, 0)), 0);
    }
}

#[test]
fn a_request_goes_to_at_most_three_leaders() {
    let mut connection = with_request();
    for (term, expected) in [(1, Ok(())), (2, Ok(())), (2, Ok(())), (3, Ok(())), (4, Err(Close::Crashes))] {
        attach(&mut connection, term);
        reach(&mut connection, READY);
        assert_eq!(connection.pass_input(9, &mut Vec::new()), expected);
    }
}

#[test]
fn the_input_of_an_application_that_has_left_is_not_resent() {
    let mut connection = with_request();
    attach(&mut connection, 2);
    reach(&mut connection, READY);
    connection.has_hung_up = true;
    let mut out = Vec::new();
    assert_eq!(connection.pass_input(9, &mut out), Err(Close::Application));
    assert!(out.is_empty());
}

#[test]
fn a_dial_that_reaches_a_follower_does_not_drop_the_input_after_a_hang_up() {
    let mut connection = Resumable::new(7);
    connection.input.tail().extend_from_slice(b"request");
    connection.has_hung_up = true;
    attach(&mut connection, 1);
    attach(&mut connection, 1);
    reach(&mut connection, READY);
    let mut out = Vec::new();
    assert_eq!(connection.pass_input(9, &mut out), Ok(()));
    assert!(out.ends_with(b"request"));
}

/// Returns a connection whose blocked pop a drain has cancelled, and which has attached again.
fn with_cancelled_pop() -> Resumable {
    let mut connection = with_request();
    reach(&mut connection, Checkpoint { demand: Demand::Nothing, is_settled: false, has_advanced: true, ..READY });
    let mut out = Vec::new();
    assert_eq!(connection.drain(Drain::WithoutPops, &mut out), Ok(()));
    assert_eq!(read_frame(&out).expect("a frame"), Some((FrameKind::HangUp, &[][..])));
    attach(&mut connection, 1);
    connection
}

#[test]
fn a_drain_parks_a_cancelled_pop_until_it_closes_the_connections() {
    let mut connection = with_cancelled_pop();
    reach(&mut connection, READY);
    let mut out = Vec::new();
    assert_eq!(connection.drain(Drain::WithoutPops, &mut out), Ok(()));
    assert_eq!(connection.pass_input(9, &mut out), Ok(()));
    assert!(out.is_empty());
    assert_eq!(connection.drain(Drain::BetweenRequests, &mut out), Err(Close::Drain));
}

#[test]
fn a_drain_withholds_only_input_that_begins_with_a_blocking_pop() {
    let pops = [
        "*3\r\n$5\r\nblpop\r\n$1\r\nq\r\n$1\r\n0\r\n",
        "BRPOP a b 1\n",
        "BLMOVE a b LEFT RIGHT 405\nPING\n",
        "BRPOPLPUSH a b 0\n",
        "BLMPOP 0 1 q LEFT\n",
        "BZPOPMIN q 5\n",
        "BZPOPMAX q 5\n",
        "BZMPOP 0 1 q MIN\n",
        "XREADGROUP GROUP g c BLOCK 0 STREAMS s >\n",
    ];
    let others = [
        "LPOP q\n",
        "INCR n\nBLPOP q 0\n",
        "XREAD BLOCK 0 STREAMS s $\n",
        "XREADGROUP GROUP g c STREAMS s >\n",
        "BLPOP\n",
        "BLPOP q soon\n",
        "*3\r\n$5\r\nblpop\r\n",
        "*x\r\n",
    ];
    for input in pops.iter().chain(&others) {
        let mut connection = Resumable::new(7);
        attach(&mut connection, 1);
        reach(&mut connection, READY);
        connection.input.tail().extend_from_slice(input.as_bytes());
        let mut out = Vec::new();
        assert_eq!(connection.drain(Drain::WithoutPops, &mut out), Ok(()));
        assert_eq!(connection.pass_input(9, &mut out), Ok(()));
        let is_closed = connection.drain(Drain::BetweenRequests, &mut out) == Err(Close::Drain);
        assert_eq!((out.is_empty(), is_closed), (pops.contains(input), pops.contains(input)), "{input}");
    }
}

#[test]
fn a_drain_resends_a_pop_that_a_lost_leader_may_have_run() {
    let mut connection = Resumable::new(7);
    attach(&mut connection, 1);
    reach(&mut connection, READY);
    connection.input.tail().extend_from_slice(b"BLPOP q 0\n");
    assert_eq!(connection.pass_input(9, &mut Vec::new()), Ok(()));
    attach(&mut connection, 2);
    reach(&mut connection, Checkpoint { is_settled: false, ..READY });
    let mut out = Vec::new();
    assert_eq!(connection.drain(Drain::BetweenRequests, &mut out), Ok(()));
    assert_eq!(connection.pass_input(9, &mut out), Ok(()));
    assert!(out.ends_with(b"BLPOP q 0\n"));
}

#[test]
fn a_drain_resends_a_cancelled_pop_whose_reply_is_in_the_log() {
    let mut connection = with_cancelled_pop();
    reach(&mut connection, Checkpoint { is_settled: false, ..READY });
    let mut out = Vec::new();
    assert_eq!(connection.drain(Drain::BetweenRequests, &mut out), Ok(()));
    assert_eq!(connection.pass_input(9, &mut out), Ok(()));
    assert!(out.ends_with(b"request"));
}
