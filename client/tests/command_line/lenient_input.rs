//! Common variants of user input either work like the canonical form, or fail with a message that names the cause.

use crate::fake::{Act, FakeNode, response, version};
use crate::program::{bare_command, code, command, run};
use apexkv_client::protocol::{AUTH_LOGIN, Command as Request, Status};
use apexkv_client::testing::MemoryNode;
use serde_json::json;
use std::io::Write;
use std::process::{Command, Output, Stdio};

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn with_input(command: &mut Command, input: &[u8]) -> Output {
    let mut child =
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the binary starts");
    child.stdin.take().expect("piped").write_all(input).expect("it reads");
    child.wait_with_output().expect("it ends when its input does")
}

fn get(node: &MemoryNode, key: &str) -> Option<String> {
    let output = run(&node.endpoint(), &["get", key]);
    (code(&output) != 3).then(|| text(&output.stdout))
}

#[test]
fn a_value_that_loses_quotes_or_backslashes_is_stored_as_in_sh_with_a_warning() {
    let node = MemoryNode::start().expect("a free port");
    for reader in ["shell", "txn"] {
        for (typed, stored, warns) in
            [(r#"{"a":1}"#, "{a:1}", true), (r"C:\temp", "C:temp", true), (r#"'{"a":1}'"#, r#"{"a":1}"#, false)]
        {
            let output = with_input(command(&node.endpoint()).arg(reader), format!("set k {typed}\n").as_bytes());
            assert_eq!((code(&output), get(&node, "k").as_deref()), (0, Some(stored)), "{reader}: {typed}");
            let warning = format!("apexkv-client: warning: line 1: {typed} is read as {stored}");
            assert!(
                if warns { text(&output.stderr).starts_with(&warning) } else { output.stderr.is_empty() },
                "{output:?}"
            );
        }
    }
}

#[test]
fn scripts_may_be_saved_on_windows_and_have_commands_in_capitals() {
    let script = "\u{feff}SET a 1\r\n\r\n  # a comment\r\nPut C 3\r\nDEL b\r\n";
    let utf16: Vec<u8> = script.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (reader, bytes) in
        [("shell", script.as_bytes()), ("txn", script.as_bytes()), ("txn", &utf16), ("shell", &utf16)]
    {
        let node = MemoryNode::start().expect("a free port");
        assert_eq!(code(&run(&node.endpoint(), &["set", "b", "2"])), 0);
        let output = with_input(command(&node.endpoint()).arg(reader), bytes);
        assert_eq!((code(&output), text(&output.stderr).as_str()), (0, ""), "{reader}");
        assert_eq!(
            ["a", "b", "C"].map(|key| get(&node, key)),
            [Some("1".to_owned()), None, Some("3".to_owned())],
            "{reader}"
        );
    }
    let node = MemoryNode::start().expect("a free port");
    let output = with_input(command(&node.endpoint()).arg("shell"), b"set k caf\xe9\n");
    assert!(code(&output) == 7 && text(&output.stderr).contains("save the script as UTF-8"), "{output:?}");
}

#[test]
fn errors_in_a_script_name_their_line() {
    let node = MemoryNode::start().expect("a free port");
    let too_many_words = "a ".repeat(250_001);
    for line in [&b"hset h a 1"[..], b"set k 'v", b"set k \xff", too_many_words.as_bytes()] {
        for reader in ["shell", "txn"] {
            let output = with_input(command(&node.endpoint()).arg(reader), &[b"set a 1\n\n", line].concat());
            let message = text(&output.stderr);
            assert!(message.starts_with("apexkv-client: line 3: "), "{message}");
            assert!(code(&output) != 0 && message.len() < 1_000 && !message.contains("'Set'"), "{message}");
        }
    }
    let output = with_input(command(&node.endpoint()).args(["-o", "json", "shell"]), b"\nget absent\n");
    assert!(text(&output.stdout).contains(r#""line":2"#), "{output:?}");
    for reader in ["shell", "txn"] {
        let endless = std::fs::File::open("/dev/zero").expect("it exists");
        let output = command(&node.endpoint()).arg(reader).stdin(endless).output().expect("the binary starts");
        assert!(code(&output) == 7 && text(&output.stderr).contains("longer than 80 MiB"), "{output:?}");
    }
}

#[test]
fn a_star_in_a_prefix_gets_a_hint_unless_keys_have_it() {
    let node = MemoryNode::start().expect("a free port");
    run(&node.endpoint(), &["set", "b*", "v"]);
    let has_hint = |words: &[&str]| text(&run(&node.endpoint(), words).stderr).contains("* is no wildcard");
    assert!(has_hint(&["watch", "b*", "--initial", "--limit", "1"]));
    for words in [&["scan"][..], &["scan", "--ttl"], &["count"], &["del", "--yes", "--prefix"]] {
        for (prefix, is_hinted) in [("a*", true), ("*:name", true), ("a", false), ("b*", false)] {
            assert_eq!(has_hint(&[words, &[prefix]].concat()), is_hinted, "{words:?} {prefix}");
        }
    }
}

#[test]
fn import_names_other_files_and_its_advice_keeps_the_cluster_and_the_prefix() {
    let node = MemoryNode::start().expect("a free port");
    let snapshot = [&[0; 16][..], b"\xed\xda\x0c\xed"].concat();
    for (start, advice) in [
        (&b"REDIS0010\xfa"[..], "an RDB file"),
        (b"VALKEY080\xfa\nvalkey-ver", "valkey-server --bind"),
        (b"REDIS0009\xfa\nredis-bits\xc0@\xfa\x0caof-preamble\xc0\x01", "--appendonly yes"),
        (b"*2\r\n$6\r\nSELECT\r\n", "(AOF)"),
        (&snapshot, "an etcd snapshot"),
        (b"\xfd7zXZ\0", "xz -dc FILE |"),
    ] {
        let output = with_input(command(&node.endpoint()).args(["import", "-", "--prefix", "a b"]), start);
        let message = text(&output.stderr);
        let again = format!("--endpoints {} --timeout 20s import '--prefix=a b' -", node.endpoint());
        assert!(code(&output) == 1 && message.contains(advice) && message.contains(&again), "{message}");
    }
}

#[test]
fn commands_and_choices_may_be_in_capitals_and_keys_keep_theirs() {
    let node = MemoryNode::start().expect("a free port");
    assert_eq!(code(&run(&node.endpoint(), &["PUT", "GET", "Set", "--ttl", "1h"])), 0);
    assert_eq!(code(&run(&node.endpoint(), &["EXPIRE", "GET", "1m", "--if", "LATER"])), 1, "the condition counts");
    assert!(text(&run(&node.endpoint(), &["-o", "JSON", "Get", "GET"]).stdout).contains(r#""value":"Set""#));
    assert_eq!((code(&run(&node.endpoint(), &["delete", "GET"])), get(&node, "GET")), (0, None));
}

#[test]
fn a_capital_m_stays_months_and_is_warned_of_everywhere() {
    let node = MemoryNode::start().expect("a free port");
    let mut shell = command(&node.endpoint());
    for output in [
        run(&node.endpoint(), &["txn", "set k v 5M"]),
        run(&node.endpoint(), &["expire", "k", "5M"]),
        with_input(shell.arg("shell"), b"get k --max-age 5M\n"),
        command(&node.endpoint()).arg("status").env("APEXKV_WAIT_LEADER", "5M").output().expect("the binary starts"),
        run(&node.endpoint(), &["set", "k", "v", "--ttl", "5M"]),
    ] {
        assert_eq!(
            (code(&output), text(&output.stderr).matches("the M in 5M means months").count()),
            (0, 1),
            "{output:?}"
        );
    }
    let ttl: f64 =
        text(&run(&node.endpoint(), &["ttl", "k"]).stdout).trim().trim_end_matches('s').parse().expect("seconds");
    assert_eq!((ttl / 86_400.0).round(), 152.0);
    assert!(run(&node.endpoint(), &["set", "k", "5M", "--ttl", "5m"]).stderr.is_empty());
}

#[test]
fn endpoints_may_be_urls_and_lists_with_spaces_and_a_trailing_comma() {
    let node = FakeNode::always(response(Status::Ok, b"v"));
    for form in ["@,", " @ , @ ", "http://@/", "redis://@/0"] {
        let output = run(&form.replace('@', &node.endpoint), &["get", "k"]);
        assert_eq!((code(&output), text(&output.stdout).as_str()), (0, "v"), "{form}: {output:?}");
    }
    for (form, cause) in [("https://@", "--tls-dir"), ("@ @", "commas"), (",", "no endpoint")] {
        let output = run(&form.replace('@', &node.endpoint), &["get", "k"]);
        assert!(code(&output) == 2 && text(&output.stderr).contains(cause), "{form}: {output:?}");
    }
}

#[test]
fn connecting_to_the_wrong_kind_of_port_is_diagnosed() {
    let cases: [(&[u8], &str, i32); 5] = [
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "speaks HTTP; if it is a node's admin port", -1000),
        (b"", "if this is a node's peer port", 1000),
        (b"-ERR unknown command\r\n", "speaks only the Redis protocol", 0),
        (b"SSH-2.0-OpenSSH\r\n", "another protocol, and is not an ApexKV node: \"SSH-2.0-OpenSSH\"", 0),
        (b"\x15\x03\x03\x00\x02\x02\x32", "speaks TLS only", 0),
    ];
    for (answer, cause, offset) in cases {
        let other = FakeNode::start(move |_, _| Act::SendAndClose(answer.to_vec()));
        let output = run(&other.endpoint, &["ping"]);
        let port: i32 = other.endpoint.rsplit(':').next().and_then(|port| port.parse().ok()).expect("a port");
        let remedy =
            if offset == 0 { String::new() } else { format!(", clients connect to 127.0.0.1:{}", port + offset) };
        assert!(code(&output) == 4 && text(&output.stderr).contains(&format!("{cause}{remedy}")), "{output:?}");
    }
}

#[test]
fn variables_may_come_from_a_file_with_line_ends_and_quotes_or_be_empty() {
    let node = FakeNode::always(response(Status::Ok, b"v"));
    let run = |variables: &[(&str, &str)]| {
        let mut command = bare_command();
        command.env("APEXKV_ENDPOINTS", format!("\"{}\"\r", node.endpoint)).envs(variables.iter().copied());
        command.args(["get", "k"]).output().expect("the binary starts")
    };
    let output = run(&[("APEXKV_OUTPUT", "json\r"), ("APEXKV_TIMEOUT", "'2s'"), ("APEXKV_USER", "")]);
    assert!(
        code(&output) == 0 && text(&output.stdout).contains(r#""value":"v""#) && output.stderr.is_empty(),
        "{output:?}"
    );
    for (variable, value, expected, cause) in [
        ("APEXKV_TLS_DIR", "\r", 2, "APEXKV_TLS_DIR is set, but empty"),
        ("APEXKV_TIMEOUT", "5\r", 2, "the value comes from APEXKV_TIMEOUT"),
        ("APEXKV_TIMEOUTS", "5s", 0, "did you mean APEXKV_TIMEOUT?"),
        ("APEXKV_INSECURE", "disabled", 0, "\"disabled\" counts as true"),
    ] {
        let output = run(&[(variable, value)]);
        assert!(code(&output) == expected && text(&output.stderr).contains(cause), "{output:?}");
    }
    // This command needs no node, so even if the test fails, it contacts none.
    let output = bare_command()
        .env("APEXKV_ENDPOINTS", "")
        .arg("shell")
        .stdin(Stdio::null())
        .output()
        .expect("the binary starts");
    assert!(code(&output) == 2 && text(&output.stderr).contains("APEXKV_ENDPOINTS is set, but empty"), "{output:?}");
}

const SECRET: &str = "0123456789abcdef0123456789abcdef";

/// A node that accepts the user `shop` with exactly this secret.
fn with_secret(secret: String) -> FakeNode {
    FakeNode::start(move |frame, _| {
        let is_wrong =
            frame[0] == Request::Auth as u8 && frame[9..] != [b"shop", &[AUTH_LOGIN][..], secret.as_bytes()].concat();
        Act::Send(if is_wrong { response(Status::Denied, b"another secret") } else { version(1) })
    })
}

#[test]
fn a_secret_logs_in_whether_or_not_the_cluster_knows_it_with_what_an_editor_added() {
    let home = tempfile::tempdir().expect("a temporary directory");
    for (before, after) in [("\u{feff}", ""), ("\n ", ""), ("", "\n"), ("\"", "\"\r")] {
        let written = format!("{before}{SECRET}{after}");
        std::fs::write(home.path().join("secret"), format!("{written}\r\n")).expect("written");
        // A secret file is always read without its trailing newline.
        for (variable, value, exact) in
            [("APEXKV_SECRET", &*written, &*written), ("APEXKV_SECRET_FILE", "~/secret\r", written.trim_end())]
        {
            for (known, expected) in [(SECRET, 0), (exact, 0), ("another one", 5)] {
                let node = with_secret(known.to_owned());
                let mut command = command(&node.endpoint);
                let output = command
                    .env("HOME", home.path())
                    .env(variable, value)
                    .args(["--user", "shop", "set", "k", "v"])
                    .output();
                let output = output.expect("the binary starts");
                assert_eq!(code(&output), expected, "{variable}, {written:?}, {known:?}: {output:?}");
            }
        }
    }
}

#[test]
fn members_are_named_by_the_address_that_status_shows() {
    let members = [(1, "a:8001"), (2, "b:8001"), (0, "c:8001")]
        .map(|(number, id)| json!({"number": (number > 0).then_some(number), "id": id}));
    let follower = FakeNode::always(response(Status::Ok, br#"{"id":"b:8001"}"#));
    let status =
        json!({"id": "a:8001", "members": members, "peers": [{"id": "b:8001", "client_addr": follower.endpoint}]})
            .to_string();
    let leader = FakeNode::start(move |frame, _| match Request::from_byte(frame[0]) {
        Some(Request::Status) => Act::Send(response(Status::Ok, status.as_bytes())),
        _ => Act::Send(response(Status::Ok, b"\0done")),
    });
    let requests: [(&[&str], &[u8]); 4] = [
        (&["transfer", &follower.endpoint], b"\x05\0\x02\0\0\0"),
        (&["member", "promote", &leader.endpoint], b"\x03\0\x01\0\0\0"),
        (&["member", "add", "c:9001"], b"\x01\0\0\0\0\0c:8001"),
        (&["member", "replace", &follower.endpoint, "http://d:8001"], b"\x04\0\x02\0\0\0d:8001"),
    ];
    for (arguments, request) in requests {
        let output = run(&leader.endpoint, arguments);
        assert_eq!((code(&output), &leader.frames().last().expect("a request")[9..]), (0, request), "{output:?}");
    }
    for (name, cause) in
        [("c:8001", "c:8001 is not a member yet, but asks to join"), ("d:8001", "the members are a:8001, b:8001\n")]
    {
        let output = run(&leader.endpoint, &["member", "remove", name]);
        assert!(code(&output) == 2 && text(&output.stderr).contains(cause), "{output:?}");
    }
}
