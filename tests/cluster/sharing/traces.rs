//! The audit log, and the report on who uses an old secret.

use super::{add_user, as_root, browse, http, log_in, secret_of, start, try_as};
use crate::harness::node::TIMEOUT;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, wait_for};
use std::assert_matches;

/// Returns the audit lines of all nodes, without their addresses.
fn lines(cluster: &Cluster) -> Vec<String> {
    let without_address = |line: &str| {
        let (head, rest) = line[line.find("act=")?..].split_once(" from=127.0.0.1:")?;
        Some(format!("{head} {}", rest.split_once(' ')?.1))
    };
    cluster
        .nodes
        .iter()
        .flat_map(|node| node.output().lines().filter_map(without_address).collect::<Vec<_>>())
        .collect()
}

#[track_caller]
fn expect_once(cluster: &Cluster, line: &str) {
    wait_for(line, TIMEOUT, || lines(cluster).iter().any(|logged| logged == line).then_some(()));
    assert_eq!(lines(cluster).iter().filter(|logged| *logged == line).count(), 1, "{line}");
}

#[test]
fn each_act_is_logged_once_with_its_user_if_it_takes_effect() {
    let cluster = start(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let follower = &cluster.nodes[(leader + 1) % 3].client_address;
    add_user(&cluster, "jobs --database 3");
    add_user(&cluster, "shop --grant read-write:");
    let proxy = ProxyProcess::start(&cluster, follower, |command| command);

    let mut shop = log_in(follower, "shop", 5);
    assert!(shop.run("CONFIG SET maxmemory-policy volatile-ttl").is_error("NOPERM"));
    assert_eq!(shop.run("EVAL return(redis.call('FLUSHDB')) 0"), Reply::ok());
    let mut jobs = log_in(&proxy.address, "jobs", 3);
    let undone = "redis.call('FLUSHALL') redis.call('SELECT', 4) redis.call('GET', 'a')";
    assert_matches!(jobs.call(&["EVAL", undone, "0"]), Ok(Reply::Error(_)));
    let pairs: String = (0..25_000).map(|number| format!(" {number} 1")).collect();
    assert_eq!(jobs.pipeline(&[&format!("MSET{pairs}"), "FLUSHALL"]), [Reply::ok(), Reply::ok()]);
    let mut root = log_in(follower, "root", 0);
    let library = "#!lua name=tools\nredis.register_function('one', function() return 1 end)";
    root.call(&["FUNCTION", "LOAD", library]).expect("a reply");
    root.pipeline(&["CONFIG SET notify-keyspace-events Egx", "SCRIPT FLUSH", "MONITOR"]);
    try_as(&cluster, "jobs", "export");
    for arguments in ["user grant jobs read:\"\n", "user disable shop", "backup all.backup"] {
        as_root(&cluster, arguments);
    }
    for line in [
        r#"act=user user=root detail="jobs: added, confined to database 3, new secret, +read-write:""#,
        r#"act=user user=root detail="shop: disabled""#,
        r#"act=flushdb user=shop detail="database 5""#,
        r#"act=flushdb user=jobs detail="database 3""#,
        r#"act=function user=root detail="load tools""#,
        r#"act=config user=root detail="notify-keyspace-events gxE""#,
        r#"act=script_flush user=root detail="all scripts""#,
        r#"act=monitor user=root detail="the commands of this node""#,
        r#"act=export user=jobs detail="prefix ""#,
        r#"act=backup user=root detail="all keys and users""#,
    ] {
        expect_once(&cluster, line);
    }
    let all = lines(&cluster).join("\n");
    assert!(!all.contains("config user=shop") && !all.contains("sha256"), "{all}");
}

#[test]
fn a_failed_login_is_logged_and_counted_on_every_path_without_an_unknown_name() {
    let ports = Cluster::new(1);
    let etcd = format!("127.0.0.1:{}", ports.spare_port(0));
    let cluster = start(1, &["--listen-etcd", &etcd]);
    let mut redis = Redis::connect(&cluster.nodes[0].client_address).expect("the port is open");
    assert!(redis.run("AUTH my-password-by-mistake root").is_error("WRONGPASS"));
    assert!(redis.run("HELLO 3 AUTH root wrong").is_error("WRONGPASS"));
    assert_ne!(try_as(&cluster, "nobody", "get key").code, Some(0));
    http(&etcd, "POST /v3/auth/authenticate HTTP/1.1", r#"{"name":"root","password":"wrong"}"#);
    browse(&cluster, "root", "wrong", "/status");
    for (user, path) in [("?", "redis"), ("root", "redis"), ("root", "etcd"), ("root", "http")] {
        expect_once(&cluster, &format!("act=failed_login user={user} detail=\"{path}\""));
    }
    let logged = lines(&cluster);
    assert!(logged.iter().any(|line| line == r#"act=failed_login user=? detail="native""#), "{logged:?}");
    assert!(!cluster.nodes[0].output().contains("my-password"));
    let metrics = browse(&cluster, "root", secret_of("root"), "/metrics");
    assert!(metrics.contains(&format!("apexkv_responses_total{{status=\"DENIED\"}} {}\n", logged.len())), "{logged:?}");
}

#[test]
fn the_operator_sees_where_an_old_secret_is_in_use() {
    let mut cluster = start(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let [used, dead] = [1, 2].map(|offset| (leader + offset) % 3);
    let address = cluster.nodes[used].client_address.clone();
    add_user(&cluster, "shop --database 1");
    let forgotten = log_in(&address, "shop", 1);
    assert_eq!(as_root(&cluster, "user list").err, "");
    as_root(&cluster, "user secret shop");
    cluster.nodes[dead].kill();
    let report = || as_root(&cluster, "user list").err;
    let text = wait_for("the report", TIMEOUT, || Some(report()).filter(|text| text.contains("in use")));
    assert!(text.contains(&format!("{address}: in use by 1 connections, the last from 127.0.0.1:")), "{text}");
    assert!(
        text.contains(&format!("{}: not used since the node started", cluster.nodes[leader].client_address)),
        "{text}"
    );
    assert!(text.contains(&format!("{}: unknown", cluster.nodes[dead].client_address)), "{text}");
    let Reply::Text(clients) = log_in(&address, "root", 0).run("CLIENT LIST") else { panic!("root may") };
    assert_eq!(clients.lines().filter(|line| line.ends_with(" secret=old")).count(), 1, "{clients}");

    drop(forgotten);
    wait_for("the end of the connection", TIMEOUT, || {
        report().contains(&format!("{address}: last used")).then_some(())
    });
    assert!(as_root(&cluster, "user secret shop --only").err.contains("old secret of shop"));
    assert_eq!(report(), "");
}
