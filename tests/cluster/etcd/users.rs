//! Tokens, certificates and permissions. The calls go to a follower, so the leader decides with the identity from the
//! link.

use super::{Etcd, attempt, below, call, exchange, named, pair, refusal, revision, value, with};
use crate::harness::node::TIMEOUT;
use crate::harness::tool::tool;
use crate::harness::wait_for;
use apexkv_chaos::etcd::{Client, decode, encode, list};
use apexkv_client::tls::client_config;
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use apexkv_client::user::{Grant, Hash, User};
use rustls::{ClientConnection, StreamOwned};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

const ROOT: &str = "the secret of root, of more than 32 bytes";
const SECRET: &str = "the secret of all other users of these tests";
const WRONG_LOGIN: &str = "authentication failed, invalid user ID or password";

pub(super) fn user(grants: &[(&str, &str)]) -> User {
    let grants = grants.iter().filter_map(|(may, prefix)| Grant::named(may, prefix.as_bytes())).collect();
    User { secrets: vec![Hash::of(SECRET.as_bytes())], grants, ..User::default() }
}

/// Starts nodes with a root secret and these users. Also returns a follower.
pub(super) fn protected(users: &[(&str, User)]) -> (Etcd, usize) {
    let mut etcd = Etcd::new(3);
    let file = etcd.cluster.scratch().join("root.secret");
    std::fs::write(&file, ROOT).expect("the scratch directory is writable");
    for node in &mut etcd.cluster.nodes {
        node.flags.extend(["--root-secret-file".to_owned(), file.display().to_string()]);
        node.root = Some(ROOT.into());
    }
    let etcd = etcd.start();
    users.iter().for_each(|(name, user)| _ = etcd.cluster.client(TIMEOUT).put_user(name, 0, user).expect("root may"));
    let [leader, follower, _] = etcd.roles();
    etcd.cluster.wait_caught_up(leader);
    (etcd, follower)
}

fn login(name: &str, secret: &str) -> Value {
    json!({"name": name, "password": secret})
}

fn token(etcd: &Etcd, node: usize, name: &str) -> String {
    let reply =
        call(&mut etcd.gateway(node), "auth/authenticate", &login(name, if name == "root" { ROOT } else { SECRET }));
    assert!(revision(&reply) > 0, "{reply}");
    reply["token"].as_str().expect("a token").to_owned()
}

pub(super) fn logged_in(etcd: &Etcd, node: usize, name: &str) -> Client {
    etcd.gateway(node).with_header("Authorization", &token(etcd, node, name))
}

#[test]
fn a_cluster_without_users_refuses_logins_and_ignores_tokens() {
    let etcd = Etcd::started(3);
    for node in 0..3 {
        let mut client = etcd.gateway(node).with_header("Authorization", "left.over");
        assert_eq!(
            attempt(&mut client, "auth/authenticate", &login("ann", SECRET)),
            refusal(9, "authentication is not enabled")
        );
        call(&mut client, "kv/put", &pair("a", "1"));
    }
}

#[test]
fn a_token_works_on_every_node_until_its_secret_is_replaced() {
    let (etcd, follower) = protected(&[("ann", user(&[("read-write", "")]))]);
    let token = token(&etcd, follower, "ann");
    let calls = [
        ("kv/put", pair("a", "1")),
        ("kv/range", named("a")),
        ("kv/range", with(named("a"), "serializable", true)),
        ("lease/grant", json!({"TTL": 600})),
        ("lease/keepalive", json!({"ID": 1})),
        ("lease/timetolive", json!({"ID": 1})),
        ("lease/leases", json!({})),
    ];
    for (node, (path, request)) in (0..3).flat_map(|node| calls.iter().map(move |call| (node, call))) {
        call(&mut etcd.gateway(node).with_header("Authorization", &token), path, request);
        assert_eq!(attempt(&mut etcd.gateway(node), path, request), refusal(3, "user name is empty"), "{path}");
        assert_eq!(
            attempt(&mut etcd.gateway(node).with_header("Authorization", "left.over"), path, request),
            refusal(16, "invalid auth token")
        );
    }

    let (mut open, mut admin) =
        (etcd.gateway(follower).with_header("Authorization", &token), etcd.cluster.client(TIMEOUT));
    call(&mut open, "kv/range", &named("a"));
    let version = admin.users().expect("root may")[0].version;
    admin
        .put_user("ann", version, &User { secrets: vec![Hash::of(b"another secret")], ..user(&[("read-write", "")]) })
        .expect("root may");
    for (path, request) in &calls {
        if request["serializable"] == true {
            etcd.cluster.wait_caught_up(etcd.roles()[0]);
        }
        assert_eq!(attempt(&mut open, path, request), refusal(16, "invalid auth token"), "{path}");
    }
    for node in &etcd.cluster.nodes {
        assert!(![SECRET, ROOT, &token].iter().any(|secret| node.all_output().contains(secret)));
    }
}

#[test]
fn a_token_reveals_nothing_and_expires_while_a_plain_one_keeps_working() {
    let (mut etcd, follower) = protected(&[("ann", user(&[("read-write", "")]))]);
    let token = token(&etcd, follower, "ann");
    let plain = encode(format!("ann:{SECRET}"));
    assert!(token.starts_with("v1.") && !String::from_utf8_lossy(&decode(&token[3..].into())).contains(SECRET));
    etcd.cluster.stop_all();
    etcd.cluster.nodes[0].flags.extend(["--auth-token-ttl", "1s"].map(str::to_owned));
    let etcd = etcd.start();
    let read = |node, token: &str| {
        attempt(&mut etcd.gateway(node).with_header("Authorization", token), "kv/range", &named("a"))
    };
    assert!(read(1, &token).is_ok());
    // A use would extend its life, so the test cannot poll.
    std::thread::sleep(std::time::Duration::from_secs(2));
    assert_eq!(read(0, &token), refusal(16, "invalid auth token"));
    assert!(read(0, plain.as_str().expect("text")).is_ok());
}

#[test]
fn locks_need_the_permissions_of_their_keys_and_maintenance_an_admin() {
    let (etcd, follower) = protected(&[("ann", user(&[("read-write", "ann/")]))]);
    let (mut root, mut ann) = (logged_in(&etcd, follower, "root"), logged_in(&etcd, follower, "ann"));
    let leader = etcd.cluster.nodes[etcd.roles()[0]].member_number();
    call(&mut ann, "lock/lock", &json!({"name": encode("ann/l")}));
    for (name, may) in [("ann", false), ("root", true)] {
        let stream = logged_in(&etcd, follower, name).stream("maintenance/snapshot", &[json!({})]);
        assert_eq!(stream.and_then(|mut stream| stream.receive()).is_ok(), may);
    }
    for (path, request) in [
        ("lock/lock", json!({"name": encode("l")})),
        ("maintenance/defragment", json!({})),
        ("maintenance/hashkv", json!({})),
        ("maintenance/transfer-leadership", json!({"targetID": leader})),
    ] {
        assert_eq!(attempt(&mut ann, path, &request), refusal(7, "permission denied"), "{path}");
        call(&mut root, path, &request);
    }
}

#[test]
fn three_wrong_secrets_close_the_connection() {
    let (etcd, follower) = protected(&[("ann", user(&[]))]);
    for wrong in [login("ann", "wrong"), login("bob", SECRET), login("root", SECRET), login("", "")] {
        assert_eq!(attempt(&mut etcd.gateway(follower), "auth/authenticate", &wrong), refusal(3, WRONG_LOGIN));
    }
    let post = |path: &str, header: String, body: Value| {
        format!(
            "POST /v3/{path} HTTP/1.1\r\nHost: localhost\r\n{header}Content-Length: {}\r\n\r\n{body}",
            body.to_string().len()
        )
    };
    let logins: String =
        (0..3).map(|guess| post("auth/authenticate", String::new(), login("ann", &guess.to_string()))).collect();
    let tokens: String =
        (0..3).map(|guess| post("kv/range", format!("Authorization: {guess}\r\n"), named("a"))).collect();
    for (guesses, error) in [(logins, WRONG_LOGIN), (tokens, "invalid auth token")] {
        let (mut stream, mut responses) =
            (TcpStream::connect(&etcd.addresses[follower]).expect("the port is open"), String::new());
        stream
            .set_read_timeout(Some(TIMEOUT))
            .and_then(|()| stream.write_all(guesses.as_bytes()))
            .expect("the connection is open");
        stream.read_to_string(&mut responses).expect("the node closes the connection");
        assert!(responses.split("HTTP/1.1 ").filter(|response| response.contains(error)).count() >= 2, "{responses}");
    }
}

#[test]
fn a_stranger_learns_only_how_to_find_the_nodes() {
    let (etcd, follower) = protected(&[("ann", user(&[]))]);
    for (mut client, is_user) in [(etcd.gateway(follower), false), (logged_in(&etcd, follower, "ann"), true)] {
        let (status, members) =
            (call(&mut client, "maintenance/status", &json!({})), call(&mut client, "cluster/member/list", &json!({})));
        assert!(status["leader"].is_string() && status["raftIndex"].is_string() == is_user, "{status}");
        let own = list(&members["members"])
            .iter()
            .find(|member| member["ID"] == status["header"]["member_id"])
            .expect("it is a member");
        assert!(own["clientURLs"].is_array() && own["peerURLs"].is_array() == is_user, "{members}");
    }
}

#[test]
fn each_kv_call_needs_its_permissions() {
    let (etcd, follower) = protected(&[("ann", user(&[("read", "r/"), ("write", "w/"), ("read-write", "rw/")]))]);
    let (mut root, mut ann) = (logged_in(&etcd, follower, "root"), logged_in(&etcd, follower, "ann"));
    let compare = |key: &str| json!({"compare": [{"key": encode(key), "target": "VERSION", "version": 1}]});
    let other_branch = |key: &str| json!({"failure": [{"request_put": pair(key, "2")}]});
    // Each row has a call, and the folders in which it is allowed.
    type Row<'a> = (&'a str, &'a dyn Fn(&str) -> Value, &'a [&'a str]);
    let rows: [Row<'_>; 10] = [
        ("kv/range", &|folder| named(&format!("{folder}/a")), &["r", "rw"]),
        ("kv/range", &|folder| with(named(&format!("{folder}/a")), "serializable", true), &["r", "rw"]),
        ("kv/range", &below, &["r", "rw"]),
        ("kv/range", &|folder| with(below(folder), "range_end", encode("z")), &[]),
        ("kv/put", &|folder| pair(&format!("{folder}/a"), "2"), &["w", "rw"]),
        ("kv/put", &|folder| with(pair(&format!("{folder}/a"), "2"), "prev_kv", true), &["rw"]),
        ("kv/deleterange", &|folder| with(named(&format!("{folder}/a")), "prev_kv", true), &["rw"]),
        ("kv/deleterange", &below, &["rw"]),
        ("kv/txn", &|folder| compare(&format!("{folder}/a")), &["r", "rw"]),
        ("kv/txn", &|folder| other_branch(&format!("{folder}/a")), &["w", "rw"]),
    ];
    for (path, request, allowed) in rows {
        for folder in ["r", "w", "rw", "none"] {
            let (key, request) = (format!("{folder}/a"), request(folder));
            call(&mut root, "kv/put", &pair(&key, "1"));
            let (outcome, is_allowed) = (attempt(&mut ann, path, &request).map(drop), allowed.contains(&folder));
            assert_eq!(
                outcome,
                if is_allowed { Ok(()) } else { refusal(7, "permission denied") },
                "{path} in {folder}: {request}"
            );
            assert!(is_allowed || value(&call(&mut root, "kv/range", &named(&key))) == "1");
        }
    }
}

#[test]
fn a_watch_needs_the_permission_to_read_its_range() {
    let (etcd, follower) = protected(&[("ann", user(&[("read", "r/")]))]);
    let ann = logged_in(&etcd, follower, "ann");
    let open = |client: &Client, folder| {
        client.stream("watch", &[json!({"create_request": below(folder)})]).and_then(|mut watch| watch.receive())
    };
    assert!(open(&ann, "r").expect("a reply")["canceled"].is_null());
    for (client, folder, reason) in
        [(&ann, "x", "permission denied"), (&etcd.gateway(follower), "r", "user name is empty")]
    {
        let reply = open(client, folder).expect("a reply");
        assert!(
            reply["canceled"] == true && reply["cancel_reason"].as_str().is_some_and(|text| text.ends_with(reason)),
            "{reply}"
        );
    }
}

#[test]
fn a_lease_belongs_to_its_user() {
    let users =
        [("ann", user(&[("read-write", "ann/")])), ("bob", user(&[("write", "bob/")])), ("eve", user(&[("read", "")]))];
    let (etcd, follower) = protected(&users);
    let [mut root, mut ann, mut bob, mut eve] =
        ["root", "ann", "bob", "eve"].map(|name| logged_in(&etcd, follower, name));
    let denied = refusal(7, "permission denied");
    for id in [0, 3] {
        assert_eq!(attempt(&mut eve, "lease/grant", &json!({"TTL": 600, "ID": id})), denied);
    }
    call(&mut ann, "lease/grant", &json!({"TTL": 600, "ID": 1}));
    call(&mut bob, "lease/grant", &json!({"TTL": 600, "ID": 2}));
    call(&mut ann, "kv/put", &with(pair("ann/a", "1"), "lease", 1));
    let listed =
        [&mut root, &mut ann, &mut eve].map(|client| call(client, "lease/leases", &json!({}))["leases"].take());
    assert_eq!(listed, [json!([{"ID": "1"}, {"ID": "2"}]), json!([{"ID": "1"}]), Value::Null]);

    let with_keys = json!({"ID": 1, "keys": true});
    assert_eq!(call(&mut bob, "lease/timetolive", &json!({"ID": 1}))["grantedTTL"], "600");
    assert_eq!(attempt(&mut bob, "lease/timetolive", &with_keys), denied);
    assert_eq!(call(&mut eve, "lease/timetolive", &with_keys)["keys"], json!([encode("ann/a")]));
    call(&mut root, "kv/put", &with(pair("unreadable", "1"), "lease", 1));
    assert_eq!(call(&mut ann, "lease/timetolive", &with_keys)["keys"], json!([encode("ann/a")]));
    for path in ["lease/keepalive", "lease/revoke"] {
        assert_eq!(attempt(&mut bob, path, &json!({"ID": 1})), denied);
        call(&mut ann, path, &json!({"ID": 1}));
        call(&mut root, path, &json!({"ID": 2}));
    }
}

#[test]
fn over_tls_a_certificate_names_the_user_unless_a_token_does() {
    let mut etcd = Etcd::new(3);
    etcd.cluster.certify(Path::new(env!("CARGO_BIN_EXE_apexkv")));
    let (etcd, folder) = (etcd.start(), |etcd: &Etcd| etcd.cluster.scratch().join("certs"));
    let made = tool(&["certs", "user", "ann", "--dir"], &folder(&etcd));
    assert_eq!(made.code, Some(0), "{}", made.err);
    let users = [
        ("ann", User { secrets: Vec::new(), ..user(&[("read-write", "ann/")]) }),
        ("bob", user(&[("read-write", "bob/")])),
    ];
    users.iter().for_each(|(name, user)| _ = etcd.cluster.client(TIMEOUT).put_user(name, 0, user).expect("root may"));
    let (anonymous, ann, follower) = (folder(&etcd), folder(&etcd).join("ann"), etcd.roles()[1]);
    let post = |folder: &Path, headers: &str, path: &str, request: Value| {
        let own = CertificateAndKey::read_user(folder).expect("it is readable");
        let config = client_config(&CaBundle::read(folder).expect("the CA is there"), own.as_ref())
            .expect("the files fit together");
        let session = ClientConnection::new(Arc::new(config), "localhost".try_into().expect("a host name"))
            .expect("a valid configuration");
        let socket = TcpStream::connect(&etcd.addresses[follower]).expect("the port is open");
        exchange(StreamOwned::new(session, socket), &format!("POST /v3/{path}"), headers, &request.to_string())
    };
    let codes = |folder: &Path, headers: &str| {
        ["ann/a", "bob/a"].map(|key| post(folder, headers, "kv/put", pair(key, "1"))["code"].as_i64())
    };
    assert_eq!(codes(&anonymous, ""), [Some(3), Some(3)]);
    assert_eq!(codes(&ann, ""), [None, Some(7)]);
    let reply = post(&anonymous, "", "auth/authenticate", login("bob", SECRET));
    let token = format!("Authorization: {}\r\n", reply["token"].as_str().expect("a token"));
    assert_eq!([codes(&anonymous, &token), codes(&ann, &token)], [[Some(7), None]; 2]);
    let is_secure =
        |member: &Value| member["clientURLs"][0].as_str().is_some_and(|url| url.starts_with("https://127.0.0.1:"));
    let members = || post(&ann, "", "cluster/member/list", json!({}))["members"].take();
    wait_for("all URLs", TIMEOUT, || {
        (list(&members()).iter().filter(|member| is_secure(member)).count() == 3).then_some(())
    });
}

#[test]
fn a_revoked_permission_cancels_a_quiet_watch() {
    let (etcd, follower) = protected(&[("ann", user(&[("read-write", "a/")]))]);
    let mut watch =
        logged_in(&etcd, follower, "ann").stream("watch", &[json!({"create_request": below("a")})]).expect("a stream");
    assert_eq!(watch.receive().expect("a reply")["canceled"], Value::Null);
    let mut admin = etcd.cluster.client(TIMEOUT);
    let version = admin.users().expect("root may")[0].version;
    admin.put_user("ann", version, &user(&[("read-write", "b/")])).expect("root may");
    assert_eq!(
        watch.receive().expect("a reply")["cancel_reason"],
        "rpc error: code = PermissionDenied desc = etcdserver: permission denied"
    );
}
