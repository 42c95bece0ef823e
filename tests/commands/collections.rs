//! Reads while a collection changes.

use super::node::MemoryNode;
use apexkv_kit::redis::Reply;
use apexkv_kit::rounds;
use std::assert_matches;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

fn numbers(numbers: Range<usize>) -> String {
    numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(" ")
}

/// A rotation keeps the items consecutive modulo their number, so a read that mixes two states shows.
#[test]
fn a_read_of_a_busy_collection_sees_one_state() {
    let node = MemoryNode::start();
    // One is read on the client's thread unless it changes meanwhile, the other always in the executor.
    for len in [3_000, 9_000] {
        let mut reader = node.redis();
        let mut writer = node.redis();
        let is_done = AtomicBool::new(false);
        assert_eq!(reader.run(&format!("RPUSH q{len} {}", numbers(0..len))), Reply::Number(len as i64));
        let replies: Vec<Reply> = std::thread::scope(|scope| {
            scope.spawn(|| {
                while !is_done.load(SeqCst) {
                    assert_matches!(writer.run(&format!("LMOVE q{len} q{len} LEFT RIGHT")), Reply::Text(_));
                }
            });
            let replies = (0..rounds(5, 100)).map(|_| reader.run(&format!("LRANGE q{len} 0 -1"))).collect();
            is_done.store(true, SeqCst);
            replies
        });
        for reply in replies {
            let Reply::List(items) = reply else { panic!("the reply is {reply:?}") };
            let Some(Reply::Text(first)) = items.first() else { panic!("the list is empty") };
            let first: usize = first.parse().expect("a number");
            assert!(items.into_iter().eq((first..first + len).map(|number| Reply::Text((number % len).to_string()))));
        }
    }
}

/// A member moves between two sets, so their union always has it. The absent keys between them leave time for a move.
#[test]
fn a_read_of_several_collections_sees_one_state() {
    let node = MemoryNode::start();
    let mut reader = node.redis();
    let mut writer = node.redis();
    assert_eq!(writer.run("SADD a member"), Reply::Number(1));
    let union = format!("SUNION a {} b", numbers(0..2_000));
    std::thread::scope(|scope| {
        let mover = scope.spawn(|| {
            for command in ["SMOVE a b member", "SMOVE b a member"].repeat(rounds(100, 1_000)) {
                assert_eq!(writer.run(command), Reply::Number(1));
            }
        });
        while !mover.is_finished() {
            assert_eq!(reader.run(&union), Reply::texts(&["member"]));
        }
    });
}
