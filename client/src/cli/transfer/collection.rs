//! `get` of a hash, list, set, sorted set or stream. One Redis command reads it, so it is printed from one state.

use super::record::Bytes;
use super::resp::Reply;
use super::stop::Stop;
use super::target::Target;
use crate::cli::cluster::ConnectionOptions;
use crate::cli::exit::{CliError, Exit};
use crate::cli::json::{Object, put_bytes};
use crate::cli::output::Output;
use apexkv_client::Client;
use apexkv_client::text::escape;
use serde_json::Value;
use std::time::Duration;

/// A Redis type, and how to read it.
struct Shape {
    name: &'static str,
    /// The key follows the first word.
    command: &'static [&'static str],
    /// The first parts of an item. Those of a stream go on with fields and their values.
    columns: &'static [&'static str],
}

const FIELD: &[&str] = &["field", "value"];
const STREAM: &str = "stream";
const SHAPES: [Shape; 5] = [
    Shape { name: "hash", command: &["HGETALL"], columns: FIELD },
    Shape { name: "list", command: &["LRANGE", "0", "-1"], columns: &["value"] },
    Shape { name: "set", command: &["SMEMBERS"], columns: &["member"] },
    Shape { name: "zset", command: &["ZRANGE", "0", "-1", "WITHSCORES"], columns: &["member", "score"] },
    Shape { name: STREAM, command: &["XRANGE", "-", "+"], columns: &["id"] },
];

pub(crate) struct Collection {
    shape: &'static Shape,
    items: Vec<Vec<Bytes>>,
}

/// A collection with the version and the TTL that it had in the same state.
pub(crate) struct VersionedCollection {
    pub(crate) contents: Collection,
    pub(crate) version: u64,
    pub(crate) ttl: Option<Duration>,
}

impl Shape {
    fn of(cluster: &mut Target<'_>, key: &[u8]) -> Result<&'static Shape, CliError> {
        let shape = match cluster.call(&[b"TYPE", key])?.text() {
            Some("none") => return Err(CliError::NotFound),
            name => SHAPES.iter().find(|shape| Some(shape.name) == name),
        };
        Ok(shape.ok_or_else(changed_type)?)
    }

    fn read_command<'a>(&self, key: &'a [u8]) -> Vec<&'a [u8]> {
        let mut args: Vec<&[u8]> = self.command.iter().map(|word| word.as_bytes()).collect();
        args.insert(1, key);
        args
    }
}

fn changed_type() -> Stop {
    Stop::failed("the key has changed its type meanwhile; try again")
}

impl Collection {
    pub(crate) fn fetch(options: &ConnectionOptions, client: &mut Client, key: &[u8]) -> Result<Collection, CliError> {
        let mut cluster = Target::connect(options, client)?;
        let shape = Shape::of(&mut cluster, key)?;
        Collection::new(shape, cluster.call(&shape.read_command(key))?)
    }

    pub(crate) fn fetch_versioned(
        options: &ConnectionOptions,
        client: &mut Client,
        key: &[u8],
    ) -> Result<VersionedCollection, CliError> {
        let mut cluster = Target::connect(options, client)?;
        let shape = Shape::of(&mut cluster, key)?;
        let replies = cluster.transact(&[&[b"KEYVERSION", key], &[b"PTTL", key], &shape.read_command(key)])?;
        let [version, ttl_ms, items] = replies.try_into().map_err(|_| changed_type())?;
        let version = version.int().filter(|version| *version > 0).ok_or(CliError::NotFound)?.unsigned_abs();
        let ttl = ttl_ms.int().and_then(|ms| u64::try_from(ms).ok()).map(Duration::from_millis);
        Ok(VersionedCollection { contents: Collection::new(shape, items)?, version, ttl })
    }

    fn new(shape: &'static Shape, reply: Reply) -> Result<Collection, CliError> {
        let mut replies = reply.array().ok_or_else(changed_type)?.into_iter();
        let mut items = Vec::new();
        while !replies.as_slice().is_empty() {
            items.push(replies.by_ref().take(shape.columns.len()).flat_map(strings_in).collect());
        }
        if items.is_empty() && shape.name != STREAM { Err(CliError::NotFound) } else { Ok(Collection { shape, items }) }
    }

    /// `object` is the start of its JSON.
    pub(crate) fn print(&self, output: &mut Output, mut object: Object) -> Result<Exit, CliError> {
        if output.is_json() {
            object.insert("type".to_owned(), self.shape.name.into());
            object.insert("items".to_owned(), self.items.iter().map(|item| json(self.shape.columns, item)).collect());
            output.object(object)?;
        } else {
            for item in &self.items {
                output.line(&item.iter().map(|part| escape(part)).collect::<Vec<_>>().join("\t"))?;
            }
        }
        Ok(Exit::Success)
    }
}

fn strings_in(reply: Reply) -> Vec<Bytes> {
    match reply {
        Reply::Array(replies) => replies.into_iter().flat_map(strings_in).collect(),
        other => Vec::from_iter(other.bytes()),
    }
}

fn json(columns: &[&str], parts: &[Bytes]) -> Value {
    let mut object = Object::new();
    for (name, part) in columns.iter().zip(parts) {
        put_bytes(&mut object, name, part);
    }
    if parts.len() > columns.len() {
        object.insert("fields".to_owned(), parts[columns.len()..].chunks(2).map(|pair| json(FIELD, pair)).collect());
    }
    object.into()
}
