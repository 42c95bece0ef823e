use super::*;
use crate::fixture::{deletion, put};

fn summary(changes: &Changes) -> Vec<String> {
    let line = |event: &Event| {
        format!("{}{}@{}", if event.value.is_some() { '+' } else { '-' }, event.key.escape_ascii(), event.version)
    };
    changes.events.iter().map(line).collect()
}

#[test]
fn a_second_state_is_reported_as_its_differences() {
    let mut mirror = Mirror::new(true);
    let first = mirror
        .apply(WatchMessage::State { items: vec![put("a", 4), put("b", 2), put("c", 3)], after: 5 }, 5)
        .expect("a state");
    assert_eq!((summary(&first).join(" "), first.resynchronized), ("+b@2 +c@3 +a@4".to_owned(), false));
    assert_eq!(mirror.apply(WatchMessage::Events(Vec::new()), 6), None);
    mirror.apply(WatchMessage::Events(vec![deletion("c", 7), put("d", 7)]), 7).expect("events");

    let second = mirror
        .apply(WatchMessage::State { items: vec![put("a", 11), put("b", 2), put("e", 9)], after: 7 }, 12)
        .expect("a state");
    assert_eq!((summary(&second).join(" "), second.resynchronized), ("+e@9 +a@11 -d@12".to_owned(), true));
    assert_eq!(second.state.map(|state| (state.revision, state.pairs.len())), Some((12, 3)));
}

#[test]
fn a_resynchronization_is_reported_even_without_differences() {
    let changes =
        Mirror::new(false).apply(WatchMessage::State { items: vec![put("a", 4)], after: 5 }, 9).expect("a state");
    assert_eq!((changes.events, changes.resynchronized, changes.revision), (Vec::new(), true, 9));
}
