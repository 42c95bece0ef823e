//! Imports from servers that only resemble Redis, or that fail.

use crate::comparison::client::{client, expect, listen, output_of};
use crate::harness::Cluster;
use crate::harness::tool::ToolResult;
use apexkv_kit::redis::{Redis, Reply};
use std::thread;

/// The start of a command, and the lines of its reply, separated by `|`. After a reply with `!`, the connection closes.
type Rule<'a> = (&'a str, &'a str);

/// A managed service with a string and a list, which refuses all other commands.
const MINIMAL: [Rule<'_>; 9] = [
    ("PING", "+PONG"),
    ("SCAN", "*2|+0|*2|+s|+l"),
    ("TYPE s", "+string"),
    ("TYPE l", "+list"),
    ("GET s", "+value"),
    ("LRANGE l 0 ", "*1|+item"),
    ("LRANGE", "*0"),
    ("PTTL", ":-1"),
    ("", "-ERR not on this plan"),
];

/// Serves one client. Of several rules for the same start, each applies once, and the last stays.
fn serve(rules: &[Rule<'_>]) -> String {
    let own = |(start, reply): &Rule<'_>| (start.to_string(), reply.replace('|', "\r\n") + "\r\n");
    let defaults = MINIMAL.iter().filter(|default| rules.iter().all(|rule| rule.0 != default.0));
    let mut rules: Vec<(String, String)> = rules.iter().chain(defaults).map(own).collect();
    let (listener, address) = listen();
    thread::spawn(move || -> std::io::Result<()> {
        let (socket, _) = listener.accept()?;
        socket.set_nodelay(true)?;
        let mut peer = Redis::over(socket);
        loop {
            let words: Vec<String> =
                peer.receive_value()?.items().iter().map(|word| word.bytes().escape_ascii().to_string()).collect();
            let command = words.join(" ");
            let at = rules.iter().position(|(start, _)| command.starts_with(start)).expect("the last rule matches");
            peer.send_bytes(rules[at].1.as_bytes())?;
            if rules[at].1.contains('!') {
                return Ok(());
            }
            if rules.get(at + 1).is_some_and(|next| next.0 == rules[at].0) {
                rules.remove(at);
            }
        }
    });
    format!("redis://{address}")
}

fn import(cluster: &Cluster, rules: &[Rule<'_>], flags: &[&str]) -> ToolResult {
    output_of(client(cluster, &["import", "--from", &serve(rules)]).args(flags))
}

#[test]
fn an_import_ends_with_all_keys_or_with_the_error_of_the_source() {
    let cluster = Cluster::for_redis(1, &[]);
    let evicting = [("INFO", "+evicted_keys:5"), ("INFO", "+evicted_keys:8")];
    let cases: [(&[Rule<'_>], i32, &str); 15] = [
        (&[], 0, "no database from 1 on is copied: the source refused SELECT: ERR not on this plan"),
        (&[], 0, "evicted or changed keys: it refused INFO: ERR not on this plan"),
        (&[], 0, "(EVAL_RO or EVAL): ERR not on this plan"),
        // As Kvrocks.
        (&[("SELECT", "+OK"), ("DBSIZE", ":0")], 0, "imported 2 keys"),
        (&[("INFO", "+loading:1"), ("INFO", "+loading:0")], 0, "imported 2 keys"),
        (&[("INFO", "$22|# Keyspace|db3:keys=1")], 1, "refused SELECT: ERR not on this plan"),
        (&[("PING", "-ERR max number of clients reached!")], 4, "ERR max number of clients reached"),
        (&[("PING", "-DENIED protected mode!")], 4, "DENIED protected mode"),
        (&[("SCAN", "-ERR daily quota")], 1, "refused SCAN: ERR daily quota"),
        (&[("GET s", "-WRONGTYPE archived")], 1, "skipped key 's': WRONGTYPE archived"),
        (&[("PTTL", "+never")], 1, "2 keys could not be copied"),
        (&[("SCAN", "*2|+7|*1|+s")], 1, "does not end"),
        (&[("TYPE l", "+set"), ("SSCAN", "*2|+7|*0")], 1, "does not end"),
        (&[("LRANGE", "*3|+a|+b|+c")], 1, "does not reply to LRANGE as Redis does"),
        (&evicting, 1, "the source has evicted 3 keys"),
    ];
    let mut redis = cluster.nodes[0].redis();
    for (rules, code, text) in cases {
        expect(import(&cluster, rules, &[]), code, text);
        if code == 0 {
            assert_eq!(redis.pipeline(&["GETDEL s", "LPOP l 9"]), [Reply::text("value"), Reply::texts(&["item"])]);
        }
    }
    expect(import(&cluster, &evicting, &["--allow-evictions"]), 0, "imported 2 keys");
    // Evictions stop an import long before its end.
    let endless = [&evicting[..], &[("LRANGE", "*1|+item")]].concat();
    expect(import(&cluster, &endless, &[]), 1, "the source has evicted 3 keys");
}

#[test]
fn a_list_that_has_grown_keeps_its_end() {
    let cluster = Cluster::for_redis(1, &[]);
    let before_it_is_read = [("LLEN", ":17"), ("LLEN", ":20"), ("LRANGE", "*1|+item")];
    let while_it_is_read = [("LLEN", ":17"), ("LLEN", ":2"), ("LRANGE l 0 ", "*2|+a|+b"), ("LRANGE l 2 ", "*1|+c")];
    for (rules, length) in [(&before_it_is_read[..], 20), (&while_it_is_read[..], 3)] {
        expect(import(&cluster, rules, &[]), 0, "imported 2 keys");
        assert_eq!(cluster.nodes[0].redis().run("LLEN l"), Reply::Number(length));
    }
}

#[test]
fn the_password_of_a_source_is_read_like_any_secret() {
    let cluster = Cluster::for_redis(1, &[]);
    let log_in = |rules: &[Rule<'_>], written: &str| {
        output_of(client(&cluster, &["import", "--from", &serve(rules)]).env("APEXKV_FROM_PASSWORD", written))
    };
    expect(log_in(&[("AUTH s3cret", "+OK")], "\u{feff}\"s3cret\"\r"), 0, "imported 2 keys");
    expect(log_in(&[("AUTH  s3cret", "+OK")], " s3cret"), 0, "imported 2 keys");
    expect(log_in(&[], "\r"), 0, "APEXKV_FROM_PASSWORD is set, but empty");
    let quoting = [("AUTH", "-ERR unknown command 'AUTH', with args beginning with: 's3cret'")];
    expect(log_in(&quoting, "s3cret"), 5, "refused the login: ERR unknown command 'AUTH'; no key");
}
