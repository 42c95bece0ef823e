//! Keys that etcd calls and Redis commands share.

use super::*;
use crate::commands;
use crate::executor::inbox::{ClientJob, ClientWork, ExecutorJob, JobOrigin};
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::protocols::etcd::kv::fixture::TERM;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::fixture::queue;

fn put(value: &str) -> Request {
    Request::RequestPut(PutRequest { key: "k".into(), value: value.into(), ..Default::default() })
}

impl Node {
    /// Queues a command of a client of its own.
    fn start_redis(&mut self, line: &str) {
        let parts: Vec<&str> = line.split(' ').collect();
        let call = Call {
            command: commands::find(parts[0].as_bytes()).expect("the command exists"),
            args: Args::from_parts(&parts),
        };
        let origin = Arc::new(JobOrigin {
            replies: queue(1).0,
            principal: Arc::clone(&self.principal),
            term: TERM,
            may_restart: false,
        });
        let job = ExecutorJob::Client(ClientJob { origin, slot: 0, work: ClientWork::Call(call), numbered: None });
        self.add(vec![job]);
    }

    fn redis(&mut self, line: &str) -> String {
        self.start_redis(line);
        self.settle();
        match self.redis_replies.pop() {
            Some(Reply::Bytes(bytes)) => String::from_utf8_lossy(&bytes).into_owned(),
            Some(Reply::Simple(text)) => text.into_owned(),
            Some(Reply::Int(number)) => number.to_string(),
            other => panic!("{line} is answered with {other:?}"),
        }
    }

    /// Returns a key's value, its version, and whether its last write counts as its creation.
    fn etcd_view(&self, key: &str) -> (String, i64, bool) {
        let found = self.values.store.lookup(key.as_bytes()).expect("the key exists");
        let kv = key_value(&self.values, key.as_bytes(), &found).expect("it is intact");
        (String::from_utf8_lossy(&kv.value).into_owned(), kv.version, kv.create_revision == kv.mod_revision)
    }
}

#[test]
fn redis_sees_an_etcd_string_as_a_plain_one_and_its_writes_reset_the_counters() {
    let reads = [
        ("TYPE k", "string"),
        ("GET k", "123"),
        ("STRLEN k", "3"),
        ("GETRANGE k 1 1", "2"),
        ("OBJECT ENCODING k", "int"),
    ];
    let writes = [
        ("APPEND k 4", "k", "1234"),
        ("INCR k", "k", "124"),
        ("EXPIRE k 99", "k", "123"),
        ("COPY k c", "c", "123"),
        ("RENAME k r", "r", "123"),
    ];
    for (line, key, value) in writes {
        let mut node = Node::new();
        for value in ["0", "123"] {
            node.call(&put(value)).expect("it is stored");
        }
        for (line, reply) in reads {
            assert_eq!(node.redis(line), reply, "{line}");
        }
        assert_eq!(node.etcd_view("k"), ("123".to_owned(), 2, false));
        node.redis(line);
        assert_eq!(node.etcd_view(key), (value.to_owned(), 1, true), "{line}");
    }
}

#[test]
fn a_collection_has_an_empty_value_and_a_put_replaces_it() {
    let mut node = Node::new();
    node.redis("HSET k field value");
    assert_eq!(node.etcd_view("k"), (String::new(), 1, true));
    node.call(&put("v")).expect("it is stored");
    assert_eq!(node.redis("TYPE k"), "string");
    assert_eq!(node.etcd_view("k"), ("v".to_owned(), 2, false));
}

#[test]
fn a_put_shares_its_entry_with_no_command_on_its_key_whichever_comes_first() {
    // The key of a RENAME that the scheduler does not expect is found to be busy only while the command runs.
    for line in ["APPEND k 2", "RENAME other k"] {
        for is_put_first in [true, false] {
            let mut node = Node::new();
            let start = node.set("other", "2");
            for is_put in [is_put_first, !is_put_first] {
                if is_put {
                    node.start(&put("1"));
                } else {
                    node.start_redis(line);
                }
            }
            assert!(node.batch());
            assert_eq!(node.in_flight.len(), 1, "the second waits");
            node.settle();
            let value = node.etcd_view("k").0;
            assert!(
                node.applied() == start + 2 && value.ends_with(if is_put_first { '2' } else { '1' }),
                "{line}: {value}"
            );
        }
    }
}
