//! TTLs of hash fields. No field expires while a test runs, and no two deadlines are close.

use crate::comparison::replay::rules::Rule;
use crate::redis::case::{Case, args};
use crate::redis::generators::Generator;
use apexkv_kit::resp::Args;

fn fields(random: &mut Generator) -> Args {
    let names = random.names();
    args!["FIELDS", names.len() as i64, names]
}

fn unix_seconds(random: &mut Generator) -> i64 {
    if random.one_in(8) { 1 } else { random.number(4_000_000_000..=9_000_000_000) }
}

fn expiry(random: &mut Generator, word: &str) -> Args {
    match random.number(0..=5) {
        0 => Args::new(),
        1 => args![word],
        2 => args![random.pick(&["EX 99999", "px 99999999", "EX 0"])],
        3 => args!["PXAT", 1000 * unix_seconds(random)],
        _ => args!["EXAT", unix_seconds(random)],
    }
}

pub(super) fn case(random: &mut Generator) -> Case {
    let key = random.key("hash");
    let case = match random.number(0..=25) {
        0..=3 => {
            let condition = random.pick(&["", "NX", "XX", "gt", "LT"]);
            Case::new(args!["HEXPIREAT", key, unix_seconds(random), condition, fields(random)])
        }
        4..=5 => {
            let name = random.pick(&["HEXPIRE", "HPEXPIRE", "HPEXPIREAT"]);
            Case::new(args![name, key, "99999999", fields(random), random.pick(&["", "NX", "XX"])])
        }
        6 => return Case::new(args!["HPERSIST", key, fields(random)]),
        7..=10 => {
            let name = random.pick(&["HTTL", "HPTTL", "HEXPIRETIME", "HPEXPIRETIME"]);
            return Case::new(args![name, key, fields(random)]).checked(Rule::HasTtl);
        }
        11..=12 => Case::new(args!["HGETEX", key, expiry(random, "PERSIST"), fields(random)]),
        13..=17 => {
            let pairs = random.several(|random| args![random.name(), random.name()]);
            let options = args![random.pick(&["", "", "FNX", "FXX"]), expiry(random, "KEEPTTL")];
            Case::new(args!["HSETEX", key, options, "FIELDS", pairs.len() as i64 / 2, pairs])
        }
        18..=19 => Case::new(args![random.pick(&["HSET", "HINCRBY"]), key, random.name(), "1"]),
        20 => Case::new(args!["HDEL", key, random.names()]),
        21..=22 => Case::new(args![random.pick(&["HLEN", "HKEYS"]), key]).checked(Rule::Unordered(1)),
        23 => Case::new(args!["HRANDFIELD", key, random.index()]).checked(Rule::Sample(2)),
        _ => Case::new(args![random.pick(&["RENAME", "COPY"]), key, random.key("hash")]),
    };
    case.immutable()
}
