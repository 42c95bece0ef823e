//! The operator sees who does harm, and can always take that user's rights away.

use super::{add_user, as_root, browse, log_in, secret_of, start};
use crate::clients::users::start_protected;
use crate::comparison::client::{client, output_of};
use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Redis, Reply, assert_closed, open_tls};
use crate::harness::small_disk::SmallDisk;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY, wait_for};
use apexkv_client::user::{Grant, Hash, User};

const ENDLESS: &[u8] = b"EVAL \"redis.call('SET', 'half', 1) while true do end\" 0\r\n";

fn problem(cluster: &Cluster, cause: &str) -> Option<String> {
    let status = cluster.nodes[cluster.wait_leader().0].status()?;
    let problem = status.0["problems"].as_array()?.iter().find(|problem| problem["cause"] == cause)?;
    Some(problem["text"].as_str()?.to_owned())
}

#[test]
fn a_script_that_holds_others_up_is_named_and_ends_with_any_loss_of_rights() {
    let cluster = start(3, &["--browse", "--command-time", "10m"]);
    let (leader, _) = cluster.wait_leader();
    add_user(&cluster, "shop --database 1");
    let changes = ["disable {}", "revoke {} write:", "remove {}", "confine {} --database 9"];
    for (number, change) in changes.into_iter().enumerate() {
        let user = &format!("reports{number}");
        add_user(&cluster, &format!("{user} --database 2"));
        let address = &cluster.nodes[(leader + number) % 3].client_address;
        let mut culprit = log_in(address, user, 2);
        let mut shop = log_in(address, "shop", 1);
        // The second script waits in the executor.
        culprit.send_bytes(&ENDLESS.repeat(2)).expect("the connection is open");
        let mut root = log_in(&cluster.nodes[leader].client_address, "root", 2);
        wait_for("the script runs", TIMEOUT, || {
            let running = browse(&cluster, "root", secret_of("root"), "/browse/slow");
            running.contains(r#""is_running":true"#).then(|| assert!(running.contains(user), "{running}"))
        });
        shop.send(&[&format!("SET lock {number}"), "RPUSH queue job"]).expect("the connection is open");
        let mut reader = log_in(address, "shop", 1);
        wait_for("a plain write that does not follow the push", TIMEOUT, || {
            (reader.run("GET lock") == Reply::text(&number.to_string())).then_some(())
        });
        if number == 0 {
            let text = wait_for("the problem", TIMEOUT, || problem(&cluster, "long_command"));
            assert!(text.starts_with("EVAL of the user reports0 has been holding"), "{text}");
            let Reply::Text(clients) = root.run("CLIENT LIST") else { panic!("root may") };
            assert!(clients.contains("cmd=eval user=reports0"), "{clients}");
        }
        as_root(&cluster, &format!("user {}", change.replace("{}", user)));
        assert_eq!(shop.receive().expect("a reply"), Reply::ok(), "{change}");
        assert_eq!(shop.receive().expect("a reply"), Reply::Number(number as i64 + 1), "{change}");
        // A connection without a login may be closed first.
        assert!(
            culprit.receive().is_ok_and(|reply| reply.is_error("NOPERM")) || !change.starts_with("revoke"),
            "{change}"
        );
        assert_eq!(root.run("GET half"), Reply::Nil, "{change}");
    }
    wait_for("the past tense", TIMEOUT, || problem(&cluster, "long_command").filter(|text| text.contains("has held")));
}

#[test]
fn every_removal_of_rights_works_on_a_full_index_for_a_client_with_a_session() {
    let cluster = start(1, &["--max-index-bytes", "1MiB"]);
    add_user(&cluster, "reports --grant read-write:r/ --grant read:other/");
    as_root(&cluster, "user secret reports");
    let mut admin = cluster.client(TIMEOUT);
    admin.set(b"opens the session", b"").expect("there is room");
    let mut producer = log_in(&cluster.nodes[0].client_address, "reports", 0);
    let is_refused = |number: usize| producer.run(&format!("SET r/{number:0>2000} 1")).is_error("OOM");
    (0..10_000).position(is_refused).expect("the index fills up");
    for change in
        ["secret reports --only", "revoke reports read:other/", "confine reports --database 1", "disable reports"]
    {
        as_root(&cluster, &format!("user {change}"));
    }
    let version = admin.accounts().expect("root may")[0].version;
    admin.remove_user("reports", version).expect("it needs no room");
}

#[test]
fn every_removal_of_rights_works_through_tls_on_full_disks() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    cluster.certify(env!("CARGO_BIN_EXE_apexkv").as_ref());
    let scratch = cluster.scratch().to_owned();
    let small_disk = |(number, node)| SmallDisk::new(node, &scratch.join(format!("disk-{number}")), 24 << 20);
    let disks: Vec<_> = cluster.nodes.iter_mut().enumerate().map(small_disk).collect();
    cluster.start_all();
    let certs = scratch.join("certs");
    std::fs::write(scratch.join("user.secret"), secret_of("reports")).expect("the scratch directory is writable");
    let change_user = |change: &str| {
        let mut command =
            client(&cluster, &["--user", "root", "--secret-file", "certs/root.secret", "--tls-dir", "certs"]);
        let result = output_of(command.arg("user").args(change.split(' ')));
        assert_eq!(result.code, Some(0), "{change}: {}", result.output());
    };
    change_user("add reports --secret-from user.secret --grant read-write:r/ --grant read:other/");
    change_user("secret reports");
    let leader = &cluster.nodes[cluster.wait_leader().0].client_address;
    let mut producer = Redis::over(open_tls(leader, &certs).expect("the port is open"));
    assert_eq!(producer.call(&["AUTH", "reports", secret_of("reports")]).expect("a reply"), Reply::ok());
    let is_refused = |number: usize| {
        if number == 200 {
            disks.iter().for_each(SmallDisk::fill_if_simulated);
        }
        producer.run(&format!("SET r/{number} {number:020000}")).is_error("MISCONF")
    };
    (0..10_000).position(is_refused).expect("the disks fill up");
    for change in ["revoke reports read:other/", "secret reports --only", "disable reports", "remove reports"] {
        change_user(change);
    }
    let read = producer.call(&["GET", "r/0"]);
    assert!(!matches!(read, Ok(Reply::Text(_))), "the removed user still reads");
}

#[test]
fn rights_and_read_only_can_be_changed_while_another_program_takes_all_free_space() {
    let mut cluster = Cluster::new(1).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    let scratch = cluster.scratch().to_owned();
    let disk = SmallDisk::new(&mut cluster.nodes[0], &scratch.join("disk"), 24 << 20);
    let cluster = start_protected(cluster);
    std::fs::write(scratch.join("user.secret"), secret_of("reports")).expect("the scratch directory is writable");
    add_user(&cluster, "reports --grant read-write:r/ --grant read:other/");
    let mut producer = log_in(&cluster.nodes[0].client_address, "reports", 0);
    disk.fill();
    let is_refused = |number: usize| producer.run(&format!("SET r/{number} {number:020000}")).is_error("MISCONF");
    let mut keys = 0..(0..10_000).position(is_refused).expect("the disk fills up");
    wait_for("a failure to prepare a segment", TIMEOUT, || {
        if let Some(number) = keys.next() {
            producer.run(&format!("DEL r/{number}"));
        }
        disk.fill();
        cluster.nodes[0].status()?.0["no_room"].as_str()?.contains("the file system has").then_some(())
    });
    let mut root = log_in(&cluster.nodes[0].client_address, "root", 0);
    for value in ["yes", "no"] {
        assert_eq!(root.run(&format!("CONFIG SET read-only {value}")), Reply::ok());
    }
    for change in ["revoke reports read:other/", "disable reports", "remove reports"] {
        as_root(&cluster, &format!("user {change}"));
    }
    drop(disk);
}

#[test]
fn at_the_limit_of_connections_an_admin_gets_in_through_tls_and_others_are_told_why_not() {
    let mut cluster = Cluster::new(1).with_flags(&STEADY).with_flags(&["--max-connections", "20"]);
    cluster.certify(env!("CARGO_BIN_EXE_apexkv").as_ref());
    cluster.start_all();
    let grants = Vec::from_iter(Grant::named("read", b""));
    let user = User { secrets: vec![Hash::of(secret_of("leaky").as_bytes())], grants, ..User::default() };
    let version = cluster.client(TIMEOUT).put_user("leaky", 0, &user).expect("root may");
    let mut leaked = Vec::new();
    let refusal = loop {
        let stream = open_tls(&cluster.nodes[0].client_address, &cluster.scratch().join("certs"));
        let mut redis = Redis::over(stream.expect("the port is open"));
        match redis.call(&["AUTH", "leaky", secret_of("leaky")]).expect("a reply") {
            Reply::Error(text) => break text,
            _ => redis.subscribe("news"),
        }
        leaked.push(redis);
    };
    assert_eq!(refusal, "ERR max number of clients reached");
    let text = wait_for("the problem", TIMEOUT, || problem(&cluster, "connections"));
    assert!(text.contains(&format!("The user leaky has {}.", leaked.len())), "{text}");
    let _silent: Vec<_> = (0..20).map(|_| Redis::connect(&cluster.nodes[0].client_address)).collect();
    cluster.client(TIMEOUT).put_user("leaky", version, &User { disabled: true, ..user }).expect("a spare slot is free");
    for redis in leaked {
        assert_closed(redis);
    }
}
