use super::*;
use crate::raft::EntryId;
use crate::storage::recovery::directory::{BootstrapRecord, InitialMember};

fn watermarks() -> BTreeMap<NodeId, Watermark> {
    let mark = |uuid| Watermark { uuid, boot: 2, nonce: 3, term_seen: 4, acknowledged: EntryId { term: 4, index: 9 } };
    BTreeMap::from([(NodeId(1), mark(10)), (NodeId(3), Watermark { acknowledged: EntryId::default(), ..mark(30) })])
}

#[test]
fn watermarks_round_trip() {
    assert_eq!(decode(&encode(&watermarks())).expect("just encoded"), watermarks());
    assert_eq!(decode(&[]).expect("no peer ever connected"), BTreeMap::new());
}

#[test]
fn a_forgotten_peer_keeps_its_uuid_and_its_acknowledgement() {
    let member = |id: &str, uuid| InitialMember { id: id.to_owned(), uuid };
    let bootstrap =
        BootstrapRecord { cluster: 1, members: vec![member("a:1", 10), member("b:1", 20), member("c:1", 30)] };
    let known_members = KnownMembers::founded(&bootstrap);
    let payload = encode(&watermarks());
    let (forgotten, before) = forget(&payload, &known_members, NodeId(2), "a:1").expect("a peer");
    let mut expected = remembered(&payload, &known_members, NodeId(2)).expect("valid");
    assert_eq!(before, expected[&NodeId(1)]);
    expected.insert(NodeId(1), Watermark { uuid: 10, acknowledged: before.acknowledged, ..Watermark::default() });
    assert_eq!(decode(&forgotten).expect("just encoded"), expected);
    for unknown in ["b:1", "x:1"] {
        let error = forget(&payload, &known_members, NodeId(2), unknown).expect_err("no peer").to_string();
        assert!(error.ends_with("name one of a:1, c:1"), "{error}");
    }
}

#[test]
fn malformed_watermarks_are_refused() {
    let good = encode(&watermarks());
    for end in 1..good.len() {
        assert!(decode(&good[..end]).is_err(), "cut at {end}");
    }
    assert!(decode(&[&good[..], &[0]].concat()).is_err(), "a byte too many");
    assert!(decode(&[&[2], &good[1..]].concat()).is_err(), "a newer version");
}

#[test]
fn the_watermarks_of_the_largest_cluster_fit_the_file() {
    let all: BTreeMap<NodeId, Watermark> = (0..crate::storage::files::membership::MEMBERS_MAX as u32)
        .map(|node| (NodeId(node), watermarks()[&NodeId(1)]))
        .collect();
    assert!(encode(&all).len() <= 16 << 10, "{} bytes", encode(&all).len());
}
