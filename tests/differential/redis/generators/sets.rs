//! Commands on sets.

use crate::comparison::replay::rules::Rule;
use crate::redis::case::{Case, args};
use crate::redis::generators::Generator;

pub(super) fn case(random: &mut Generator) -> Case {
    let key = random.key("set");
    match random.number(0..=20) {
        0..=4 => Case::new(args!["SADD", key, random.names()]),
        5 => Case::new(args!["SADD", key, random.several(|random| args![random.index()])]),
        6..=7 => Case::new(args!["SREM", key, random.names()]),
        8 => Case::new(args!["SMOVE", key, random.key("set"), random.name()]),
        9..=10 => Case::new(args!["SPOP", key, random.maybe(|random| args![random.count()])]).checked(Rule::Pop),
        11 => Case::new(args![random.pick(&["SCARD", "SMEMBERS"]), key]).checked(Rule::Unordered(1)),
        12 => Case::new(args!["SISMEMBER", key, random.name()]),
        13 => Case::new(args!["SMISMEMBER", key, random.names()]),
        14 => {
            Case::new(args!["SRANDMEMBER", key, random.maybe(|random| args![random.index()])]).checked(Rule::Sample(1))
        }
        15 => Case::new(args!["SSCAN", key, random.scan_options()]).checked(Rule::Page(1)),
        16..=17 => Case::new(args![random.pick(&["SUNION", "SINTER", "SDIFF"]), random.keys("set")])
            .checked(Rule::Unordered(1)),
        18..=19 => {
            Case::new(args![random.pick(&["SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE"]), key, random.keys("set")])
        }
        _ => Case::new(args![
            "SINTERCARD",
            random.counted_keys("set"),
            random.maybe(|random| args!["LIMIT", random.count()])
        ]),
    }
}
