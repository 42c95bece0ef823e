use super::*;

const CLUSTER: u128 = 7;

fn frame(previous: u64, last: u64) -> Frame {
    let [previous_hash, hash] = [previous, last].map(|index| 100 + index as u32);
    Frame { previous, last, term: 2, level: 3, leader_ms: 40, unix_ms: 50, is_caught_up: true, previous_hash, hash }
}

fn file_of(frames: &[Frame]) -> Vec<u8> {
    let frames = frames.iter().flat_map(|frame| [&frame.header(b"records")[..], b"records"].concat());
    file_header(CLUSTER).into_iter().chain(frames).collect()
}

fn read(bytes: &[u8]) -> (Vec<Frame>, Option<Damage>) {
    let mut reader = ChangeReader::new(bytes, CLUSTER);
    let mut frames = Vec::new();
    loop {
        match reader.next_frame() {
            Ok(Some((frame, records))) => {
                assert_eq!(records, b"records");
                frames.push(frame);
            }
            end => return (frames, end.err()),
        }
    }
}

#[test]
fn each_flipped_byte_is_noticed_and_only_the_last_frame_may_be_torn() {
    let frames = [frame(1, 4), frame(4, 9)];
    let file = file_of(&frames);
    let second = file_of(&frames[..1]).len();
    assert_eq!(read(&file), (frames.to_vec(), None));
    for at in 0..file.len() {
        let mut changed = file.clone();
        changed[at] ^= 1;
        let (intact, damage) = read(&changed);
        assert_eq!(intact, frames[..usize::from(at >= second)]);
        assert_eq!(damage.map(|damage| damage.may_be_torn), Some(at >= second), "byte {at}");
        let (intact, damage) = read(&file[..at]);
        assert_eq!(intact, frames[..usize::from(at >= second)]);
        assert!(damage.is_none_or(|damage| damage.may_be_torn));
    }
}

#[test]
fn a_skipped_frame_and_another_cluster_are_no_torn_writes() {
    for file in [file_of(&[frame(1, 4), frame(5, 9)]), file_header(CLUSTER + 1)] {
        assert!(read(&file).1.is_some_and(|damage| !damage.may_be_torn));
    }
}

#[test]
fn a_revision_is_restorable_if_changes_lead_to_it_from_a_base() {
    let changes = vec![3..=12, 13..=20, 22..=30, 31..=40, 52..=60];
    let series = Series { path: "any".into(), id: None, bases: vec![10, 15, 35, 41, 70], changes };
    assert_eq!(series.restorable(None), [10..=20, 35..=41, 70..=70]);
    assert_eq!(series.restorable([18..=21, 71..=80]), [10..=41, 70..=80]);
}

#[test]
fn a_frame_of_another_history_does_not_continue_unless_a_hash_is_unknown() {
    for (hash, previous_hash, continues) in [(7, 7, true), (7, 8, false), (0, 8, true), (7, 0, true)] {
        let file = file_of(&[Frame { hash, ..frame(1, 4) }, Frame { previous_hash, ..frame(4, 9) }]);
        assert_eq!(read(&file).1.is_none(), continues, "{hash} and {previous_hash}");
    }
}
