use super::*;
use crate::fixture::{deletion, put};

fn payload(kind: u8, cluster: u128, revision: u64, flags: &[u8], items: &[WatchItem]) -> Vec<u8> {
    let mut bytes =
        [&[kind][..], &cluster.to_le_bytes(), &revision.to_le_bytes(), flags, &(items.len() as u32).to_le_bytes()]
            .concat();
    for item in items {
        let value = item.value.as_deref().unwrap_or_default();
        bytes.push(u8::from(item.value.is_none()));
        bytes.extend([item.key.len(), value.len()].iter().flat_map(|length| (*length as u32).to_le_bytes()));
        bytes.extend([&item.version.to_le_bytes()[..], &item.created.to_le_bytes(), &item.key, value].concat());
    }
    bytes
}

fn events(revision: u64, items: &[WatchItem]) -> Vec<u8> {
    payload(WATCH_EVENTS, 1, revision, &[], items)
}

fn page(cluster: u128, revision: u64, flags: u8, items: &[WatchItem]) -> Vec<u8> {
    payload(WATCH_STATE, cluster, revision, &[flags], items)
}

/// The flags, the cluster id and the revision with which the watch would resume.
fn resumption(position: &mut Position) -> (u8, u128, u64) {
    let mut frame = Vec::new();
    position.request(&mut frame, 1);
    header(&mut &frame[frame.len() - 25..]).expect("the value has the layout of a response's header")
}

#[test]
fn a_state_counts_only_from_its_last_page() {
    let mut position = Position::new(b"", WATCH_WITH_STATE, 3);
    assert!(position.advance(&events(4, &[])).is_err(), "the state comes first");
    assert_eq!(position.advance(&page(1, 5, STATE_FIRST, &[put("a", 1)])), Ok(None));
    assert_eq!(resumption(&mut position), (WATCH_WITH_STATE, 0, 3));
    assert!(position.advance(&page(1, 5, STATE_LAST, &[])).is_err(), "the first page was another node's");

    assert_eq!(position.advance(&page(1, 6, STATE_FIRST, &[put("b", 1)])), Ok(None));
    assert_eq!(position.advance(&page(1, 8, STATE_FIRST, &[put("c", 7)])), Ok(None));
    let state = WatchMessage::State { items: vec![put("c", 7), put("d", 2)], after: 3 };
    assert_eq!(position.advance(&page(1, 8, STATE_LAST, &[put("d", 2)])), Ok(Some(state)));
    assert_eq!(resumption(&mut position), (0, 1, 8));
}

#[test]
fn only_another_cluster_can_take_a_watch_back() {
    let mut position = Position::new(b"", 0, 5);
    assert_eq!(
        position.advance(&events(9, &[deletion("a", 6)])),
        Ok(Some(WatchMessage::Events(vec![deletion("a", 6)])))
    );
    let whole = STATE_FIRST | STATE_LAST;
    let unordered = events(12, &[put("a", 11), put("b", 10)]);
    for wrong in [
        events(10, &[put("a", 9)]),
        events(10, &[put("a", 11)]),
        unordered,
        page(1, 8, whole, &[]),
        payload(1, 2, 10, &[], &[]),
    ] {
        assert!(position.advance(&wrong).is_err());
        assert_eq!(resumption(&mut position), (0, 1, 9));
    }
    assert_eq!(
        position.advance(&page(2, 4, whole, &[])),
        Ok(Some(WatchMessage::State { items: Vec::new(), after: 0 }))
    );
    assert_eq!(resumption(&mut position), (0, 2, 4));
}

#[test]
fn a_response_that_is_cut_or_too_long_is_rejected() {
    let whole = events(9, &[put("a", 6), deletion("b", 7)]);
    let huge_count = [&events(9, &[])[..25], &[0xff; 4]].concat();
    for wrong in
        (0..whole.len()).map(|length| whole[..length].to_vec()).chain([[&whole[..], &[0]].concat(), huge_count])
    {
        assert!(Position::new(b"", 0, 5).advance(&wrong).is_err(), "{wrong:?}");
    }
}
