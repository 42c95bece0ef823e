//! Commands on lists.

use crate::redis::case::{Case, args};
use crate::redis::generators::Generator;

fn side(random: &mut Generator) -> &'static str {
    random.pick(&["LEFT", "RIGHT", "left"])
}

pub(super) fn case(random: &mut Generator) -> Case {
    let (key, other) = (random.key("list"), random.key("list"));
    match random.number(0..=29) {
        0..=6 => Case::new(args![random.pick(&["LPUSH", "RPUSH"]), key, random.names()]),
        7 => Case::new(args![random.pick(&["LPUSHX", "RPUSHX"]), key, random.names()]),
        8..=10 => Case::new(args![random.pick(&["LPOP", "RPOP"]), key, random.maybe(|random| args![random.count()])]),
        11 => Case::new(args![
            "LMPOP",
            random.counted_keys("list"),
            side(random),
            random.maybe(|random| args!["COUNT", random.count()])
        ]),
        12 => Case::new(args!["LMOVE", key, other, side(random), side(random)]),
        13 => Case::new(args!["RPOPLPUSH", key, other]),
        // Redis 7.2 cuts a huge index to 32 bits.
        14 => Case::new(args!["LSET", key, random.index(), random.name()]).immutable(),
        15..=18 => Case::new(args!["LINSERT", key, random.pick(&["BEFORE", "after"]), random.name(), random.name()]),
        19..=20 => Case::new(args!["LREM", key, random.index(), random.name()]),
        21 => Case::new(args!["LTRIM", key, random.count(), random.index()]),
        22 => Case::new(args!["LLEN", key]),
        23 => Case::new(args!["LINDEX", key, random.index()]),
        24..=25 => Case::new(args!["LRANGE", key, random.index(), random.index()]),
        26..=27 => {
            let (rank, count) = (
                random.maybe(|random| args!["RANK", random.index()]),
                random.maybe(|random| args!["COUNT", random.count()]),
            );
            Case::new(args![
                "LPOS",
                key,
                random.name(),
                rank,
                count,
                random.maybe(|random| args!["MAXLEN", random.index()])
            ])
        }
        _ => Case::new(match random.number(0..=3) {
            0 => args![random.pick(&["BLPOP", "BRPOP"]), random.keys("list"), random.timeout()],
            1 => args!["BLMOVE", key, other, side(random), side(random), random.timeout()],
            2 => args!["BRPOPLPUSH", key, other, random.timeout()],
            _ => args![
                "BLMPOP",
                random.timeout(),
                random.counted_keys("list"),
                side(random),
                random.pick(&["", "COUNT 2", "COUNT 0"])
            ],
        })
        .blocking(),
    }
}
