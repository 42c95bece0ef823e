use super::*;
use crate::raft::EntryId;
use crate::storage::files::record::Operation;

/// A frame is a second, and its entries are words. An upper-case letter writes that key, a lower-case one deletes it.
fn bursts(prefix: &str, frames: &[&str]) -> Vec<Burst> {
    let mut activity = Activity::under(prefix.as_bytes());
    let mut frame = Frame::default();
    frame.is_caught_up = true;
    for entries in frames {
        frame.previous = frame.last;
        frame.unix_ms += 1_000;
        let mut records = Vec::new();
        for entry in entries.split_whitespace() {
            frame.last += 1;
            for key in entry.as_bytes().chunks(1) {
                let op = if key[0].is_ascii_uppercase() {
                    Operation::Set { key, value: b"" }
                } else {
                    Operation::Delete { key }
                };
                records.push(ArchivedRecord { id: EntryId { term: 1, index: frame.last }, op: op.into(), bytes: &[] });
            }
        }
        activity.add(&frame, &records);
    }
    activity.bursts()
}

#[test]
fn a_burst_begins_with_its_first_entry_however_little_of_that_is_counted() {
    let burst = |after_ms, deletes, revision_before| [Burst { after_ms: Some(after_ms), deletes, revision_before }];
    assert_eq!(bursts("", &["Aa a", "Aa a", "Aa a ssssssssssss A"]), burst(2_000, 14, 6));
    assert_eq!(bursts("s", &["A", "A cccccccccccs", "ssssssssssss"]), burst(1_000, 12, 2));
    assert_eq!(bursts("", &["A", "A s", "s s s s s s s s s s ss", "A", "ssssssssssss"]), burst(1_000, 24, 2));
    assert_eq!(bursts("", &["Aaaaaaaaaaaaa"; 5]), []);
}
