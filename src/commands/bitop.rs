//! BITOP. It holds one source in memory at a time.

use crate::commands::errors::SYNTAX;
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::WRITE;
use crate::keyspace::command::{Command, KeySpec, check_key};
use crate::keyspace::txn::{CommandResult, KeyEntry, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::event_list::EventClass;

pub(super) static TABLE: &[Command] = &[Command::new("bitop", -4, KeySpec::Custom(visit_keys), WRITE, bitop)];

/// The bits that the result has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Operator {
    And,
    Or,
    Xor,
    Not,
    /// Those of the first source that no other source has.
    Diff,
    /// Those of the other sources that the first source lacks.
    Diff1,
    /// Those of the first source that some other source has.
    AndOr,
    /// Those of exactly one source.
    One,
}

impl Operator {
    fn parse(name: &str, sources: usize) -> Result<Operator, Fault> {
        match name {
            "NOT" if sources > 1 => Err("BITOP NOT must be called with a single source key.".into()),
            "DIFF" | "DIFF1" | "ANDOR" if sources < 2 => {
                Err(format!("BITOP {name} must be called with at least two source keys.").into())
            }
            "AND" => Ok(Operator::And),
            "OR" => Ok(Operator::Or),
            "XOR" => Ok(Operator::Xor),
            "NOT" => Ok(Operator::Not),
            "DIFF" => Ok(Operator::Diff),
            "DIFF1" => Ok(Operator::Diff1),
            "ANDOR" => Ok(Operator::AndOr),
            "ONE" => Ok(Operator::One),
            _ => Err(SYNTAX.into()),
        }
    }
}

/// Changes as many bytes of `result` as `source` has.
fn combine(result: &mut [u8], source: &[u8], operation: impl Fn(u8, u8) -> u8) {
    for (byte, other) in result.iter_mut().zip(source) {
        *byte = operation(*byte, *other);
    }
}

/// The destination and the sources follow the name of the operation.
fn visit_keys(args: &Args<'_>, visit: &mut dyn FnMut(&[u8])) {
    for key in args.from(2) {
        visit(key);
    }
}

fn bitop<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    for key in args.from(2) {
        check_key(key, &txn.shared.limits)?;
    }
    let operator = Operator::parse(&args.option(1), args.len() - 3)?;
    txn.charge_items(args.len(), 0)?;
    let mut sources = Vec::new();
    for key in args.from(3) {
        sources.push((key, txn.get(key)?));
    }
    let length = sources.iter().filter_map(|(_, entry)| entry.as_ref().map(KeyEntry::len)).max().unwrap_or(0);
    let mut result = vec![if operator == Operator::And { 0xff } else { 0 }; length];
    // For ONE: the bits that any source so far has had.
    let mut seen = Vec::new();
    if operator == Operator::One {
        txn.charge(0, length)?;
        seen.resize(length, 0);
    }
    // The first source comes last, because three operators compare it with the union of the others.
    for (position, (key, entry)) in sources.into_iter().enumerate().rev() {
        txn.meter()?.check_time()?;
        let source = match entry {
            Some(entry) => txn.value(key, &entry)?,
            None => Vec::new(),
        };
        match (operator, position) {
            (Operator::And, _) | (Operator::AndOr, 0) => {
                combine(&mut result, &source, |others, byte| byte & others);
                result[source.len()..].fill(0);
            }
            (Operator::Diff, 0) => {
                combine(&mut result, &source, |others, byte| byte & !others);
                result[source.len()..].fill(0);
            }
            (Operator::Diff1, 0) => combine(&mut result, &source, |others, byte| !byte & others),
            (Operator::Or | Operator::Diff | Operator::Diff1 | Operator::AndOr, _) => {
                combine(&mut result, &source, |others, byte| byte | others)
            }
            (Operator::Xor, _) => combine(&mut result, &source, |others, byte| byte ^ others),
            (Operator::Not, _) => combine(&mut result, &source, |_, byte| !byte),
            (Operator::One, _) => {
                for ((once, seen), byte) in result.iter_mut().zip(&mut seen).zip(source) {
                    *once = (*once & !byte) | (byte & !*seen);
                    *seen |= byte;
                }
            }
        }
    }
    if length == 0 {
        txn.delete(&args[2])?;
    } else {
        txn.put(&args[2], result, 0)?;
        txn.notify(EventClass::String, "set", &args[2]);
    }
    Ok(Reply::count(length))
}
