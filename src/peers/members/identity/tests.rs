//! Every way for a peer to forget its votes or acknowledgements is detected, and no honest peer is refused.

use super::*;
use crate::peers::wire::handshake::LinkClass;
use crate::peers::wire::handshake::bare_hello;
use crate::storage::recovery::directory::Identity;
use std::assert_matches;

fn entry(term: u64, index: u64) -> EntryId {
    EntryId { term, index }
}

/// The peer `b:1` in boot 3, with durable term 5 and last entry 5:20.
fn hello() -> Hello {
    let identity = Identity { uuid: 12, boot: 3, nonce: 99 };
    let bare = bare_hello("b:1", "b:1001", identity, Vec::new(), LinkClass::Control);
    Hello { cluster: 7, term: 5, last: entry(5, 20), ..bare }
}

/// The watermark that `a:1` has for that peer.
fn mark() -> Watermark {
    Watermark { uuid: 12, boot: 3, nonce: 99, term_seen: 5, acknowledged: entry(5, 20) }
}

fn verdict(mark: Watermark, hello: &Hello) -> IdentityVerdict {
    judge(ThisNode { id: "a:1", cluster: 7 }, Some(&mark), hello)
}

#[test]
fn the_same_process_is_accepted_again() {
    assert_eq!(verdict(mark(), &hello()), Ok(()));
}

#[test]
fn a_restarted_or_new_peer_is_accepted() {
    assert_eq!(verdict(mark(), &Hello { boot: 4, nonce: 5, ..hello() }), Ok(()));
    assert_eq!(verdict(Watermark::new(12), &hello()), Ok(()), "first contact");
}

#[test]
fn another_uuid_is_a_lost_disk() {
    let wiped = Hello { uuid: 50, ..hello() };
    assert_matches!(verdict(mark(), &wiped), Err(IdentityError::LostDisk { now: 50, joined: 12, .. }));
    let wiped_and_empty = Hello { cluster: 0, ..wiped };
    assert!(
        matches!(verdict(mark(), &wiped_and_empty), Err(IdentityError::LostDisk { .. })),
        "not confused with a missing bootstrap record"
    );
}

#[test]
fn a_lower_boot_or_another_process_of_the_same_boot_is_an_old_copy() {
    for hello in [Hello { boot: 2, ..hello() }, Hello { nonce: 98, ..hello() }] {
        assert!(matches!(verdict(mark(), &hello), Err(IdentityError::OldCopy { .. })), "{hello:?}");
    }
}

#[test]
fn a_durable_term_below_one_seen_is_a_rollback() {
    let back = Hello { boot: 9, term: 4, last: entry(4, 90), ..hello() };
    assert_matches!(verdict(mark(), &back), Err(IdentityError::RolledBack { .. }));
}

#[test]
fn a_log_shorter_than_what_was_acknowledged_in_its_term_is_a_rollback() {
    for last in [entry(5, 19), entry(4, 30), entry(0, 0)] {
        let back = Hello { boot: 9, last, ..hello() };
        assert!(matches!(verdict(mark(), &back), Err(IdentityError::RolledBack { .. })), "last {last}");
    }
    let longer = Hello { boot: 9, last: entry(5, 21), ..hello() };
    assert_eq!(verdict(mark(), &longer), Ok(()));
}

#[test]
fn a_follower_that_a_later_leader_truncated_is_no_rollback() {
    // It acknowledged 5:20 to us. Then we were partitioned away, and the leader of term 6 replaced its suffix.
    let truncated = Hello { term: 6, last: entry(4, 12), ..hello() };
    assert_eq!(verdict(mark(), &truncated), Ok(()));
}

#[test]
fn an_old_entry_acknowledged_in_a_new_term_is_no_rollback() {
    // In term 6 it acknowledged the entry 5:20; its last entry is still that one.
    let mark = Watermark { term_seen: 6, ..mark() };
    assert_eq!(verdict(mark, &Hello { term: 6, ..hello() }), Ok(()));
}

#[test]
fn a_peer_that_has_not_stored_its_record_waits() {
    let waiting = Hello { cluster: 0, term: 0, last: entry(0, 0), ..hello() };
    assert_matches!(verdict(Watermark::new(12), &waiting), Err(IdentityError::Unfounded { .. }));
}

#[test]
fn a_refusal_of_a_foreign_node_names_both_values() {
    let ours = ThisNode { id: "a:1", cluster: 7 };
    let refusal = |mark: Option<&Watermark>, hello: Hello| match judge(ours, mark, &hello) {
        Err(refusal) => refusal.to_string(),
        accepted => panic!("{accepted:?} for {hello:?}"),
    };
    let names_both = |text: String, one: &str, two: &str| assert!(text.contains(one) && text.contains(two), "{text}");
    names_both(refusal(Some(&mark()), Hello { cluster: 0xbeef, ..hello() }), "beef", "0007");
    names_both(refusal(None, Hello { id: "x:1".into(), ..hello() }), "x:1", "not a member");
    names_both(refusal(None, Hello { id: "a:1".into(), uuid: 5, ..hello() }), "a:1", "own id");
    let joined = Watermark { uuid: 0x1234_5678_9abc << 80, ..mark() };
    let text = refusal(Some(&joined), Hello { uuid: 0xfeed_beef << 96, ..hello() });
    names_both(text.clone(), "uuid feedbeef…", "with 12345678…");
    assert!(!text.contains("9abc"), "a refusal reveals a member's uuid: {text}");
}
