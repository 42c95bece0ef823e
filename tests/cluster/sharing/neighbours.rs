//! **A neighbour changes nothing.** Two users are confined to different databases, and use the same names.
//!
//! 1. A user observes the same beside its neighbour as alone, and neither changes another database.
//! 2. Within its database, it observes what an unconfined user does. So refusing everything fails.

use super::{add_user, log_in, start};
use crate::harness::Cluster;
use crate::harness::programs::{FIXTURES, Form, Sender, Step, program, words};
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Redis, Reply, sha_of};
use apexkv_kit::resp::Value;
use apexkv_kit::{rounds, seed, wait_until};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::collections::BTreeSet;

/// The replies of these commands and groups show versions, clocks, chance, connections, or what is visible to all.
const MASKED: &str = "ttl pttl expiretime pexpiretime httl hpttl hexpiretime hpexpiretime keyversion randomkey hrandfield \
                      srandmember zrandmember spop scan xinfo xpending object memory script function evalsha evalsha_ro \
                      wait waitaof connection server cluster";
/// Of those, these are compared nevertheless.
const UNMASKED: [&str; 3] = ["dbsize", "flushdb", "flushall"];
/// These end the replies, or the user's own listeners.
const UNANSWERED: [&str; 2] = ["client reply", "client kill"];
/// These name another database, or all.
const LEAVING: [&str; 4] = ["move", "copy", "flushall", "select"];
/// Each application loads it first, and no confined user can take it away.
const SCRIPT: &str = "return(1)";
const FIXTURE_STEPS: usize = 60;

#[derive(Debug, Default)]
struct Observations {
    replies: Vec<(String, Value)>,
    /// In sorted order, because messages and events may take different paths.
    pushes: Vec<Value>,
    invalidated: BTreeSet<Vec<u8>>,
    keys: Vec<Value>,
}

struct Application<'a> {
    address: &'a str,
    user: &'a str,
    sender: Sender<'a>,
    listener: Redis,
    /// For the commands that leave a connection as it is.
    shared: Redis,
    seen: Observations,
}

fn load_fixtures(redis: &mut Redis, owner: &str) {
    redis.pipeline(&FIXTURES.replace("OWNER", owner).split("; ").collect::<Vec<_>>());
}

/// A close would end the subscriptions only a little later, so the next PUBLISH could still count them.
fn end_subscriptions(redis: &mut Redis) {
    redis.send(&["RESET"]).expect("the connection is open");
    while redis.receive_value().expect("the connection stays open") != Value::Line("+RESET".to_owned()) {}
}

impl<'a> Application<'a> {
    fn connect(address: &'a str, user: &'a str, sender: Sender<'a>) -> Application<'a> {
        let mut listener = log_in(address, user, sender.home);
        for command in ["HELLO 3", "CLIENT TRACKING ON BCAST", "SUBSCRIBE news1", "SSUBSCRIBE news1", "PSUBSCRIBE *"] {
            assert!(!listener.value(words(command)).is_error(), "{command}");
        }
        let mut shared = log_in(address, user, sender.home);
        assert_eq!(shared.run(&format!("SCRIPT LOAD {SCRIPT}")), Reply::Text(sha_of(SCRIPT)));
        Application { address, user, sender, listener, shared, seen: Observations::default() }
    }

    fn run(&mut self, number: usize, step: &Step) {
        if number.is_multiple_of(FIXTURE_STEPS) || matches!(step.name, "flushdb" | "flushall") {
            self.shared.run(&format!("SELECT {}", self.sender.home));
            load_fixtures(&mut self.shared, self.sender.owner);
        }
        let changes_connection =
            matches!(step.group, "connection" | "transactions") || step.name.ends_with("subscribe");
        let mut own =
            (changes_connection || step.name == "monitor").then(|| log_in(self.address, self.user, step.database));
        let redis = own.as_mut().unwrap_or(&mut self.shared);
        let select = words(&format!("SELECT {}", step.database));
        let commands = match step.form {
            _ if UNANSWERED.contains(&step.name) => return,
            _ if changes_connection => vec![step.args.clone()],
            Form::Plain => vec![select, step.args.clone()],
            Form::Multi => vec![select, words("MULTI"), step.args.clone(), words("EXEC")],
            Form::Script => {
                let script = format!("redis.call('SELECT', {}) return redis.call(unpack(ARGV))", step.database);
                vec![[vec!["EVAL".into(), script.into(), "0".into()], step.args.clone()].concat()]
            }
        };
        let reply = redis.values(&commands).pop().expect("it has a reply");
        if step.name.ends_with("subscribe") {
            end_subscriptions(redis);
        }
        let command = step.name.split(' ').next().expect("it has a name");
        if UNMASKED.contains(&step.name)
            || !MASKED.split_whitespace().any(|masked| masked == command || masked == step.group)
        {
            let args = step.args.join(&b' ');
            self.seen
                .replies
                .push((format!("{} ({:?}, database {})", args.escape_ascii(), step.form, step.database), reply));
        }
        if step.name == "spop" {
            self.shared.pipeline(&[
                &format!("SELECT {}", self.sender.home),
                "SADD set1 new",
                "SADD set2 new",
                "DEL set1 set2",
            ]);
        }
    }

    /// Tries what no generated call is likely to do.
    fn attack(&mut self) {
        let Sender { home, neighbour, neighbours_home: theirs, .. } = self.sender;
        let space = char::from(b'a' + theirs);
        let commands = format!(
            "SELECT {home}; PUBLISH __keyspace@{theirs}__:string1 forged; PUBLISH news1 ours; SPUBLISH news1 ours; \
             CLIENT KILL USER {neighbour}; COPY string1 copied DB {theirs}; MOVE only-{} {theirs}; SCRIPT FLUSH; FLUSHALL; \
             SELECT {theirs}; FLUSHALL; FLUSHDB; SET planted 1; PUBLISH news1 ours",
            self.sender.owner
        );
        self.shared.pipeline(&commands.split("; ").collect::<Vec<_>>());
        let in_space = [b"\xffapexkv\0space:", format!("{space}cnews1").as_bytes()].concat();
        let in_shard = [b"\xffapexkv\0shard:", &in_space[..]].concat();
        self.shared.values(&[
            vec!["SPUBLISH".into(), in_space, "forged".into()],
            vec!["PUBLISH".into(), in_shard, "forged".into()],
        ]);
    }

    /// Records what the application can learn about databases and channels.
    fn look_around(&mut self, databases: &[u8]) {
        let listings =
            ["DBSIZE", "KEYS *", "GET string2", "WATCH string1", "UNWATCH", "PUBSUB NUMPAT", "PUBSUB NUMSUB news1"];
        for database in databases {
            self.shared.run(&format!("SELECT {database}"));
            for command in listings {
                let reply = self.shared.value(words(command));
                self.seen.replies.push((format!("{command} in database {database}"), reply));
            }
        }
    }

    fn finish(mut self) -> Observations {
        let home = self.sender.home;
        self.shared.pipeline(&[&format!("SELECT {home}"), "SET end 1", "PUBLISH end 1"]);
        let mut awaited = BTreeSet::from([format!("__keyevent@{home}__:set end"), "end 1".to_owned()]);
        while !awaited.is_empty() || !self.seen.invalidated.contains(&b"end"[..]) {
            let push = self.listener.receive_value().expect("the listener stays open");
            match push.items() {
                [_, names] => self.seen.invalidated.extend(names.items().iter().map(Value::bytes)),
                [.., channel, payload] => {
                    awaited.remove(&format!("{} {}", channel.bytes().escape_ascii(), payload.bytes().escape_ascii()));
                    self.seen.pushes.push(push);
                }
                _ => panic!("{push:?} is no push"),
            }
        }
        end_subscriptions(&mut self.listener);
        self.seen.pushes.sort();
        self.seen.keys = contents(&mut self.shared);
        let Reply::Text(keyspace) = self.shared.run("INFO keyspace") else { panic!("INFO fails") };
        let others = keyspace.lines().filter(|line| line.starts_with("db") && !line.starts_with(&format!("db{home}:")));
        if self.user != "unconfined" {
            assert_eq!(others.count(), 0, "{keyspace}");
            assert_eq!(self.shared.run(&format!("EVALSHA {} 0", sha_of(SCRIPT))), Reply::Number(1));
            assert_eq!(self.shared.pipeline(&["FLUSHALL", "DBSIZE"]), [Reply::ok(), Reply::Number(0)]);
        }
        self.seen
    }
}

/// Returns the names and the values of the selected database.
fn contents(redis: &mut Redis) -> Vec<Value> {
    let names = redis.value(words("KEYS *"));
    let read =
        |name: &Value| [vec!["DUMP".into(), name.bytes()], vec!["XRANGE".into(), name.bytes(), "-".into(), "+".into()]];
    let reads: Vec<_> = names.items().iter().flat_map(read).collect();
    [redis.values(&reads), vec![names]].concat()
}

struct Setting<'a> {
    cluster: &'a Cluster,
    address: &'a str,
    /// Changes the leader in the middle of a run beside the neighbour.
    has_failover: bool,
    first: Sender<'a>,
    second: Sender<'a>,
}

impl Setting<'_> {
    fn observe(&self, user: &str, own: &[Step], neighbours: Option<&[Step]>, looks_at: &[u8]) -> Observations {
        let mut root = log_in(self.address, "root", 0);
        root.run("FLUSHALL");
        let is_used =
            |database: &u8| *database == self.first.home || (neighbours.is_some() && *database == self.second.home);
        let bystanders: Vec<u8> = (0..16).filter(|database| !is_used(database)).collect();
        let mut of_bystanders = |loads: bool| {
            let each = |database: &u8| {
                root.run(&format!("SELECT {database}"));
                if loads {
                    load_fixtures(&mut root, "bystander");
                }
                contents(&mut root)
            };
            bystanders.iter().map(each).collect::<Vec<_>>()
        };
        let before = of_bystanders(true);
        let mut first = Application::connect(self.address, user, self.first);
        let mut second =
            neighbours.map(|steps| (Application::connect(self.address, self.second.owner, self.second), steps));
        for (number, step) in own.iter().enumerate() {
            first.run(number, step);
            let Some((second, steps)) = &mut second else { continue };
            second.run(number, &steps[number]);
            if number % FIXTURE_STEPS == FIXTURE_STEPS / 2 {
                second.attack();
                second.run(0, &steps[number]);
            }
            if self.has_failover && number == own.len() / 2 {
                self.cluster.transfer_to((self.cluster.wait_leader().0 + 1) % 3);
                wait_until("the listener is resumed", || first.shared.run("PUBSUB NUMPAT") == Reply::Number(1));
            }
        }
        first.look_around(looks_at);
        let seen = first.finish();
        assert!(of_bystanders(false) == before, "another database has changed");
        seen
    }

    fn check(&self, seed: u64) {
        let rng = &mut StdRng::seed_from_u64(seed);
        let own = program(rng, self.first);
        let neighbours = program(rng, self.second);
        let user = self.first.owner;
        let both = [self.first.home, self.second.home];
        let alone = self.observe(user, &own, None, &both);
        self.compare(&self.observe(user, &own, Some(&neighbours), &both), &alone);

        let mut at_home = own;
        at_home.retain(|step| step.database == self.first.home && !LEAVING.contains(&step.name));
        let confined = self.observe(user, &at_home, None, &both[..1]);
        let successes =
            confined.replies.iter().filter(|(_, reply)| !reply.leaves().iter().any(Value::is_error)).count();
        assert!(2 * successes > confined.replies.len(), "only {successes} calls have succeeded");
        self.compare(&confined, &self.observe("unconfined", &at_home, None, &both[..1]));
    }

    fn compare(&self, seen: &Observations, expected: &Observations) {
        for (seen, expected) in seen.replies.iter().zip(&expected.replies) {
            assert_eq!(seen, expected);
        }
        for (one, other) in [(&seen.pushes, &expected.pushes), (&expected.pushes, &seen.pushes)] {
            assert_eq!(one.iter().find(|push| other.binary_search(push).is_err()), None);
        }
        assert_eq!(seen.pushes.len(), expected.pushes.len());
        assert_eq!(seen.keys, expected.keys);
        // A flush of the cache may stand for some names.
        let foreign = seen
            .invalidated
            .iter()
            .find(|name| name.starts_with(b"only-") && !name.ends_with(self.first.owner.as_bytes()));
        assert_eq!(foreign.map(|name| name.escape_ascii().to_string()), None);
    }
}

fn check(homes: [u8; 2], has_failover: bool, choose_address: impl FnOnce(&Cluster, &ProxyProcess) -> String) {
    let cluster = start(3, &[]);
    let sender = |owner, home, neighbour, neighbours_home| Sender { owner, home, neighbour, neighbours_home };
    let first = sender("first", homes[0], "second", homes[1]);
    let second = sender("second", homes[1], "first", homes[0]);
    for user in [first, second] {
        add_user(&cluster, &format!("{} --database {}", user.owner, user.home));
    }
    add_user(&cluster, "unconfined --grant read-write:");
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command);
    let address = &choose_address(&cluster, &proxy);
    assert_eq!(log_in(address, "root", 0).run("CONFIG SET notify-keyspace-events KEA"), Reply::ok());
    let first_seed = seed();
    for seed in first_seed..first_seed + rounds(1, 30) {
        eprintln!("seed {seed}");
        Setting { cluster: &cluster, address, has_failover, first, second }.check(seed);
    }
}

#[test]
fn a_neighbour_changes_nothing_at_the_leader() {
    check([0, 5], false, |cluster, _| cluster.nodes[cluster.wait_leader().0].client_address.clone());
}

#[test]
fn a_neighbour_changes_nothing_at_a_follower() {
    check([3, 0], false, |cluster, _| cluster.nodes[(cluster.wait_leader().0 + 1) % 3].client_address.clone());
}

#[test]
fn a_neighbour_changes_nothing_through_the_proxy_and_a_failover() {
    check([15, 1], true, |_, proxy| proxy.address.clone());
}
