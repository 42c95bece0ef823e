//! The commands that confine a user, and what a confined user gets outside Redis's commands on keys.

use super::{add_user, as_root, browse, http, log_in, secret_of, start, try_as};
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Reply, assert_closed, sha_of};
use apexkv_client::text::base64;
use apexkv_client::user::User;
use std::fs;

#[test]
fn a_confined_user_is_told_its_database_and_leaves_the_scripts_of_others() {
    let cluster = start(1, &[]);
    let address = &cluster.nodes[0].client_address;
    add_user(&cluster, "sidekiq --grant read-write:");
    assert!(add_user(&cluster, "jobs --database 3").err.contains("`user confine`: sidekiq"));
    assert!(as_root(&cluster, "user list").out.contains("jobs\tuser\tdatabase:3 read-write:\n"));
    let mut jobs = log_in(address, "jobs", 0);
    let refusal = "NOPERM this user is confined to database 3; SELECT it, or end the URL with /3";
    assert_eq!(jobs.run("SET key 1"), Reply::Error(refusal.to_owned()));
    let mut sidekiq = log_in(address, "sidekiq", 0);
    sidekiq.run("SCRIPT LOAD return(1)");
    assert_eq!(jobs.run("SCRIPT FLUSH"), Reply::ok());
    assert_eq!(sidekiq.run(&format!("EVALSHA {} 0", sha_of("return(1)"))), Reply::Number(1));
}

#[test]
fn a_confined_user_flushes_no_scripts_of_a_follower() {
    let cluster = start(3, &[]);
    let follower = &cluster.nodes[(cluster.wait_leader().0 + 1) % 3].client_address;
    add_user(&cluster, "jobs --database 3");
    let mut root = log_in(follower, "root", 0);
    assert_eq!(root.run("EVAL return(1) 0"), Reply::Number(1));
    let replies = log_in(follower, "jobs", 3).pipeline(&["MULTI", "SCRIPT FLUSH", "EXEC"]);
    assert_eq!(replies[2], Reply::List(vec![Reply::ok()]));
    assert_eq!(root.run(&format!("EVALSHA {} 0", sha_of("return(1)"))), Reply::Number(1));
}

#[test]
fn confining_keeps_the_grants_and_closes_a_subscriber_and_only_removal_lifts_it() {
    let cluster = start(1, &[]);
    let address = &cluster.nodes[0].client_address;
    add_user(&cluster, "shop --grant read-write:shop/");
    let mut subscriber = log_in(address, "shop", 2);
    subscriber.subscribe("shop/news");
    as_root(&cluster, "user confine shop --database 2");
    assert_closed(subscriber);
    let mut shop = log_in(address, "shop", 2);
    assert_eq!(shop.run("SET shop/order 1"), Reply::ok());
    assert!(shop.run("SET other 1").is_error("NOPERM"));

    let mut root = cluster.client(TIMEOUT);
    let entry = root.users().expect("root may").remove(0);
    assert_eq!(entry.user, None, "a program for an earlier release must not take it for unconfined");
    let lifted = root.put_user("shop", entry.version, &User::default()).expect_err("it is confined");
    assert!(lifted.to_string().contains("remove the user"), "{lifted}");
    assert!(try_as(&cluster, "root", "user grant shop backup").err.contains("cannot be an admin or take backups"));
    for change in ["grant shop read:prices/", "disable shop", "enable shop", "secret shop"] {
        as_root(&cluster, &format!("user {change}"));
        assert!(as_root(&cluster, "user list").out.contains("database:2"), "{change}");
    }
    as_root(&cluster, "user remove shop");
    add_user(&cluster, "shop --grant read-write:shop/");
    assert_eq!(log_in(address, "shop", 7).run("SET shop/order 1"), Reply::ok());
}

#[test]
fn a_user_that_is_confined_elsewhere_loses_its_leases() {
    let cluster = start(1, &[]);
    add_user(&cluster, "jobs --grant read-write:");
    let lease = try_as(&cluster, "jobs", "lease grant 10m").out;
    as_root(&cluster, "user confine jobs --database 3");
    let revocation = format!("lease revoke {}", lease.trim());
    let refusal = try_as(&cluster, "jobs", &revocation).output();
    assert!(refusal.contains("leases belong to database 0"), "{refusal}");
    as_root(&cluster, &revocation);
}

#[test]
fn a_lost_line_of_user_apply_widens_no_rights() {
    let cluster = start(1, &[]);
    let folder = cluster.scratch().join("users/jobs");
    fs::create_dir_all(&folder).expect("the scratch directory is writable");
    fs::write(folder.join("password"), secret_of("jobs")).expect("the folder exists");
    let apply = |grants: &str| {
        fs::write(folder.join("grants"), grants).expect("the folder exists");
        try_as(&cluster, "root", "user apply users").output()
    };
    let list = || as_root(&cluster, "user list").out;
    assert_eq!(apply("database:0\n"), "jobs\tcreated\n");
    assert_eq!(list(), "jobs\tuser\tdatabase:0\n");
    assert_eq!(apply("database:4\r\nread-write:\r\n"), "jobs\tchanged\n");
    assert_eq!(apply("read-write:\ndatabase:4"), "jobs\tunchanged\n");
    add_user(&cluster, "sidekiq --grant read-write:");
    assert!(apply("database:4").contains("`user confine`: sidekiq"));
    as_root(&cluster, "user remove sidekiq");
    assert_eq!(apply("read-write:\ndatabase:4"), "jobs\tchanged\n");
    let mistakes = [
        ("read-write:", "lack the line database:4"),
        ("database:16", "from 0 to 15"),
        ("database:4\ndatabase:5", "one database"),
        ("database:4\nadmin", "cannot be an admin"),
    ];
    for (grants, error) in mistakes {
        assert!(apply(grants).contains(error), "{grants}");
        assert_eq!(list(), "jobs\tuser\tdatabase:4 read-write:\n");
    }
}

fn etcd_call(address: &str, user: &str, path: &str, body: &str) -> String {
    let login = format!(r#"{{"name":"{user}","password":"{}"}}"#, secret_of(user));
    let response = http(address, "POST /v3/auth/authenticate HTTP/1.1", &login);
    let (_, rest) = response.split_once(r#""token":""#).unwrap_or_else(|| panic!("{response}"));
    let (token, _) = rest.split_once('"').expect("the token ends");
    http(address, &format!("POST /v3/{path} HTTP/1.1\r\nAuthorization: {token}"), body)
}

#[test]
fn the_other_protocols_the_export_and_the_browser_show_only_the_users_database() {
    let ports = Cluster::new(1);
    let etcd = format!("127.0.0.1:{}", ports.spare_port(0));
    let cluster = start(1, &["--browse", "--listen-etcd", &etcd]);
    let address = &cluster.nodes[0].client_address;
    for database in [0, 3, 4] {
        log_in(address, "root", database).run(&format!("SET key-of-{database} value-of-{database}"));
    }
    let library = "#!lua name=shared\nredis.register_function('one', function() return 1 end)";
    assert_eq!(
        log_in(address, "root", 0).call(&["FUNCTION", "LOAD", library]).expect("a reply"),
        Reply::text("shared")
    );
    for home in [0, 3] {
        let user = &format!("user{home}");
        add_user(&cluster, &format!("{user} --database {home}"));
        for arguments in ["get key-of-0", "set native 1", "scan", "incr counter", "lease grant 10s"] {
            let result = try_as(&cluster, user, arguments);
            assert_eq!(result.code == Some(0), home == 0, "{user} {arguments}: {}", result.output());
        }
        let key = format!(r#"{{"key":"{}"}}"#, base64(b"key-of-0"));
        let put = format!(r#"{{"key":"{}"}}"#, base64(b"etcd"));
        for (path, body) in [("kv/range", &*key), ("kv/put", &put), ("lease/grant", r#"{"TTL":10}"#)] {
            let response = etcd_call(&etcd, user, path, body);
            assert_eq!(response.starts_with("HTTP/1.1 200"), home == 0, "{user} {path}: {response}");
        }
        let export = try_as(&cluster, user, "export").out;
        assert!(!export.contains("register_function"), "{export}");
        for database in [0, 3, 4] {
            let keys = browse(&cluster, user, secret_of(user), &format!("/browse/keys?db={database}"));
            let value =
                browse(&cluster, user, secret_of(user), &format!("/browse/value?db={database}&key=key-of-{database}"));
            for text in [&export, &keys, &value] {
                assert_eq!(text.contains(&format!("value-of-{database}")), database == home, "{user}: {text}");
            }
        }
    }
}
