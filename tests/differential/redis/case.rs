//! A command, and how its reply is compared with that of Redis.

use crate::comparison::replay::rules::Rule;
use apexkv_kit::resp::Args;

/// Builds [`Args`]. Text is split at spaces, so an empty text adds nothing. Bytes are one argument.
macro_rules! args {
    ($($part:expr),+ $(,)?) => { [$($crate::redis::case::IntoArgs::into_args($part)),+].concat() };
}
pub(crate) use args;

pub(crate) trait IntoArgs {
    fn into_args(self) -> Args;
}

impl IntoArgs for &str {
    fn into_args(self) -> Args {
        self.split_whitespace().map(Vec::from).collect()
    }
}

impl IntoArgs for String {
    fn into_args(self) -> Args {
        self.as_str().into_args()
    }
}

impl IntoArgs for i64 {
    fn into_args(self) -> Args {
        self.to_string().into_args()
    }
}

impl IntoArgs for Vec<u8> {
    fn into_args(self) -> Args {
        vec![self]
    }
}

impl IntoArgs for Args {
    fn into_args(self) -> Args {
        self
    }
}

#[derive(Clone)]
pub(super) struct Case {
    pub(super) args: Args,
    rule: Rule,
    /// Whether the generator may change its arguments at random, which mostly makes it invalid.
    pub(super) is_mutable: bool,
    /// Whether it is a blocking command.
    pub(super) blocks: bool,
}

impl Case {
    pub(super) fn new(args: Args) -> Case {
        Case { args, rule: Rule::Exact, is_mutable: true, blocks: false }
    }

    pub(super) fn checked(self, rule: Rule) -> Case {
        Case { rule, ..self }
    }

    pub(super) fn immutable(self) -> Case {
        Case { is_mutable: false, ..self }
    }

    pub(super) fn blocking(self) -> Case {
        Case { blocks: true, ..self }
    }

    /// Returns the command, with those that make its reply comparable.
    pub(super) fn commands(&self) -> Vec<(Args, Rule)> {
        let own = (self.args.clone(), self.rule);
        let on_key = |name: &str, options: &str| args![name, self.args[1].clone(), options];
        match &self.args[0].to_ascii_uppercase()[..] {
            // SORT in Redis fails if an earlier command has left ERANGE in `errno`. Parsing a score clears it.
            b"SORT" | b"SORT_RO" => vec![(args!["ZADD absent XX 0 member"], Rule::Exact), own],
            _ if self.rule == Rule::Exact => vec![own],
            b"HRANDFIELD" => vec![own, (on_key("HGETALL", ""), Rule::Unordered(2))],
            b"SRANDMEMBER" => vec![own, (on_key("SMEMBERS", ""), Rule::Unordered(1))],
            b"ZRANDMEMBER" => vec![own, (on_key("ZRANGE", "0 -1 WITHSCORES"), Rule::Exact)],
            // Each server chooses other members, so they are taken from a copy.
            b"SPOP" => vec![
                (on_key("COPY", "popped"), Rule::Exact),
                (args!["SPOP popped", self.args[2..].to_vec()], Rule::Pop),
                (args!["SMEMBERS popped"], Rule::WithPopped),
                (args!["TTL popped"], Rule::HasTtl),
                (args!["DEL popped"], Rule::Exact),
            ],
            _ => vec![own],
        }
    }
}
