//! When a watcher counts as blocked, and so may be evicted.

use super::*;
use crate::service::replies::reply_queue::fixture::{FORMAT, queue};

/// Returns a watcher with a message that was queued at `queued_at`, of which its client has just read one byte.
fn slow_reader(queued_at: u64) -> Signals {
    let (replies, sink) = queue(1);
    replies.dedicate_to_watches();
    sink.accept_only(1);
    replies.push_reply(FORMAT, &Reply::Nil);
    Signals { wake: Wake::new().expect("a descriptor"), replies, queued_at: AtomicU64::new(queued_at) }
}

#[test]
fn a_watcher_that_is_reading_a_large_message_is_blocked_only_since_its_last_progress() {
    let began = machine_time();
    let since = slow_reader(began - READING_MS_MAX + 1_000).blocked_since().expect("bytes are unsent");
    // The clock is read twice, in whole milliseconds.
    let tolerance = machine_time() - began + 1;
    assert!(since.abs_diff(began) <= tolerance, "{since} is not {began}");
}

#[test]
fn a_watcher_that_reads_one_message_for_too_long_is_blocked_despite_its_progress() {
    let watcher = slow_reader(1);
    assert_eq!(watcher.blocked_since(), Some(1 + READING_MS_MAX));
    watcher.evict();
    assert_eq!(watcher.blocked_since(), None, "it is evicted only once");
}
