//! A command, and how its reply is compared with that of Redis.

use crate::differential::resp::{Args, Value, show};
use std::fmt;

/// Builds [`Args`]. Text is split at spaces, so an empty text adds nothing. Bytes are one argument.
macro_rules! args {
    ($($part:expr),+ $(,)?) => { [$($crate::differential::case::IntoArgs::into_args($part)),+].concat() };
}
pub(super) use args;

pub(super) trait IntoArgs {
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

/// How much of a reply Redis specifies.
#[derive(Clone, Copy)]
pub(super) enum Check {
    Exact,
    /// The replies are equal after this function has removed what is unspecified.
    Normalized(fn(Value) -> Value),
    /// A page of a scan whose entries have this many items. Pages are comparable only if each is the whole scan.
    Page(usize),
    /// Random members, perhaps with their values. Has the command that lists all of them, as a name and options, and the items per member.
    Sample(&'static str, &'static str, usize),
    /// SPOP. Redis removes the members that the cluster has chosen.
    Pop,
}

pub(super) const UNORDERED: Check = Check::Normalized(|reply| sorted(reply, 1));
pub(super) const UNORDERED_PAIRS: Check = Check::Normalized(|reply| sorted(reply, 2));

/// Sorts the entries of an aggregate, each of which has `width` items.
pub(super) fn sorted(reply: Value, width: usize) -> Value {
    let Value::Aggregate(kind, items) = reply else { return reply };
    let mut entries: Vec<&[Value]> = items.chunks(width).collect();
    entries.sort();
    Value::Aggregate(kind, entries.concat())
}

/// Redis keeps the sign of the score -0 in some of its encodings.
pub(super) fn without_negative_zero(reply: Value) -> Value {
    match reply {
        Value::Line(line) if line == ",-0" => Value::Line(",0".to_owned()),
        Value::Bulk(bytes) if bytes == b"-0" => Value::Bulk(b"0".to_vec()),
        Value::Aggregate(kind, items) => Value::Aggregate(kind, items.into_iter().map(without_negative_zero).collect()),
        reply => reply,
    }
}

/// Sorts the entries of a scan. ZSCAN writes a score from 10^17 on with or without an exponent, depending on Redis's encoding.
pub(super) fn scanned(items: &[Value], width: usize) -> Value {
    let number = |item: &Value| String::from_utf8(item.bytes()).ok()?.parse::<f64>().ok().filter(|number| number.abs() >= 1e17);
    let items = items.iter().map(|item| number(item).map_or_else(|| item.clone(), |number| Value::Line(format!(",{number:e}"))));
    sorted(Value::Aggregate('*', items.collect()), width)
}

#[derive(Clone)]
pub(super) struct Case {
    pub(super) args: Args,
    check: Check,
    /// Whether the generator may change its arguments at random, which mostly makes it invalid.
    pub(super) is_mutable: bool,
    /// Whether it is a blocking command. Redis refuses these in scripts.
    pub(super) blocks: bool,
}

impl Case {
    pub(super) fn new(args: Args) -> Case {
        Case { args, check: Check::Exact, is_mutable: true, blocks: false }
    }

    pub(super) fn checked(self, check: Check) -> Case {
        Case { check, ..self }
    }

    pub(super) fn immutable(self) -> Case {
        Case { is_mutable: false, ..self }
    }

    pub(super) fn blocking(self) -> Case {
        Case { blocks: true, ..self }
    }

    /// Returns the count argument of a command of the form `key [count]`.
    fn count(&self) -> Option<i64> {
        self.args.get(2).map_or(Some(1), |count| String::from_utf8_lossy(count).parse().ok())
    }

    fn is_sort(&self) -> bool {
        self.args[0].to_ascii_uppercase().starts_with(b"SORT")
    }

    /// Returns the members that SPOP has chosen, unless it had no choice.
    fn chosen(&self, ours: &Value) -> Option<Args> {
        let members: Args = ours.leaves().iter().filter(|leaf| matches!(leaf, Value::Bulk(_))).map(Value::bytes).collect();
        (matches!(self.check, Check::Pop) && !members.is_empty() && self.count() == Some(members.len() as i64)).then_some(members)
    }

    /// Returns the commands that Redis runs for this case, given the cluster's reply.
    pub(super) fn for_reference(&self, ours: &Value) -> Vec<Args> {
        match (self.check, self.chosen(ours)) {
            (Check::Sample(name, options, _), _) if !ours.is_error() => vec![self.args.clone(), args![name, self.args[1].clone(), options]],
            (_, Some(members)) => vec![args!["SREM", self.args[1].clone(), members]],
            // SORT in Redis fails if an earlier command has left ERANGE in `errno`. Parsing a score clears it.
            _ if self.is_sort() => vec![args!["ZADD absent XX 0 member"], self.args.clone()],
            _ => vec![self.args.clone()],
        }
    }

    /// Whether the cluster's reply agrees with the replies to [`Case::for_reference`].
    pub(super) fn agrees(&self, ours: &Value, theirs: &[Value]) -> bool {
        let theirs = &theirs[usize::from(self.is_sort())..];
        let [ours, first, last] = [ours, &theirs[0], &theirs[theirs.len() - 1]].map(|reply| without_negative_zero(reply.clone()));
        match self.check {
            _ if ours.is_error() || first.is_error() => ours == first,
            Check::Exact => ours == first,
            Check::Normalized(normalize) => normalize(ours) == normalize(first),
            Check::Page(width) => {
                let ([our_cursor, ours], [their_cursor, theirs]) = (ours.items(), first.items()) else { return false };
                let is_whole = self.args[2] == b"0" && our_cursor.bytes() == b"0" && their_cursor.bytes() == b"0";
                !is_whole || scanned(ours.items(), width) == scanned(theirs.items(), width)
            }
            Check::Sample(_, _, width) => {
                let (all, sample) = (last.leaves(), ours.leaves());
                let mut entries: Vec<&[Value]> = sample.chunks(if self.args.len() == 4 { 2 } else { 1 }).collect();
                let are_members = all.is_empty() || entries.iter().all(|entry| all.chunks(width).any(|member| member.starts_with(entry)));
                let count = entries.len();
                entries.sort();
                entries.dedup();
                shape(&ours) == shape(&first) && are_members && (entries.len() == count || self.count() < Some(0))
            }
            Check::Pop => match self.chosen(&ours) {
                Some(members) => first == Value::integer(members.len()) && matches!(ours, Value::Bulk(_)) == (self.args.len() == 2),
                None => sorted(ours, 1) == sorted(first, 1),
            },
        }
    }
}

/// Keeps only the types and the structure of a reply.
fn shape(reply: &Value) -> Value {
    match reply {
        Value::Line(line) if line.starts_with(',') => Value::Line(",".to_owned()),
        Value::Line(_) => reply.clone(),
        Value::Bulk(_) => Value::Bulk(Vec::new()),
        Value::Aggregate(kind, items) => Value::Aggregate(*kind, items.iter().map(shape).collect()),
    }
}

impl fmt::Debug for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown: Vec<String> = self.args.iter().take(30).map(|arg| show(arg)).collect();
        write!(f, "{}{}", shown.join(" "), if self.args.len() > shown.len() { " ..." } else { "" })
    }
}
