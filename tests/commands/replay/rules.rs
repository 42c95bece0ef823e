//! What Redis leaves unspecified about a reply. A rule removes that, from the reply of Redis when it is recorded and
//! from ApexKV's when it is replayed, so the rest must be equal. No rule keeps a time, so a recording does not age.

use apexkv_kit::resp::{Args, Value};
use std::time::{SystemTime, UNIX_EPOCH};

const HOUR_MS: i64 = 3_600_000;
/// Numbers in this range are Unix times.
const TIMES: std::ops::Range<i64> = 1 << 40..1 << 42;
/// The starts of the names of fields whose values are not compared.
const VARYING: [&[u8]; 4] = [b"idle", b"inactive", b"active-time", b"radix-tree-"];
/// Stands for a page that is not the whole scan. It agrees with any other page.
pub(super) const PARTIAL_PAGE: &str = "a part of the scan";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Rule {
    Exact,
    /// Entries of this many items, in any order.
    Unordered(usize),
    /// Only whether the key or each field exists, and has a TTL.
    HasTtl,
    /// A SCAN whose one page has all keys. Its cursor is unspecified.
    AllKeys,
    /// A page of a scan whose entries have this many items.
    Page(usize),
    /// Random members, perhaps with their values. The next command lists all members, with this many items for each.
    Sample(usize),
    /// SPOP: only the form of the reply.
    Pop,
    /// The members that the SPOP before it has left, together with those that it has taken.
    WithPopped,
    /// For XINFO, and for any reply with maps: scripts return these in the order of their Lua tables.
    Timeless,
    /// For XPENDING, whose entries have their idle times in third place.
    IdleHours,
    /// Fractions to 12 digits. Redis does not always print the shortest digits, and sines differ between systems.
    Rounded,
    RoundedUnordered,
}

/// The names of the rules in a recording.
pub(crate) const NAMES: [(Rule, &str); 15] = [
    (Rule::Exact, ""),
    (Rule::Unordered(1), "unordered"),
    (Rule::Unordered(2), "unordered pairs"),
    (Rule::HasTtl, "has a TTL"),
    (Rule::AllKeys, "all keys"),
    (Rule::Page(1), "page"),
    (Rule::Page(2), "page of pairs"),
    (Rule::Sample(1), "sample"),
    (Rule::Sample(2), "sample of pairs"),
    (Rule::Pop, "pop"),
    (Rule::WithPopped, "with the popped"),
    (Rule::Timeless, "timeless"),
    (Rule::IdleHours, "idle hours"),
    (Rule::Rounded, "rounded"),
    (Rule::RoundedUnordered, "rounded, unordered"),
];

impl Rule {
    /// Returns what is specified of `replies[at]`, the reply to `args`.
    pub(super) fn apply(self, args: &Args, replies: &[Value], at: usize) -> Value {
        let reply = without_negative_zero(&replies[at]);
        if reply.is_error() {
            return reply;
        }
        match self {
            Rule::Exact => reply,
            Rule::Unordered(width) => sorted(reply, width),
            Rule::HasTtl => has_ttl(&reply),
            Rule::AllKeys => match reply.items() {
                [_, keys] => sorted(keys.clone(), 1),
                _ => reply,
            },
            Rule::Page(width) => page(args, reply, width),
            Rule::Sample(width) if is_sample(args, &reply, &without_negative_zero(&replies[at + 1]), width) => {
                shape(&reply)
            }
            Rule::Sample(_) => reply,
            Rule::Pop => shape(&reply),
            Rule::WithPopped => with_popped(reply, &replies[at - 1]),
            Rule::Timeless => timeless(reply),
            Rule::IdleHours => map_items(&reply, idle_in_hours),
            Rule::Rounded => rounded(&reply),
            Rule::RoundedUnordered => sorted(rounded(&reply), 1),
        }
    }
}

fn map_items(reply: &Value, change: fn(&Value) -> Value) -> Value {
    match reply {
        Value::Aggregate(kind, items) => Value::Aggregate(*kind, items.iter().map(change).collect()),
        _ => reply.clone(),
    }
}

/// Sorts the entries of an aggregate, each of which has `width` items.
fn sorted(reply: Value, width: usize) -> Value {
    let Value::Aggregate(kind, items) = reply else { return reply };
    let mut entries: Vec<&[Value]> = items.chunks(width).collect();
    entries.sort();
    Value::Aggregate(kind, entries.concat())
}

fn has_ttl(reply: &Value) -> Value {
    match reply {
        Value::Line(line) if line.starts_with(':') && !line.starts_with(":-") => Value::integer(1),
        _ => map_items(reply, has_ttl),
    }
}

fn rounded(reply: &Value) -> Value {
    let text = match reply {
        Value::Line(line) => line.clone(),
        Value::Bulk(bytes) => format!("${}", bytes.escape_ascii()),
        Value::Aggregate(..) => return map_items(reply, rounded),
    };
    let (kind, digits) = text.split_at(1);
    match digits.parse::<f64>() {
        Ok(number) if digits.len() > 13 && number.fract() != 0.0 => Value::Line(format!("{kind}{number:.11e}")),
        _ => reply.clone(),
    }
}

/// Redis keeps the sign of the score -0 in some of its encodings.
fn without_negative_zero(reply: &Value) -> Value {
    match reply {
        Value::Line(line) if line == ",-0" => Value::Line(",0".to_owned()),
        Value::Bulk(bytes) if bytes == b"-0" => Value::Bulk(b"0".to_vec()),
        _ => map_items(reply, without_negative_zero),
    }
}

/// Removes the known differences in what a script returns: ApexKV returns a set as an array, and clamps 2^63, where
/// Redis overflows.
pub(super) fn from_script(reply: &Value) -> Value {
    match reply {
        Value::Aggregate('~', items) => Value::Aggregate('*', items.iter().map(from_script).collect()),
        Value::Line(line) if *line == format!(":{}", i64::MAX) => Value::Line(format!(":{}", i64::MIN)),
        _ => map_items(reply, from_script),
    }
}

fn page(args: &Args, reply: Value, width: usize) -> Value {
    let [Value::Bulk(cursor), found] = reply.items() else { return reply };
    if args[2] != b"0" || cursor != b"0" {
        return Value::Line(PARTIAL_PAGE.to_owned());
    }
    sorted(map_items(found, with_exponent), width)
}

/// ZSCAN writes a score with a fraction, or from 10^17 on, in a form that depends on Redis's encoding.
fn with_exponent(item: &Value) -> Value {
    let Value::Bulk(bytes) = item else { return item.clone() };
    match String::from_utf8_lossy(bytes).parse::<f64>() {
        Ok(number) if number.abs() >= 1e17 || number.fract() != 0.0 => Value::Line(format!(",{number:e}")),
        _ => item.clone(),
    }
}

/// Whether the reply to a command of the form `key [count [WITHVALUES]]` has only members, and repeats one only for a
/// negative count.
fn is_sample(args: &Args, reply: &Value, members: &Value, width: usize) -> bool {
    let members = members.leaves();
    let sample = reply.leaves();
    let has_values = args.len() == 4;
    let mut entries: Vec<&[Value]> = sample.chunks(if has_values { 2 } else { 1 }).collect();
    let is_member = |entry: &&[Value]| members.chunks(width).any(|member| member.starts_with(entry));
    let are_members = members.is_empty() || entries.iter().all(is_member);
    let may_repeat = args.get(2).is_some_and(|count| count.starts_with(b"-"));
    entries.sort();
    are_members && (may_repeat || entries.is_sorted_by(|a, b| a < b))
}

/// Keeps only the types and the structure of a reply.
fn shape(reply: &Value) -> Value {
    match reply {
        Value::Line(line) if line.starts_with(',') => Value::Line(",?".to_owned()),
        Value::Bulk(_) => Value::Line("$?".to_owned()),
        _ => map_items(reply, shape),
    }
}

fn with_popped(reply: Value, popped: &Value) -> Value {
    let Value::Aggregate(kind, mut members) = reply else { return reply };
    members.extend(popped.leaves().into_iter().filter(|leaf| matches!(leaf, Value::Bulk(_))));
    sorted(Value::Aggregate(kind, members), 1)
}

/// Replaces times by their age in hours, and removes the sizes of Redis's radix tree and the idle times of consumers.
fn timeless(reply: Value) -> Value {
    match reply {
        Value::Line(ref line) => match line[1..].parse::<i64>() {
            Ok(time) if TIMES.contains(&time) => {
                let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_millis() as i64;
                Value::Line(format!(":{}h-ago", (now - time) / HOUR_MS))
            }
            _ => reply,
        },
        Value::Aggregate(kind, mut items) => {
            for at in 1..items.len() {
                if matches!(&items[at - 1], Value::Bulk(name) if VARYING.iter().any(|start| name.starts_with(start))) {
                    items[at] = Value::Line(":?".to_owned());
                }
            }
            let reply = Value::Aggregate(kind, items.into_iter().map(timeless).collect());
            if kind == '%' { sorted(reply, 2) } else { reply }
        }
        Value::Bulk(_) => reply,
    }
}

fn idle_in_hours(entry: &Value) -> Value {
    let [id, consumer, Value::Line(idle), count] = entry.items() else { return entry.clone() };
    let hours = idle[1..].parse::<i64>().expect("an idle time") / HOUR_MS;
    Value::Aggregate('*', vec![id.clone(), consumer.clone(), Value::Line(format!(":{hours}h")), count.clone()])
}
