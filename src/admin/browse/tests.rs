use super::*;
use crate::admin::browse::text::escape;
use crate::replica::age::{LEADS, NO_STATE, UNKNOWN_AGE};
use crate::runtime::slow;
use crate::service::cluster::clock::machine_time;
use crate::service::limits::{BROWSE_LIVE_VALUE_BYTES, BROWSE_ROWS_MAX, BROWSE_STRING_BYTES, BROWSE_VISITS_MAX};
use crate::service::replies::values::Values;
use crate::service::users::Users;
use crate::storage::files::record::{Operation, encode_operations};
use crate::storage::files::reserved::{LEASED, NEVER, database_key, lease_key, user_key};
use crate::storage::fixture;
use crate::storage::recovery::OpenedStorage;
use apexkv_client::text::base64;
use apexkv_client::user::{Grant, Hash, User};
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::{Duration, Instant};

const PAGE: &str = "Host: localhost\r\nX-ApexKV-Page: 1\r\n";
const NOW: u64 = 1_000;

/// An admin port over a store that applies each write immediately. Every user's secret is `secret`.
struct Node {
    address: SocketAddr,
    storage: OpenedStorage,
    values: Values,
}

impl Node {
    fn new(is_browsable: bool, has_root: bool) -> Node {
        let storage = fixture::open();
        let users = Arc::new(Users::new(has_root.then(|| Hash::of(b"secret")), false));
        let values = Values::new(Arc::clone(&storage.store), Arc::default(), Arc::new(|_| {}));
        users.attach(Arc::clone(&storage.store));
        values.time.publish_fresh(LEADS | (LEADS - 1));
        values.time.publish_known(NOW);
        let status = StatusView {
            is_browsable,
            values: values.clone().into(),
            ..StatusView::new("n:1", "/".as_ref(), Arc::default())
        };
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("bound");
        crate::admin::start(&[listener], &["n:1"], None, &users, &Arc::new(status)).expect("the port starts");
        Node { address, storage, values }
    }

    fn put(&mut self, key: &[u8], value: &[u8], life: u64) {
        let operation =
            if life == 0 { Operation::Set { key, value } } else { Operation::SetWithLife { key, value, life } };
        let mut record = Vec::new();
        encode_operations(&mut record, &[operation]);
        fixture::apply(&mut self.storage, &record);
    }

    fn set_all(&mut self, keys: &[impl AsRef<[u8]>]) {
        for key in keys {
            self.put(key.as_ref(), b"v", 0);
        }
    }

    fn add_user(&mut self, name: &str, grants: &[(&str, &[u8])]) {
        let grants = grants.iter().filter_map(|(may, prefix)| Grant::named(may, prefix)).collect();
        self.put(
            &user_key(name.as_bytes()),
            &User { secrets: vec![Hash::of(b"secret")], grants, ..User::default() }.encode(),
            0,
        );
    }

    fn grant(&mut self, id: u64, owner: &str) {
        self.put(&lease_key(id), &[&9_000_u64.to_le_bytes(), owner.as_bytes()].concat(), NOW + 7_000);
    }

    fn exchange(&self, target: &str, headers: &str) -> String {
        let mut stream = TcpStream::connect(self.address).expect("it listens");
        stream.write_all(format!("GET {target} HTTP/1.1\r\n{headers}\r\n").as_bytes()).expect("sent");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("received");
        response
    }

    /// Returns the status code and the body. An empty `user` does not log in.
    fn get(&self, user: &str, target: &str) -> (u16, String) {
        let login = format!("Authorization: Basic {}\r\n", base64(format!("{user}:secret").as_bytes()));
        let response = self.exchange(target, &format!("{PAGE}{}", if user.is_empty() { "" } else { &login }));
        (response[9..12].parse().expect("a status code"), response.split_once("\r\n\r\n").expect("a head").1.to_owned())
    }

    fn view(&self, user: &str, target: &str) -> Value {
        let (code, body) = self.get(user, &format!("{PATH}{target}"));
        assert_eq!(code, 200, "{target}: {body}");
        serde_json::from_str(&body).expect("JSON")
    }
}

fn encoded(text: &Value) -> String {
    text.as_str().expect("a string").bytes().map(|byte| format!("%{byte:02x}")).collect()
}

/// Returns the keys of a page, and its folders with their counts.
fn names(view: &Value) -> Vec<String> {
    let name = |row: &Value| match row["folder"].as_str() {
        Some(folder) => format!("{folder} {}", row["count"]),
        None => row["key"].as_str().expect("a key").to_owned(),
    };
    view["rows"].as_array().expect("a list").iter().map(name).collect()
}

#[test]
fn without_the_flag_every_route_says_how_to_turn_it_on() {
    let mut node = Node::new(false, false);
    node.set_all(&["k"]);
    for name in VIEWS.map(|(name, _)| name).into_iter().chain(["login"]) {
        assert_eq!(node.get("", &format!("{PATH}{name}?key=k")), (404, format!("{OFF}\n")));
    }
}

#[test]
fn a_page_of_another_origin_gets_no_data_and_nothing_is_cached() {
    let mut node = Node::new(true, false);
    node.set_all(&["k"]);
    for target in VIEWS.map(|(name, _)| format!("{PATH}{name}?key=k")) {
        for headers in ["Host: localhost\r\n", "Host: rebound.example\r\nX-ApexKV-Page: 1\r\n"] {
            assert!(node.exchange(&target, headers).starts_with("HTTP/1.1 403 "), "{target} {headers}");
        }
        let response = node.exchange(&target, PAGE);
        assert!(response.starts_with("HTTP/1.1 200 ") && !response.contains("Access-Control"), "{response}");
        assert!(
            response.contains("Cache-Control: no-store\r\n") && response.contains("Resource-Policy: same-origin\r\n"),
            "{response}"
        );
    }
}

#[test]
fn keys_are_grouped_into_folders_and_reserved_ones_never_show() {
    let mut node = Node::new(true, true);
    node.set_all(&[
        &b"/r/pods/a"[..],
        b"/r/pods/b",
        b"a",
        b"only:one",
        b"u:1:x",
        b"u:1:y",
        b"u:2",
        b"\xffa",
        b"\xff\xff/1",
        b"\xff\xff/2",
    ]);
    node.set_all(&[database_key(15, b"\xff/1"), database_key(15, b"\xff/2"), database_key(3, b"x")]);
    node.add_user("other", &[]);
    node.put(b"a", b"<\n", NOW + 500);
    let top = node.view("root", "keys");
    assert_eq!(names(&top), ["/r/pods/ 2", "a", "only:one", "u: 3", r"\xffa", r"\xff\xff/ 2"]);
    assert_eq!(top["databases"], json!([10, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 2]));
    let row = &top["rows"][1];
    assert_eq!(json!([row["type"], row["size"], row["ttl_ms"], row["preview"]]), json!(["string", 2, 500, r"<\n"]));
    assert_eq!(names(&node.view("root", "keys?prefix=u:")), ["u:1: 2", "u:2"]);
    assert_eq!(names(&node.view("root", "keys?db=15")), [r"\xff/ 2"]);
    let record = encoded(&json!(escape(&user_key(b"other"))));
    assert_eq!(node.view("root", "keys?prefix=%5Cxffapexkv")["total"], 0);
    assert_eq!(node.view("root", &format!("keys?prefix={record}"))["total"], 0);
    assert_eq!(node.get("root", &format!("{PATH}value?key={record}")).0, 403);
    for target in ["keys?db=16", "keys?db=-1", "value?key=a&at=x", "leases?from=99999999999999999999"] {
        assert_eq!(node.get("root", &format!("{PATH}{target}")).0, 400, "{target}");
    }
    for target in ["value?key=a&at=", "leases?from=", "value?key=a%5C%23"] {
        node.view("root", &format!("{target}{}", u64::MAX));
    }
}

#[test]
fn a_user_learns_nothing_about_keys_that_it_may_not_read() {
    let mut node = Node::new(true, true);
    node.add_user("shop", &[("read", b"app/shop/"), ("read", b"app/shop/x"), ("read-write", b"c"), ("write", b"app/")]);
    node.set_all(&["app/shop/1", "app/shop/2", "color"]);
    node.grant(0xa, "shop");
    node.put(b"c/lock/a", b"host", LEASED + 0xa);
    let targets =
        ["keys", "keys?prefix=app/", "keys?from=b", "keys?db=1", "queues", "locks", "leases", "value?key=color"];
    let views = |node: &Node| {
        targets.map(|target| {
            let mut view = node.view("shop", target);
            view["state"].take();
            view
        })
    };
    let before = views(&node);
    assert_eq!(names(&before[0]), ["app/shop/ 2", "c/lock/a", "color"]);
    assert_eq!(
        json!([before[5]["rows"][0]["clients"][0]["owner"], before[6]["rows"][0]["keys"]]),
        json!(["shop", ["c/lock/a"]])
    );

    node.set_all(&[&b"app/bank/1"[..], b"app/shop", b"app/z", b"b", b"z", &database_key(1, b"bank")]);
    node.grant(0xb, "bank");
    node.put(b"bank/lock/b", b"host", LEASED + 0xb);
    node.put(b"bank/lock/a", b"host", LEASED + 0xa);
    assert_eq!(views(&node), before);
    assert_eq!(node.get("shop", "/browse/value?key=app/z"), node.get("shop", "/browse/value?key=app/absent"));
    assert_eq!(node.get("shop", "/browse/value?key=app/z").0, 403);

    node.put(b"c/lock/b", b"host", LEASED + 0xb);
    let owner = |user| node.view(user, "locks?prefix=c")["rows"][0]["clients"][1]["owner"].take();
    assert_eq!([owner("shop"), owner("root")], [Value::Null, json!("bank")]);
    assert_eq!(node.view("root", "leases")["total"], 2);
}

struct NamedClient;

impl slow::SlowClient for NamedClient {
    fn identify(&self, entry: u64) -> (u64, slow::ClientLabel) {
        (entry, slow::ClientLabel { address: String::new(), name: "payroll".to_owned() })
    }
}

#[test]
fn a_slow_request_shows_its_key_only_to_those_who_may_read_it() {
    let mut node = Node::new(true, true);
    node.add_user("shop", &[("read", b"slow-a/")]);
    // The slow log is shared by the tests of this process.
    let hour = Duration::from_secs(3_600);
    slow::set_limit(hour);
    for key in [&b"slow-a/1"[..], b"slow-b/1", &user_key(b"x"), NEVER] {
        let kind = slow::SlowRequestKind::Reads { count: 1 };
        let key = slow::KeyPrefix::of(key);
        slow::answered_to(Some(&NamedClient), "get", hour, || slow::SlowRequest {
            kind,
            key,
            arrived: Instant::now(),
            failure: None,
            version: None,
        });
    }
    for target in ["/slow", "/browse/slow"] {
        let shown = |user| ["slow-a/", "slow-b/", "apexkv"].map(|key| node.get(user, target).1.contains(key));
        assert_eq!([shown("shop"), shown("root")], [[true, false, false], [true, true, false]], "{target}");
        let names_client = ["shop", "root"].map(|user| node.get(user, target).1.contains("payroll"));
        assert_eq!(names_client, [false, target == "/browse/slow"], "{target}");
    }
}

#[test]
fn data_needs_a_valid_login_and_a_state_recent_enough_to_check_it() {
    let mut node = Node::new(true, true);
    node.add_user("shop", &[("read", b"")]);
    let codes = |node: &Node| ["", "nobody", "shop", "root"].map(|user| node.get(user, "/browse/keys").0);
    assert_eq!(codes(&node), [401, 401, 200, 200]);
    for fresh_at in [UNKNOWN_AGE, machine_time() - BROWSE_AGE_MS_MAX - 1] {
        node.values.time.publish_fresh(fresh_at);
        assert_eq!(codes(&node), [401, 401, 503, 200]);
    }
    node.values.time.publish_fresh(LEADS | (LEADS - 1));
    node.put(&user_key(b"shop"), b"", 0);
    assert_eq!(codes(&node), [401, 401, 401, 200]);
    assert!(!node.exchange("/browse/keys", PAGE).contains("WWW-Authenticate"));

    // A node that replays its log has keys, but may not have reached its users yet.
    let mut open = Node::new(true, false);
    open.set_all(&["k"]);
    for fresh_at in [NO_STATE, UNKNOWN_AGE] {
        open.values.time.publish_fresh(fresh_at);
        assert_eq!(codes(&open), [503; 4]);
    }
}

#[test]
fn the_user_default_browses_without_a_login_and_can_ask_for_one() {
    let mut node = Node::new(true, true);
    node.put(
        &user_key(b"default"),
        &User { grants: Grant::named("read", b"a").into_iter().collect(), ..User::default() }.encode(),
        0,
    );
    node.set_all(&["a", "b"]);
    assert_eq!(["", "nobody", "root"].map(|user| names(&node.view(user, "keys")).len()), [1, 1, 2]);
    node.grant(1, "");
    node.grant(2, "root");
    assert_eq!(["", "root"].map(|user| node.view(user, "leases")["rows"].as_array().map(Vec::len)), [Some(1), Some(2)]);
    assert_eq!(["", "nobody", "root"].map(|user| node.get(user, "/browse/login").0), [401, 401, 303]);
}

#[test]
fn pages_lead_forwards_and_backwards_through_keys_of_any_length() {
    let mut node = Node::new(true, false);
    let long = |number: usize| [&[1; 65_000][..], format!("{number:02}").as_bytes()].concat();
    node.set_all(
        &(0..40).map(long).chain((0..250).map(|number| format!("k{number:03}").into_bytes())).collect::<Vec<_>>(),
    );
    let mut pages = vec![node.view("", "keys")];
    while let Some(next) = pages.last().map(|page| &page["next"]).filter(|next| !next.is_null()) {
        pages.push(node.view("", &format!("keys?from={}", encoded(next))));
    }
    assert_eq!(
        pages.iter().map(|page| names(page).len()).collect::<Vec<_>>(),
        [17, 17, BROWSE_ROWS_MAX, BROWSE_ROWS_MAX, 56]
    );
    for (earlier, later) in [(0, 1), (1, 2), (3, 4)] {
        assert_eq!(pages[later]["previous"], pages[earlier]["rows"][0]["key"]);
    }
    assert_eq!(json!([pages[0]["previous"], pages[3]["before"], pages[3]["after"]]), json!([null, 134, 56]));

    let target = format!("value?key={}", encoded(&pages[1]["rows"][3]["key"]));
    node.set_all(&[&long(0)[..60_000]]);
    assert_eq!(node.view("", &target)["name"], escape(&long(20)), "a reference survives a change of the rank");
}

#[test]
fn a_value_comes_in_parts_and_only_if_the_page_lacks_it() {
    let mut node = Node::new(true, false);
    node.put(b"small", b"1", 0);
    node.put(b"large", &[&vec![b'a'; BROWSE_LIVE_VALUE_BYTES][..], b"end"].concat(), 0);
    let text = |node: &Node, query: &str| {
        node.view("", &format!("value?{query}"))["value"]["text"].as_str().map(str::to_owned)
    };
    assert_eq!(text(&node, "key=large").map(|text| text.len() as u64), Some(BROWSE_STRING_BYTES));
    assert_eq!(text(&node, &format!("key=large&at={BROWSE_LIVE_VALUE_BYTES}")).as_deref(), Some("end"));
    assert_eq!(node.view("", "keys")["rows"][0]["preview"], Value::Null);
    assert_eq!(text(&node, "key=small&known=1"), None);
    node.put(b"small", b"2", 0);
    assert_eq!([text(&node, "key=small&known=1"), text(&node, "key=large&known=1")], [Some("2".to_owned()), None]);
    assert_eq!(node.view("", "value?key=absent")["type"], Value::Null);
}

#[test]
fn a_lock_lists_its_clients_in_order_and_names_no_holder_that_it_has_not_seen() {
    let mut node = Node::new(true, false);
    for (name, id) in [("a", 0xc), ("a/b", 0x1), ("a", 0x1)] {
        node.grant(id, "");
        node.put(format!("{name}/{id:x}").as_bytes(), b"host", LEASED + id);
    }
    node.put(b"a/2", b"no part of the queue", LEASED + 0x1);
    for id in 1..=BROWSE_VISITS_MAX as u64 {
        node.put(format!("z/{id:x}").as_bytes(), b"", LEASED + id);
    }
    let locks = node.view("", "locks");
    let summary = |row: &Value| json!([row["lock"], names(&json!({ "rows": row["clients"] }))]);
    let rows: Value = locks["rows"].as_array().expect("a list").iter().map(summary).collect();
    assert_eq!(rows, json!([["a", ["a/c", "a/1"]], ["a/b", ["a/b/1"]], ["z", []]]));
    assert_eq!(json!([locks["has_more"], locks["rows"][0]["clients"][0]["ttl_ms"]]), json!([true, 7_000]));
    assert_eq!(node.view("", "locks?prefix=a/1")["rows"], json!([]));
}
