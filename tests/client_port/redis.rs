//! The Redis protocol: replies compared with recorded ones byte by byte, and what libraries rely on.

use super::harness::*;
use apexkv::clients::limits::ClientLimits;
use apexkv::replica::outcome::{Busy, Cause, Outcome};
use apexkv_client::protocol::Command::{Get, Set};
use apexkv_kit::resp::{array, reply_end};
use std::io::{Read, Write};
use std::time::{Duration, Instant};

/// Sent after a command. Its reply shows that the command's own reply has arrived completely.
const MARK: &[u8] = b"*2\r\n$4\r\nECHO\r\n$9\r\n--mark--\n\r\n";
const MARKED: &[u8] = b"$9\r\n--mark--\n\r\n";

/// Resolves `\r`, `\n` and `\xNN`.
fn bytes(text: &str) -> Vec<u8> {
    let (mut found, mut rest) = (Vec::new(), text);
    while let Some(first) = rest.chars().next() {
        let (byte, length) = match rest.as_bytes() {
            [b'\\', b'x', ..] => (u8::from_str_radix(&rest[2..4], 16).expect("two digits"), 4),
            [b'\\', b'r', ..] => (b'\r', 2),
            [b'\\', b'n', ..] => (b'\n', 2),
            [b'\\', other, ..] => (*other, 2),
            _ => (first as u8, 1),
        };
        found.push(byte);
        rest = &rest[length..];
    }
    found
}

/// Encodes a line of arguments, which may be quoted. `lua SCRIPT` is EVAL without keys, with `\N` for a line break.
pub(crate) fn command(line: &str) -> Vec<u8> {
    if let Some(script) = line.strip_prefix("lua ") {
        return array(&[b"EVAL", script.replace("\\N", "\n").as_bytes(), b"0"]);
    }
    let (mut args, mut quoted) = (vec![String::new()], false);
    let mut letters = line.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => args
                .last_mut()
                .expect("it has one")
                .extend(letters.next().map(|escaped| if escaped == 'n' { '\n' } else { escaped })),
            '"' => quoted = !quoted,
            ' ' if !quoted => args.push(String::new()),
            other => args.last_mut().expect("it has one").push(other),
        }
    }
    array(&args.iter().map(String::as_bytes).collect::<Vec<_>>())
}

impl RawClient {
    /// Sends a command and returns its reply. It uses no `MARK`, so it also works in a transaction.
    pub(crate) fn request_reply(&mut self, request: &[u8]) -> Vec<u8> {
        self.queue_bytes(request).flush();
        let mut reply = Vec::new();
        loop {
            let mut some = [0; 4096];
            let received = self.read(&mut some).expect("a reply");
            assert!(received > 0, "the connection closed after {} bytes", reply.len());
            reply.extend_from_slice(&some[..received]);
            if let Some(end) = reply_end(&reply) {
                assert_eq!(end, reply.len(), "there are more replies than one: {}", reply.escape_ascii());
                return reply;
            }
        }
    }

    /// Sends bytes and returns the replies. If `ends`, reads until the connection is closed.
    pub(crate) fn exchange(&mut self, request: &[u8], ends: bool) -> Vec<u8> {
        self.queue_bytes(request).queue_bytes(if ends { b"" } else { MARK }).flush();
        let mut replies = Vec::new();
        if ends {
            self.read_to_end(&mut replies).expect("an orderly end");
            return replies;
        }
        while !replies.ends_with(MARKED) {
            let mut some = [0; 4096];
            let received = self.read(&mut some).expect("a reply");
            assert!(received > 0, "the connection closed after {} bytes", replies.len());
            replies.extend_from_slice(&some[..received]);
        }
        replies.truncate(replies.len() - MARKED.len());
        replies
    }

    /// Sends a command line, and returns its reply as escaped text.
    pub(crate) fn redis(&mut self, line: &str) -> String {
        self.request_reply(&command(line)).escape_ascii().to_string()
    }
}

/// Starts a server that leads and has a leader time.
pub(crate) fn server() -> TestServer {
    with_time(TestServer::start())
}

/// Its commands do not time out on a busy machine.
pub(crate) fn patient_server() -> TestServer {
    let minute = std::time::Duration::from_secs(60);
    with_time(TestServer::with(ClientLimits {
        redis_timeout: minute,
        request_timeout: minute,
        ..ClientLimits::default()
    }))
}

fn with_time(server: TestServer) -> TestServer {
    server.time.publish(1, 1_000, Instant::now());
    server.serve_early();
    server
}

/// Replays recorded commands, at least `count_min`, in one version of the protocol.
fn replay(recorded: &'static str, version: char, count_min: usize) {
    let (mut server, mut clients, mut count, mut wrong) = (server(), [None, None], 0, Vec::new());
    let lines: Vec<&str> = recorded.lines().filter(|line| !line.starts_with("# ")).collect();
    for (at, line) in lines.iter().enumerate().filter(|(_, line)| !line.starts_with("  ")) {
        if line.starts_with("## ") {
            (server, clients) = (self::server(), [None, None]);
            continue;
        }
        let replies = lines[at + 1..].iter().take_while(|line| line.starts_with("  "));
        let reply = |of: &[char]| {
            replies.clone().find_map(|line| line.strip_prefix("  ")?.strip_prefix(of)?.strip_prefix(['=', version]))
        };
        let (of_redis, known) = (reply(&['a', 'b']).expect("a reply"), reply(&['k']));
        assert_ne!(known, Some(of_redis), "{line} is no difference");
        assert_eq!(
            replies.clone().any(|line| line.starts_with("  k")),
            replies.clone().any(|line| line.starts_with("  # ")),
            "{line}"
        );
        let expected = known.unwrap_or(of_redis);
        let (expected, ends) = expected.strip_suffix("<closed>").map_or((expected, false), |expected| (expected, true));
        let expected = bytes(expected.trim_prefix(' '));
        let (number, line) = line.strip_prefix("b| ").map_or((0, *line), |line| (1, line));
        let (command_line, by_kind) = line.strip_prefix("~ ").map_or((line, false), |asked| (asked, true));
        let found = if let Some(raw) = command_line.strip_prefix("raw ") {
            server.connect().exchange(&bytes(raw.trim_matches('"')), ends)
        } else {
            let client = clients[number].get_or_insert_with(|| {
                let mut client = server.connect();
                client.exchange(&command(&format!("HELLO {version}")), false);
                client
            });
            if ends {
                client.exchange(&command(command_line), true)
            } else {
                client.request_reply(&command(command_line))
            }
        };
        count += 1;
        if if by_kind { found.first() != expected.first() } else { found != expected } {
            wrong.push(format!("{line}\n  expected {}\n  found    {}", expected.escape_ascii(), found.escape_ascii()));
        }
    }
    assert!(wrong.is_empty(), "version {version}, {} of {count}:\n{}", wrong.len(), wrong.join("\n"));
    assert!(count >= count_min, "only {count} commands were compared");
}

#[test]
fn replies_are_those_of_redis_in_version_2() {
    replay(include_str!("redis-7.2.txt"), '2', 450);
}

#[test]
fn replies_are_those_of_redis_in_version_3() {
    replay(include_str!("redis-7.2.txt"), '3', 450);
}

#[test]
fn scripts_behave_as_in_redis_except_for_the_known_differences() {
    for version in ['2', '3'] {
        replay(include_str!("lua-7.2.txt"), version, 400);
    }
}

#[test]
fn commands_for_locks_answer_as_in_redis_8_and_valkey_9() {
    for version in ['2', '3'] {
        replay(include_str!("locks.txt"), version, 50);
    }
}

#[test]
fn commands_for_tools_answer_as_in_redis_except_for_the_known_differences() {
    for version in ['2', '3'] {
        replay(include_str!("tools-7.2.txt"), version, 80);
    }
}

#[test]
fn a_command_that_is_missing_names_the_reason_or_the_remedy() {
    let server = server();
    let mut client = server.connect();
    for (line, reason) in
        [("SWAPDB 0 1", "MOVE"), ("lcs a b", "not supported"), ("BGSAVE", "apexkv-client backup FILE")]
    {
        let reply = client.redis(line);
        assert!(reply.starts_with("-ERR unknown command ") && reply.contains(reason), "{reply}");
    }
    let keys: String = (0..4_001).map(|number| format!(" {number}")).collect();
    assert_eq!(client.redis(&format!("DEL{keys}")), r":0\r\n", "it changes nothing, so the limit of a read applies");
    client.redis("SET 7 v");
    assert!(client.redis(&format!("DEL{keys}")).contains("it may use 4000"));
}

#[test]
fn bit_commands_refuse_more_than_a_value_holds() {
    let server = server();
    let mut client = server.connect();
    for line in ["SETBIT k 4294967295 1", "SETBIT k 536870912 0", "BITFIELD k SET u8 0 1 INCRBY i64 #67108863 1"] {
        assert!(client.redis(line).starts_with("-ERR string exceeds maximum allowed size"), "{line}");
        assert_eq!(client.redis("EXISTS k"), r":0\r\n", "after {line}");
    }
    assert_eq!(client.redis("SETBIT k 8388607 1"), r":0\r\n");
    assert!(client.redis("BITOP OR \"\" k").starts_with("-ERR a key has 0 bytes"));
}

#[test]
fn bitop_of_many_short_values_in_a_long_record_is_stopped() {
    let server = server();
    let mut client = server.connect();
    assert_eq!(client.exchange(&array(&[b"MSET", b"short", b"1", b"long", &vec![0; 4_000_000]]), false), b"+OK\r\n");
    let reply = client.redis(&format!("BITOP OR to{}", " short".repeat(100_000)));
    assert!(reply.starts_with("-ERR the command takes more than 500ms"), "{reply}");
}

/// The string is too large for the client's thread, so reads of all of it run in the executor.
#[test]
fn the_bits_of_a_large_string_are_read_whole_and_in_part() {
    let server = server();
    let mut client = server.connect();
    assert_eq!(client.redis("SETBIT k 16000001 1"), r":0\r\n");
    for (line, number) in
        [("BITCOUNT k", 1), ("BITPOS k 1", 16_000_001), ("BITPOS k 1 -1", 16_000_001), ("GETBIT k 16000001", 1)]
    {
        assert_eq!(client.redis(line), format!(r":{number}\r\n"), "{line}");
    }
    assert_eq!(client.redis("BITFIELD_RO k GET u2 16000000"), r"*1\r\n:1\r\n");
}

/// Libraries read a reply only after they have sent the whole command.
#[test]
fn a_value_over_the_limit_is_read_to_its_end_and_refused_with_the_limit() {
    let server = TestServer::with(ClientLimits { value_bytes_max: 1 << 20, ..ClientLimits::default() });
    let found = server.connect().exchange(&array(&[b"SET", b"k", &vec![7; 10 << 20]]), true);
    assert!(
        found.starts_with(b"-ERR ") && found.ends_with(b" limit of 1048576 (--max-value-bytes)\r\n"),
        "{}",
        found.escape_ascii()
    );
}

#[test]
fn a_web_page_writes_no_key() {
    let server = server();
    for method in ["GET", "POST"] {
        let request = format!("{method} / HTTP/1.1\r\nHost: x\r\n\r\nSET k v\r\n");
        assert!(server.connect().exchange(request.as_bytes(), true).starts_with(b"HTTP/1.1 400 "));
    }
    assert_eq!(server.connect().redis("GET k"), r"$-1\r\n");
}

#[test]
fn both_protocols_see_the_same_keys() {
    let server = server();
    let (mut redis, mut apex) = (server.connect(), server.connect());
    assert_eq!(redis.redis("SET k one"), r"+OK\r\n");
    assert_eq!(apex.call(Get, b"k", b""), ok(b"one"));
    version(&apex.call(Set, b"k", b"two"));
    assert_eq!(redis.redis("GET k"), r"$3\r\ntwo\r\n");
    assert_eq!(redis.redis("DBSIZE"), r":1\r\n");
}

#[test]
fn pipelined_commands_are_answered_in_their_order_on_all_paths() {
    let server = server();
    for mode in [RaftMode::Prompt, RaftMode::Shuffled(7)] {
        server.mode(mode);
        let lines =
            ["SET n 5", "INCR n", "GET n", "PING", "MGET n none", "SET n 1 XX GET", "TTL n", "DEL n none", "EXISTS n"];
        let sent: Vec<u8> = lines.iter().cycle().take(90).flat_map(|line| command(line)).collect();
        let one = "+OK\r\n:6\r\n$1\r\n6\r\n+PONG\r\n*2\r\n$1\r\n6\r\n$-1\r\n$1\r\n6\r\n:-1\r\n:1\r\n:0\r\n";
        let found = server.connect().exchange(&sent, false);
        assert_eq!(String::from_utf8_lossy(&found), one.repeat(10));
    }
}

#[test]
fn blind_writes_and_executor_commands_of_a_pipeline_share_batches() {
    let server = server();
    let sent: Vec<u8> =
        (0..100).flat_map(|n| [command(&format!("SET k{n} v")), command(&format!("EXPIRE k{n} 9"))].concat()).collect();
    assert_eq!(server.connect().exchange(&sent, false), b"+OK\r\n:1\r\n".repeat(100));
    assert!(server.metrics.client_batches.get() < 50, "each batch may cost a sync");
}

#[test]
fn a_command_is_counted_as_what_it_is_on_any_path() {
    let server = server();
    let sent = [command("INCR n"), command("GET n"), command("SET k v").repeat(2_000)].concat();
    assert!(server.connect().exchange(&sent, false) == [&b":1\r\n$1\r\n1\r\n"[..], &b"+OK\r\n".repeat(2_000)].concat());
    assert_eq!((server.metrics.requests_get.get(), server.metrics.requests_set.get()), (1, 2_000));
}

#[test]
fn a_long_run_of_plain_commands_returns_to_the_direct_path() {
    let server = server();
    let sent = [command("INCR n"), command("SET k v").repeat(3_000)].concat();
    server.connect().exchange(&sent, false);
    // On the direct path each SET is an entry. The executor would write the key once for many of them.
    let entries: usize = (0..server.batches_received()).map(|_| server.next_batch().requests).sum();
    assert!(entries > 1_500, "{entries}");
}

/// Otherwise a full disk would make the read fail.
#[test]
fn a_read_that_shares_a_refused_entry_runs_again_without_one() {
    let server = server();
    let mut client = server.connect();
    server.mode(RaftMode::Refuse(Outcome::Busy(Busy::new(Cause::Disk, "full"))));
    assert!(client.exchange(&[command("INCR n"), command("GET n")].concat(), false).starts_with(b"-MISCONF "));
    assert!(server.confirmed() > 0, "the GET asks for ReadIndex alone");
}

#[test]
fn commands_after_an_executor_command_reply_the_same_as_alone() {
    let server = server();
    let mut client = server.connect();
    client.exchange(&(0..2_500).flat_map(|n| command(&format!("SET k{n} v"))).collect::<Vec<_>>(), false);
    client.redis("SET n 1");
    let page = client.exchange(&command("SCAN 0 COUNT 100"), false);
    let cursor = String::from_utf8_lossy(&page).lines().nth(2).expect("a cursor").to_owned();
    let keys: String = (0..2_500).map(|n| format!(" k{n}")).collect();
    for line in [
        format!("SCAN {cursor} COUNT 9999"),
        format!("EXISTS{keys}"),
        "PUBSUB CHANNELS".to_owned(),
        "GET k1".to_owned(),
    ] {
        let alone = client.exchange(&command(&line), false);
        let pipelined = client.exchange(&[command("INCR n"), command(&line)].concat(), false);
        let (number, reply) =
            pipelined.split_at(pipelined.iter().position(|byte| *byte == b'\n').expect("a number") + 1);
        assert!(number.starts_with(b":"));
        assert_eq!(reply.escape_ascii().to_string(), alone.escape_ascii().to_string(), "{line:.30}");
    }
}

#[test]
fn large_values_arrive_whole_and_in_part() {
    let server = server();
    let mut client = server.connect();
    let value: Vec<u8> = (0..3_000_000_u32).map(|number| (number % 251) as u8).collect();
    assert_eq!(client.exchange(&array(&[b"SET", b"k", &value]), false), b"+OK\r\n");
    assert_eq!(client.redis("SET small v"), r"+OK\r\n");
    let bulk = |value: &[u8]| [format!("${}\r\n", value.len()).as_bytes(), value, b"\r\n"].concat();
    assert!(client.exchange(&command("GET k"), false) == bulk(&value));
    assert!(client.exchange(&command("GETRANGE k 1 -2"), false) == bulk(&value[1..value.len() - 1]));
    assert_eq!(client.exchange(&command("GETRANGE k 2000000 2000003"), false), bulk(&value[2_000_000..2_000_004]));
    let all = [&b"*3\r\n"[..], &bulk(b"v"), b"$-1\r\n", &bulk(&value)].concat();
    assert!(client.exchange(&command("MGET small none k"), false) == all);
    assert!(client.exchange(&command("GETDEL k"), false) == bulk(&value));
    assert_eq!(client.redis("STRLEN k"), r":0\r\n");
}

#[test]
fn a_scan_returns_each_key_once_on_any_connection() {
    let server = server();
    let line = (0..1000).fold("MSET".to_owned(), |line, number| format!("{line} a{number} v"));
    assert_eq!(server.connect().redis(&line), r"+OK\r\n");
    server.connect().redis("MSET b1 v b2 v");
    let (mut cursor, mut found, mut pages) = ("0".to_owned(), Vec::new(), 0);
    loop {
        let page = server.connect().redis(&format!("SCAN {cursor} MATCH a*[0-4] COUNT 100"));
        let lines: Vec<&str> = page.split(r"\r\n").collect();
        found.extend(lines.iter().filter(|word| word.starts_with('a')).map(|word| (*word).to_owned()));
        pages += 1;
        cursor = lines[2].to_owned();
        if cursor == "0" {
            break;
        }
    }
    found.sort();
    found.dedup();
    assert_eq!((found.len(), pages), (500, 10));
    assert_eq!(server.connect().redis("SCAN 5 MATCH b1"), r"*2\r\n$1\r\n0\r\n*1\r\n$2\r\nb1\r\n", "it restarts");
}

#[test]
fn many_names_arrive_whole() {
    let server = server();
    let mut client = server.connect();
    for part in 0..20 {
        let name = |number: usize| format!("{part}:{number:0>100}");
        assert_eq!(
            client.redis(&(0..1000).fold("MSET".to_owned(), |line, number| format!("{line} {} v", name(number)))),
            r"+OK\r\n"
        );
    }
    let names = client.redis("KEYS *");
    assert!(
        names.starts_with(r"*20000\r\n$102\r\n0:") && names.matches('$').count() == 20_000,
        "{}: {}",
        names.len(),
        &names[..40]
    );
}

#[test]
fn each_outcome_has_its_own_error() {
    let server = server();
    let mut client = server.connect();
    let busy = |cause| Outcome::Busy(Busy::new(cause, "why"));
    let outcomes = [
        (Outcome::NotLeader { leader: Some(LEADER.0) }, "-NOLEADER "),
        (busy(Cause::Leader), "-NOLEADER "),
        (busy(Cause::Load), "-OVERLOAD why"),
        (busy(Cause::Index), "-OOM "),
        (busy(Cause::Disk), "-MISCONF "),
        (busy(Cause::Majority), "-NOMAJORITY "),
        (Outcome::Unknown("why"), "-UNKNOWN "),
    ];
    for (outcome, error) in outcomes {
        let reads = if let Outcome::Unknown(_) = outcome { &[][..] } else { &["GET k", "MGET a b", "TTL k"] };
        server.mode(RaftMode::Refuse(outcome));
        for line in ["SET k v", "GETSET k v", "INCR k", "MSET a 1 b 2"].iter().chain(reads) {
            let found = client.redis(line);
            assert!(found.starts_with(error), "{line}: {found} instead of {error}");
            // Libraries resend a whole pipeline on these codes, which would run its successful commands twice.
            let repeated =
                ["LOADING", "TRYAGAIN", "NOREPLICAS", "READONLY", "CLUSTERDOWN", "MASTERDOWN", "MOVED", "ASK"];
            assert!(!repeated.iter().any(|code| found[1..].starts_with(code)), "{found}");
        }
    }
    server.mode(RaftMode::Prompt);
    assert_eq!(client.redis("GET k"), r"$-1\r\n", "the connection stays open");
}

#[test]
fn keys_and_sizes_beyond_the_limits_are_refused_and_the_connection_stays_open() {
    let server = server();
    let mut client = server.connect();
    let long = "k".repeat(70_000);
    let many =
        |command: &str, count: usize| (0..count).fold(command.to_owned(), |line, number| format!("{line} {number}"));
    let halves = format!("MSET a {0} b {0}", "v".repeat(2 << 20));
    client.redis("SET 0 kept");
    for (line, limit) in [
        ("SET \"\" v", "0 bytes"),
        (&format!("SET {long} v"), "70000 bytes"),
        (&many("DEL", 4_001), "4000"),
        (&many("MGET", 10_001), "10000"),
        (&many("MSET", 8_002), "4000"),
        (&halves, "4 MiB"),
    ] {
        let found = client.redis(line);
        assert!(found.starts_with("-ERR ") && found.contains(limit), "{line:.10}: {found}");
        assert_eq!([client.redis("DBSIZE"), client.redis("GET 0")], [r":1\r\n", r"$4\r\nkept\r\n"], "after {line:.10}");
    }
    assert!(client.exchange(&array(&[b"GET", b"\xffapexkv\0x"]), false).starts_with(b"-ERR keys that begin"));
    assert_eq!(client.redis(&many("MSET", 8_000)), r"+OK\r\n");
    assert_eq!(client.redis(&many("DEL", 4_000)), r":2000\r\n", "the keys are the even numbers");
    let long = "x".repeat(20_000);
    let commands =
        ["ECHO", "PING", "CLIENT SETNAME", "CLIENT SETINFO LIB-NAME", "EXPIRE k 1", "KEYS", "SCAN 0 MATCH", "SELECT 0"];
    for found in commands.map(|command| client.redis(&format!("{command} {long}"))) {
        assert!(found.starts_with("-ERR ") && found.len() < 2_000, "{found}");
    }
    assert_eq!(client.redis("PING"), r"+PONG\r\n");
}

#[test]
fn a_write_that_cannot_read_its_reply_has_no_effect() {
    let server = server();
    let mut client = server.connect();
    client.redis("MSET job a-value-that-rots other v");
    server.corrupt(b"a-value-that-rots");
    let found = client.redis("GETDEL job");
    assert!(found.starts_with("-ERR this node cannot read the value"), "{found}");
    assert_eq!(client.redis("EXISTS job"), r":1\r\n");
    assert_eq!(client.redis("DEL job"), r":1\r\n");
}

/// Stalls the first command of a pipeline beyond its timeout, and then lets the Raft thread continue in `mode`. Returns
/// the replies, and how many batches reached that thread.
fn replies_after_a_stall(mode: RaftMode) -> (Vec<String>, u64) {
    let server = server();
    server.mode(RaftMode::Hold);
    // Each switch between the two paths starts a new batch, which waits for the previous one.
    let sent: Vec<u8> =
        ["SET a 1", "DBSIZE", "INCR n", "DBSIZE", "SET a 2"].iter().flat_map(|line| command(line)).collect();
    let mut client = server.connect();
    client.queue_bytes(&sent).flush();
    server.next_batch();
    std::thread::sleep(ClientLimits::default().redis_timeout);
    server.mode(mode);
    (
        String::from_utf8_lossy(&client.exchange(b"", false)).lines().map(str::to_owned).collect(),
        server.batches_received(),
    )
}

#[test]
fn the_timeout_of_a_pipelined_command_begins_with_the_success_before_it() {
    assert_eq!(replies_after_a_stall(RaftMode::Prompt).0, ["+OK", ":1", ":1", ":2", "+OK"]);
}

#[test]
fn a_stalled_leader_costs_a_pipeline_one_timeout() {
    let (replies, batches) = replies_after_a_stall(RaftMode::Refuse(Outcome::Unknown("why")));
    assert!(replies.len() == 5 && replies[0].starts_with("-UNKNOWN "), "{replies:?}");
    assert!(replies[1..].iter().all(|reply| reply.starts_with("-OVERLOAD ")), "{replies:?}");
    assert_eq!(batches, 1);
}

#[test]
fn libraries_find_what_they_look_for_when_they_connect() {
    let server = server();
    let mut client = server.connect();
    client.redis("SET k v EX 100");
    let hello = client.redis("HELLO 3 AUTH default any SETNAME me");
    assert!(
        hello
            .starts_with(r"%7\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.2.4\r\n$5\r\nproto\r\n:3\r\n"),
        "{hello}"
    );
    assert!(hello.contains(r"$10\r\nstandalone\r\n$4\r\nrole\r\n$6\r\nmaster\r\n"), "{hello}");
    assert_eq!(client.redis("CLIENT SETINFO LIB-NAME redis-py"), r"+OK\r\n");
    let info = client.redis("CLIENT INFO");
    assert!(
        [" name=me ", " db=0 ", " lib-name=redis-py ", " addr=127.0.0.1:"].iter().all(|field| info.contains(field)),
        "{info}"
    );
    let info = client.redis("INFO");
    let port = format!(r"tcp_port:{}\r\n", server.address.port());
    for line in
        ["redis_version:7.2.4", "loading:0", "maxmemory_policy:noeviction", "role:master", "connected_slaves:1", &port]
    {
        assert!(info.contains(line), "{line} is missing: {info}");
    }
    assert!(info.contains("slave0:ip=follower.example,port=9001,state=online,offset=7,lag=0"), "{info}");
    assert!(
        client.redis("INFO replication").starts_with(r"=")
            && !client.redis("INFO replication").contains("redis_version")
    );
    assert_eq!(
        client.redis("ROLE"),
        r"*3\r\n$6\r\nmaster\r\n:9\r\n*1\r\n*3\r\n$16\r\nfollower.example\r\n$4\r\n9001\r\n$1\r\n7\r\n"
    );
    assert_eq!(client.redis("WAIT 5 0"), r":1\r\n");
    let docs = client.redis("COMMAND DOCS");
    assert!(docs.starts_with(&client.redis("COMMAND COUNT").replace(':', "%")), "each command has a document");
    for name in ["ZADD", "xgroup|create"] {
        let one = client.redis(&format!("COMMAND DOCS {name} nosuch {name}"));
        assert!(
            one.contains("arguments") && docs.contains(one.strip_prefix(r"%1\r\n").expect("one document")),
            "{one}"
        );
    }
    assert!(client.redis("CONFIG GET maxmemory*").starts_with("%2"));
}

#[test]
fn a_reported_ttl_is_never_longer_than_the_one_that_was_set() {
    let server = server();
    let mut client = server.connect();
    for _ in 0..100 {
        client.redis("SET k v PX 5000");
        let left = client.redis("PTTL k");
        let left: u64 = left.trim_start_matches(':').trim_end_matches(r"\r\n").parse().expect("a number");
        assert!((4_000..=5_000).contains(&left), "{left}");
    }
    for line in
        ["SET k v PXAT 9223372036854775807", "PEXPIREAT k 9223372036854775807", "SET k v PX 9223370000000000000"]
    {
        client.redis(line);
        for reply in ["TTL", "PTTL", "EXPIRETIME", "PEXPIRETIME"].map(|told| client.redis(&format!("{told} k"))) {
            assert!(reply.starts_with(':') && reply.len() > 15, "{line}: {reply}");
        }
    }
}

#[test]
fn replies_are_counted_by_their_status() {
    let server = server();
    let mut client = server.connect();
    client.redis("GET none");
    client.redis("MGET none none none");
    client.redis("NOSUCH");
    let metrics = &server.metrics;
    let counts = [&metrics.responses_not_found, &metrics.responses_ok, &metrics.responses_bad_request];
    assert_eq!(counts.map(|counter| counter.get()), [1, 1, 1]);
}

#[test]
fn a_client_over_the_connection_limit_is_told_in_its_own_protocol() {
    let server = TestServer::with(ClientLimits {
        connections_max: 1,
        idle_time: Duration::from_secs(60),
        ..ClientLimits::default()
    });
    let mut first = server.connect();
    assert_eq!(first.redis("PING"), r"+PONG\r\n");
    let mut second = server.connect();
    second.socket.write_all(b"PING\r\n").expect("send");
    let mut reply = Vec::new();
    second.socket.read_to_end(&mut reply).expect("an orderly end");
    assert_eq!(reply, b"-ERR max number of clients reached\r\n");
}
