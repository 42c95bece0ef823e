//! `apexkv-client export` and `import`, on real nodes and from real servers.

use crate::differential::case::args;
use crate::differential::reference::Reference;
use crate::differential::resp::Args;
use crate::differential::{contents, etcd, kill_leader};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::Reply;
use crate::harness::tool::ToolResult;
use crate::harness::{Cluster, wait_for};
use apexkv_chaos::etcd::{Client as EtcdClient, encode};
use apexkv_client::user::{Grant, Hash, User};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::thread;

fn client(cluster: &Cluster, arguments: &[&str]) -> Command {
    let endpoints: Vec<&str> = cluster.nodes.iter().map(|node| node.client_address.as_str()).collect();
    client_of(cluster, &endpoints.join(","), arguments)
}

fn client_of(cluster: &Cluster, endpoints: &str, arguments: &[&str]) -> Command {
    let program = Path::new(env!("CARGO_BIN_EXE_apexkv")).with_file_name("apexkv-client");
    assert!(program.exists(), "this test needs the client: cargo build --workspace");
    let mut command = Command::new(program);
    command.env_clear().current_dir(cluster.scratch()).args(["--timeout", "20s", "--endpoints", endpoints]).args(arguments);
    command
}

fn output_of(command: &mut Command) -> ToolResult {
    let output = command.output().expect("the client can be started");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    ToolResult { code: output.status.code(), out: text(&output.stdout), err: text(&output.stderr) }
}

#[track_caller]
fn expect(result: ToolResult, code: i32, text: &str) -> String {
    assert!(result.code == Some(code) && result.output().contains(text), "{:?}, not {code} with {text:?}: {}", result.code, result.err);
    result.out
}

fn import(cluster: &Cluster, text: impl AsRef<[u8]>) -> ToolResult {
    std::fs::write(cluster.scratch().join("lines"), text).expect("the scratch directory is writable");
    output_of(&mut client(cluster, &["import", "lines"]))
}

/// Returns the lines of an export that have a key.
fn key_lines(text: &str) -> Vec<Value> {
    let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("each line is JSON"));
    lines.filter(|line| line["type"] != "header" && line["type"] != "end").collect()
}

/// Commands that create 14 keys: all types, small and in several parts, with binary and long names.
fn all_types() -> Vec<Args> {
    let (binary, long) = (|| vec![0xff, 0, b'\n'], || vec![b'n'; 300]);
    let mut commands = vec![
        args!["SET text", "é \"\n".as_bytes().to_vec(), "EX 5000"],
        args!["SET", binary(), binary()],
        args!["PFADD visitors a b c"],
        args!["HSET hash b 1 a 2", long(), binary()],
        args!["RPUSH list b a b"],
        args!["SADD set a", binary(), long()],
        args!["ZADD zset inf a -inf b 0.1 c 1.7976931348623157e308 d 5e-324 e 0.30000000000000004", long()],
        args!["XGROUP CREATE empty g $ MKSTREAM"],
        args!["XSETID empty 7-7"],
        args!["SELECT 9"],
        args!["SET text other"],
    ];
    for number in 1..=1_100_i64 {
        commands.extend([args!["HSET hash", number, number], args!["RPUSH list", number % 7], args!["SADD set", number]]);
        commands.extend([args!["ZADD zset", number, number], args!["XADD stream", number, "f 1 f", binary()]]);
    }
    commands.extend([args!["EXPIRE list 5000"], args!["XDEL stream 1100"], args!["XGROUP CREATE stream", long(), "0"]]);
    commands.extend([args!["XREADGROUP GROUP", long(), long(), "COUNT 1050 STREAMS stream >"], args!["XGROUP CREATE stream g 5"]]);
    commands.extend([args!["XGROUP CREATECONSUMER stream g idle"], args!["XREADGROUP GROUP g c COUNT 2 STREAMS stream >"]]);
    commands
}

#[test]
fn all_types_come_from_redis_and_survive_an_export_that_is_imported_twice() {
    let cluster = Cluster::for_redis(1, &[]);
    let (node, reference) = (&cluster.nodes[0], Reference::start(&cluster));
    assert!(reference.connect().pipeline(&all_types()).iter().all(|reply| !reply.is_error()));
    node.redis().pipeline(&["SET list replaced EX 100", "RPUSH hash replaced"]);
    let url = format!("redis://{}", reference.address);
    expect(output_of(&mut client(&cluster, &["import", "--from", &url])), 0, "imported 14 keys");
    contents::compare(node, &reference);

    let export = expect(output_of(&mut client(&cluster, &["export"])), 0, "exported 14 keys");
    assert!(export.contains("{\"key\":\"list\",\"type\":\"list\",\"value\":[\"b\",\"a\",\"b\"]}\n"), "the format is frozen");
    assert!(export.contains("{\"key_base64\":\"/wAK\",\"type\":\"string\",\"value_base64\":\"/wAK\"}\n"), "the format is frozen");
    assert_eq!(node.redis().run("FLUSHALL"), Reply::ok());
    let in_list = export.find("\"part\":2,\"value\":[\"0\",").and_then(|at| export[..at].rfind('\n')).expect("the list has two parts");
    expect(import(&cluster, &export[..=in_list]), 1, "is truncated");
    expect(import(&cluster, &export), 0, "imported 14 keys");
    contents::compare(node, &reference);

    reference.connect().pipeline(&[args!["SET", Vec::<u8>::new(), "nameless"], args!["CONFIG SET requirepass s3cret"]]);
    expect(output_of(&mut client(&cluster, &["import", "--from", &url])), 5, "needs a password");
    let mut command = client(&cluster, &["import", "--from", &format!("{url}/0")]);
    expect(output_of(command.env("APEXKV_FROM_PASSWORD", "s3cret")), 1, "1 key could not be copied; imported 8 keys");
}

#[test]
fn etcd_is_copied_in_pages_and_its_leases_become_ttls() {
    let cluster = Cluster::for_redis(1, &[]);
    let reference = etcd::reference::Reference::start(&cluster);
    let mut etcd = EtcdClient::new(&reference.address, TIMEOUT);
    etcd.call("lease/grant", &json!({"ID": 7, "TTL": 600})).expect("etcd serves");
    let put = |number| json!({"request_put": {"key": encode(format!("/a/{number:03}")), "value": encode([0xff, number]), "lease": 7 * (number % 2)}});
    etcd.call("kv/txn", &json!({"success": (0..100_u8).map(put).collect::<Vec<_>>()})).expect("etcd serves");
    etcd.call("kv/put", &json!({"key": encode("/b"), "value": encode("other")})).expect("etcd serves");
    let url = format!("etcd://{}", reference.address);
    expect(output_of(&mut client(&cluster, &["import", "--from", &url, "--prefix", "/a/"])), 0, "imported 100 keys from revision 3");
    let lines = key_lines(&output_of(&mut client(&cluster, &["export"])).out);
    assert_eq!(lines.len(), 100);
    for (number, line) in (0..).zip(lines) {
        assert_eq!((&line["key"], &line["value_base64"]), (&json!(format!("/a/{number:03}")), &encode([0xff, number])));
        assert_eq!(line["ttl_ms"].as_u64().map(|ttl_ms| ttl_ms <= 600_001), (number % 2 == 1).then_some(true), "{line}");
    }
}

#[test]
fn a_paused_export_shows_one_state_and_only_what_its_user_may_read() {
    const SECRET: &str = "a secret of more than thirty-two bytes";
    let cluster = Cluster::for_redis(1, &[]);
    let mut redis = cluster.nodes[0].redis();
    // More than the pipe and the chunks in flight hold, and more keys than a page of the index.
    let mut commands: Vec<String> = (0..8).map(|number| format!("SET a/{number} {}", "v".repeat(1 << 20))).collect();
    commands.extend((0..1_200).flat_map(|number| [format!("SET b/{number:04} old"), format!("RPUSH c/list {number}")]));
    redis.pipeline(&commands);
    let lease = expect(output_of(&mut client(&cluster, &["lease", "grant", "1h"])), 0, "");
    expect(output_of(&mut client(&cluster, &["set", "d/leased", "", "--lease", lease.trim()])), 0, "");
    let without_ttls = |mut lines: Vec<Value>| {
        lines.iter_mut().for_each(|line| line["ttl_ms"] = json!(line["ttl_ms"].is_u64()));
        lines
    };
    let before = without_ttls(key_lines(&expect(output_of(&mut client(&cluster, &["export"])), 0, "exported 1210 keys")));
    assert_eq!(before.last(), Some(&json!({"key": "d/leased", "type": "string", "ttl_ms": true, "leased": true, "value": ""})));

    let mut paused = client(&cluster, &["export"]).stdout(Stdio::piped()).spawn().expect("the client can be started");
    let mut lines = BufReader::new(paused.stdout.take().expect("it is piped")).lines().map(|line| line.expect("it is text") + "\n");
    lines.next().expect("the header shows that the state is pinned");
    let change = |number| [format!("SET b/{number:04} new"), format!("DEL b/{:04}", number + 1), format!("SET b/{number:04}+ new")];
    redis.pipeline(&(0..1_200).step_by(3).flat_map(change).chain(["LPOP c/list 5", "DEL c/list"].map(str::to_owned)).collect::<Vec<_>>());
    expect(output_of(&mut client(&cluster, &["lease", "revoke", lease.trim()])), 0, "");
    assert!(without_ttls(key_lines(&lines.collect::<String>())) == before, "the export shows later writes");
    assert!(paused.wait().expect("it was started").success());

    let user = User { secrets: vec![Hash::of(SECRET.as_bytes())], ..User::default() };
    let grants = [("read", "b/000"), ("read", "b/0002"), ("write", "a/")].map(|(may, prefix)| Grant::named(may, prefix.as_bytes()));
    cluster.client(TIMEOUT).put_user("admin", 0, &User { admin: true, ..user.clone() }).expect("there are no users yet");
    let admin = apexkv_client::Client::builder().endpoints([&cluster.nodes[0].client_address]).timeout(TIMEOUT);
    let reader = User { grants: grants.into_iter().flatten().collect(), ..user };
    admin.login("admin", SECRET.as_bytes()).build().and_then(|mut admin| admin.put_user("reader", 0, &reader)).expect("an admin may");
    let as_reader = |arguments: &[&str]| output_of(client(&cluster, arguments).args(["--user", "reader"]).env("APEXKV_SECRET", SECRET));
    let visible = key_lines(&expect(as_reader(&["export"]), 0, "any others are left out: 'b/000'\n"));
    assert!(visible.len() == 11 && visible.iter().all(|line| line["key"].as_str().is_some_and(|key| key.starts_with("b/000"))));
    assert_eq!(expect(as_reader(&["export", "a/"]), 5, "lacks the permission"), "");
    assert_eq!(expect(output_of(&mut client(&cluster, &["export"])), 5, "log in first"), "");
    expect(import(&cluster, "{\"key\":\"a/1\",\"value\":\"\"}\n{\"key\":\"b/1\",\"value\":\"\"}"), 5, "log in first");
    expect(as_reader(&["import", "lines"]), 5, "line 2, key 'b/1'");
}

#[test]
fn a_list_and_a_stream_from_a_pipe_arrive_once_across_a_failover() {
    let mut cluster = Cluster::for_redis(3, &[]);
    for (kind, length) in [("list", "LLEN"), ("stream", "XLEN")] {
        let line = |part: u64| {
            let value = if kind == "list" { json!([part]) } else { json!({"entries": [{"id": part.to_string(), "fields": ["f", "v"]}]}) };
            format!("{}\n", json!({"key": kind, "type": kind, "part": part, "more": part < 200, "value": value}))
        };
        let mut import = client(&cluster, &["import", "-"]).stdin(Stdio::piped()).spawn().expect("the client can be started");
        let mut input = import.stdin.take().expect("it is piped");
        input.write_all((1..200).map(line).collect::<String>().as_bytes()).expect("the client reads");
        let count = |cluster: &Cluster| cluster.nodes[cluster.wait_leader().0].redis().run(&format!("{length} {kind}"));
        wait_for("some parts are stored", TIMEOUT, || matches!(count(&cluster), Reply::Number(2..)).then_some(()));
        kill_leader(&mut cluster);
        input.write_all(line(200).as_bytes()).expect("the client reads");
        drop(input);
        assert!(import.wait().expect("it was started").success());
        assert_eq!(count(&cluster), Reply::Number(200));
        cluster.nodes.iter().for_each(Node::wait_ready);
    }
}

fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it is bound").to_string();
    (listener, address)
}

/// Starts a proxy that cuts the client off at the first request with `marker`. It returns that request, and its connection to the node.
fn hold_back(node: &Node, marker: &'static [u8]) -> (String, Receiver<(Vec<u8>, TcpStream)>) {
    let ((listener, address), node, (sender, held)) = (listen(), node.client_address.clone(), channel());
    let sender = Arc::new(Mutex::new(Some(sender)));
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let (mut upstream, sender) = (TcpStream::connect(&node).expect("the node listens"), Arc::clone(&sender));
            let [mut from, mut to] = [&upstream, &client].map(|stream| stream.try_clone().expect("a socket can be cloned"));
            thread::spawn(move || std::io::copy(&mut from, &mut to));
            thread::spawn(move || {
                let mut buffer = [0; 4096];
                while let Ok(length @ 1..) = client.read(&mut buffer) {
                    let request = &buffer[..length];
                    let is_marked = request.windows(marker.len()).any(|bytes| bytes == marker);
                    if let Some(sender) = sender.lock().expect("no thread panics").take_if(|_| is_marked) {
                        sender.send((request.to_vec(), upstream)).expect("the test waits");
                        return client.shutdown(Shutdown::Both);
                    }
                    upstream.write_all(request)?;
                }
                Ok(())
            });
        }
    });
    (address, held)
}

#[test]
fn an_abandoned_part_that_arrives_after_the_import_changes_nothing() {
    let cluster = Cluster::for_redis(1, &[]);
    let node = &cluster.nodes[0];
    for (kind, late, length) in [("set", &b"item-1"[..], "SCARD"), ("list", &b"item-2"[..], "LLEN")] {
        let line = |part| json!({"key": kind, "type": kind, "part": part, "more": part < 3, "value": [format!("item-{part}")]});
        let text = format!("{}\n{}\n{}\n", line(1), line(2), line(3));
        std::fs::write(cluster.scratch().join("lines"), text).expect("the scratch directory is writable");
        let (proxy, held) = hold_back(node, late);
        expect(output_of(&mut client_of(&cluster, &proxy, &["import", "lines"])), 0, "imported 1 key");
        let (request, mut upstream) = held.try_recv().expect("a part was held back");
        upstream.write_all(&[&request[..], b"SET arrived yes\r\n"].concat()).expect("the node reads");
        wait_for("the late part has run", TIMEOUT, || (node.redis().run("DEL arrived") == Reply::Number(1)).then_some(()));
        assert_eq!(node.redis().run(&format!("{length} {kind}")), Reply::Number(3));
    }
    let reserved = r#"{"key_base64":"/2FwZXhrdgB4","type":"list","more":true,"value":["a"]}"#;
    expect(import(&cluster, reserved), 1, "line 1, key '");
}

/// Starts a proxy for one client, to which the key `s` seems to be missing when it first asks for its TTL.
fn hide_once(source: &str) -> String {
    let ((listener, address), mut upstream) = (listen(), TcpStream::connect(source).expect("the source listens"));
    thread::spawn(move || -> std::io::Result<()> {
        let (mut client, mut buffer, mut is_due) = (listener.accept()?.0, [0; 4096], true);
        let (mut from, mut to) = (upstream.try_clone()?, client.try_clone()?);
        thread::spawn(move || std::io::copy(&mut from, &mut to));
        while let length @ 1.. = client.read(&mut buffer)? {
            if buffer[..length].ends_with(b"PTTL\r\n$1\r\ns\r\n") && std::mem::take(&mut is_due) {
                buffer[length - 3] = b'?';
            }
            upstream.write_all(&buffer[..length])?;
        }
        Ok(())
    });
    address
}

#[test]
fn an_abandoned_removal_that_arrives_after_the_import_changes_nothing() {
    let cluster = Cluster::for_redis(1, &[]);
    let (node, reference) = (&cluster.nodes[0], Reference::start(&cluster));
    reference.connect().pipeline(&[args!["XADD s 1-1 field value"]]);
    let url = format!("redis://{}", hide_once(&reference.address));
    let (proxy, held) = hold_back(node, b"DEL\r\n$1\r\ns\r\n*1\r\n$4\r\nEXEC");
    expect(output_of(&mut client_of(&cluster, &proxy, &["import", "--from", &url])), 0, "imported 1 key");
    let (request, mut upstream) = held.try_recv().expect("the removal of the first copy was held back");
    upstream.write_all(&[&request[..], b"SET arrived yes\r\n"].concat()).expect("the node reads");
    wait_for("the late removal has run", TIMEOUT, || (node.redis().run("DEL arrived") == Reply::Number(1)).then_some(()));
    assert_eq!(node.redis().run("XLEN s"), Reply::Number(1));
}

#[test]
fn headers_of_a_source_that_end_within_a_field_are_an_error() {
    let cluster = Cluster::for_redis(1, &[]);
    // Within an index, before a name, before a value, and within the length of a value.
    for block in [&[0xff_u8][..], &[0x40], &[0x41], &[0x01, 0x7f, 0x80]] {
        let (listener, address) = listen();
        let source = thread::spawn(move || {
            let (mut socket, _) = listener.accept().expect("the client connects");
            socket.write_all(&[&[0, 0, block.len() as u8, 1, 5, 0, 0, 0, 1], block].concat()).expect("the client reads");
            socket
        });
        let result = output_of(&mut client(&cluster, &["import", "--from", &format!("etcd://{address}")]));
        assert!(result.code.is_some() && result.err.contains("the response is not gRPC"), "{block:?}: {}", result.err);
        source.join().expect("the source has answered");
    }
}

#[test]
fn files_import_as_people_save_them_and_a_bad_line_is_named() {
    let cluster = Cluster::for_redis(1, &[]);
    // In UTF-16, the value has the byte of a line feed in both places.
    let text = "\u{feff}{\"key\":\"a\",\"value\":\"\u{10a}\u{a05}\"}\r\n\r\n  {\"key\":\"b\",\"value\":7,\"value_base64\":null,\"ttl_ms\":90000.0}";
    let utf16 = |swap: fn(u16) -> u16| text.encode_utf16().flat_map(|unit| swap(unit).to_le_bytes()).collect::<Vec<u8>>();
    for file in [text.as_bytes().to_vec(), utf16(|unit| unit), utf16(u16::swap_bytes)] {
        expect(import(&cluster, file), 0, "imported 2 keys");
        let replies = cluster.nodes[0].redis().pipeline(&["GETDEL a", "GETDEL b"]);
        assert_eq!(replies, [Reply::text("\u{10a}\u{a05}"), Reply::text("7")]);
    }
    for (line, cause) in [
        (r#"{"key":"k","value":"#, "line 3: invalid JSON"),
        (r#"{"key":"k","value":"v","ttl":5}"#, "line 3: there is no field \"ttl\""),
        (r#"{"key":"k","value":"v","leased":true}"#, "line 3: a leased key needs"),
        (r#"{"key":"k","value":"v","db":16}"#, "line 3: \"db\" must be 0 to 15"),
        (r#"{"key":"k","type":"zset","value":{"a":"nan"}}"#, "line 3: a score must be"),
        (r#"{"key":"k","type":"list","part":2,"value":["a"]}"#, "line 3: part 1 of key 'k' is missing"),
        (r#"{"type":"header","format":2}"#, "line 3: this release reads only exports of format 1"),
        (r#"{"key_base64":"/2FwZXhrdgB4","value":"v"}"#, "line 3, key '"),
    ] {
        let result = import(&cluster, format!("{{\"key\":\"first\",\"value\":\"\"}}\n\n{line}\n"));
        assert!(result.err.contains("imported 1 key so far"), "{}", result.err);
        expect(result, 1, cause);
    }
    expect(import(&cluster, ""), 1, "the input is empty");
}
