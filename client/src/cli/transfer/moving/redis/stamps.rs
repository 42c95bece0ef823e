//! Reads the stamps of the target's keys.
//!
//! ApexKV needs the digest besides the version: the commands of several clients may share a log entry, and so a version.

use super::link::receive;
use crate::cli::transfer::moving::ledger::Stamp;
use crate::cli::transfer::record::{Bytes, Kind};
use crate::cli::transfer::redis::server::{Server, refused};
use crate::cli::transfer::redis::sizes::{groups, length_command};
use crate::cli::transfer::resp::{Reply, encode};
use crate::cli::transfer::stop::Stop;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

/// No CRC, because all values that end with their own CRC would look alike.
fn digest(value: impl Hash) -> u32 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value) as u32
}

pub(super) fn string_digest(value: &[u8]) -> u32 {
    digest(value)
}

pub(super) fn collection_digest(kind: Kind, length: i64) -> u32 {
    digest((kind.name(), length))
}

/// Runs commands on one key each, in one round trip. The only error among the replies is WRONGTYPE.
fn call_all<'a>(server: &mut Server<'_>, calls: impl Iterator<Item = [&'a [u8]; 2]>) -> Result<Vec<Reply>, Stop> {
    let calls = Vec::from_iter(calls);
    let mut commands = Vec::new();
    for call in &calls {
        encode(&mut commands, call);
    }
    server.send(&commands)?;
    let mut replies = Vec::new();
    for [command, _] in calls {
        match receive(server, command)? {
            Reply::Error(error) if !error.starts_with("WRONGTYPE") => {
                return Err(refused(server.role(), command, &error));
            }
            reply => replies.push(reply),
        }
    }
    Ok(replies)
}

/// Returns the stamps of those keys that exist. A key may expire between any two of the steps.
pub(super) fn read(server: &mut Server<'_>, keys: &[&[u8]], is_apexkv: bool) -> Result<BTreeMap<Bytes, Stamp>, Stop> {
    let mut versions = BTreeMap::new();
    if is_apexkv {
        for (key, version) in keys.iter().zip(call_all(server, keys.iter().map(|&key| [b"KEYVERSION", key]))?) {
            versions.extend(version.int().map(|version| (*key, version.unsigned_abs())));
        }
    } else {
        versions.extend(keys.iter().map(|key| (*key, 0)));
    }
    let digests = read_digests(server, &Vec::from_iter(versions.keys().copied()))?;
    Ok(digests.into_iter().map(|(key, digest)| (key.to_vec(), Stamp { version: versions[key], digest })).collect())
}

fn read_digests<'a>(server: &mut Server<'_>, keys: &[&'a [u8]]) -> Result<Vec<(&'a [u8], u32)>, Stop> {
    let mut digests = Vec::new();
    let mut typed = Vec::new();
    for (&key, name) in keys.iter().zip(call_all(server, keys.iter().map(|&key| [b"TYPE", key]))?) {
        match name.text().unwrap_or_default() {
            "none" => {}
            name if name == "string" || Kind::named(name).is_some() => typed.push((key, Kind::named(name))),
            module_type => digests.push((key, string_digest(module_type.as_bytes()))),
        }
    }
    let lengths = call_all(server, typed.iter().map(|&(key, kind)| [length_command(kind), key]))?;
    let mut strings = Vec::new();
    let mut empty = Vec::new();
    for ((key, kind), length) in typed.into_iter().zip(lengths) {
        match (kind, length.int().unwrap_or(0)) {
            (None, length) => strings.push((key, length.unsigned_abs() as usize)),
            (Some(kind), 0) => empty.push((key, collection_digest(kind, 0))),
            (Some(kind), length) => digests.push((key, collection_digest(kind, length))),
        }
    }
    let counts = call_all(server, empty.iter().map(|&(key, _)| [b"EXISTS", key]))?;
    digests.extend(empty.into_iter().zip(counts).filter(|(_, count)| count.int() != Some(0)).map(|(digest, _)| digest));
    for group in groups(strings, server.piece_bytes, |(_, length)| *length) {
        for (&(key, _), value) in group.iter().zip(call_all(server, group.iter().map(|&(key, _)| [b"GET", key]))?) {
            if value != Reply::Nil {
                digests.push((key, string_digest(&value.bytes().unwrap_or_default())));
            }
        }
    }
    Ok(digests)
}
