//! Replies are sent in request order, whichever thread completes them.

use super::fixture::{Collected, FORMAT, queue, queue_in};
use super::*;
use crate::runtime::slow::KeyPrefix;
use crate::service::replies::chunks::fixture::scripted;
use crate::service::replies::reply::WriteResult;
use crate::service::replies::slots::PendingRequest;

fn write(queue: &ReplyQueue) -> ReplySlot {
    queue.outlet.memory.in_flight.try_enter(1, true).expect("nothing else is in flight");
    let reply =
        |decided| if let WriteResult::Written { version, .. } = decided { Reply::Version(version) } else { Reply::Nil };
    ReplySlot::Write(
        PendingRequest { cost: 1, arrived: Instant::now(), key: KeyPrefix::of(b"key"), command: "set", number: None },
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
    assert!(queue.push_messages([queue.new_message(b"message;".to_vec())]));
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
fn a_client_that_sends_first_does_not_stall_while_the_node_adds_replies() {
    const LONG: Duration = Duration::from_secs(1);
    for case in 0..8 {
        let [sends_first, adds_reply, has_memory] = [1, 2, 4].map(|bit| case & bit != 0);
        let (queue, sink) = queue(1);
        sink.accept_only(0);
        queue.push_reply(FORMAT, &Reply::Nil);
        let slot = queue.reserve_slot();
        let mut other_clients = queue.outlet.memory.output.reservation();
        while !has_memory && !queue.outlet.memory.output.is_above(4) {
            assert!(other_clients.try_grow(1 << 20));
        }
        queue.with_state(|state| {
            state.slots.sends_first = sends_first;
            state.blocked = state.blocked.and_then(|since| since.checked_sub(LONG));
        });
        let before = Instant::now();
        if adds_reply {
            let mut replies = Encoded::default();
            replies.push(FORMAT, &Reply::Nil);
            queue.with_progress(|slots| slots.fill_part(slot, replies));
        }
        assert!(queue.push_messages([queue.new_message(b"message;".to_vec())]));
        let has_restarted = queue.with_state(|state| state.blocked) >= Some(before);
        assert_eq!(has_restarted, sends_first && adds_reply && has_memory, "case {case:03b}");
    }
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

fn paused_subscriber(memory: &ClientMemory) -> (Arc<ReplyQueue>, Arc<Collected>) {
    let (queue, sink) = queue_in(1, memory);
    queue.expect_messages();
    sink.accept_only(0);
    (queue, sink)
}

/// Returns whether all subscribers are still open.
fn publish(subscribers: &[Arc<ReplyQueue>], count: usize, bytes: usize) -> bool {
    for _ in 0..count {
        let message = subscribers[0].new_message(vec![b'm'; bytes]);
        for subscriber in subscribers {
            subscriber.push_messages([Arc::clone(&message)]);
        }
    }
    subscribers.iter().all(|subscriber| !subscriber.with(|slots| slots.is_closed()))
}

#[test]
fn messages_and_replies_keep_their_order_however_slowly_they_are_read() {
    for step in [7, 1_000, 30_000] {
        let memory = ClientMemory::new(1 << 30);
        let (queue, sink) = paused_subscriber(&memory);
        let mut expected = String::new();
        for (number, width) in [1, 200, 300, 20_000, 256, 257, 5].into_iter().cycle().take(40).enumerate() {
            let message = format!("{number:width$}");
            let slot = queue.reserve_slot();
            queue.push_messages([queue.new_message(message.clone().into())]);
            let reply = Encoded { bytes: b"the reply;".to_vec(), ..Encoded::default() };
            if number % 3 == 0 {
                queue.with(|slots| slots.fill(slot, reply));
            } else {
                queue.fill_as_message(slot, reply);
            }
            expected.extend(["the reply;", &message]);
            if number % 4 == 0 {
                queue.push_reply(FORMAT, &Reply::Nil);
                expected.push_str("Nil;");
            }
            sink.accept_only(step);
            queue.resume();
        }
        while !queue.with(|slots| slots.satisfies(Wait::Drained)) {
            sink.accept_only(step);
            queue.resume();
        }
        assert!(sink.text() == expected, "in steps of {step}");
        assert!(!memory.message.is_above(usize::MAX) && !memory.output.is_above(usize::MAX));
    }
}

#[test]
fn unread_messages_take_at_most_twice_their_length_and_hold_up_no_request() {
    for bytes in [32, 256, 257, 10_000] {
        let memory = ClientMemory::new(1 << 20);
        let subscribers = [paused_subscriber(&memory).0];
        assert!(publish(&subscribers, memory.message.limit() / 2 / bytes, bytes));
        assert!(subscribers[0].with(|slots| slots.satisfies(Wait::Capacity { unsent: 1, slots: 1, cost: 1 })));
        assert!(!memory.output.is_above(usize::MAX));
        assert!(!publish(&subscribers, memory.message.limit() / bytes, bytes));
        assert!(!memory.message.is_above(usize::MAX));
    }
}

#[test]
fn subscribers_share_their_messages_and_those_furthest_behind_are_evicted() {
    let memory = ClientMemory::new(4 << 20);
    let tenth = memory.message.limit() / 10;
    let behind = [(); 5].map(|()| paused_subscriber(&memory).0);
    let other = [paused_subscriber(&memory).0];
    assert!(publish(&behind, 7, tenth));
    assert!(publish(&other, 5, tenth));
    assert!(behind.iter().all(|subscriber| subscriber.with(|slots| slots.is_closed())));
}

#[test]
fn a_message_may_be_larger_than_the_share() {
    let memory = ClientMemory::new(1 << 20);
    assert!(publish(&[(); 2].map(|()| paused_subscriber(&memory).0), 1, 1 << 20));
}

#[test]
fn only_a_subscriber_without_a_large_reply_may_pause() {
    assert!(!queue(1).0.is_plain_subscriber());
    let (queue, _) = paused_subscriber(&ClientMemory::new(1 << 30));
    queue.push_reply(FORMAT, &Reply::OK);
    queue.push_messages([queue.new_message(vec![0; 1 << 20])]);
    assert!(queue.is_plain_subscriber());
    queue.push_reply(FORMAT, &Reply::bytes(vec![0; PAUSED_REPLY_BYTES]));
    queue.push_messages([queue.new_message(vec![0])]);
    assert!(!queue.is_plain_subscriber());
}

fn push_large(queue: &Arc<ReplyQueue>, chunks: &[&'static str]) {
    let encoded = Encoded { large: vec![(0, scripted(chunks))], ..Encoded::default() };
    queue.push([ReplySlot::Ready(Box::new(encoded))], |_| ());
}

#[test]
fn large_replies_keep_their_places_however_the_client_reads() {
    let expected = "Nil;first;second;message;Nil;third;";
    for step in 1..=expected.len() {
        let (queue, sink) = queue(1);
        sink.accept_only(0);
        queue.push_reply(FORMAT, &Reply::Nil);
        push_large(&queue, &["fir", "st;"]);
        push_large(&queue, &["second;"]);
        assert!(queue.push_messages([queue.new_message(b"message;".to_vec())]));
        queue.push_reply(FORMAT, &Reply::Nil);
        push_large(&queue, &["t", "hird", ";"]);
        for _ in 0..expected.len().div_ceil(step) {
            assert!(!queue.with(|slots| slots.satisfies(Wait::Drained)));
            sink.accept_only(step);
            queue.resume();
        }
        assert_eq!(sink.text(), expected);
        assert!(queue.with(|slots| slots.satisfies(Wait::Drained) && slots.unsent() == 0));
    }
}

#[test]
fn a_large_reply_that_fails_closes_the_client() {
    let (queue, sink) = queue(1);
    push_large(&queue, &["begun", "", "rest"]);
    queue.push_reply(FORMAT, &Reply::Nil);
    assert_eq!(sink.text(), "begun");
    assert!(queue.with(|slots| slots.is_closed()));
}

#[test]
fn messages_behind_a_large_reply_are_bounded_by_the_output_share() {
    let memory = ClientMemory::new(16 << 20);
    let subscribers = [paused_subscriber(&memory).0];
    push_large(&subscribers[0], &["large"]);
    assert!(!subscribers[0].is_plain_subscriber());
    assert!(publish(&subscribers, 5, memory.output.limit() / 10));
    assert!(!publish(&subscribers, 7, memory.output.limit() / 10));
}

#[test]
fn a_stalled_client_stays_until_its_pause_ends_or_it_holds_something_scarce() {
    let is_evicted = |pause_seconds, prepare: fn(&Arc<ReplyQueue>, &ClientMemory)| {
        let memory = ClientMemory::new(8 << 20);
        let (queue, sink) = queue_in(1, &memory);
        sink.accept_only(0);
        queue.push_reply(FORMAT, &Reply::Nil);
        prepare(&queue, &memory);
        Arc::clone(&queue)
            .flush(StallLimits { pause_time: Duration::from_secs(pause_seconds), ..StallLimits::default() });
        queue.with(|slots| slots.is_closed())
    };
    assert!(!is_evicted(600, |_, _| {}));
    assert!(is_evicted(0, |_, _| {}));
    assert!(is_evicted(600, |_, memory| memory.output.replace(0, 2 << 20)));
    assert!(!is_evicted(600, |_, memory| memory.in_flight.extend(1 << 20)), "it has nothing in flight");
    assert!(is_evicted(600, |queue, memory| {
        queue.push([write(queue)], |_| ());
        memory.in_flight.extend(1 << 20);
    }));
}
