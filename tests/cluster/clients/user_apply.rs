//! `apexkv-client user apply`, on a directory that is laid out like a projected volume of Kubernetes.

use super::users::start_protected;
use crate::comparison::client::{client, output_of};
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use crate::harness::tool::ToolResult;
use apexkv_client::user::{Grant, Hash, User};
use std::fs;

const FIRST: &str = "hidden: the first secret, which is long enough";
const SECOND: &str = "hidden: the second secret, which is long enough";
const THIRD: &str = "hidden: the third secret, which is long enough*";

fn describe(cluster: &Cluster, name: &str, password: &str, grants: &str) {
    let folder = cluster.scratch().join("users/..data").join(name);
    if !folder.exists() {
        fs::create_dir_all(&folder).expect("a writable directory");
        std::os::unix::fs::symlink(&folder, cluster.scratch().join("users").join(name)).expect("a link");
    }
    fs::write(folder.join("password"), format!("{password}\n")).expect("a writable directory");
    fs::write(folder.join("grants"), grants).expect("a writable directory");
}

fn user_command(cluster: &Cluster, arguments: &[&str]) -> ToolResult {
    let result = output_of(client(cluster, &["--user=root", "--secret-file=root.secret", "user"]).args(arguments));
    assert!(!result.output().contains("hidden"), "{}", result.output());
    result
}

fn apply(cluster: &Cluster) -> String {
    let result = user_command(cluster, &["apply", "users"]);
    assert_eq!(result.code, Some(0), "{}", result.err);
    result.out
}

fn stored(cluster: &Cluster, name: &str) -> (u64, User) {
    let entries = cluster.client(TIMEOUT).users().expect("root may");
    let entry = entries.into_iter().find(|entry| entry.name == name).expect("a known user");
    (entry.version, entry.user.expect("it is not removed"))
}

#[test]
fn a_user_gets_exactly_the_listed_permissions_and_nothing_else_changes() {
    let cluster = start_protected(Cluster::new(1));
    user_command(&cluster, &["add", "other", "--no-secret"]);
    let other = stored(&cluster, "other");
    describe(&cluster, "shop", FIRST, "read:shop/\r\n\n \nadmin\nwrite:shop/\nbackup");
    assert_eq!(apply(&cluster), "shop\tcreated\n");
    let created = stored(&cluster, "shop");
    assert_eq!(created.1.grants, [Grant::named("read-write", b"shop/").expect("a grant"), Grant::backup()]);
    assert!(created.1.admin);

    describe(&cluster, "shop", FIRST, "backup\nread-write:shop/\nadmin\n");
    assert_eq!(apply(&cluster), "shop\tunchanged\n");
    assert_eq!(stored(&cluster, "shop"), created);

    user_command(&cluster, &["disable", "shop"]);
    describe(&cluster, "shop", FIRST, "");
    assert_eq!(apply(&cluster), "shop\tchanged\n");
    assert_eq!(stored(&cluster, "shop").1, User { secrets: created.1.secrets, disabled: true, ..User::default() });

    user_command(&cluster, &["remove", "shop"]);
    assert_eq!(apply(&cluster), "shop\tcreated\n");
    assert_eq!(stored(&cluster, "other"), other);
}

#[test]
fn the_previous_secret_stays_valid_also_after_a_repetition_or_a_rollback() {
    let cluster = start_protected(Cluster::new(1));
    describe(&cluster, "shop", FIRST, "");
    apply(&cluster);
    for [previous, listed] in [[FIRST, SECOND], [FIRST, SECOND], [SECOND, FIRST], [FIRST, THIRD]] {
        describe(&cluster, "shop", listed, "");
        apply(&cluster);
        assert_eq!(stored(&cluster, "shop").1.secrets, [previous, listed].map(|secret| Hash::of(secret.as_bytes())));
    }
}

#[test]
fn stray_text_in_a_prefix_is_named_and_a_cr_ends_a_line() {
    let cluster = start_protected(Cluster::new(1));
    let read = |prefix: &str| Grant::named("read", prefix.as_bytes()).expect("a grant");
    for prefix in [" a/", "a/ ", " ", "a/\t# shop", "a/#shop", "a/ read:b/", "a/,read:b/", "'a/'", "a/\u{a0}", "a/\rb"]
    {
        describe(&cluster, "shop", FIRST, &format!("\nread:{prefix}\n"));
        let result = user_command(&cluster, &["apply", "users"]);
        assert!(result.code == Some(0) && result.err.contains("grants: line 2"), "{prefix:?}: {}", result.err);
        assert_eq!(stored(&cluster, "shop").1.grants, [read(prefix)]);
    }
    describe(&cluster, "shop", FIRST, "read:a/\rread:b#\r");
    assert!(!user_command(&cluster, &["apply", "users"]).err.contains("grants"));
    assert_eq!(stored(&cluster, "shop").1.grants, [read("a/"), read("b#")]);
}

#[test]
fn one_invalid_user_prevents_all_writes() {
    let cluster = start_protected(Cluster::new(1));
    describe(&cluster, "a", FIRST, "");
    let too_many: String = (0..1001).map(|number| format!("read:{number}\n")).collect();
    for (name, password, grants, expected) in [
        ("z", "hidden", "", "z/password: a secret has 32"),
        ("z", FIRST, "\nread:z*", "z/grants: line 2"),
        ("z", FIRST, THIRD, "z/grants: line 1"),
        ("z", FIRST, &too_many, "too many"),
        ("z z", FIRST, "", "a user name must be"),
        ("root", FIRST, "", "root has no record"),
    ] {
        describe(&cluster, name, password, grants);
        let result = user_command(&cluster, &["apply", "users"]);
        assert!(result.code == Some(2) && result.err.contains(expected), "{}", result.err);
        describe(&cluster, name, FIRST, "");
        if name != "z" {
            fs::remove_file(cluster.scratch().join("users").join(name)).expect("a link");
        }
    }
    assert_eq!(cluster.client(TIMEOUT).users().expect("root may"), []);
}

#[test]
fn concurrent_runs_wait_for_the_cluster_and_all_succeed() {
    let mut cluster = start_protected(Cluster::new(1));
    for number in 0..20 {
        describe(&cluster, &format!("user{number}"), FIRST, "");
    }
    cluster.stop_all();
    let mut command = client(&cluster, &["--user=root", "--secret-file=root.secret", "user", "apply", "users"]);
    command.stdout(std::process::Stdio::null());
    let runs = [(); 4].map(|()| command.spawn().expect("the client starts"));
    cluster.start_all();
    for mut run in runs {
        assert!(run.wait().expect("a child").success());
    }
}
