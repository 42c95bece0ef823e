//! Users in a real cluster: a revocation takes effect immediately, whichever node leads, and nodes that other machines
//! can reach require protection.

use crate::harness::node::TIMEOUT;
use crate::harness::redis::Reply;
use crate::harness::tool::tool;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, wait_for};
use apexkv_client::protocol::Status;
use apexkv_client::tls::Tls;
use apexkv_client::user::{Grant, Hash, User};
use apexkv_client::{Client, Error};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

pub(crate) const ROOT: &[u8] = b"the secret of root, of more than 32 bytes";
pub(crate) const SECRET: &[u8] = b"the secret of all other users of these tests";

/// Starts three nodes with a root secret.
fn protected() -> Cluster {
    start_protected(Cluster::new(3))
}

pub(crate) fn start_protected(mut cluster: Cluster) -> Cluster {
    let file = cluster.scratch().join("root.secret");
    std::fs::write(&file, ROOT).expect("the scratch directory is writable");
    for node in &mut cluster.nodes {
        node.flags.extend(["--root-secret-file".to_owned(), file.display().to_string()]);
        node.root = Some(ROOT.to_vec());
    }
    cluster.start_all();
    cluster
}

fn worker(cluster: &Cluster) -> Client {
    let endpoints = cluster.nodes.iter().map(|node| node.client_address.clone());
    Client::builder()
        .endpoints(endpoints)
        .timeout(TIMEOUT)
        .login("worker", SECRET)
        .build()
        .expect("the settings are valid")
}

fn is_denied(error: &Error) -> bool {
    matches!(error, Error::Refused { status: Status::Denied, .. })
}

#[test]
fn a_user_counts_and_lists_only_the_channels_to_which_it_may_subscribe() {
    let cluster = protected();
    let grants = Grant::named("read", b"own/").into_iter().collect();
    let user = User { secrets: vec![Hash::of(SECRET)], grants, ..User::default() };
    cluster.client(TIMEOUT).put_user("worker", 0, &user).expect("root may");
    let follower = &cluster.nodes[(cluster.wait_leader().0 + 1) % 3];
    let logins = [("root", ROOT), ("root", ROOT), ("worker", SECRET)];
    let [mut subscriber, mut root, mut worker] = logins.map(|(name, secret)| {
        let mut redis = follower.redis();
        assert_eq!(redis.call(&["AUTH", name, &String::from_utf8_lossy(secret)]).expect("a reply"), Reply::ok());
        redis
    });
    for prefix in ["own", "other"] {
        subscriber.run(&format!("SUBSCRIBE {prefix}/plain"));
        subscriber.run(&format!("SSUBSCRIBE {prefix}/shard"));
        subscriber.run(&format!("PSUBSCRIBE {prefix}/*"));
    }
    wait_for("the last subscription", TIMEOUT, || (root.run("PUBSUB NUMPAT") == Reply::Number(2)).then_some(()));
    assert_eq!(worker.run("PUBSUB NUMPAT"), Reply::Number(1));
    for (kind, name) in [("", "own/plain"), ("SHARD", "own/shard")] {
        assert_eq!(worker.run(&format!("PUBSUB {kind}CHANNELS")), Reply::texts(&[name]));
        let counted = Reply::List(vec![Reply::text(name), Reply::Number(1)]);
        assert_eq!(worker.run(&format!("PUBSUB {kind}NUMSUB {name}")), counted);
        for foreign in ["other/plain", "__keyspace@0__:other/key"] {
            assert!(worker.run(&format!("PUBSUB {kind}NUMSUB {name} {foreign}")).is_error("NOPERM"));
        }
    }
    assert_eq!(worker.run("EVAL return(redis.call('PUBSUB','CHANNELS')) 0"), Reply::texts(&["own/plain"]));
}

#[test]
fn permissions_cover_collections_by_name_in_every_database() {
    let cluster = protected();
    let grants = [Grant::named("read-write", b"w/"), Grant::named("read", b"r/")].into_iter().flatten().collect();
    let user = User { secrets: vec![Hash::of(SECRET)], grants, ..User::default() };
    cluster.client(TIMEOUT).put_user("worker", 0, &user).expect("root may");
    let (leader, _) = cluster.wait_leader();
    let [mut root, mut worker] = [("root", ROOT), ("worker", SECRET)].map(|(name, secret)| {
        let mut redis = cluster.nodes[leader].redis();
        assert_eq!(
            redis.call(&["AUTH", name, &String::from_utf8_lossy(secret)]).expect("the connection is open"),
            Reply::ok()
        );
        redis
    });
    for select in ["SELECT 0", "SELECT 5"] {
        assert_eq!([root.run(select), worker.run(select)], [Reply::ok(), Reply::ok()]);
        assert_eq!(root.pipeline(&["RPUSH r/q a", "RPUSH x/q a"]), [Reply::Number(1), Reply::Number(1)]);
        assert_eq!(
            worker.pipeline(&["RPUSH w/q a", "LLEN r/q", "COPY r/q w/copy"]),
            [(); 3].map(|()| Reply::Number(1))
        );
        let denied = [
            "LLEN x/q",
            "LPOP r/q",
            "RPOPLPUSH r/q w/q",
            "RPOPLPUSH w/q r/q",
            "RENAME w/q r/q",
            "COPY x/q w/x",
            "SUNIONSTORE r/q w/s",
            "MOVE r/q 9",
        ];
        for command in denied {
            assert!(worker.run(command).is_error("NOPERM"), "{command} after {select}");
        }
        assert_eq!(root.pipeline(&["LLEN w/q", "LLEN r/q"]), [Reply::Number(1), Reply::Number(1)]);
    }
}

/// Permissions change constantly while leaders are killed. A request that starts after one change and ends before the
/// next must obey it.
#[test]
fn a_revocation_applies_to_all_later_requests_while_leaders_die() {
    let mut cluster = protected();
    let mut root = cluster.client(TIMEOUT);
    let allowed = User {
        secrets: vec![Hash::of(SECRET)],
        grants: Grant::named("read-write", b"w/").into_iter().collect(),
        ..User::default()
    };
    let revoked = User { grants: Vec::new(), ..allowed.clone() };
    let mut version = root.put_user("worker", 0, &allowed).expect("root may");
    // `phase % 4` is 0 while access is allowed, 2 while it is revoked, and odd during a change. It never repeats, so
    // phases cannot be confused.
    let (phase, checked) = (AtomicU64::new(0), AtomicU64::new(0));
    std::thread::scope(|scope| {
        for number in 0..4_u8 {
            let (mut client, phase, checked) = (worker(&cluster), &phase, &checked);
            scope.spawn(move || {
                while phase.load(SeqCst) != u64::MAX {
                    let before = phase.load(SeqCst);
                    let key = [b'w', b'/', number];
                    let result = match before / 4 % 3 {
                        0 => client.set(&key, b"v").map(drop),
                        1 => client.get(&key).map(drop),
                        _ => client.add(b"w/count", 1).map(drop),
                    };
                    if phase.load(SeqCst) != before || before % 2 == 1 {
                        continue;
                    }
                    match (before % 4, result) {
                        (0, Ok(())) | (_, Err(Error::Unknown { .. })) => {}
                        (2, Err(error)) if is_denied(&error) => {}
                        (of, result) => panic!("in phase {of}: {result:?}"),
                    }
                    checked.fetch_add(1, SeqCst);
                }
            });
        }
        for round in 0..12_u64 {
            let user = if round % 2 == 0 { &revoked } else { &allowed };
            phase.fetch_add(1, SeqCst);
            loop {
                match root.put_user("worker", version, user) {
                    Ok(_) | Err(Error::Conflict { .. } | Error::Unknown { .. }) => {}
                    Err(error) => panic!("{error}"),
                }
                // After an unknown outcome, read the user back to see what happened.
                let known = root
                    .users()
                    .expect("root may")
                    .into_iter()
                    .find(|known| known.name == "worker")
                    .expect("it is there");
                version = known.version;
                if known.user.as_ref() == Some(user) {
                    break;
                }
            }
            phase.fetch_add(1, SeqCst);
            if round % 4 < 2 {
                let (leader, _) = cluster.wait_leader();
                cluster.nodes[leader].kill();
                cluster.nodes[leader].start();
            }
            let enough = checked.load(SeqCst) + 20;
            wait_for("the workers' results are checked", TIMEOUT, || (checked.load(SeqCst) >= enough).then_some(()));
        }
        phase.store(u64::MAX, SeqCst);
    });
}

#[test]
fn a_node_that_other_machines_can_reach_is_protected_or_does_not_start() {
    let mut cluster = Cluster::new(1);
    let (folder, port) = (cluster.scratch().join("certs"), cluster.spare_port(0));
    let node = &mut cluster.nodes[0];
    let usual = node.flags.clone();
    node.flags.extend(["--listen-redis".to_owned(), format!("0.0.0.0:{port}")]);
    let open = node.flags.clone();
    let (code, said) = node.start_expecting_exit();
    let commands = [format!("apexkv certs nodes {}", node.id), format!("apexkv --id {} --tls-dir certs/", node.id)];
    assert!(code == Some(2) && commands.iter().all(|command| said.contains(command)), "{code:?} {said}");
    assert!(!node.data.exists(), "it must refuse before it touches a file");
    node.flags.push("--insecure".to_owned());
    node.start();
    node.wait_logged("--insecure lets them in");
    node.stop();
    let made = tool(&["certs", "nodes", &node.id, "--dir"], &folder);
    assert_eq!(made.code, Some(0), "{}", made.err);
    node.flags = open;
    node.flags.extend(["--tls-dir".to_owned(), folder.join(node.id.replace(':', "-")).display().to_string()]);
    node.tls = Some(Tls::from_dir(&folder).expect("the CA is there"));
    node.start();
    node.wait_logged("ready id=");
    assert!(node.client(TIMEOUT).set(b"k", b"v").is_err_and(|error| is_denied(&error)), "there is no user yet");
    let secret = std::fs::read(folder.join("root.secret")).expect("it was made with the CA");
    node.root = Some(secret.trim_ascii_end().to_vec());
    let user = User { grants: Grant::named("read-write", b"").into_iter().collect(), ..User::default() };
    node.client(TIMEOUT).put_user("shop", 0, &user).expect("root may");
    let made = tool(&["certs", "user", "shop", "--dir"], &folder);
    assert_eq!(made.code, Some(0), "{}", made.err);
    node.root = None;
    node.tls = Some(Tls::from_dir(&folder.join("shop")).expect("a folder for a client"));
    node.client(TIMEOUT).set(b"k", b"v").expect("the certificate says who the client is");
    assert_eq!(node.http_get("/status").0, 400, "TLS only");
    node.stop();
    node.flags = usual;
    (node.tls, node.root) = (None, None);
    node.start();
    node.wait_logged("ready id=");
    assert!(node.client(TIMEOUT).get(b"k").is_err_and(|error| is_denied(&error)), "a cluster with users stays closed");
    assert_eq!((node.http_get("/status").0, node.http_get("/metrics").0, node.http_get("/readyz").0), (401, 401, 200));
    node.client(TIMEOUT).ping(&node.client_address, b"").expect("a health check needs no user");
}

#[test]
fn a_setting_keeps_flushing_to_admins_and_grants_cover_shard_channels_and_sort_patterns() {
    let cluster = start_protected(Cluster::new(1));
    let log_in = |name: &str, secret: &[u8]| {
        let mut redis = cluster.nodes[0].redis();
        assert_eq!(redis.call(&["AUTH", name, &String::from_utf8_lossy(secret)]).ok(), Some(Reply::ok()));
        redis
    };
    let [mut wide, mut narrow] = [("wide", ""), ("narrow", "w/")].map(|(name, prefix)| {
        let grants = Vec::from_iter(Grant::named("read-write", prefix.as_bytes()));
        let user = User { secrets: vec![Hash::of(SECRET)], grants, ..User::default() };
        cluster.client(TIMEOUT).put_user(name, 0, &user).expect("root may");
        log_in(name, SECRET)
    });
    let mut root = log_in("root", ROOT);
    assert_eq!(wide.run("FLUSHALL"), Reply::ok());
    assert_eq!(root.run("CONFIG SET flush-requires-admin yes"), Reply::ok());
    assert_eq!(narrow.pipeline(&["RPUSH w/list 1", "SPUBLISH w/news x"]), [1, 0].map(Reply::Number));
    for command in ["SORT w/list GET secret*", "SORT w/list BY secret*", "SPUBLISH news x", "SSUBSCRIBE news"] {
        assert!(narrow.run(command).is_error("NOPERM"), "{command}");
    }
    assert_eq!(narrow.wire("SSUBSCRIBE w/news"), "*3 $10 ssubscribe $6 w/news :1");
    for command in ["FLUSHALL", "FLUSHDB ASYNC", "EVAL redis.pcall('FLUSHDB') 0", "CONFIG SET flush-requires-admin no"]
    {
        assert!(wide.run(command).is_error("NOPERM only admins"), "{command}");
    }
    assert_eq!(root.pipeline(&["DBSIZE", "FLUSHALL"]), [Reply::Number(1), Reply::ok()]);
}

#[test]
fn geo_and_the_newer_commands_stay_within_a_users_prefix() {
    let cluster = start_protected(Cluster::new(1).with_flags(&LONG_REDIS_TIMEOUTS));
    let grants = Grant::named("read-write", b"own/").into_iter().collect();
    let user = User { secrets: vec![Hash::of(SECRET)], grants, ..User::default() };
    cluster.client(TIMEOUT).put_user("worker", 0, &user).expect("root may");
    let mut redis = cluster.nodes[0].redis();
    assert_eq!(redis.call(&["AUTH", "worker", &String::from_utf8_lossy(SECRET)]).expect("a reply"), Reply::ok());
    for command in [
        "GEOADD @/g 1 1 m",
        "GEOSEARCH @/g FROMMEMBER m BYRADIUS 1 m",
        "GEOSEARCHSTORE @/found own/g FROMMEMBER m BYRADIUS 1 m",
        "GEORADIUS own/absent 1 1 1 m STORE @/found",
        "HGETDEL @/h FIELDS 1 f",
        "XDELEX @/s IDS 1 1",
        "XACKDEL @/s g IDS 1 1",
        "BITOP DIFF own/b own/b @/b",
    ] {
        assert!(!redis.run(&command.replace('@', "own")).is_error(""), "{command}");
        assert!(redis.run(&command.replace('@', "other")).is_error("NOPERM"), "{command}");
    }
}
