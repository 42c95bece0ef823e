use super::*;
use crate::fixture::put;

#[test]
fn keys_are_named_like_those_of_etcd() {
    assert_eq!(key(b"jobs/report", LeaseId::new(0x0694d7).expect("a valid id")), b"jobs/report/694d7");
}

#[test]
fn the_queue_is_ordered_by_creation_and_then_by_key_and_has_no_other_keys() {
    let overwritten = WatchItem { created: 3, ..put("l/f", 9) };
    let items = vec![
        put("l/", 1),
        put("l/1", 8),
        put("l/a/b", 1),
        put("l/c", 5),
        put("l/b", 5),
        put("l/config", 2),
        overwritten,
    ];
    let place = |key: &str, token, slots| place(in_order(b"l/", items.clone()), key.as_bytes(), token, slots);
    assert_eq!(place("l/f", 9, 1), Place::Holder);
    assert_eq!(place("l/f", 3, 1), Place::Gone);
    assert_eq!(place("l/c", 5, 2), Place::Behind(vec![b"l/f".to_vec(), b"l/b".to_vec()]));
    assert_eq!(place("l/c", 5, 3), Place::Holder);
    assert_eq!(place("l/2", 8, 9), Place::Gone);
}
