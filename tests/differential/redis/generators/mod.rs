//! Random commands on few keys. **A family of commands is one file, and one row of [`FAMILIES`].**

pub(super) mod bits;
mod field_ttls;
mod functions;
mod generic;
mod geo;
mod hashes;
mod lists;
mod lua;
mod newer;
mod sets;
mod sorted_sets;
mod streams;

use crate::comparison::replay::session::Mode;
use crate::redis::case::{Case, args};
use crate::redis::reference::Release;
use apexkv_kit::resp::Args;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use sha2::{Digest, Sha256};
use std::ops::RangeInclusive;

pub(super) struct Family {
    /// The name of its recording.
    pub(super) name: &'static str,
    pub(super) weight: i64,
    case: fn(&mut Generator) -> Case,
}

const FAMILIES: &[Family] = &[
    Family { name: "hashes", weight: 3, case: hashes::case },
    Family { name: "lists", weight: 4, case: lists::case },
    Family { name: "sets", weight: 3, case: sets::case },
    Family { name: "sorted_sets", weight: 6, case: sorted_sets::case },
    Family { name: "streams", weight: 7, case: streams::case },
    Family { name: "keys", weight: 2, case: generic::case },
    Family { name: "bits", weight: 2, case: bits::case },
    Family { name: "hyperloglog", weight: 1, case: bits::hyperloglog_case },
    Family { name: "lua", weight: 1, case: lua::case },
];

const FAMILIES_OF_REDIS_8: &[Family] = &[
    Family { name: "functions", weight: 2, case: functions::case },
    Family { name: "geo", weight: 3, case: geo::case },
    Family { name: "newer_hashes_and_bits", weight: 1, case: newer::hash_or_bits_case },
    Family { name: "newer_streams", weight: 4, case: newer::stream_case },
    Family { name: "field_ttls", weight: 4, case: field_ttls::case },
];

/// Returns the families that are compared with a release.
pub(super) fn families(release: Release) -> &'static [Family] {
    match release {
        Release::Seven => FAMILIES,
        Release::Eight => FAMILIES_OF_REDIS_8,
    }
}

/// Each of these has three keys, like `hash:0`. They mostly hold the type that their name says.
const KEY_PREFIXES: &[&str] = &["hash", "list", "set", "zset", "stream"];
pub(super) const DATABASES: [i64; 2] = [0, 9];

/// Arguments that replace or join those of a valid command.
const JUNK: &[&str] = &[
    "x",
    "0",
    "1",
    "2",
    "-1",
    "-3",
    "1.5",
    "nan",
    "inf",
    "(",
    "01",
    "9223372036854775807",
    "COUNT",
    "LIMIT",
    "WITHSCORES",
    "NX",
    "REV",
];

pub(super) struct Generator {
    random: ChaCha8Rng,
    families: &'static [Family],
    /// The family of most cases, if there is one.
    favorite: Option<&'static Family>,
    /// Names around the lengths at which keys shorten them.
    long_names: Vec<Vec<u8>>,
    /// How the command that is being generated will be sent.
    mode: Mode,
    /// The first half of the latest id of a stream entry.
    stream_ms: i64,
}

impl Generator {
    pub(super) fn new(release: Release, seed: u64, favorite: Option<&'static Family>) -> Generator {
        let padded = |prefix: &str, length: usize| format!("{prefix:.<length$}").into_bytes();
        let mut long_names: Vec<_> = [223, 224, 225, 255].map(|length| padded("a", length)).into();
        long_names.extend([256, 257, 700, 2_500].map(|length| padded(&format!("b{length}"), length)));
        // Long members of a sorted set that share 224 bytes come in the order of their digests. For these, that is the
        // order of Redis.
        let twins = (10..).map(|number| [padded("c", 280), format!("{number}").into_bytes()].concat());
        let mut twins = twins.take(90);
        long_names.extend(
            [0..80, 80..160, 160..240]
                .map(|first| twins.find(|name| first.contains(&Sha256::digest(name)[0])).expect("a twin")),
        );
        Generator {
            random: ChaCha8Rng::seed_from_u64(seed),
            families: families(release),
            favorite,
            long_names,
            mode: Mode::Alone,
            stream_ms: 0,
        }
    }

    /// Returns a case of a random family.
    pub(super) fn case(&mut self, mode: Mode) -> Case {
        self.mode = mode;
        let family = self.family();
        let mut case = (family.case)(self);
        // One wrong arity aborts a whole transaction. A changed timeout could block for ever.
        if case.is_mutable
            && (mode == Mode::Multi || !case.blocks)
            && self.one_in(if mode == Mode::Multi { 30 } else { 7 })
        {
            self.mutate(&mut case.args);
        }
        case
    }

    fn family(&mut self) -> &'static Family {
        if let Some(favorite) = self.favorite
            && !self.one_in(4)
        {
            return favorite;
        }
        let mut rest = self.number(1..=self.families.iter().map(|family| family.weight).sum());
        for family in self.families {
            rest -= family.weight;
            if rest <= 0 {
                return family;
            }
        }
        panic!("the weights add up")
    }

    /// Changes, removes or adds an argument after the first.
    fn mutate(&mut self, args: &mut Args) {
        let (at, junk) = (self.number(args.len().min(2) as i64..=args.len() as i64) as usize, self.pick(JUNK).into());
        match self.number(0..=3) {
            0 => args.insert(at, junk),
            _ if at == args.len() => args.push(junk),
            1 => drop(args.remove(at)),
            _ => args[at] = junk,
        }
    }

    pub(super) fn number(&mut self, range: RangeInclusive<i64>) -> i64 {
        self.random.random_range(range)
    }

    pub(super) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.random.random_range(0..choices.len())].clone()
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.random.random_ratio(1, count)
    }

    /// Returns the arguments half of the time, and otherwise none.
    fn maybe(&mut self, args: impl FnOnce(&mut Generator) -> Args) -> Args {
        if self.one_in(2) { args(self) } else { Args::new() }
    }

    fn repeat(&mut self, count: i64, args: impl Fn(&mut Generator) -> Args) -> Args {
        (0..count).flat_map(|_| args(self)).collect()
    }

    /// Repeats arguments a few times, and rarely often enough to make a collection large.
    fn several(&mut self, args: impl Fn(&mut Generator) -> Args) -> Args {
        let count = if self.one_in(25) { self.number(20..=200) } else { self.number(1..=4) };
        self.repeat(count, args)
    }

    /// Returns a key with this prefix, and rarely any key.
    fn key(&mut self, prefix: &str) -> String {
        if self.one_in(30) { self.any_key() } else { format!("{prefix}:{}", self.number(0..=2)) }
    }

    fn any_key(&mut self) -> String {
        format!("{}:{}", self.pick(KEY_PREFIXES), self.number(0..=2))
    }

    fn keys(&mut self, prefix: &str) -> Args {
        let count = self.number(1..=3);
        self.repeat(count, |random| args![random.key(prefix)])
    }

    /// Returns keys, preceded by their number.
    fn counted_keys(&mut self, prefix: &str) -> Args {
        let keys = self.keys(prefix);
        args![keys.len() as i64, keys]
    }

    /// Returns a field, member, item or value. Most are from a small supply, so that commands meet them again.
    fn name(&mut self) -> Vec<u8> {
        match self.number(0..=19) {
            0..=6 => self.pick(&["a", "b", "c", "aa", "ab", "B"]).into(),
            7..=9 => self.number(-2..=5).to_string().into(),
            10 => self.pick(&[&b""[..], b"\xff\0\r\n", b"a b", b"007"]).into(),
            11..=13 => self.long_names[self.random.random_range(0..self.long_names.len())].clone(),
            _ => format!("n{}", self.number(0..=300)).into(),
        }
    }

    fn names(&mut self) -> Args {
        self.several(|random| args![random.name()])
    }

    /// Returns an index or a count.
    fn index(&mut self) -> i64 {
        match self.number(0..=19) {
            0..=2 => 0,
            3..=4 => -1,
            5..=7 => self.number(-150..=150),
            _ => self.number(-6..=6),
        }
    }

    /// Returns a count that is rarely negative.
    fn count(&mut self) -> i64 {
        if self.one_in(12) { self.index() } else { self.number(0..=4) }
    }

    /// Returns the timeout of a blocking command.
    fn timeout(&mut self) -> &'static str {
        if self.mode == Mode::Multi {
            self.pick(&["0", "0.5", "100", "1e3", "-1", "soon"])
        } else {
            self.pick(&["0.002", "2e-3", "-1"])
        }
    }

    /// Returns the arguments of a scan that follow the key.
    fn scan_options(&mut self) -> Args {
        args![
            "0",
            self.pick(&["", "MATCH a*", "match ?", "MATCH n[1-2]*", "MATCH *.", "MATCH *"]),
            self.pick(&["", "COUNT 5000", "count 5000"])
        ]
    }
}
