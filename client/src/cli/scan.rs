//! The `scan` command, which prints one line or JSON object per key, up to `--limit`, and the `count` command.

use super::args::{ScanArguments, bytes};
use super::exit::{CliError, Exit};
use super::json;
use super::output::{Output, warn_of_star};
use super::values::Ttl;
use apexkv_client::protocol::SCAN_DEFAULT_LIMIT;
use apexkv_client::text::escape_into;
use apexkv_client::{Client, Pair, ScanOptions, Transacted, Transaction};
use serde_json::json;
use std::ffi::OsStr;

pub(crate) fn count(client: &mut Client, output: &mut Output, prefix: &OsStr) -> Result<Exit, CliError> {
    let count = client.count(bytes(prefix))?;
    print_count(output, bytes(prefix), "count", count)
}

/// Prints a number of keys with a prefix. `field` is its name in JSON.
pub(crate) fn print_count(output: &mut Output, prefix: &[u8], field: &str, count: u64) -> Result<Exit, CliError> {
    if count == 0 {
        warn_of_star(prefix);
    }
    if output.is_json() {
        let mut object = json::object(true, "OK");
        json::put_bytes(&mut object, "prefix", prefix);
        object.insert(field.to_owned(), json!(count));
        output.object(object)?;
    } else {
        output.line(&count.to_string())?;
    }
    Ok(Exit::Success)
}

pub(crate) fn run(client: &mut Client, output: &mut Output, arguments: &ScanArguments) -> Result<Exit, CliError> {
    let limit = arguments.limit.unwrap_or(u64::MAX);
    // Fetch no more keys than needed.
    let page_limit = u32::try_from(limit).unwrap_or(u32::MAX).min(SCAN_DEFAULT_LIMIT);
    let options = ScanOptions { page_limit, keys_only: arguments.keys_only, max_age: arguments.max_age };
    if arguments.ttl {
        return scan_with_ttl(client, output, arguments, options);
    }
    let mut printed = 0;
    for pair in client.scan(bytes(&arguments.prefix), options) {
        print(output, &pair?, arguments.keys_only, None)?;
        printed += 1;
        if printed == limit {
            break;
        }
    }
    if printed == 0 {
        warn_of_star(bytes(&arguments.prefix));
    }
    Ok(Exit::Success)
}

/// Runs `scan --ttl`. Scan pages carry no TTLs, so they are read with a transaction after each page. Keys deleted in
/// between are skipped.
fn scan_with_ttl(
    client: &mut Client,
    output: &mut Output,
    arguments: &ScanArguments,
    options: ScanOptions,
) -> Result<Exit, CliError> {
    let prefix = bytes(&arguments.prefix);
    let mut remaining = arguments.limit.unwrap_or(u64::MAX);
    let mut after = Vec::new();
    loop {
        let mut page = client.scan_page(prefix, options, &after)?;
        if after.is_empty() && page.pairs.is_empty() {
            warn_of_star(prefix);
        }
        let looks = page.pairs.iter().fold(Transaction::new(), |looks, pair| looks.look(&pair.key));
        let states = match client.transact(&looks)? {
            Transacted::Done { keys, .. } | Transacted::Refused { keys, .. } => keys,
        };
        for (pair, mut state) in page.pairs.iter_mut().zip(states) {
            if state.version != pair.version {
                // The key changed after the page was read. Read it again, so that value and TTL belong to the same
                // version.
                state = client.state(&pair.key)?;
                // A node omits a value that it cannot read. A GET reports the reason.
                let value =
                    if state.version > 0 && state.value.is_none() { client.get(&pair.key)? } else { state.value };
                pair.version = state.version;
                pair.value = value.unwrap_or_default();
            }
            if pair.version == 0 {
                continue;
            }
            print(output, pair, arguments.keys_only, Some(Ttl(state.life)))?;
            remaining -= 1;
            if remaining == 0 {
                return Ok(Exit::Success);
            }
        }
        match page.pairs.last() {
            Some(last) if page.more => after.clone_from(&last.key),
            _ => return Ok(Exit::Success),
        }
    }
}

fn print(output: &mut Output, pair: &Pair, keys_only: bool, ttl: Option<Ttl>) -> Result<(), CliError> {
    if output.is_json() {
        let mut object = json::object(true, "OK");
        json::put_bytes(&mut object, "key", &pair.key);
        object.insert("version".to_owned(), json!(pair.version));
        if let Some(Ttl(ttl)) = ttl {
            json::put_ttl(&mut object, ttl);
        }
        if !keys_only {
            json::put_bytes(&mut object, "value", &pair.value);
        }
        return output.object(object);
    }
    let mut line = String::with_capacity(pair.key.len() + pair.value.len() + 24);
    escape_into(&mut line, &pair.key);
    line.push_str(&format!("\t{}", pair.version));
    if let Some(ttl) = ttl {
        line.push_str(&format!("\t{ttl}"));
    }
    if !keys_only {
        line.push('\t');
        escape_into(&mut line, &pair.value);
    }
    output.line(&line)
}
