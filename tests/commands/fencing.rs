//! KEYVERSION. The other commands for locks are compared with Redis in `tests/client_port/locks.txt`.

use super::node::MemoryNode;
use apexkv_kit::redis::Reply;

#[test]
fn each_holder_gets_a_greater_token_and_none_gets_that_of_another() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    let first = redis.pipeline(&["SET lock a NX", "KEYVERSION lock IFEQ a", "DELIFEQ lock a", "KEYVERSION lock"]);
    let second = redis.pipeline(&["SET lock b NX", "KEYVERSION lock IFEQ b", "KEYVERSION lock IFEQ a"]);
    assert!(matches!((&first[1], &second[1]), (Reply::Number(a), Reply::Number(b)) if a < b), "{first:?} {second:?}");
    assert_eq!([&first[3], &second[2]], [&Reply::Nil; 2]);
}

#[test]
fn a_script_gets_the_version_of_an_earlier_command_but_not_of_its_own_write() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    let reads = "EVAL return(redis.call('KEYVERSION','k')) 0";
    let writes = "EVAL redis.call('INCR','k')return(redis.call('KEYVERSION','k')) 0";
    let replies = redis.pipeline(&["INCR k", reads, "KEYVERSION k", "INCR k", writes, "GET k"]);
    assert!(matches!(replies[1], Reply::Number(1..)) && replies[1] == replies[2], "{replies:?}");
    assert!(replies[4].is_error("ERR a key gets its version"), "{replies:?}");
    assert_eq!(replies[5], Reply::text("3"));
}
