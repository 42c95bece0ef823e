//! Scripts and transactions that list keys are atomic, and finish under steady writes.

use crate::harness::Cluster;
use apexkv_kit::redis::{Redis, Reply};

/// Conditions that hold in an empty database.
const IS_EMPTY: [&str; 4] = [
    "#redis.call('KEYS','slot:*')==0",
    "#redis.call('SCAN',0,'MATCH','slot:*')[2]==0",
    "redis.call('DBSIZE')==0",
    "not(redis.call('RANDOMKEY'))",
];

#[test]
fn transactions_that_list_keys_are_atomic_and_do_not_starve() {
    let mut cluster = Cluster::new(3).with_flags(&["--redis-timeout", "60s", "--request-timeout", "60s"]);
    cluster.start_all();
    cluster.wait_all_upgraded();
    let mut clients = Vec::from_iter(cluster.nodes.iter().map(|node| node.redis()));
    for database in [5, 0] {
        for client in &mut clients {
            assert_eq!(client.run(&format!("SELECT {database}")), Reply::ok());
        }
        for is_empty in IS_EMPTY {
            race_for_slot(&mut clients, &[&format!("EVAL if({is_empty})then(redis.call)('SET',KEYS[1],1)end 1 @")]);
        }
        for flush in ["FLUSHDB", "FLUSHALL"] {
            race_for_slot(&mut clients, &["MULTI", flush, "SET @ 1", "EXEC"]);
        }
    }
    count_under_writes(&mut clients);
}

/// All clients send commands that leave one key in any serial order. `@` stands for a key of the client's own.
fn race_for_slot(clients: &mut [Redis], commands: &[&str]) {
    assert_eq!(clients[0].run("FLUSHDB"), Reply::ok());
    for (number, client) in clients.iter_mut().enumerate() {
        let own = Vec::from_iter(commands.iter().map(|command| command.replace('@', &format!("slot:{number}"))));
        client.send(&own).expect("the node runs");
    }
    for client in clients.iter_mut() {
        for command in commands {
            let reply = client.receive().expect("the node runs");
            assert!(!matches!(reply, Reply::Error(_)), "{command} got {reply:?}");
        }
    }
    assert_eq!(clients[0].run("DBSIZE"), Reply::Number(1), "{commands:?}");
}

/// The first client counts the keys twice in each transaction, while the others add keys that soon expire.
fn count_under_writes(clients: &mut [Redis]) {
    let (counter, writers) = clients.split_first_mut().expect("there are clients");
    std::thread::scope(|scope| {
        let counting = scope.spawn(|| {
            for _ in 0..10 {
                let reply = counter.transact(&["INCR runs", "KEYS *", "DBSIZE"]);
                let Reply::List(replies) = &reply else { panic!("EXEC got {reply:?}") };
                let [_, Reply::List(names), count] = &replies[..] else { panic!("EXEC got {reply:?}") };
                assert_eq!(*count, Reply::Number(names.len() as i64));
            }
        });
        let mut number = 0;
        while !counting.is_finished() {
            for writer in writers.iter_mut() {
                number += 1;
                writer.send(&[format!("SET added:{number} 1 PX 10")]).expect("the node runs");
            }
            for writer in writers.iter_mut() {
                assert_eq!(writer.receive().expect("the node runs"), Reply::ok());
            }
        }
    });
}
