//! The signs of a mistyped command, about which `move copy` asks before its first write.

use super::side::Route;
use crate::cli::transfer::progress::keys;
use crate::cli::transfer::record::{Bytes, quote};
use crate::cli::transfer::source::Product;
use std::collections::BTreeMap;

/// What `--replace` will do to the target's keys.
#[derive(Default)]
pub(super) struct Replacement {
    /// For each database, the number of deleted keys and one of them.
    deleted: BTreeMap<u32, (u64, Bytes)>,
    overwritten: u64,
}

impl Replacement {
    /// Adds `count` keys of the target, of which the source lacks those in `extra`.
    pub(super) fn add(&mut self, database: u32, count: usize, extra: &[impl AsRef<[u8]>]) {
        self.overwritten += (count - extra.len()) as u64;
        if let Some(example) = extra.first() {
            let (deleted, _) = self.deleted.entry(database).or_insert_with(|| (0, example.as_ref().to_vec()));
            *deleted += extra.len() as u64;
        }
    }

    pub(super) fn describe(&self, route: &Route) -> String {
        let mut text = format!("In {}, this move ", route.target);
        for (database, (count, example)) in &self.deleted {
            let place =
                if route.product == Product::Redis { format!(" of database {database}") } else { String::new() };
            text += &format!("deletes {}{place}, such as the {}, and ", keys(*count), quote(0_u8, example));
        }
        text + &format!("overwrites {}", keys(self.overwritten))
    }
}

/// Describes a scope without keys, in a source that has keys in these databases.
pub(super) fn empty_scope(route: &Route, databases: &[u32]) -> String {
    let numbers = Vec::from_iter(databases.iter().map(u32::to_string)).join(" and ");
    let place = match route.product {
        Product::Redis => format!("in database {numbers}: check the URL and --prefix"),
        Product::Etcd => "with other prefixes: check --prefix".to_owned(),
    };
    format!("This move finds no key, although {} has keys {place}", route.source)
}
