//! Sends the same commands to a cluster and to a real `redis-server`, and compares the replies and the contents.
//!
//! | file | contents |
//! |---|---|
//! | `resp` | a client that keeps the exact type of each reply |
//! | `reference` | the `redis-server` |
//! | `case` | a command, and what Redis leaves unspecified about its reply |
//! | `pair` | runs cases on both sides: alone, pipelined, in MULTI or in a script |
//! | `contents` | compares all keys |
//! | `generators` | random cases, one file for each family of commands |
//! | `edges` | chosen cases |
//! | `transfer` | `export` and `import`, with the data of a real Redis and a real etcd |
//! | `etcd` | the same kind of test for the etcd API, against a real `etcd` |

mod case;
mod contents;
mod edges;
mod etcd;
mod generators;
mod pair;
mod reference;
mod resp;
mod transfer;

use self::generators::Generator;
use self::pair::{Mode, Pair};
use self::reference::Reference;
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, rounds, wait_for};

fn number_of(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a number, not {text}")))
}

#[test]
fn random_commands_get_the_replies_of_redis_across_faults() {
    let seed = number_of("APEXKV_SEED").unwrap_or_else(rand::random);
    let round_count = number_of("APEXKV_ROUNDS").map_or(rounds(4, 16), |count| count as usize);
    let commands = number_of("APEXKV_COMMANDS").map_or(rounds(2_000, 5_000), |count| count as usize);
    eprintln!("APEXKV_SEED={seed} APEXKV_ROUNDS={round_count} APEXKV_COMMANDS={commands}");
    let mut cluster = Cluster::for_redis(3, &["--retain-log-bytes", "1MiB"]);
    let (reference, mut generator) = (Reference::start(&cluster), Generator::new(seed));
    let faults = [restart_all, kill_leader, lead_from_snapshot];
    for round in 0..round_count {
        if round > 0 {
            faults[(round - 1) % faults.len()](&mut cluster);
        }
        cluster.nodes.iter().for_each(Node::wait_ready);
        let (leader, _) = cluster.wait_leader();
        let nodes = [&cluster.nodes[leader], &cluster.nodes[(leader + 1) % 3]];
        let mut pairs: Vec<Pair> = nodes.iter().flat_map(|node| [2, 3].map(|version| Pair::connect(node, &reference, version))).collect();
        contents::compare(nodes[0], &reference);
        let mut sent = 0;
        while sent < commands {
            let mode = generator.pick(&[Mode::Alone, Mode::Pipeline, Mode::Pipeline, Mode::Multi, Mode::Multi, Mode::Script]);
            let count = generator.number(1..=if mode == Mode::Alone { 3 } else { 24 });
            let cases: Vec<_> = (0..count).map(|_| generator.case(mode)).collect();
            pairs[generator.number(0..=3) as usize].compare(mode, &cases);
            sent += cases.len();
        }
        contents::compare(nodes[1], &reference);
    }
}

fn restart_all(cluster: &mut Cluster) {
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.start_all();
}

fn kill_leader(cluster: &mut Cluster) {
    let (leader, before) = cluster.wait_leader();
    cluster.nodes[leader].kill();
    cluster.wait_new_leader(&[(leader + 1) % 3, (leader + 2) % 3], &before);
    cluster.nodes[leader].start();
}

/// Makes a node the leader that has all its data from a snapshot of merged files.
fn lead_from_snapshot(cluster: &mut Cluster) {
    let (leader, status) = cluster.wait_leader();
    let (behind, merges) = ((leader + 1) % 3, status.0["counters"]["merges"].as_u64());
    cluster.nodes[behind].kill();
    let mut client = cluster.client_of(&[leader], TIMEOUT);
    client.set(b"filler", b"").expect("a majority is up");
    let last = cluster.nodes[leader].wait_status("answers", |_| true).number("last_index");
    wait_for("the leader has compacted its log and merged files", 3 * TIMEOUT, || {
        client.set(b"filler", &[0; 200 << 10]).expect("a majority is up");
        cluster.nodes[leader]
            .status()
            .filter(|status| status.number("first_index") > last && status.0["counters"]["merges"].as_u64() > merges)
    });
    client.delete(b"filler").expect("a majority is up");
    cluster.nodes[behind].start();
    cluster.nodes[behind].wait_logged("received a snapshot from");
    cluster.wait_caught_up(leader);
    cluster.transfer_to(behind);
}
