//! The exact bytes of greetings, what other releases may send, and that nothing after unsupported versions is read.

use super::*;
use crate::runtime::fixture::assert_released_frames;
use crate::storage::recovery::directory::InitialMember;

fn hello() -> Hello {
    let members =
        vec![InitialMember { id: "a:1".into(), uuid: 5 }, InitialMember { id: "b:2".into(), uuid: u128::MAX }];
    Hello {
        versions: (2, 2),
        features: 3,
        cluster: 0x77,
        id: "a:1".into(),
        client_address: "a:9".into(),
        uuid: 5,
        boot: 2,
        nonce: 9,
        attempt: 4,
        term: 6,
        last: EntryId { term: 5, index: 10 },
        link: LinkClass::Founding,
        members: vec!["a:1".into(), "b:2".into()],
        number: NodeId(1),
        address: "a:3".into(),
        proof: Some([7; 16]),
        wish: Some(JoinMode::Join),
        invitation: Some(Box::new(Invitation::founded(BootstrapRecord { cluster: 0x77, members }))),
        release: "0.1.0".into(),
    }
}

/// The head of a greeting's frame.
fn head(greeting: &Greeting) -> Vec<u8> {
    let bytes = greeting.encode().expect("within the limits");
    frame::read_head(&mut &bytes[..]).expect("a good frame").expect("not the end").head
}

fn decode(head: Vec<u8>) -> Result<Greeting> {
    Greeting::decode(&Frame { head, records: Vec::new() })
}

/// A number of `size` bytes.
fn number(value: u8, size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    bytes[0] = value;
    bytes
}

/// The start of a greeting, up to and including the versions.
fn preamble(kind: u8, versions: (u8, u8)) -> Vec<u8> {
    [&[kind], &b"ApexPeer"[..], &[versions.0, 0, versions.1, 0]].concat()
}

#[test]
fn each_greeting_has_its_golden_bytes() {
    let fixed = [
        number(3, 8),
        number(0x77, 16),
        b"\x03\0a:1\x03\0a:9".to_vec(),
        number(5, 16),
        [2, 9, 4, 6, 5, 10].map(|field| number(field, 8)).concat(),
        vec![0],
    ]
    .concat();
    let members = b"\x01\0\x0a\0\x03\0a:1\x03\0b:2".to_vec();
    let release = b"\x0b\0\x05\x000.1.0".to_vec();
    let plain =
        Hello { number: NodeId(0), address: String::new(), proof: None, wish: None, invitation: None, ..hello() };
    let said = [preamble(1, (2, 2)), fixed.clone(), members.clone(), release.clone()].concat();
    assert_eq!(head(&Greeting::Hello(Box::new(plain))), said);

    let invitation = hello().invitation.expect("it has one");
    let item = |tag, bytes: &[u8]| [&[tag, 0, bytes.len() as u8, 0], bytes].concat();
    let more = b"\x03\0\x04\0\x01\0\0\0\x04\0\x03\0a:3".to_vec();
    let rest = [item(2, &invitation.founding.encode()), more, item(7, &[7; 16]), item(8, &[1])].concat();
    let record = invitation.members.membership.encode();
    let stated = [&[0; 16][..], &[record.len() as u8, 0], &record].concat();
    let said = [preamble(2, (2, 2)), fixed, members, rest, item(9, &stated), release].concat();
    assert_eq!(head(&Greeting::Welcome(Box::new(hello()))), said);

    let refusal = |grounds| head(&Greeting::Refusal(Rejection { text: "no".into(), grounds }));
    let plain = [preamble(3, (2, 2)), b"\x02\0no".to_vec()].concat();
    assert_eq!(refusal(None), plain);
    let entry = EntryId { term: 2, index: 9 };
    let removed = [&plain[..], &item(10, &[&[1][..], &number(2, 8), &number(9, 8), &[5; 16]].concat())].concat();
    assert_eq!(refusal(Some(RejectionCause::Removed(entry, [5; 16]))), removed);
    let leader = Some(("a:1".to_owned(), "a:3".to_owned()));
    let led = [&[2][..], &number(5, 16), &number(2, 8), &number(9, 8), b"\x03\0a:1\x03\0a:3"].concat();
    assert_eq!(
        refusal(Some(RejectionCause::NoMember { cluster: 5, entry, leader })),
        [&plain[..], &item(10, &led)].concat()
    );
}

#[test]
fn greetings_round_trip() {
    for greeting in [Greeting::Hello(Box::new(hello())), Greeting::Welcome(Box::new(hello()))] {
        assert_eq!(decode(head(&greeting)).expect("just encoded"), greeting);
    }
    let removed = RejectionCause::Removed(EntryId { term: 2, index: 9 }, [5; 16]);
    let no_member = RejectionCause::NoMember { cluster: 5, entry: EntryId::default(), leader: None };
    for grounds in [None, Some(removed), Some(no_member), Some(RejectionCause::Empty([6; 16]))] {
        let greeting = Greeting::Refusal(Rejection { text: "we differ".into(), grounds });
        assert_eq!(decode(head(&greeting)).expect("just encoded"), greeting);
    }
}

#[test]
fn a_newer_node_that_speaks_our_version_is_understood_and_its_new_fields_are_skipped() {
    let newer = Hello { versions: (2, 3), ..hello() };
    let mut said = head(&Greeting::Hello(Box::new(newer.clone())));
    said.extend_from_slice(b"\x63\0\x03\0new");
    assert_eq!(decode(said).expect("versions 2 to 3 include 2"), Greeting::Hello(Box::new(newer)));
    let no = || Greeting::Refusal("no".to_owned().into());
    let refusal = [head(&no()), b"\x0a\0\x01\0\x09\x63\0\x03\0new".to_vec()].concat();
    assert_eq!(decode(refusal).expect("a refusal can grow, too"), no());
}

#[test]
fn nothing_after_unsupported_versions_is_read() {
    for kind in [1, 2, 3] {
        let greeting = Frame { head: [preamble(kind, (3, 4)), b"anything".to_vec()].concat(), records: Vec::new() };
        assert_eq!(versions_of(&greeting).expect("the opening never changes"), (3, 4));
        let refused = Greeting::decode(&greeting).expect_err("no common version").to_string();
        assert!(refused.contains("3 to 4") && refused.contains("2 to 2"), "{refused}");
    }
}

#[test]
fn both_sides_use_the_lower_of_their_newest_versions() {
    for (theirs, common) in
        [((2, 2), Some(2)), ((1, 9), Some(2)), ((0, 2), Some(2)), ((1, 1), None), ((3, 3), None), ((9, 2), None)]
    {
        assert_eq!(common_version(theirs).ok(), common, "{theirs:?}");
    }
}

#[test]
fn unordered_tags_and_truncated_items_are_refused() {
    let good = head(&Greeting::Hello(Box::new(hello())));
    for tail in [&b"\x0b\0\0\0"[..], b"\x01\0\0\0", b"\x0c\0\x05\0shor", b"\x0c"] {
        assert!(decode([&good, tail].concat()).is_err(), "{tail:?}");
    }
}

#[test]
fn this_release_sends_and_understands_the_feature_bits_of_0_5_0() {
    let mut heads = Vec::new();
    for features in [TAKES_SNAPSHOT_OFFERS, TAKES_CURSORS, ORDERS_POPS, SERVES_PROXIES, CONTINUES_TRANSFERS] {
        let greeting = Greeting::Hello(Box::new(Hello { features, ..hello() }));
        assert_eq!(decode(head(&greeting)).expect("a valid greeting"), greeting);
        heads.push(head(&greeting));
    }
    assert_released_frames("0.5.0/peer_greetings", &heads);
}

#[test]
fn this_release_sends_and_understands_the_greetings_of_0_6_0() {
    let greeting = Greeting::Hello(Box::new(Hello { features: HAS_LEADER, ..hello() }));
    assert_eq!(decode(head(&greeting)).expect("a valid greeting"), greeting);
    let mut heads = vec![head(&greeting)];
    let refusal = Greeting::Refusal("restored".to_owned().into());
    for has_leader in [false, true] {
        let claim = SuccessorClaim { cluster: 7, has_leader, id: "kv1:8001".to_owned() };
        let bytes = refusal.encode_with(Some(&claim)).expect("within the limits");
        let frame = frame::read_head(&mut &bytes[..]).expect("a good frame").expect("not the end");
        assert_eq!(SuccessorClaim::in_frame(&frame), Some(claim));
        assert_eq!(decode(frame.head.clone()).expect("a valid greeting"), refusal);
        heads.push(frame.head);
    }
    assert_released_frames("0.6.0/peer_greetings", &heads);
}
