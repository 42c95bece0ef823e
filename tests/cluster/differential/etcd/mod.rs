//! Sends the same calls to a cluster and to a real `etcd`, through their JSON gateways, and compares the replies and the events.
//!
//! | file | contents |
//! |---|---|
//! | `reference` | the `etcd` |
//! | `generator` | random requests, in etcd's revisions |
//! | `pair` | runs a call on both sides, and translates between their revisions |

mod generator;
mod pair;
pub(super) mod reference;

use self::generator::{Generator, KEYS};
use self::pair::Pair;
use self::reference::Reference;
use super::{number_of, restart_all};
use crate::harness::node::Node;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY, rounds};
use apexkv_chaos::etcd::encode;
use serde_json::{Value, json};

#[test]
fn random_calls_get_the_replies_of_etcd() {
    let seed = number_of("APEXKV_SEED").unwrap_or_else(rand::random);
    let round_count = number_of("APEXKV_ROUNDS").map_or(rounds(2, 16), |count| count as usize);
    eprintln!("APEXKV_SEED={seed} APEXKV_ROUNDS={round_count}");
    let cluster = &mut Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    let addresses: Vec<String> = (2..5).map(|spare| format!("127.0.0.1:{}", cluster.spare_port(spare))).collect();
    for (node, address) in cluster.nodes.iter_mut().zip(&addresses) {
        node.flags.extend(["--listen-etcd".to_owned(), address.clone()]);
    }
    cluster.start_all();
    let (reference, mut generator) = (Reference::start(cluster), Generator::new(seed));
    let mut pair = Pair::new(addresses, &reference);
    for round in 0..round_count {
        for _ in 0..50 {
            let (path, request) = generator.call(pair.revision());
            pair.compare(generator.below(3), path, &request);
        }
        // Only while no watch is open: whether a compaction overtakes one is a matter of timing.
        let compacted = if round % 8 == 1 {
            restart_all(cluster);
            cluster.nodes.iter().for_each(Node::wait_ready);
            pair.reconnect();
            // The history before this write may be lost.
            pair.compare(0, "kv/put", &json!({"key": encode(KEYS[0])}));
            pair.revision()
        } else {
            generator.revision(pair.revision()).max(1)
        };
        if pair.compare(generator.below(3), "kv/compaction", &json!({"revision": compacted, "physical": true})) {
            generator.compacted = compacted;
        }
        let mut watches = Vec::new();
        for step in 0..200 {
            if step % 25 == 0 {
                let request = generator.watch(pair.revision());
                watches.extend(pair.watch(generator.below(3), request));
            }
            let (path, request) = generator.call(pair.revision());
            pair.compare(generator.below(3), path, &request);
        }
        // Every watch gets an event from one of these two, which tells when it is complete.
        let puts: Value = KEYS.iter().map(|key| json!({"request_put": {"key": encode(key)}})).collect();
        assert!(pair.compare(0, "kv/txn", &json!({"success": puts})));
        assert!(pair.compare(1, "kv/deleterange", &json!({"key": encode([0]), "range_end": encode([0])})));
        watches.into_iter().for_each(|watch| pair.compare_events(watch));
    }
    let counts = pair.counts;
    eprintln!("{counts:?}");
    assert!(counts.replies > 100 * round_count && counts.errors > 0 && counts.events > 0, "{counts:?}");
}
