//! The `txn` command: parses one operation per line, runs the transaction, and prints the keys that it read.

use super::exit::{CliError, Exit};
use super::json;
use super::output::{Output, shorten, warn};
use super::script::{LINE_BYTES_MAX, Script};
use super::values::duration;
use super::words;
use apexkv_client::text::escape;
use apexkv_client::{Client, Error, KeyState, Transacted, Transaction, input};
use serde_json::json;
use std::ffi::OsString;

const OPERATION_SYNTAX: &str = "check KEY VERSION, present KEY, set KEY VALUE [TTL], remove KEY, get KEY, or else KEY";
/// The memory of an operation beside its text.
const OPERATION_BYTES: usize = 256;

pub(crate) fn run(client: &mut Client, output: &mut Output, parts: &[OsString]) -> Result<Exit, CliError> {
    let mut parsed = ParsedTransaction::default();
    for part in parts {
        parsed = parsed.add_line(part.to_str().ok_or_else(|| Error::Usage(format!("{part:?} is not UTF-8")))?)?;
    }
    if parts.is_empty() {
        let mut script = Script::open()?;
        while let Some(line) = script.next()? {
            parsed = parsed.add_line(line)?;
        }
    }
    match client.transact(&parsed.transaction.reads_optional())? {
        Transacted::Done { version, keys } => {
            if output.is_json() {
                let mut object = json::object(true, "OK");
                object.insert("version".to_owned(), json!(version));
                output.object(object)?;
            } else {
                output.line(&version.to_string())?;
            }
            if keys.len() < parsed.reads.len() {
                warn("the transaction was applied, but the results of its reads were lost with the response");
            }
            print(client, output, &parsed.reads, &keys)?;
            Ok(Exit::Success)
        }
        Transacted::Refused { current, keys, .. } => {
            print(client, output, &parsed.otherwise, &keys)?;
            Err(Error::Conflict { current }.into())
        }
    }
}

/// A transaction, with the keys of its reads. The response does not repeat the keys.
#[derive(Debug, Default)]
struct ParsedTransaction {
    transaction: Transaction,
    reads: Vec<String>,
    otherwise: Vec<String>,
    bytes: usize,
}

impl ParsedTransaction {
    fn add_line(self, line: &str) -> Result<ParsedTransaction, Error> {
        if line.trim().is_empty() || line.starts_with('#') {
            return Ok(self);
        }
        self.add(line).map_err(|reason| Error::Usage(format!("{:?}: {}", shorten(line), shorten(&reason))))
    }

    fn add(mut self, line: &str) -> Result<ParsedTransaction, String> {
        let (mut words, warnings) = words::split(line)?;
        for warning in &warnings {
            warn(warning);
        }
        let Some(name) = words.first_mut() else { return Ok(self) };
        self.bytes += line.len() + OPERATION_BYTES;
        if self.bytes > LINE_BYTES_MAX {
            return Err("no cluster takes so large a transaction; split it, or use import".to_owned());
        }
        name.make_ascii_lowercase();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let transaction = std::mem::take(&mut self.transaction);
        self.transaction = match words[..] {
            ["check", key, version] => {
                let version = version
                    .parse()
                    .map_err(|_| "a version is a whole number, as getv prints it; 0 if the key is absent")?;
                transaction.check(key.as_bytes(), version)
            }
            ["present", key] => transaction.present(key.as_bytes()),
            ["set" | "put", key, value] => transaction.set(key.as_bytes(), value.as_bytes()),
            ["set" | "put", key, value, ttl] => {
                let parsed = duration(ttl)
                    .map_err(|reason| format!("{ttl} is not a TTL: {reason}; a value with spaces needs quotes"))?;
                if let Some(warning) = input::duration_warning(ttl) {
                    warn(&warning);
                }
                transaction.set_for(key.as_bytes(), value.as_bytes(), parsed)
            }
            ["remove" | "del" | "delete", key] => transaction.remove(key.as_bytes()),
            ["get", key] => {
                self.reads.push(key.to_owned());
                transaction.read(key.as_bytes())
            }
            ["else", key] => {
                self.otherwise.push(key.to_owned());
                transaction.otherwise(key.as_bytes())
            }
            _ => return Err(format!("expected {OPERATION_SYNTAX}")),
        };
        Ok(self)
    }
}

/// Prints the states of keys as `scan` does. Absent keys have version 0.
fn print(client: &mut Client, output: &mut Output, names: &[String], keys: &[KeyState]) -> Result<(), CliError> {
    for (name, state) in names.iter().zip(keys) {
        let (version, value) = match &state.value {
            // A node omits a value that does not fit in the response, or that it cannot read.
            None if state.version > 0 => client.get_versioned(name.as_bytes())?.unwrap_or_default(),
            value => (state.version, value.clone().unwrap_or_default()),
        };
        if output.is_json() {
            let mut object = json::object(true, "OK");
            json::put_bytes(&mut object, "key", name.as_bytes());
            object.insert("version".to_owned(), json!(version));
            json::put_ttl(&mut object, state.life);
            json::put_bytes(&mut object, "value", &value);
            output.object(object)?;
        } else {
            output.line(&format!("{}\t{}\t{}", escape(name.as_bytes()), version, escape(&value)))?;
        }
    }
    Ok(())
}
