//! Transactions of Redis clients at every node: scripts inside MULTI and WATCH, also across changes of the leader.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply, sha_of};
use crate::harness::{Cluster, wait_for};

/// A client with two accounts, and scripts that only its own node has seen.
struct Payer {
    redis: Redis,
    accounts: [String; 2],
    /// From SCRIPT LOAD, from EVAL, and from SCRIPT LOAD on another connection.
    shas: [String; 3],
    paid: i64,
}

impl Payer {
    /// Spaces separate arguments, so the script has none.
    fn script(name: &str) -> String {
        format!("return(redis.call('INCRBY',KEYS[1],ARGV[1]))--{name}")
    }

    fn new(node: &Node, name: &str) -> Payer {
        let [loaded, evaluated, of_another] = [1, 2, 3].map(|number| Payer::script(&format!("{name}-{number}")));
        let (mut redis, accounts) = (node.redis(), [format!("{name}:from"), format!("{name}:to")]);
        assert_eq!(redis.run(&format!("SET {} 0", accounts[0])), Reply::ok());
        assert_eq!(redis.run(&format!("SCRIPT LOAD {loaded}")), Reply::Text(sha_of(&loaded)));
        assert_eq!(redis.run(&format!("EVAL {evaluated} 1 {} 0", accounts[1])), Reply::Number(0));
        assert_eq!(node.redis().run(&format!("SCRIPT LOAD {of_another}")), Reply::Text(sha_of(&of_another)));
        Payer { redis, accounts, shas: [loaded, evaluated, of_another].map(|script| sha_of(&script)), paid: 0 }
    }

    fn queue(&mut self, sha: &str) {
        let [from, to] = &self.accounts;
        let replies = self.redis.pipeline(&["MULTI", &format!("DECRBY {from} 5"), &format!("EVALSHA {sha} 1 {to} 5")]);
        assert_eq!(replies[..2], [Reply::ok(), Reply::text("QUEUED")]);
    }

    fn exec(&mut self) {
        self.paid += 5;
        assert_eq!(
            self.redis.run("EXEC"),
            Reply::List(vec![Reply::Number(-self.paid), Reply::Number(self.paid)]),
            "{:?}",
            self.accounts
        );
    }

    fn pay_with_each_script(&mut self) {
        for sha in self.shas.clone() {
            self.queue(&sha);
            self.exec();
        }
        self.queue(&sha_of(&Payer::script("never sent")));
        let reply = self.redis.run("EXEC");
        assert!(reply.is_error("EXECABORT"), "no node has the script, and EXEC answers {reply:?}");
        let balances = self.redis.run(&format!("MGET {}", self.accounts.join(" ")));
        assert_eq!(balances, Reply::texts(&[&(-self.paid).to_string(), &self.paid.to_string()]));
    }
}

fn payers(cluster: &Cluster, name: &str) -> Vec<Payer> {
    cluster.nodes.iter().enumerate().map(|(number, node)| Payer::new(node, &format!("{name}-{number}"))).collect()
}

#[test]
fn a_transaction_with_a_script_is_applied_whole_or_not_at_all_after_a_change_of_leader() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let successor = (cluster.wait_leader().0 + 1) % 3;
    let (mut idle, mut queued) = (payers(&cluster, "idle"), payers(&cluster, "queued"));
    queued.iter_mut().for_each(|payer| payer.queue(&payer.shas[0].clone()));
    cluster.transfer_to(successor);
    idle.iter_mut().for_each(Payer::pay_with_each_script);
    queued.iter_mut().for_each(Payer::exec);

    let (mut survivors, (leader, before)) = (payers(&cluster, "survivor"), cluster.wait_leader());
    survivors.remove(leader);
    cluster.nodes[leader].kill();
    cluster.wait_new_leader(&[(leader + 1) % 3, (leader + 2) % 3], &before);
    for payer in &mut survivors {
        wait_for("the node has found the new leader", TIMEOUT, || {
            (payer.redis.run("GET absent") == Reply::Nil).then_some(())
        });
        payer.pay_with_each_script();
    }
}

/// What another client does to the absent key `KEY` between WATCH and EXEC. Each sequence leaves it absent.
const CHANGES: [&[&str]; 8] = [
    &["SET KEY 1", "DEL KEY"],
    &["INCR KEY", "GETDEL KEY"],
    &["SET KEY 1", "RENAME KEY renamed"],
    &["MULTI", "SET KEY 1", "DEL KEY", "EXEC"],
    &["EVAL redis.call('SET',KEYS[1],1);redis.call('DEL',KEYS[1]) 1 KEY"],
    &["SET KEY 1", "PEXPIRE KEY 0"],
    &["SET KEY 1 PX 1"],
    &["MULTI", "INCR KEY", "PEXPIRE KEY 1", "EXEC"],
];

fn wait_absent(redis: &mut Redis, key: &str) {
    wait_for("the key is absent", TIMEOUT, || (redis.run(&format!("EXISTS {key}")) == Reply::Number(0)).then_some(()));
}

/// Runs a transaction and returns whether it committed. Asserts that an aborted one had no effect.
fn commits(redis: &mut Redis) -> bool {
    let witness = format!("witness:{}", rand::random::<u64>());
    let reply = redis.transact(&[format!("SET {witness} 1")]);
    assert!(reply == Reply::Nil || reply == Reply::texts(&["OK"]), "EXEC answers {reply:?}");
    assert_eq!(redis.run(&format!("EXISTS {witness}")), Reply::Number(i64::from(reply != Reply::Nil)));
    reply != Reply::Nil
}

fn watching(node: &Node, keys: &str) -> Redis {
    let mut redis = node.redis();
    assert_eq!(redis.run(&format!("WATCH {keys}")), Reply::ok());
    redis
}

#[test]
fn watch_sees_every_change_of_a_key_and_nothing_else() {
    let cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let (mut other, mut missed) = (cluster.nodes[(leader + 2) % 3].redis(), Vec::new());
    for (role, node) in [("leader", &cluster.nodes[leader]), ("follower", &cluster.nodes[(leader + 1) % 3])] {
        let mut untouched = watching(node, "untouched");
        for (change, is_pipelined) in CHANGES.iter().flat_map(|change| [(change, false), (change, true)]) {
            let mut watcher = watching(node, "key");
            let commands: Vec<String> = change.iter().map(|command| command.replace(" KEY", " key")).collect();
            for commands in commands.chunks(if is_pipelined { commands.len() } else { 1 }) {
                let replies = other.pipeline(commands);
                assert!(!replies.iter().any(|reply| reply.is_error("")), "{commands:?}: {replies:?}");
            }
            wait_absent(&mut other, "key");
            missed.extend(commits(&mut watcher).then(|| format!("{role}: {commands:?}, pipelined: {is_pipelined}")));
        }
        // The key is present after WATCH, so it expires while it is watched. On a slow machine that needs a longer TTL.
        let mut ttl = 25;
        let mut watcher = wait_for("WATCH before the key expires", TIMEOUT, || {
            ttl *= 2;
            assert_eq!(other.run(&format!("SET key 1 PX {ttl}")), Reply::ok());
            let mut watcher = watching(node, "key");
            (watcher.run("EXISTS key") == Reply::Number(1)).then_some(watcher)
        });
        wait_absent(&mut other, "key");
        missed.extend(commits(&mut watcher).then(|| format!("{role}: the key expires")));
        assert!(commits(&mut untouched), "{role}: only other keys have changed");
    }
    assert!(missed.is_empty(), "WATCH has missed: {missed:#?}");

    assert_eq!(other.run("SET present 1"), Reply::ok());
    let watchers = |node| ["present absent", "before", "after"].map(|keys| watching(node, keys));
    let mut watchers: Vec<_> = cluster.nodes.iter().map(watchers).collect();
    assert_eq!(other.pipeline(&["SET before 1", "DEL before"]), [Reply::ok(), Reply::Number(1)]);
    cluster.transfer_to((leader + 1) % 3);
    assert_eq!(other.pipeline(&["SET after 1", "DEL after"]), [Reply::ok(), Reply::Number(1)]);
    for (number, watchers) in watchers.iter_mut().enumerate() {
        assert_eq!(
            watchers.each_mut().map(commits),
            [true, false, false],
            "at node {number}, after node {leader} has handed over"
        );
    }
}
