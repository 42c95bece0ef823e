//! Strings in pieces: what a change writes, and that every reader sees the whole value of its version.

use super::node::MemoryNode;
use crate::replica::space::SpaceRules;
use crate::runtime::fixture::{rounds, seed};
use crate::service::limits::Limits;
use crate::service::replies::streamed::{Gap, Streamed};
use crate::service::session::SharedState;
use crate::storage::index::pinned::PinnedIndex;
use crate::storage::index::state::Located;
use crate::storage::index::store::Store;
use apexkv_kit::redis::Reply;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

type Model = BTreeMap<&'static str, String>;

/// Returns the bytes that each command adds to the log, on a string of 1 MB that was just set.
fn logged_bytes<const N: usize>(level: u32, commands: [&str; N]) -> [usize; N] {
    let logged = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&logged);
    let node = MemoryNode::observed(level, SharedState::default(), move |records| counter.store(records.len(), SeqCst));
    let mut redis = node.redis();
    redis.run(&format!("SET k {} EX 999", "v".repeat(1_000_000)));
    commands.map(|command| {
        assert!(!matches!(redis.run(command), Reply::Error(_)), "{command}");
        logged.swap(0, SeqCst)
    })
}

#[test]
fn only_the_first_change_of_each_kind_rewrites_a_large_string() {
    let [first, moves @ ..] = logged_bytes(4, ["EXPIRE k 9", "GETEX k EX 99", "PERSIST k", "RENAME k l", "MOVE l 1"]);
    assert!(first > 1_000_000 && moves.iter().all(|bytes| (1..200).contains(bytes)), "{first} {moves:?}");
    let bitfield = "BITFIELD k SET u8 0 1 INCRBY u8 7000000 1";
    let [_, _, changes @ ..] = logged_bytes(
        4,
        [
            "EXPIRE k 9",
            "APPEND k a",
            "APPEND k b",
            "SETBIT k 80000 1",
            "SETRANGE k 4095 ab",
            bitfield,
            "SETBIT new 8000000 1",
        ],
    );
    assert!(changes.iter().all(|bytes| (1..8_500).contains(bytes)), "{changes:?}");
    assert!(logged_bytes(3, ["APPEND k a", "APPEND k b", "EXPIRE k 9"]).iter().all(|bytes| *bytes > 1_000_000));
}

/// Changes the model, and returns the command that does the same, with its reply.
fn random_command(random: &mut ChaCha8Rng, model: &mut Model) -> (String, Reply) {
    let [key, other] = if random.random() { ["a", "b"] } else { ["b", "a"] };
    let text: String = (0..random.random_range(1..60)).map(|_| random.random_range('a'..='z')).collect();
    let old = model.get(key).cloned();
    let old_reply = old.as_deref().map_or(Reply::Nil, Reply::text);
    match (random.random_range(0..16), old) {
        (0, _) => {
            model.insert(key, text.clone());
            (format!("SET {key} {text} GET"), old_reply)
        }
        (1, _) => {
            model.remove(key);
            (format!("GETDEL {key}"), old_reply)
        }
        (2, Some(old)) => {
            model.remove(key);
            model.insert(other, old);
            (format!("RENAME {key} {other}"), Reply::ok())
        }
        (3, Some(old)) => {
            model.insert(other, old);
            (format!("COPY {key} {other} REPLACE"), Reply::Number(1))
        }
        (4..=5, _) => (format!("GETEX {key} EX 9000"), old_reply),
        (6..=7, Some(old)) => {
            let start = random.random_range(0..old.len());
            (format!("GETRANGE {key} {start} {}", start + 19), Reply::text(&old[start..old.len().min(start + 20)]))
        }
        _ => {
            let value = model.entry(key).or_default();
            let offset = random.random_range(0..value.len() + 40);
            let end = offset + text.len();
            value.push_str(&"\0".repeat(end.saturating_sub(value.len())));
            value.replace_range(offset..end, &text);
            (format!("SETRANGE {key} {offset} {text}"), Reply::Number(value.len() as i64))
        }
    }
}

/// Returns a value, having checked that a streamed reply has the same bytes.
fn read(store: &Store, key: &[u8], located: &Located) -> String {
    let mut value = Vec::new();
    store.read(key, located, &mut value).expect("it is intact");
    let start = located.value_bytes / 3;
    let checked = store.check_part(key, located, start..located.value_bytes).expect("it is intact");
    let mut streamed = Streamed::new(Vec::new(), vec![Gap::plain(0, checked)]);
    let mut sent = Vec::new();
    for limit in (13..).step_by(13) {
        if !streamed.next_chunk(&mut sent, limit).expect("its CRC matches") {
            break;
        }
    }
    assert_eq!(sent, value[start as usize..]);
    String::from_utf8(value).expect("it is ASCII")
}

#[test]
fn replies_events_exports_and_late_readers_see_the_value_of_their_version() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let node = MemoryNode::with(Limits { piece_bytes: 8, ..Limits::default() });
    let store = &node.store;
    let mut redis = node.redis();
    let mut model = Model::new();
    let mut states = BTreeMap::from([(0, Model::new())]);
    let mut readers = Vec::new();
    let mut exports = Vec::new();
    for round in 0..rounds(1_000, 5_000) {
        node.shared().space.set_rules(SpaceRules { forbids_new_pieces: round % 7 == 0, ..SpaceRules::default() });
        let count = random.random_range(1..5);
        let (commands, replies): (Vec<_>, Vec<_>) = (0..count).map(|_| random_command(&mut random, &mut model)).unzip();
        assert_eq!(redis.transact(&commands), Reply::List(replies), "{commands:?}");
        states.insert(store.applied(), model.clone());
        readers.extend(store.lookup(b"a").map(|located| (located, model["a"].clone())));
        if round % 20 == 0 {
            exports.push(PinnedIndex::new(store, b"", u64::MAX));
        }
    }
    let events = store.history().read(1, store.applied(), |change| {
        let key = str::from_utf8(change.key()).expect("no event names a piece");
        for (located, revision) in [(change.before(), change.revision() - 1), (change.after(), change.revision())] {
            assert_eq!(located.map(|located| read(store, change.key(), &located)).as_ref(), states[&revision].get(key));
        }
        ControlFlow::Continue(())
    });
    assert_eq!(events, Ok(()));
    store.history().compact(store.applied());
    while store.history().trim() {}
    assert!(readers.iter().filter(|(located, _)| located.is_pieced()).count() > 100);
    for (located, value) in readers {
        assert_eq!(read(store, b"a", &located), value);
    }
    for export in exports {
        let Some(head) = export.lookup(b"a").expect("it has no limit").filter(Located::is_pieced) else { continue };
        let mut value = Vec::new();
        let pieces = export.pieces(&head).expect("it has no limit");
        store.read_pieces(&pieces, head.value_bytes as usize, &mut value).expect("they are intact");
        assert_eq!(value, states[&export.index]["a"].as_bytes());
    }
}

#[test]
fn a_reader_outlasts_the_replacement_of_very_many_pieces() {
    let node = MemoryNode::with(Limits { piece_bytes: 1, ..Limits::default() });
    let mut redis = node.redis();
    let text = "abcdefg".repeat(5_000);
    redis.run(&format!("SETRANGE k 1 {text}"));
    let located = node.store.lookup(b"k").expect("it was written");
    redis.run(&format!("SETRANGE k 2000 {text}"));
    assert!(!located.keeps_replaced_pieces(100, node.store.history().oldest()));
    redis.run("SET other v");
    node.store.history().compact(node.store.applied());
    while node.store.history().trim() {}
    assert!(located.keeps_replaced_pieces(100, node.store.history().oldest()));
    assert!(read(&node.store, b"k", &located)[1..] == text);
}

#[test]
fn a_transaction_reads_the_bits_of_a_long_piece_before_and_after_its_change() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    let is_pieced = || node.store.lookup(b"k").expect("it exists").is_pieced();
    redis.run(&format!("SET k {}", "a".repeat(64 << 10)));
    redis.run("EXPIRE k 999");
    assert!(!is_pieced());
    redis.run("EXPIRE k 999");
    assert!(is_pieced());
    let replies = redis.transact(&["GETBIT k 7", "EXPIRE k 99", "GETBIT k 6", "SETBIT k 7 0", "GETBIT k 7"]);
    assert_eq!(replies, Reply::List([1, 1, 0, 1, 0].map(Reply::Number).into()));
}

#[test]
fn a_sparse_string_stays_sparse_while_the_index_is_spared() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    redis.run("SETBIT early 8000000 1");
    node.shared().space.set_rules(SpaceRules { forbids_new_pieces: true, ..SpaceRules::default() });
    redis.pipeline(&["SETBIT early 0 1", "SETBIT late 8000000 1"]);
    let is_pieced = |key: &str| node.store.lookup(key.as_bytes()).expect("it exists").is_pieced();
    assert_eq!(["early", "late"].map(is_pieced), [true, false]);
}
