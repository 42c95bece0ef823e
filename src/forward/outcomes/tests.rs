use super::*;
use crate::raft::EntryId;
use crate::storage::files::origin::{OriginReplies, append_direct, fence_record};
use crate::storage::files::record::{self, Op, Operation};

const TERM: u64 = 4;
const INDEX: u64 = 9;
const WRITTEN: EntryEffect = EntryEffect::Written { existed: 1 };
const REFUSED: EntryEffect = EntryEffect::Refused { operation: 0, current: 3 };
const REPLY_BYTES_MAX: usize = 4;

fn set() -> Vec<u8> {
    let mut record = Vec::new();
    record::encode_operation(&mut record, &Operation::Set { key: b"k", value: b"v" });
    record
}

fn direct(id: RequestId) -> Vec<u8> {
    let mut record = set();
    assert!(append_direct(&mut record, 0, id));
    record
}

fn executed(id: RequestId, reply: &[u8]) -> Vec<u8> {
    let mut origin = OriginReplies::new(id);
    origin.push(id, REPLY_BYTES_MAX, |out| {
        out.extend_from_slice(reply);
        0
    });
    let mut record = set();
    assert!(origin.append_to(&mut record, 0));
    record
}

fn apply(outcomes: &mut Outcomes, term: u64, record: &[u8], effect: EntryEffect) {
    let entry = EntryId { term, index: INDEX };
    let mut origins = Vec::new();
    for op in record::ops(record::view(record).0.payload).flatten() {
        if let Op::Origin { key, value } = op {
            origins.push(AppliedOrigin { entry, effect, number: RequestId::from_key(key).number, value: value.into() });
        }
    }
    outcomes.learn(OriginReport { origins, term });
}

#[test]
fn a_missing_request_is_open_until_a_later_term_is_applied() {
    let mut outcomes = Outcomes::new(1);
    let early = outcomes.open(TERM, 1);
    let late = outcomes.open(TERM, 2);
    apply(&mut outcomes, TERM, &direct(late), WRITTEN);
    assert_eq!(outcomes.take_fates(early), [Fate::Open]);
    assert_eq!(outcomes.fates(late).last(), Some(&Fate::Open));
    apply(&mut outcomes, TERM + 1, &set(), WRITTEN);
    let written = Fate::Applied(WriteResult::Written { version: INDEX, existed: 1 });
    assert_eq!(outcomes.take_fates(late), [written, Fate::NotExecuted]);
}

#[test]
fn a_fence_decides_only_earlier_requests_of_its_term() {
    let mut outcomes = Outcomes::new(1);
    let earlier = outcomes.open(TERM, 1);
    let of_next_term = outcomes.open(TERM + 1, 1);
    let fence = fence_record(outcomes.next_id(), TERM);
    let later = outcomes.open(TERM, 1);
    apply(&mut outcomes, TERM, &fence, WRITTEN);
    assert_eq!(outcomes.take_fates(earlier), [Fate::NotExecuted]);
    assert_eq!(outcomes.take_fates(of_next_term), [Fate::Open]);
    assert_eq!(outcomes.take_fates(later), [Fate::Open]);
}

#[test]
fn a_refused_entry_answers_only_a_direct_write() {
    let mut outcomes = Outcomes::new(1);
    let write = outcomes.open(TERM, 1);
    let command = outcomes.open(TERM, 1);
    apply(&mut outcomes, TERM, &direct(write), REFUSED);
    apply(&mut outcomes, TERM, &executed(command, b"old"), REFUSED);
    assert_eq!(outcomes.take_fates(write), [Fate::Applied(WriteResult::Refused { operation: 0, current: 3 })]);
    assert_eq!(outcomes.fates(command).last(), Some(&Fate::Open));
    apply(&mut outcomes, TERM, &executed(command, b"new"), WRITTEN);
    assert_eq!(outcomes.take_fates(command), [Fate::Replied { index: INDEX, status: 0, bytes: b"new".to_vec() }]);
}

#[test]
fn the_link_may_bring_a_reply_that_the_log_omits() {
    let mut outcomes = Outcomes::new(1);
    let first = outcomes.open(TERM, 2);
    apply(&mut outcomes, TERM, &executed(first, b"too long"), WRITTEN);
    apply(&mut outcomes, TERM + 1, &set(), WRITTEN);
    assert_eq!(outcomes.fates(first).next(), Some(&Fate::ReplyOmitted));
    outcomes.note_answered(first, 1);
    assert_eq!(outcomes.take_fates(first), [Fate::NotExecuted]);
}

#[test]
fn entries_of_answered_or_closed_requests_decide_no_others() {
    let mut outcomes = Outcomes::new(1);
    let first = outcomes.open(TERM, 2);
    let closed = outcomes.open(TERM, 1);
    outcomes.note_answered(first, 1);
    outcomes.close(closed);
    for id in [first, closed] {
        apply(&mut outcomes, TERM, &direct(id), WRITTEN);
        assert_eq!(outcomes.fates(first).last(), Some(&Fate::Open));
    }
}

#[test]
fn a_restarted_node_reuses_no_request_id() {
    let before = Outcomes::with_random_source().open(TERM, 1);
    let after = Outcomes::with_random_source().open(TERM, 1);
    assert_ne!(before, after);
}
