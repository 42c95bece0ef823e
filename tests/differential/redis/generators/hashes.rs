//! Commands on hashes.

use crate::comparison::replay::rules::Rule;
use crate::redis::case::{Case, args};
use crate::redis::generators::Generator;

pub(super) fn case(random: &mut Generator) -> Case {
    let key = random.key("hash");
    // Redis adds binary fractions and ApexKV decimal ones. These fields get only numbers for which both are exact.
    let float_field = random.pick(&["float:0", "float:1"]);
    match random.number(0..=19) {
        0..=4 => Case::new(args![
            random.pick(&["HSET", "hset", "HMSET"]),
            key,
            random.several(|random| args![random.name(), random.name()])
        ]),
        5 => Case::new(args!["HSETNX", key, random.name(), random.name()]),
        6..=7 => Case::new(args!["HDEL", key, random.names()]),
        8..=10 => Case::new(args![random.pick(&["HGET", "HEXISTS", "HSTRLEN"]), key, random.name()]),
        11 => Case::new(args!["HMGET", key, random.names()]),
        12 => Case::new(args![random.pick(&["HLEN", "HKEYS", "HVALS"]), key]).checked(Rule::Unordered(1)),
        13 => Case::new(args!["HGETALL", key]).checked(Rule::Unordered(2)),
        14 => Case::new(args!["HINCRBY", key, random.name(), random.index()]).immutable(),
        15 => Case::new(args![
            "HINCRBYFLOAT",
            key,
            float_field,
            random.pick(&["0.5", "-1.25", "3", "2e2", "inf", "nan", "x"])
        ])
        .immutable(),
        16 => Case::new(args!["HSET", key, float_field, random.pick(&["1", "2.50", "-1e1", "x"])]).immutable(),
        17..=18 => {
            let options = random.maybe(|random| args![random.index(), random.pick(&["", "WITHVALUES"])]);
            Case::new(args!["HRANDFIELD", key, options]).checked(Rule::Sample(2))
        }
        _ => Case::new(args!["HSCAN", key, random.scan_options()]).checked(Rule::Page(2)),
    }
}
