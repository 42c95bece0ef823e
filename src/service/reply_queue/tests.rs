//! Replies are sent in request order, whichever thread completes them.

use super::fixture::{FORMAT, queue};
use super::*;
use crate::runtime::slow::KeyPrefix;
use crate::service::reply::WriteResult;
use crate::service::slots::PendingRequest;

fn write(queue: &ReplyQueue) -> ReplySlot {
    queue.outlet.memory.in_flight.try_enter(1, true).expect("nothing else is in flight");
    let reply =
        |decided| if let WriteResult::Written { version, .. } = decided { Reply::Version(version) } else { Reply::Nil };
    ReplySlot::Write(
        PendingRequest { cost: 1, arrived: Instant::now(), key: KeyPrefix::of(b"key"), number: None },
        FORMAT,
        reply,
        Default::default(),
    )
}

#[test]
fn a_thread_that_finds_the_queue_locked_does_not_wait_and_the_holder_sends() {
    let (queue, sink) = queue(1);
    assert_eq!(queue.push([write(&queue)], ReplySlots::front), Some(0));
    queue.with(|_| {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                queue.complete([(0, Outcome::Written { version: 7 })]);
                assert_eq!(queue.push([write(&queue)], ReplySlots::front), None, "the queue is locked");
                queue.complete([(1, Outcome::Written { version: 8 })]);
            });
        });
    });
    assert_eq!((&*sink.text(), queue.outlet.memory.in_flight.in_flight()), ("Version(7);Version(8);", 0));
}

#[test]
fn a_message_leaves_after_the_replies_to_earlier_requests_and_before_later_ones() {
    let (queue, sink) = queue(1);
    queue.push([write(&queue)], |_| ());
    assert!(queue.push_message(b"message;"));
    queue.push_reply(FORMAT, &Reply::Nil);
    assert_eq!(sink.text(), "");
    queue.complete([(0, Outcome::Written { version: 7 })]);
    assert_eq!(sink.text(), "Version(7);message;Nil;");
}

#[test]
fn unsent_messages_of_watches_hold_up_no_other_client() {
    let (queue, _) = fixture::queue(1);
    let memory = queue.outlet.memory.clone();
    let are_charged = || [&memory.output, &memory.watch].map(|share| share.is_above(usize::MAX));
    // A reply that waits for an earlier one is unsent.
    queue.reserve_slot();
    queue.push_reply(fixture::FORMAT, &Reply::OK);
    assert_eq!(are_charged(), [true, false]);
    queue.dedicate_to_watches();
    assert_eq!(are_charged(), [false, true]);
    drop(queue);
    assert_eq!(are_charged(), [false, false]);
}

#[test]
fn every_byte_that_the_client_reads_ends_its_stall() {
    const LONG: Duration = Duration::from_secs(1);
    let (queue, sink) = queue(1);
    sink.accept_only(0);
    queue.push_reply(FORMAT, &Reply::Nil);
    queue.with_state(|state| state.blocked = state.blocked.and_then(|since| since.checked_sub(LONG)));
    queue.resume();
    assert!(queue.stalled_for() >= Some(LONG));
    let before = Instant::now();
    sink.accept_only(1);
    queue.resume();
    assert!(queue.stalled_for().expect("bytes are unsent") <= before.elapsed());
    sink.accept_only(usize::MAX);
    queue.resume();
    assert_eq!((queue.stalled_for(), &*sink.text()), (None, "Nil;"));
}

#[test]
fn the_flusher_finds_no_bytes_of_a_watcher_in_the_output_share() {
    let (queue, sink) = queue(1);
    sink.accept_only(0);
    queue.push_reply(FORMAT, &Reply::Nil);
    assert_eq!(Arc::clone(&queue).unsent(), "Nil;".len());
    queue.dedicate_to_watches();
    assert_eq!(queue.unsent(), 0);
}
