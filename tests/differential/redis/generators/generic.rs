//! Commands for keys of any type, and string commands that meet collections.

use crate::comparison::replay::rules::Rule;
use crate::comparison::replay::session::Mode;
use crate::redis::case::{Case, args};
use crate::redis::generators::sorted_sets::EQUAL_SCORES;
use crate::redis::generators::{DATABASES, Generator, KEY_PREFIXES};

const ON_STRINGS: &[(&str, &str)] = &[
    ("GET", ""),
    ("STRLEN", ""),
    ("GETRANGE", "0 -1"),
    ("GETDEL", ""),
    ("GETEX", "PERSIST"),
    ("GETSET", "v"),
    ("SET", "v GET"),
    ("SET", "v NX"),
    ("SET", "v XX KEEPTTL"),
    ("SETNX", "v"),
    ("SETRANGE", "1 v"),
    ("APPEND", "v"),
    ("INCR", ""),
    ("INCRBYFLOAT", "1"),
];

pub(super) fn case(random: &mut Generator) -> Case {
    let prefix = random.pick(KEY_PREFIXES);
    let (key, other, database) = (random.key(prefix), random.key(prefix), random.pick(&DATABASES));
    let case = match random.number(0..=24) {
        0..=2 => Case::new(args![
            random.pick(&["DEL", "DEL", "UNLINK"]),
            key,
            if random.one_in(4) { other } else { String::new() }
        ]),
        3..=4 => Case::new(args![random.pick(&["RENAME", "RENAMENX"]), key, other]),
        5..=6 => Case::new(args![
            "COPY",
            key,
            other,
            random.maybe(|_| args!["DB", database]),
            random.pick(&["", "REPLACE", "REPLACE"])
        ]),
        7 => Case::new(args!["MOVE", key, database]),
        8 => Case::new(args!["SELECT", if random.one_in(2) { 0 } else { database }]),
        9..=11 => {
            Case::new(args!["EXPIRE", key, random.pick(&["1000000", "1000000", "1000000 NX", "1000000 XX", "-1"])])
        }
        12 => Case::new(args!["PERSIST", key]),
        13..=16 => Case::new(args![random.pick(&["TTL", "PTTL", "EXPIRETIME"]), key]).checked(Rule::HasTtl),
        17 => Case::new(args!["TYPE", key]),
        18 => Case::new(args![random.pick(&["EXISTS", "MGET"]), key, other]),
        19 if random.one_in(2) => Case::new(args![random.pick(&["KEYS *", "DBSIZE"])]).checked(Rule::Unordered(1)),
        19 => Case::new(args!["SCAN 0 COUNT 5000 TYPE", prefix]).checked(Rule::AllKeys),
        20 => {
            let (name, options) = random.pick(ON_STRINGS);
            Case::new(args![name, key, options])
        }
        number => {
            let limit = random.maybe(|random| args!["LIMIT", random.index(), random.index()]);
            let options = args![random.pick(&["", "ALPHA", "ALPHA", "ALPHA ASC"]), random.pick(&["", "DESC"]), limit];
            Case::new(match number {
                21 => args!["SORT", key, options, random.pick(&["", "BY nosort"]), "STORE", random.key("list")],
                // A set has an order of its own only in a script.
                22 => args![
                    "SORT",
                    if random.mode == Mode::Script { key } else { EQUAL_SCORES.to_owned() },
                    options,
                    "BY nosort"
                ],
                _ => args![random.pick(&["SORT", "SORT_RO"]), key, options],
            })
        }
    };
    case.immutable()
}
