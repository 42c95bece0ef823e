//! Conditions on the value of a string, with which the holder of a lock renews it, releases it, and gets its fencing
//! token. A function without a comment implements the command of the same name.

use crate::commands::errors::SYNTAX;
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{DIRECT, READ, WRITE};
use crate::keyspace::command::{Command, KeySpec, wrong_arity};
use crate::keyspace::txn::{CommandResult, KeyEntry, Stop, Txn};
use crate::service::replies::reply::Reply;
use twox_hash::XxHash3_64;

const DIGEST_DIGITS: usize = 16;
const NOT_COMMITTED: &str = "a key gets its version when its transaction or script commits; send KEYVERSION after that";

pub(super) static TABLE: &[Command] = &[
    Command::new("delex", -2, KeySpec::First, WRITE, delex),
    Command::new("delifeq", 3, KeySpec::First, WRITE, delifeq),
    Command::new("digest", 2, KeySpec::First, READ, digest),
    Command::new("keyversion", -2, KeySpec::First, READ | DIRECT, keyversion),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    Equal,
    Different,
    EqualDigest,
    DifferentDigest,
}

impl Comparison {
    pub(super) fn parse(option: &str) -> Option<Comparison> {
        match option {
            "IFEQ" => Some(Comparison::Equal),
            "IFNE" => Some(Comparison::Different),
            "IFDEQ" => Some(Comparison::EqualDigest),
            "IFDNE" => Some(Comparison::DifferentDigest),
            _ => None,
        }
    }

    /// Compares the string `entry` of `key` with `operand`. A missing key differs from everything.
    pub(super) fn holds(
        self,
        txn: &mut Txn<'_>,
        key: &[u8],
        entry: Option<&KeyEntry>,
        operand: &[u8],
    ) -> Result<bool, Stop> {
        let is_equal = match (entry, self) {
            (None, _) => false,
            (Some(entry), Comparison::Equal | Comparison::Different) => {
                entry.len() == operand.len() && txn.value_part(key, entry, 0..entry.len())? == operand
            }
            _ if operand.len() != DIGEST_DIGITS => return Err("must be exactly 16 hexadecimal characters".into()),
            (Some(entry), _) => digest_of(txn, key, entry)?.as_bytes().eq_ignore_ascii_case(operand),
        };
        Ok(is_equal == matches!(self, Comparison::Equal | Comparison::EqualDigest))
    }
}

fn digest_of(txn: &mut Txn<'_>, key: &[u8], entry: &KeyEntry) -> Result<String, Stop> {
    let value = txn.value_part(key, entry, 0..entry.len())?;
    Ok(format!("{:0DIGEST_DIGITS$x}", XxHash3_64::oneshot(&value)))
}

fn digest<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let Some(entry) = txn.get(&args[1])? else { return Ok(Reply::Nil) };
    digest_of(txn, &args[1], &entry).map(Reply::bytes)
}

fn remove_if(txn: &mut Txn<'_>, key: &[u8], holds: bool) -> CommandResult<'static> {
    if holds {
        txn.delete(key)?;
    }
    Ok(Reply::Int(holds.into()))
}

fn delex<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let key = &args[1];
    if !matches!(args.len(), 2 | 4) {
        return Err(wrong_arity("delex").into());
    }
    let holds = match (txn.get_any(key)?, args.get(3)) {
        (None, _) => false,
        (Some(_), None) => true,
        (Some(entry), Some(_)) if entry.kind.is_collection() => {
            return Err("Key should be of string type if conditions are specified".into());
        }
        (Some(entry), Some(operand)) => {
            let comparison =
                Comparison::parse(&args.option(2)).ok_or("Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")?;
            comparison.holds(txn, key, Some(&entry), operand)?
        }
    };
    remove_if(txn, key, holds)
}

fn delifeq<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let entry = txn.get(&args[1])?;
    let holds = Comparison::Equal.holds(txn, &args[1], entry.as_ref(), &args[2])?;
    remove_if(txn, &args[1], holds)
}

/// `KEYVERSION key [IFEQ value]`: the log index of the key's last write, or nil. The condition keeps a client whose
/// lock has expired from getting the token of the next holder.
fn keyversion<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let key = &args[1];
    let entry = match args.len() {
        2 => txn.get_any(key)?,
        4 if args.is(2, "IFEQ") => {
            let entry = txn.get(key)?;
            if Comparison::Equal.holds(txn, key, entry.as_ref(), &args[3])? { entry } else { None }
        }
        _ => return Err(SYNTAX.into()),
    };
    let Some(entry) = entry else { return Ok(Reply::Nil) };
    Ok(Reply::Int(txn.version(key, &entry)?.ok_or(NOT_COMMITTED)? as i64))
}
