//! Generates a call of every Redis command, from the syntax that COMMAND DOCS serves.

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, RngExt};
use std::iter::Peekable;

const TABLE: &str = include_str!("../../../src/protocols/resp/command_docs/table.txt");

/// Gives every group of commands two keys of its type. `OWNER` stands for the name of the application.
pub(crate) const FIXTURES: &str = "SET string1 7; SET string2 OWNER; SET bitmap1 OWNER; PFADD hyperloglog1 OWNER; \
    HSET hash1 1 5 2 OWNER; HSET hash2 1 OWNER; RPUSH list1 1 2 OWNER; RPUSH list2 OWNER; SADD set1 1 2 OWNER; SADD set2 1; \
    ZADD sorted-set1 1 1 2 2 3 OWNER; ZADD sorted-set2 1 OWNER; GEOADD geo1 1 1 1 2 2 OWNER; XADD stream1 1 1 OWNER; \
    XGROUP CREATE stream1 1 0; RPUSH generic1 1 2; SET generic2 OWNER; SET only-OWNER 1";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Plain,
    Multi,
    Script,
}

#[derive(Clone, Debug)]
pub(crate) struct Step {
    /// In lower case, with the subcommand.
    pub(crate) name: &'static str,
    pub(crate) group: &'static str,
    pub(crate) args: Vec<Vec<u8>>,
    pub(crate) form: Form,
    /// The selected database.
    pub(crate) database: u8,
}

/// Who sends a program.
#[derive(Clone, Copy)]
pub(crate) struct Sender<'a> {
    pub(crate) owner: &'a str,
    pub(crate) home: u8,
    pub(crate) neighbour: &'a str,
    pub(crate) neighbours_home: u8,
}

struct Expansion<'a> {
    rng: &'a mut StdRng,
    sender: Sender<'a>,
    group: &'static str,
    /// How often a repeated part appears. It is also each count.
    repeats: usize,
    args: Vec<Vec<u8>>,
}

enum Syntax {
    Word(&'static str),
    /// One of several sequences.
    Group {
        is_optional: bool,
        alternatives: Vec<Vec<Syntax>>,
    },
    Repeated(Box<Syntax>),
}

pub(crate) fn words(text: &str) -> Vec<Vec<u8>> {
    text.split(' ').map(Vec::from).collect()
}

fn tokens(mut text: &'static str) -> Vec<&'static str> {
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        let length = match first {
            '.' => "...".len(),
            ' ' | '[' | ']' | '(' | ')' | '|' => 1,
            _ => text.find([' ', '[', ']', '(', ')', '|', '.']).unwrap_or(text.len()),
        };
        let (token, rest) = text.split_at(length);
        tokens.extend(Some(token).filter(|token| *token != " "));
        text = rest;
    }
    tokens
}

fn parse_alternatives(tokens: &mut Peekable<impl Iterator<Item = &'static str>>) -> Vec<Vec<Syntax>> {
    let mut alternatives = vec![Vec::new()];
    while let Some(token) = tokens.next() {
        let part = match token {
            "]" | ")" => break,
            "|" => {
                alternatives.push(Vec::new());
                continue;
            }
            "[" | "(" => Syntax::Group { is_optional: token == "[", alternatives: parse_alternatives(tokens) },
            word => Syntax::Word(word),
        };
        let is_repeated = tokens.next_if_eq(&"...").is_some();
        alternatives.last_mut().expect("there is one").push(if is_repeated {
            Syntax::Repeated(Box::new(part))
        } else {
            part
        });
    }
    alternatives
}

impl Expansion<'_> {
    fn expand(&mut self, syntax: &Syntax) {
        match syntax {
            Syntax::Word(word) => {
                let value = self.value_of(word);
                self.args.push(value);
            }
            Syntax::Group { is_optional: true, .. } if self.rng.random_ratio(2, 3) => {}
            Syntax::Group { alternatives, .. } => {
                for part in alternatives.choose(self.rng).expect("there is one") {
                    self.expand(part);
                }
            }
            Syntax::Repeated(part) => {
                for _ in 0..self.repeats {
                    self.expand(part);
                }
            }
        }
    }

    fn value_of(&mut self, word: &str) -> Vec<u8> {
        let Sender { owner, neighbour, neighbours_home, .. } = self.sender;
        let digit = self.rng.random_range(1..=2);
        let follows_block = self.args.last().is_some_and(|last| last == b"BLOCK");
        let is_reserved = self.rng.random_ratio(1, 25);
        let text = match word {
            "key" | "newkey" | "source" | "destination" if is_reserved => {
                return [b"\xffapexkv\0\x06", &[neighbours_home][..], b"string1"].concat();
            }
            "key" | "newkey" | "source" | "destination" => format!("{}{digit}", self.group),
            "channel" => format!("news{digit}"),
            "pattern" => "*".to_owned(),
            "database" => neighbours_home.to_string(),
            "username" => neighbour.to_owned(),
            "value" | "message" => owner.to_owned(),
            "script" => "return redis.call('KEYS', '*')".to_owned(),
            "numkeys" | "count" => self.repeats.to_string(),
            "timeout" => "0.001".to_owned(),
            "milliseconds" if follows_block => "1".to_owned(),
            "seconds" | "milliseconds" => "100000000".to_owned(),
            "unix-seconds" => "9000000000".to_owned(),
            "unix-milliseconds" => "9000000000000".to_owned(),
            "cursor" | "start" | "min" | "min-idle-time" | "replicas" => "0".to_owned(),
            "encoding" => "u8".to_owned(),
            // The clock would choose the id.
            "*" => "5".to_owned(),
            _ if word.starts_with(|first: char| first.is_ascii_lowercase()) => digit.to_string(),
            token => token.to_owned(),
        };
        text.into_bytes()
    }
}

/// Returns one call of each command, in random order. A quarter of them select the neighbour's database, or any.
pub(crate) fn program(rng: &mut StdRng, sender: Sender<'_>) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut group = "";
    for line in TABLE.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(name) = line.strip_prefix('@') {
            group = name;
            continue;
        }
        let fields: Vec<_> = line.split(" |").collect();
        let name = fields[0];
        let alternatives = parse_alternatives(&mut tokens(fields[2]).into_iter().peekable());
        let repeats = rng.random_range(1..=2);
        let mut expansion = Expansion { rng, sender, group, repeats, args: name.split(' ').map(Vec::from).collect() };
        expansion.expand(&Syntax::Group { is_optional: false, alternatives });
        let args = expansion.args;
        let form = *[Form::Plain, Form::Plain, Form::Multi, Form::Script].choose(rng).expect("there are some");
        let database = match rng.next_u32() % 16 {
            0..3 => sender.neighbours_home,
            3 => rng.random_range(0..16),
            _ => sender.home,
        };
        steps.push(Step { name, group, args, form, database });
    }
    steps.shuffle(rng);
    steps
}
