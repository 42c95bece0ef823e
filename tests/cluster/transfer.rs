//! `apexkv-client export` and `import`, on real nodes. `recorded` has the imports from Redis and etcd.

mod lookalikes;
mod moving;
pub(crate) mod running_move;

use crate::comparison::client::{client, client_of, expect, hold_back, import, key_lines, listen, output_of};
use crate::comparison::faults::kill_leader;
use crate::harness::Cluster;
use crate::harness::node::{Node, TIMEOUT};
use apexkv_client::user::{Grant, Hash, User};
use apexkv_kit::redis::Reply;
use apexkv_kit::wait_for;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::thread;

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
    let before =
        without_ttls(key_lines(&expect(output_of(&mut client(&cluster, &["export"])), 0, "exported 1210 keys")));
    assert_eq!(
        before.last(),
        Some(&json!({"key": "d/leased", "type": "string", "ttl_ms": true, "leased": true, "value": ""}))
    );

    let mut paused = client(&cluster, &["export"]).stdout(Stdio::piped()).spawn().expect("the client can be started");
    let mut lines =
        BufReader::new(paused.stdout.take().expect("it is piped")).lines().map(|line| line.expect("it is text") + "\n");
    lines.next().expect("the header shows that the state is pinned");
    let change = |number| {
        [format!("SET b/{number:04} new"), format!("DEL b/{:04}", number + 1), format!("SET b/{number:04}+ new")]
    };
    redis.pipeline(
        &(0..1_200)
            .step_by(3)
            .flat_map(change)
            .chain(["LPOP c/list 5", "DEL c/list"].map(str::to_owned))
            .collect::<Vec<_>>(),
    );
    expect(output_of(&mut client(&cluster, &["lease", "revoke", lease.trim()])), 0, "");
    assert!(without_ttls(key_lines(&lines.collect::<String>())) == before, "the export shows later writes");
    assert!(paused.wait().expect("it was started").success());

    let user = User { secrets: vec![Hash::of(SECRET.as_bytes())], ..User::default() };
    let grants = [("read", "b/000"), ("read", "b/0002"), ("write", "a/")]
        .map(|(may, prefix)| Grant::named(may, prefix.as_bytes()));
    cluster
        .client(TIMEOUT)
        .put_user("admin", 0, &User { admin: true, ..user.clone() })
        .expect("there are no users yet");
    let admin = apexkv_client::Client::builder().endpoints([&cluster.nodes[0].client_address]).timeout(TIMEOUT);
    let reader = User { grants: grants.into_iter().flatten().collect(), ..user };
    admin
        .login("admin", SECRET.as_bytes())
        .build()
        .and_then(|mut admin| admin.put_user("reader", 0, &reader))
        .expect("an admin may");
    let as_reader = |arguments: &[&str]| {
        output_of(client(&cluster, arguments).args(["--user", "reader"]).env("APEXKV_SECRET", SECRET))
    };
    let visible = key_lines(&expect(as_reader(&["export"]), 0, "any others are left out: 'b/000'\n"));
    assert!(
        visible.len() == 11
            && visible.iter().all(|line| line["key"].as_str().is_some_and(|key| key.starts_with("b/000")))
    );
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
            let value = if kind == "list" {
                json!([part])
            } else {
                json!({"entries": [{"id": part.to_string(), "fields": ["f", "v"]}]})
            };
            format!("{}\n", json!({"key": kind, "type": kind, "part": part, "more": part < 200, "value": value}))
        };
        let mut import =
            client(&cluster, &["import", "-"]).stdin(Stdio::piped()).spawn().expect("the client can be started");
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

#[test]
fn an_abandoned_part_that_arrives_after_the_import_changes_nothing() {
    let cluster = Cluster::for_redis(1, &[]);
    let node = &cluster.nodes[0];
    for (kind, late, length) in [("set", &b"item-1"[..], "SCARD"), ("list", &b"item-2"[..], "LLEN")] {
        let line = |part| {
            json!({
                "key": kind,
                "type": kind,
                "part": part,
                "more": part < 3,
                "value": [format!("item-{part}")],
            })
        };
        let text = format!("{}\n{}\n{}\n", line(1), line(2), line(3));
        std::fs::write(cluster.scratch().join("lines"), text).expect("the scratch directory is writable");
        let (proxy, held) = hold_back(node, late);
        expect(output_of(&mut client_of(&cluster, &proxy, &["import", "lines"])), 0, "imported 1 key");
        let (request, mut upstream) = held.try_recv().expect("a part was held back");
        upstream.write_all(&[&request[..], b"SET arrived yes\r\n"].concat()).expect("the node reads");
        wait_for("the late part has run", TIMEOUT, || {
            (node.redis().run("DEL arrived") == Reply::Number(1)).then_some(())
        });
        assert_eq!(node.redis().run(&format!("{length} {kind}")), Reply::Number(3));
    }
    let reserved = r#"{"key_base64":"/2FwZXhrdgB4","type":"list","more":true,"value":["a"]}"#;
    expect(import(&cluster, reserved), 1, "line 1, key '");
}

#[test]
fn headers_of_a_source_that_end_within_a_field_are_an_error() {
    let cluster = Cluster::for_redis(1, &[]);
    // Within an index, before a name, before a value, and within the length of a value.
    for block in [&[0xff_u8][..], &[0x40], &[0x41], &[0x01, 0x7f, 0x80]] {
        let (listener, address) = listen();
        let source = thread::spawn(move || {
            let (mut socket, _) = listener.accept().expect("the client connects");
            socket
                .write_all(&[&[0, 0, block.len() as u8, 1, 5, 0, 0, 0, 1], block].concat())
                .expect("the client reads");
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
    let text = "\u{feff}{\"key\":\"a\",\"value\":\"\u{10a}\u{a05}\"}\r\n\r\n  \
                {\"key\":\"b\",\"value\":7,\"value_base64\":null,\"ttl_ms\":90000.0}";
    let utf16 =
        |swap: fn(u16) -> u16| text.encode_utf16().flat_map(|unit| swap(unit).to_le_bytes()).collect::<Vec<u8>>();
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
    expect(import(&cluster, r#"{"key":"a","value":"1"}"#), 0, "imported 1 key");
    for arguments in [&["import", "lines", "--prefix", "a*"][..], &["export", "a*"]] {
        expect(output_of(&mut client(&cluster, arguments)), 0, "* is no wildcard");
    }
}

#[test]
fn a_long_line_needs_little_more_memory_than_its_length_and_is_stored_whole_or_not_at_all() {
    let cluster = Cluster::for_redis(1, &[]);
    let list = |items: &str| format!(r#"{{"value":[{items}],"key":"k","type":"list","ttl_ms":900000}}"#);
    let numbers: Vec<String> = (0..2_500).map(|number| number.to_string()).collect();
    expect(import(&cluster, list(&numbers.join(","))), 0, "imported 1 key");
    let many = "0,".repeat(600_000);
    for (line, cause) in [
        (format!("[{many}0]"), "splits an array into lines"),
        (format!(r#"{{"key":"k","value":"v","db":[{many}0]}}"#), "must be 0 to 15"),
        (list(&format!("{many}true")), "has true in place of a string"),
    ] {
        std::fs::write(cluster.scratch().join("lines"), line).expect("the scratch directory is writable");
        let import = client(&cluster, &["import", "lines"]);
        let mut limited = Command::new("bash");
        limited.args(["-c", r#"ulimit -d 32768 && exec "$0" "$@""#]).arg(import.get_program()).args(import.get_args());
        expect(output_of(limited.env_clear().current_dir(cluster.scratch())), 1, cause);
    }
    let items = Reply::texts(&numbers.iter().map(String::as_str).collect::<Vec<_>>());
    assert_eq!(cluster.nodes[0].redis().pipeline(&["LRANGE k 0 -1", "PERSIST k"]), [items, Reply::Number(1)]);
}

#[test]
fn the_lines_of_an_export_stay_short_although_pending_entries_repeat_a_long_name() {
    let cluster = Cluster::for_redis(1, &[]);
    let mut redis = cluster.nodes[0].redis();
    redis.pipeline(&["XADD stream * field value"; 100]);
    redis.run("XGROUP CREATE stream group 0");
    redis.run(&format!("XREADGROUP GROUP group {} STREAMS stream >", "n".repeat(64 << 10)));
    let exported = expect(output_of(&mut client(&cluster, &["export"])), 0, "exported 1 key");
    assert!(exported.len() > 6 << 20 && exported.lines().all(|line| line.len() < 2 << 20));
}
