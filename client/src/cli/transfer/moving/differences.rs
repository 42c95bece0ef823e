//! The result of `move verify`.

use crate::cli::exit::{CliError, Exit};
use crate::cli::json::{self, Object};
use crate::cli::output::Output;
use crate::cli::transfer::progress::keys;
use crate::cli::transfer::record::quote;
use serde_json::{Value, json};
use std::time::Duration;

/// TTLs may differ by this much, and whatever expires within this time may be absent.
pub(super) const TTL_TOLERANCE: Duration = Duration::from_secs(10);
/// Further differences are only counted.
const NAMED_MAX: usize = 100;

/// How the target differs from the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Difference {
    Missing,
    Extra,
    Type,
    Value,
    Groups,
    Lease,
    Ttl,
}

impl Difference {
    /// Returns its name in JSON, and its text.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Difference::Missing => ("missing", "is missing at the target"),
            Difference::Extra => ("extra", "exists only at the target"),
            Difference::Type => ("type", "differs in its type"),
            Difference::Value => ("value", "differs in its value"),
            Difference::Groups => ("groups", "differs in its consumer groups"),
            Difference::Lease => ("lease", "differs in its lease"),
            Difference::Ttl => ("ttl", "differs in a TTL"),
        }
    }
}

#[derive(Default)]
pub(super) struct Differences {
    /// The keys of the source that were compared.
    pub(super) keys: u64,
    count: u64,
    /// Each as a line, and as JSON.
    named: Vec<(String, Object)>,
}

impl Differences {
    pub(super) fn add_key(&mut self, database: u32, key: &[u8], difference: Difference) {
        let mut object = Object::new();
        object.insert("database".to_owned(), json!(database));
        json::put_bytes(&mut object, "key", key);
        self.add(&quote(database, key), object, difference);
    }

    pub(super) fn add_library(&mut self, name: &[u8], difference: Difference) {
        let mut object = Object::new();
        json::put_bytes(&mut object, "library", name);
        self.add(&format!("library '{}'", name.escape_ascii()), object, difference);
    }

    fn add(&mut self, subject: &str, mut object: Object, difference: Difference) {
        self.count += 1;
        if self.named.len() < NAMED_MAX {
            let (name, text) = difference.words();
            object.insert("difference".to_owned(), json!(name));
            self.named.push((format!("{subject} {text}"), object));
        }
    }

    pub(super) fn print(self, output: &mut Output) -> Result<Exit, CliError> {
        let is_same = self.count == 0;
        if output.is_json() {
            let mut object = json::object(is_same, if is_same { "OK" } else { "ERROR" });
            object.insert("keys".to_owned(), json!(self.keys));
            object.insert("different".to_owned(), json!(self.count));
            object.insert(
                "differences".to_owned(),
                self.named.into_iter().map(|(_, object)| Value::Object(object)).collect(),
            );
            output.object(object)?;
        } else if is_same {
            output.line(&format!("both sides have the same {}", keys(self.keys)))?;
        } else {
            for (line, _) in &self.named {
                output.line(line)?;
            }
            output.line(&format!("differences: {}; the source has {}", self.count, keys(self.keys)))?;
        }
        Ok(if is_same { Exit::Success } else { Exit::Failed })
    }
}
