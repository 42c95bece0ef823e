//! Transactions and scripts of Redis clients: what libraries rely on beyond single replies, and the limits of the Lua
//! sandbox.

use super::harness::*;
use super::redis::{command, server};
use apexkv::clients::limits::ClientLimits;
use apexkv_kit::resp::array;
use apexkv_kit::{TIMEOUT, wait_for, wait_until};
use std::io::{BufRead, BufReader};
use std::time::{Duration, Instant};

impl RawClient {
    /// Runs a script.
    fn eval(&mut self, script: &str, keys: &[&str], arguments: &[&str]) -> String {
        let count = keys.len().to_string();
        let args = [&["EVAL", script, &count][..], keys, arguments].concat();
        let args: Vec<&[u8]> = args.iter().map(|arg| arg.as_bytes()).collect();
        self.exchange(&array(&args), false).escape_ascii().to_string()
    }
}

/// A server for scripts that use up their CPU time, which may take much longer on a busy machine.
fn server_with_long_timeout() -> TestServer {
    let server = TestServer::with(ClientLimits { redis_timeout: 15 * TIMEOUT, ..ClientLimits::default() });
    server.time.publish(1, 1_000, Instant::now());
    server.serve_early();
    server
}

#[test]
fn watch_detects_a_key_that_was_set_and_removed_again() {
    let server = server();
    let (mut client, mut other) = (server.connect(), server.connect());
    // The key is absent at WATCH and at EXEC, but the client has seen a value in between.
    assert_eq!(client.redis("WATCH k"), r"+OK\r\n");
    other.redis("SET k seen");
    assert_eq!(client.redis("GET k"), r"$4\r\nseen\r\n");
    other.redis("DEL k");
    let sent: Vec<u8> = ["MULTI", "SET result 1", "EXEC"].iter().flat_map(|line| command(line)).collect();
    assert_eq!(client.exchange(&sent, false), b"+OK\r\n+QUEUED\r\n*-1\r\n");
    assert_eq!(client.redis("EXISTS result"), r":0\r\n");
    assert_eq!(client.exchange(&sent, false), b"+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n", "EXEC ends the watch");
}

#[test]
fn a_transaction_may_be_anywhere_in_a_pipeline() {
    let server = server();
    let lines = [
        "SET a 1", "WATCH a", "GET a", "MULTI", "INCR a", "EXEC", "GET a", "INCR b", "WATCH b", "MULTI", "INCR b",
        "EXEC", "FLUSHDB",
    ];
    let sent: Vec<u8> = lines.iter().cycle().take(130).flat_map(|line| command(line)).collect();
    let one = "+OK\r\n+OK\r\n$1\r\n1\r\n+OK\r\n+QUEUED\r\n*1\r\n:2\r\n$1\r\n2\r\n:1\r\n+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n\
               :2\r\n+OK\r\n";
    assert_eq!(String::from_utf8_lossy(&server.connect().exchange(&sent, false)), one.repeat(10));
}

#[test]
fn watched_counters_lose_no_addition() {
    let server = server();
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                let (mut client, mut done) = (server.connect(), 0);
                while done < 25 {
                    client.redis("WATCH n");
                    let found = client.redis("GET n");
                    let number: u64 = found.split(r"\r\n").nth(1).and_then(|text| text.parse().ok()).unwrap_or(0);
                    client.redis("MULTI");
                    client.redis(&format!("SET n {}", number + 1));
                    done += u32::from(client.redis("EXEC") == r"*1\r\n+OK\r\n");
                }
            });
        }
    });
    assert_eq!(server.connect().redis("GET n"), r"$3\r\n100\r\n");
}

#[test]
fn watch_detects_a_temporary_value_that_a_script_has_read() {
    let server = server();
    let (mut client, mut other) = (server.connect(), server.connect());
    client.redis("WATCH k");
    other.redis("SET k v");
    assert_eq!(client.redis("EVAL return(redis.call('get',KEYS[1])) 1 k"), r"$1\r\nv\r\n");
    other.redis("DEL k");
    assert_eq!(client.redis("MULTI"), r"+OK\r\n");
    client.redis("SET copy v");
    assert_eq!(client.redis("EXEC"), r"*-1\r\n", "the client has seen another value");
}

#[test]
fn flushdb_removes_the_longest_keys_too() {
    let server = TestServer::with(ClientLimits { key_bytes_max: 1 << 20, ..ClientLimits::default() });
    server.time.publish(1, 1_000, Instant::now());
    server.serve_early();
    let mut client = server.connect();
    let long = "k".repeat(600_000);
    for key in ["a", &long, "z"] {
        assert_eq!(client.redis(&format!("SET {key} v")), r"+OK\r\n");
    }
    assert_eq!(client.redis("FLUSHDB"), r"+OK\r\n");
    assert_eq!(client.redis("DBSIZE"), r":0\r\n");
}

#[test]
fn a_flush_of_several_entries_spares_the_writes_that_follow_it_in_a_pipeline() {
    let server = server();
    let mut client = server.connect();
    for flush in ["FLUSHDB", "FLUSHALL"] {
        // At this feature level, only one such key fits into an entry of the flush.
        for letter in ["k", "l", "m"] {
            assert_eq!(client.redis(&format!("SET {} v", letter.repeat(10_000))), r"+OK\r\n");
        }
        let sent: Vec<u8> = [flush, "SET a 1", "INCR z", "DBSIZE"].iter().flat_map(|line| command(line)).collect();
        assert_eq!(client.exchange(&sent, false), b"+OK\r\n+OK\r\n:1\r\n:2\r\n");
        assert_eq!(client.redis("MGET a z"), r"*2\r\n$1\r\n1\r\n$1\r\n1\r\n");
    }
}

#[test]
fn a_transaction_takes_effect_as_a_whole_or_not_at_all() {
    let server = server();
    let mut client = server.connect();
    let many: Vec<u8> = (0..4_001).flat_map(|number| command(&format!("SET {number} v"))).collect();
    let sent = [command("MULTI"), many, command("EXEC")].concat();
    let found = String::from_utf8_lossy(&client.exchange(&sent, false)).into_owned();
    let reply = found.lines().last().expect("replies");
    assert!(
        reply.starts_with("-ERR too many keys for one transaction") && reply.ends_with("; nothing was done"),
        "{reply:.200}"
    );
    assert_eq!(client.redis("DBSIZE"), r":0\r\n");
    let mixed: Vec<u8> =
        ["MULTI", "SET a 5 EX 100", "INCR a", "RENAME a b", "TTL b", "MGET a b", "DEL b", "DBSIZE", "KEYS *", "EXEC"]
            .iter()
            .flat_map(|line| command(line))
            .collect();
    let found = String::from_utf8_lossy(&client.exchange(&mixed, false)).into_owned();
    assert!(found.ends_with("*8\r\n+OK\r\n:6\r\n+OK\r\n:100\r\n*2\r\n$-1\r\n$1\r\n6\r\n:1\r\n:0\r\n*0\r\n"), "{found}");
}

#[test]
fn the_scripts_of_lock_and_rate_limit_libraries_run() {
    let server = server();
    let mut client = server.connect();
    client.redis("SET lock token PX 30000");
    // redis-py: Lock.release, extend, reacquire.
    let release = "local token = redis.call('get', KEYS[1])\nif not token or token ~= ARGV[1] then return 0 end\n
        redis.call('del', KEYS[1])\nreturn 1";
    let extend = "local token = redis.call('get', KEYS[1])\nif not token or token ~= ARGV[1] then return 0 end\n
        local expiration = redis.call('pttl', KEYS[1])\nif not expiration then expiration = 0 end\nif expiration < 0 then return 0 end\n
        local newttl = ARGV[2]\nif ARGV[3] == \"0\" then newttl = ARGV[2] + expiration end\n
        redis.call('pexpire', KEYS[1], newttl)\nreturn 1";
    assert_eq!(client.eval(extend, &["lock"], &["token", "10000", "0"]), r":1\r\n");
    assert_eq!(client.redis("TTL lock"), r":40\r\n");
    assert_eq!(client.eval(release, &["lock"], &["another"]), r":0\r\n");
    // Redlock, as most libraries have it.
    let unlock = "if redis.call(\"get\",KEYS[1]) == ARGV[1] then return redis.call(\"del\",KEYS[1]) else return 0 end";
    assert_eq!(client.eval(unlock, &["lock"], &["token"]), r":1\r\n");
    assert_eq!(client.redis("EXISTS lock"), r":0\r\n");
    // A fixed window, and a bucket of tokens with the time of the server.
    let window =
        "local current = redis.call('incr', KEYS[1]) if current == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end
        return {current, redis.call('pttl', KEYS[1])}";
    assert!(client.eval(window, &["w"], &["60000"]).starts_with(r"*2\r\n:1\r\n:"));
    assert!(client.eval(window, &["w"], &["60000"]).starts_with(r"*2\r\n:2\r\n:"));
    let bucket = "local now = redis.call('TIME') local at = tonumber(now[1]) * 1000 + math.floor(tonumber(now[2]) / 1000)
        local tokens = tonumber(redis.call('get', KEYS[1]) or ARGV[1]) local last = tonumber(redis.call('get', KEYS[2]) or at)
        tokens = math.min(tonumber(ARGV[1]), tokens + (at - last) / 1000) if tokens < 1 then return {0, tostring(tokens)} end
        redis.call('set', KEYS[1], tokens - 1, 'px', 60000) redis.call('set', KEYS[2], at, 'px', 60000) return {1, tostring(tokens - 1)}";
    assert_eq!(client.eval(bucket, &["t", "l"], &["2"]), r"*2\r\n:1\r\n$1\r\n1\r\n");
}

#[test]
fn a_script_that_times_out_has_no_effect_and_cannot_continue() {
    let server = server_with_long_timeout();
    let mut client = server.connect();
    let endless = [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "while true do xpcall(function() error('x') end, function() while true do end end) end",
        "while true do pcall(error, setmetatable({}, {__index = function() while true do end end})) end",
        "while true do pcall(redis.call, 'nosuch') end",
        // This one hits the time limit while the C stack is full.
        "local f f = function() while true do pcall(f) end end f()",
    ];
    for script in endless {
        let found = client.eval(&format!("redis.call('set', 'k', 'v') {script}"), &[], &[]);
        assert!(found.starts_with("-ERR script stopped after 500 ms; nothing was written"), "{script}: {found}");
        assert_eq!(client.redis("EXISTS k"), r":0\r\n");
    }
    assert_eq!(
        client.eval("local t = {} t[1] = t return t", &[], &[]),
        r"-ERR the result of the script is too large\r\n"
    );
}

/// The time limit is not checked inside Lua's library functions, and all other commands wait meanwhile.
#[test]
fn no_function_of_the_library_takes_long() {
    let server = server_with_long_timeout();
    let mut client = server.connect();
    let long = "local s = 'a' for _ = 1, 23 do s = s .. s end";
    // 9 tables are the keys of each of 9 others, and so on: the library would call itself for years.
    let callbacks = "local level, call = {}, math.randomseed for i = 1, 9 do level[i] = {1, 2, 3, 4, 5, 6, 7, 8, 9} end
        for _ = 1, 12 do
            local above = {}
            for i = 1, 9 do above[i] = {} for _, below in ipairs(level) do above[i][below] = call end end
            level, call = above, table.foreach
        end
        table.foreach(level[1], call)";
    let scripts = [
        callbacks,
        "string.rep('', 2147483647)",
        "table.insert({}, -2147483647, 1)",
        "table.insert({}, 2147483648, 1)",
        "table.insert({}, 0/0, 1)",
        "local t = {} for i = 0, 30 do t[2 ^ i] = 1 end table.remove(t, 1)",
        // Without a limit, the number of results overflows and memory is overwritten.
        "unpack({}, -2147483648, 2147483647)",
        "unpack({}, 1, 1e300)",
        "string.find(s, s:sub(1, 4000000) .. 'b', 1, true)",
        "local t = {} for i = 1, 1000 do t[i] = s end table.sort(t)",
        "while true do redis.sha1hex(s) end",
        "while true do s:upper() end",
        "while true do redis.call('get', s) end",
        "local t = {} for i = 1, 7900 do t[i] = s end redis.call('get', unpack(t))",
        // The result contains itself.
        "s = nil local t = {} for i = 1, 262143 do t[i] = false end t[1] = {map = t} return t[1]",
    ];
    for script in scripts {
        client.eval(&format!("{long} {script}"), &[], &[]);
        assert_eq!(client.eval("return 1", &[], &[]), r":1\r\n", "the executor is free after {script}");
    }
    assert_eq!(client.eval("return string.rep('x', -3e9)", &[], &[]), r"$0\r\n\r\n");
    assert_eq!(client.eval("return #ARGV", &[], &["x"; 10_000]), r":10000\r\n");
    let script = format!("return 1 --{}", "x".repeat(256 << 10));
    assert!(client.eval(&script, &[], &[]).starts_with("-ERR the script has "));
    assert_eq!(client.eval("return {unpack(KEYS, 2)}", &["a", "b", "c"], &[]), r"*2\r\n$1\r\nb\r\n$1\r\nc\r\n");
}

#[test]
fn a_script_sees_nothing_of_the_one_before() {
    let server = server();
    let mut client = server.connect();
    let attempts = [
        "string.format = nil",
        "table.insert(string, 'left')",
        "setmetatable(string, {})",
        "getmetatable('').__index = {}",
        "KEYS[1] = 'left' _G.KEYS[2] = 'left'",
        "redis.call = nil",
        "x = 1",
        "rawset(string, 'format', 1)",
        "local _, copy = pairs(string) copy.format = nil",
        "local _, copy = pairs(_G) copy.x = 1 copy.string.format = nil",
    ];
    let probe = "return {type(string.format), tostring(string[1]), ('a'):upper(), #KEYS, type(redis.call),
        tostring(rawget(_G, 'x')), type(rawget(string, 'format'))}";
    let before = client.eval(probe, &[], &[]);
    for attempt in attempts {
        client.eval(attempt, &[], &[]);
        assert_eq!(client.eval(probe, &[], &[]), before, "after {attempt}");
    }
    let mut after_seed = || {
        client.eval("math.randomseed(7)", &[], &[]);
        client.eval("return {math.random(1e9), math.random(1e9)}", &[], &[])
    };
    assert_ne!(after_seed(), after_seed());
    let binary = [b"\x1bLuaQ\0\x01\x04\x08\x04\x08\0".as_slice(), &[0; 40]].concat();
    assert!(client.exchange(&array(&[b"EVAL", &binary, b"0"]), false).starts_with(b"-ERR Error compiling script"));
}

#[test]
fn no_single_command_exceeds_the_limits_on_subscriptions_and_watched_keys() {
    let server = server();
    let mut client = server.connect();
    for (command, count, length) in [("PSUBSCRIBE", 1, 1_025), ("SUBSCRIBE", 1, 1_025), ("WATCH", 70, 60_000)] {
        let names: String = (0..count).map(|number| format!(" {number:0length$}")).collect();
        let reply = client.redis(&format!("{command}{names}"));
        assert!(reply.starts_with("-ERR "), "{command}: {}", &reply[..reply.len().min(100)]);
    }
}

#[test]
fn clients_that_fill_the_output_share_with_unread_results_are_evicted() {
    let (unsent_bytes_total, stall_time) = (8 << 20, Duration::from_secs(3_600));
    let server = TestServer::with(ClientLimits { unsent_bytes_total, stall_time, ..ClientLimits::default() });
    server.serve_early();
    let mut client = server.connect();
    // Each is charged with half of the share.
    let mut slow = [server.connect(), server.connect(), server.connect()];
    let script = b"local s = string.rep('x', 1048576) local t = {} for i = 1, 16 do t[i] = s end return t";
    for slow in &mut slow {
        // A run that touches fresh memory on a busy machine may exceed its time.
        wait_for("a script's result begins", 4 * TIMEOUT, || {
            slow.queue_bytes(&array(&[b"EVAL", script, b"0"])).flush();
            let mut first_line = Vec::new();
            BufReader::new(&mut *slow).read_until(b'\n', &mut first_line).expect("a reply");
            first_line.starts_with(b"*16").then_some(())
        });
    }
    wait_until("a client is evicted", || server.metrics.connections_cut.get() > 0);
    wait_until("others are served", || client.redis("INCR n") == r":1\r\n");
}
