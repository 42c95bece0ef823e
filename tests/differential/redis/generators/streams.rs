//! Commands on streams. Ids are explicit, and idle times are either far below or far above what a command asks for.

use crate::comparison::replay::rules::Rule;
use crate::redis::case::{Case, args};
use crate::redis::generators::Generator;
use apexkv_kit::resp::Args;

const HOUR_MS: i64 = 3_600_000;

/// Mostly one key, so that its groups have time to get pending entries.
fn key(random: &mut Generator) -> String {
    if random.one_in(4) { random.key("stream") } else { "stream:0".to_owned() }
}

/// Returns the name of a group or a consumer. Their order differs from that of their lengths, and the long one is a
/// digest in keys.
fn name(random: &mut Generator) -> Vec<u8> {
    match random.number(0..=9) {
        0..=4 => b"b".to_vec(),
        5..=6 => b"ab".to_vec(),
        7 => vec![b'a'; 254],
        _ => vec![b'a'; 255],
    }
}

/// Returns an id that was added lately, or one near it.
fn id(random: &mut Generator) -> String {
    format!(
        "{}{}",
        (random.stream_ms - random.number(-1..=6)).max(0),
        random.pick(&["", "-0", "-0", "-0", "-1", "-1", "-2"])
    )
}

fn ids(random: &mut Generator) -> Args {
    let count = random.number(1..=6);
    random.repeat(count, |random| args![id(random)])
}

fn id_or(random: &mut Generator, others: &[&str]) -> String {
    if random.one_in(3) { id(random) } else { random.pick(others).to_owned() }
}

/// Returns one end of an interval, often the open end `widest`.
fn bound(random: &mut Generator, widest: &str) -> String {
    if random.one_in(5) { format!("({}", id(random)) } else { id_or(random, &[widest]) }
}

/// Trimming with `~` is left out: how much Redis removes depends on the history of its nodes.
fn trimming(random: &mut Generator) -> Args {
    let sign = random.pick(&["", "="]);
    if random.one_in(2) {
        args!["MAXLEN", sign, random.pick(&[0, 1, 3, 8, 20, 50])]
    } else {
        args!["MINID", sign, id(random)]
    }
}

fn count(random: &mut Generator) -> Args {
    random.maybe(|random| args!["COUNT", random.count()])
}

fn entries_read(random: &mut Generator) -> Args {
    if random.one_in(4) { args!["ENTRIESREAD", random.number(-2..=9)] } else { Args::new() }
}

/// Returns XREAD or XREADGROUP, given the arguments before its common options, and its special ids.
fn read(random: &mut Generator, command: Args, special_ids: &[&str]) -> Case {
    let (streams, blocks) = (random.pick(&[1, 1, 1, 2, 3]), random.one_in(8));
    let options =
        args![count(random), if blocks { random.pick(&["BLOCK 2", "BLOCK 2", "BLOCK -1", "BLOCK 0.5"]) } else { "" }];
    let (keys, ids) = (
        random.repeat(streams, |random| args![key(random)]),
        random.repeat(streams, |random| args![id_or(random, special_ids)]),
    );
    let case = Case::new(args![command, options, "STREAMS", keys, ids]).checked(Rule::Timeless);
    if blocks { case.blocking() } else { case }
}

fn claim_option(random: &mut Generator) -> Args {
    match random.number(0..=7) {
        0..=1 => args!["FORCE"],
        2 => args!["JUSTID"],
        3..=4 => args!["IDLE", random.pick(&[2 * HOUR_MS, 2 * HOUR_MS, -HOUR_MS, i64::MAX])],
        5 => args!["TIME", random.pick(&[-5, i64::MAX])],
        6 => args!["RETRYCOUNT", random.number(-1..=5)],
        _ => args!["LASTID", id(random)],
    }
}

pub(super) fn case(random: &mut Generator) -> Case {
    let (key, group, consumer, min_idle) = (key(random), name(random), name(random), random.pick(&[0, 0, -1, HOUR_MS]));
    match random.number(0..=49) {
        0..=13 => {
            random.stream_ms += i64::from(random.one_in(2));
            let id = if random.one_in(8) { id(random) } else { format!("{}-*", random.stream_ms) };
            let options =
                if random.one_in(8) { args![trimming(random), random.pick(&["", "NOMKSTREAM"])] } else { Args::new() };
            Case::new(args!["XADD", key, options, id, random.several(|random| args![random.name(), random.name()])])
        }
        14 => Case::new(args!["XTRIM", key, trimming(random)]),
        15..=16 => Case::new(args!["XDEL", key, id(random), id(random)]),
        17 if random.one_in(2) => Case::new(args!["XLEN", key]),
        // A changed id could be so great that XADD fails for the rest of the test.
        17 => {
            let added = random.maybe(|random| args!["ENTRIESADDED", random.number(-1..=40)]);
            Case::new(args!["XSETID", key, id(random), added, random.maybe(|random| args!["MAXDELETEDID", id(random)])])
                .immutable()
        }
        18 => Case::new(args!["XRANGE", key, bound(random, "-"), bound(random, "+"), count(random)]),
        19 => Case::new(args!["XREVRANGE", key, bound(random, "+"), bound(random, "-"), count(random)]),
        20..=21 => read(random, args!["XREAD"], &["0", "0", "0", "$", "$", ">"]),
        22..=29 => {
            let command = args!["XREADGROUP GROUP", group, consumer, if random.one_in(6) { "NOACK" } else { "" }];
            read(random, command, &[">", ">", ">", ">", ">", ">", ">", "0", "0", "$"])
        }
        30..=32 => Case::new(args![
            "XGROUP CREATE",
            key,
            group,
            id_or(random, &["0", "$"]),
            random.pick(&["", "MKSTREAM"]),
            entries_read(random)
        ]),
        33 => Case::new(args!["XGROUP SETID", key, group, id_or(random, &["0", "$", "-"]), entries_read(random)]),
        34 if random.one_in(3) => Case::new(args!["XGROUP DESTROY", key, group]),
        34 => Case::new(args!["XGROUP", random.pick(&["CREATECONSUMER", "DELCONSUMER"]), key, group, consumer]),
        35..=36 => Case::new(args!["XACK", key, group, ids(random)]),
        37 => Case::new(args!["XPENDING", key, group]),
        38..=39 => {
            let range = args![
                bound(random, "-"),
                bound(random, "+"),
                random.pick(&[-1, 0, 1, 3, 100, 100]),
                random.maybe(|_| args![consumer])
            ];
            let case = |filter: Args| Case::new(args!["XPENDING", key, group, filter, range]).checked(Rule::IdleHours);
            if random.one_in(3) { case(args!["IDLE", min_idle]).immutable() } else { case(Args::new()) }
        }
        40..=42 => {
            let options = random.number(0..=3);
            Case::new(args![
                "XCLAIM",
                key,
                group,
                consumer,
                min_idle,
                ids(random),
                random.repeat(options, claim_option)
            ])
            .immutable()
        }
        43..=44 => {
            let options = args![count(random), random.pick(&["", "JUSTID"])];
            Case::new(args!["XAUTOCLAIM", key, group, consumer, min_idle, bound(random, "-"), options]).immutable()
        }
        45 => Case::new(args!["XINFO STREAM", key, random.maybe(|random| args!["FULL", count(random)])])
            .checked(Rule::Timeless),
        46 => Case::new(args!["XINFO CONSUMERS", key, group]).checked(Rule::Timeless),
        _ => Case::new(args!["XINFO GROUPS", key]).checked(Rule::Timeless),
    }
}
