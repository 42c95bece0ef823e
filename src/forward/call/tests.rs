use super::*;
use crate::service::budgets::memory::Share;
use apexkv_client::protocol::Status;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

const SUMMARY: ReplySummary = ReplySummary { status: Status::Ok, index: 7 };

fn wire(body: &[u8]) -> Vec<u8> {
    let mut envelope = [0; ReplyEnvelope::BYTES];
    ReplyEnvelope { summary: SUMMARY, length: body.len() }.write(&mut envelope);
    [&envelope, body].concat()
}

/// Returns a reply, and the counter of its wake-ups.
fn reply(share: &Share) -> (CallReply, Arc<AtomicUsize>) {
    let wakes = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&wakes);
    let wake: Waker = Arc::new(move || {
        counter.fetch_add(1, SeqCst);
    });
    (CallReply::new(1, 8 * CREDIT_BYTES, share.reservation(), &wake), wakes)
}

#[test]
fn a_reply_is_handed_over_whole_however_it_is_cut() {
    for body in [&b""[..], b"some bytes of a reply"] {
        let wire = wire(body);
        for size in 1..=wire.len() {
            let (reply, wakes) = reply(&Share::new(1 << 20, Arc::default()));
            let complete: Vec<bool> = wire.chunks(size).map(|chunk| reply.receive(chunk).expect("valid").0).collect();
            assert_eq!(complete.iter().position(|is_complete| *is_complete), Some(complete.len() - 1));
            let Some(CallEnd::Replied(summary, bytes, memory)) = reply.poll().0 else {
                panic!("no reply with chunks of {size}")
            };
            assert_eq!((summary, &bytes[..], memory.bytes(), wakes.load(SeqCst)), (SUMMARY, body, body.len(), 1));
        }
    }
}

#[test]
fn a_large_reply_gets_credit_only_once_all_of_it_is_reserved() {
    let share = Share::new(1 << 20, Arc::default());
    let wire = wire(&vec![1; 8 * CREDIT_BYTES]);
    let (reply, _) = reply(&share);
    let mut others = share.reservation();
    others.resize(2 << 20);
    assert!(matches!(reply.receive(&wire[..CREDIT_BYTES]), Ok((false, 0))));
    assert!(matches!(reply.poll(), (None, 0)));
    drop(others);
    assert!(matches!(reply.poll(), (None, CREDIT_BYTES)));
    assert!(share.is_exhausted());
    assert!(matches!(reply.receive(&wire[CREDIT_BYTES..2 * CREDIT_BYTES]), Ok((false, CREDIT_BYTES))));
}

#[test]
fn a_reply_that_breaks_off_is_lost_and_an_overlong_one_is_malformed() {
    let share = Share::new(1 << 20, Arc::default());
    let wire = wire(b"body");
    let (broken, _) = reply(&share);
    broken.receive(&wire[..wire.len() - 1]).expect("valid");
    broken.end(BatchEnd::Broken);
    assert!(matches!(broken.poll().0, Some(CallEnd::Unanswered(BatchEnd::Broken))));
    assert!(reply(&share).0.receive(&[&wire[..], b"more"].concat()).is_err());
}

#[test]
fn a_long_reply_gets_credit_only_for_what_is_passed_on() {
    let share = Share::new(1 << 20, Arc::default());
    let wire = wire(&vec![1; 9 * CREDIT_BYTES]);
    let (reply, wakes) = reply(&share);
    assert!(matches!(reply.receive(&wire[..CREDIT_BYTES]), Ok((false, 0))));
    assert!(matches!(reply.poll(), (Some(CallEnd::Streaming(SUMMARY)), 0)));
    assert_eq!(wakes.load(SeqCst), 1);
    assert!(reply.take_chunk() == (NextChunk::Ready(wire[ReplyEnvelope::BYTES..CREDIT_BYTES].to_vec()), CREDIT_BYTES));
    assert_eq!(reply.take_chunk(), (NextChunk::Pending, 0));
    assert_eq!(reply.state.lock().remaining(), wire.len() - CREDIT_BYTES);
    reply.end(BatchEnd::Broken);
    assert_eq!(reply.take_chunk(), (NextChunk::Failed, 0));
}
