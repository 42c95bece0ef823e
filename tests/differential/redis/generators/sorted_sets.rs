//! Commands on sorted sets.

use crate::comparison::replay::rules::Rule;
use crate::redis::case::{Case, args};
use crate::redis::generators::Generator;
use apexkv_kit::resp::Args;

/// Redis specifies ranges by name only where all scores are equal. They are in this key, which no other family uses.
pub(super) const EQUAL_SCORES: &str = "lex";

fn score(random: &mut Generator) -> String {
    match random.number(0..=9) {
        0 => random
            .pick(&["inf", "-inf", "+Infinity", "-0", "1e300", "-1e-300", "5e-324", "9007199254740993", "0x1.8p1"])
            .to_owned(),
        1..=2 => (random.number(-40..=40) as f64 / 10.0).to_string(),
        _ => random.number(-3..=5).to_string(),
    }
}

fn score_bound(random: &mut Generator, infinity: &str) -> String {
    format!("{}{}", random.pick(&["", "", "("]), if random.one_in(4) { infinity.to_owned() } else { score(random) })
}

fn name_bound(random: &mut Generator, infinity: &str) -> Vec<u8> {
    let name = random.name();
    match random.number(0..=9) {
        0..=1 => infinity.into(),
        2 => random.pick(&["+", "-"]).into(),
        3 => [b"[", &name[..name.len().saturating_sub(1)]].concat(),
        _ => [random.pick(&[b"[", b"("]), &name[..]].concat(),
    }
}

fn score_range(random: &mut Generator, is_reversed: bool) -> Args {
    let (min, max) = (score_bound(random, "-inf"), score_bound(random, "+inf"));
    if is_reversed { args![max, min] } else { args![min, max] }
}

fn name_range(random: &mut Generator, is_reversed: bool) -> Args {
    let (min, max) = (name_bound(random, "-"), name_bound(random, "+"));
    if is_reversed { args![max, min] } else { args![min, max] }
}

fn limit(random: &mut Generator) -> Args {
    random.maybe(|random| args!["LIMIT", random.count(), random.index()])
}

fn with_scores(random: &mut Generator) -> &'static str {
    random.pick(&["", "WITHSCORES"])
}

/// Returns the arguments of ZRANGE.
fn query(random: &mut Generator) -> Args {
    let (key, is_reversed) = (random.key("zset"), random.one_in(2));
    let range = match random.number(0..=2) {
        0 => args![key, random.index(), random.index()],
        1 => args![key, score_range(random, is_reversed), "BYSCORE", limit(random)],
        _ => args![EQUAL_SCORES, name_range(random, is_reversed), "BYLEX", limit(random)],
    };
    args![range, if is_reversed { "REV" } else { "" }]
}

/// Returns the inputs and options of a union or an intersection.
fn inputs(random: &mut Generator, is_weighted: bool) -> Args {
    let count = random.number(1..=3);
    let keys =
        random.repeat(count, |random| args![if random.one_in(4) { random.key("set") } else { random.key("zset") }]);
    let weights = random.maybe(|random| args!["WEIGHTS", random.repeat(count, |random| args![score(random)])]);
    let aggregate = random.pick(&["", "AGGREGATE SUM", "AGGREGATE MIN", "aggregate max"]);
    if is_weighted { args![count, keys, weights, aggregate] } else { args![count, keys] }
}

pub(super) fn case(random: &mut Generator) -> Case {
    let (key, is_reversed) = (random.key("zset"), random.one_in(2));
    let (prefix, end) = if is_reversed { ("ZREV", "MAX") } else { ("Z", "MIN") };
    let option = |random: &mut Generator| random.pick(&["", "", "", "", "NX", "XX", "GT", "lt", "CH"]);
    let count = |random: &mut Generator| random.maybe(|random| args!["COUNT", random.count()]);
    match random.number(0..=39) {
        0..=6 => Case::new(args![
            "ZADD",
            key,
            option(random),
            option(random),
            random.several(|random| args![score(random), random.name()])
        ]),
        7 => Case::new(args!["ZADD", key, option(random), "INCR", score(random), random.name()]),
        8 => Case::new(args!["ZINCRBY", key, score(random), random.name()]),
        9..=10 => Case::new(args!["ZADD", EQUAL_SCORES, random.several(|random| args![0, random.name()])]).immutable(),
        11..=12 => Case::new(args![random.pick(&["ZREM", "ZMSCORE"]), key, random.names()]),
        13 => Case::new(args![format!("ZPOP{end}"), key, random.maybe(|random| args![random.count()])]),
        14 => Case::new(args!["ZMPOP", random.counted_keys("zset"), end, count(random)]),
        15 if random.one_in(2) => {
            Case::new(args![format!("BZPOP{end}"), random.keys("zset"), random.timeout()]).blocking()
        }
        15 => Case::new(args!["BZMPOP", random.timeout(), random.counted_keys("zset"), end, count(random)]).blocking(),
        16 => Case::new(args!["ZCARD", key]),
        17 => Case::new(args!["ZSCORE", key, random.name()]),
        18..=19 => {
            Case::new(args![random.pick(&["ZRANK", "ZREVRANK"]), key, random.name(), random.pick(&["", "WITHSCORE"])])
        }
        20 => {
            let options = random.maybe(|random| args![random.index(), with_scores(random)]);
            Case::new(args!["ZRANDMEMBER", key, options]).checked(Rule::Sample(2))
        }
        21 => Case::new(args!["ZSCAN", key, random.scan_options()]).checked(Rule::Page(2)),
        22..=24 => Case::new(args!["ZRANGE", query(random), with_scores(random)]),
        25 => Case::new(args!["ZRANGESTORE", key, query(random)]),
        26 => Case::new(args!["ZREVRANGE", key, random.index(), random.index(), with_scores(random)]),
        27..=28 => Case::new(args![
            format!("{prefix}RANGEBYSCORE"),
            key,
            score_range(random, is_reversed),
            with_scores(random),
            limit(random)
        ]),
        29..=30 => Case::new(args![
            format!("{prefix}RANGEBYLEX"),
            EQUAL_SCORES,
            name_range(random, is_reversed),
            limit(random)
        ]),
        31..=32 => {
            Case::new(args![random.pick(&["ZCOUNT", "ZCOUNT", "ZREMRANGEBYSCORE"]), key, score_range(random, false)])
        }
        33 => Case::new(args![
            random.pick(&["ZLEXCOUNT", "ZLEXCOUNT", "ZREMRANGEBYLEX"]),
            EQUAL_SCORES,
            name_range(random, false)
        ]),
        34 => Case::new(args!["ZREMRANGEBYRANK", key, random.index(), random.index()]),
        35 => {
            Case::new(args!["ZINTERCARD", inputs(random, false), random.maybe(|random| args!["LIMIT", random.count()])])
        }
        number => {
            let name = random.pick(&["ZUNION", "ZINTER", "ZDIFF"]);
            let inputs = inputs(random, name != "ZDIFF");
            Case::new(if number < 38 {
                args![name, inputs, with_scores(random)]
            } else {
                args![format!("{name}STORE"), key, inputs]
            })
        }
    }
}
