//! The `del` command: deletes the given keys, or all keys with a prefix.

use super::args::bytes;
use super::exit::{CliError, Exit, busy};
use super::keys::print_version;
use super::output::{Output, can_ask, complain, confirm};
use super::scan::print_count;
use super::signals::Interruptible;
use apexkv_client::protocol::{SCAN_DEFAULT_LIMIT, Status};
use apexkv_client::text::escape;
use apexkv_client::{Cancel, Client, Error, Pair, ScanOptions, Transaction};
use indicatif::{ProgressBar, ProgressStyle};
use std::ffi::OsString;

/// How many times in a row a batch is sent again after its outcome was unknown.
const REPEATS_MAX: u32 = 3;

/// Deletes the keys one after the other, and stops at the first error other than an absent key.
pub(crate) fn keys(client: &mut Client, output: &mut Output, keys: &[OsString]) -> Result<Exit, CliError> {
    if keys.iter().any(|key| key.is_empty()) {
        return Err(Error::Usage("the key is empty; a key has at least 1 byte".to_owned()).into());
    }
    // Nothing is printed before the end, so that a closed pipe cannot leave keys behind.
    let mut versions = Vec::new();
    let result = delete_each(client, keys, &mut versions);
    let printed = print_versions(client, output, keys, &versions);
    if result.is_err() && keys.len() > 1 {
        let _ = output.flush();
        complain(&format!(
            "stopped at key {} of {}: {}",
            versions.len() + 1,
            keys.len(),
            escape(bytes(&keys[versions.len()]))
        ));
    }
    result?;
    printed?;
    Ok(if versions.contains(&None) { Exit::NotFound } else { Exit::Success })
}

/// Adds the version of each deletion to `versions`, or `None` for an absent key.
fn delete_each(client: &mut Client, keys: &[OsString], versions: &mut Vec<Option<u64>>) -> Result<(), Error> {
    for key in keys {
        let version = client.delete(bytes(key))?;
        versions.push(version);
    }
    Ok(())
}

fn print_versions(
    client: &Client,
    output: &mut Output,
    keys: &[OsString],
    versions: &[Option<u64>],
) -> Result<(), CliError> {
    for (key, version) in keys.iter().zip(versions) {
        if let Some(version) = version {
            print_version(client, output, key, *version)?;
        } else {
            output.print_error(&CliError::NotFound, Some(bytes(key)));
        }
    }
    Ok(())
}

/// Runs `del --prefix`.
pub(crate) fn prefix(
    client: &mut Client,
    output: &mut Output,
    arguments: &[OsString],
    is_confirmed: bool,
) -> Result<Exit, CliError> {
    let usage = |reason: &str| Err(Error::Usage(reason.to_owned()).into());
    let prefix = match arguments {
        [prefix] if !prefix.is_empty() => bytes(prefix),
        [_] => {
            return usage(
                "the prefix is empty, as if from an unset variable; to delete all keys, send FLUSHDB with redis-cli",
            );
        }
        _ => return usage("--prefix takes one prefix; put it in quotes if it has spaces"),
    };
    // This does not depend on the number of keys, so that a script fails when it is first tried.
    if !is_confirmed && !can_ask() {
        return usage(
            "del --prefix asks first, and there is no terminal: `count PREFIX` shows the number of keys, and --yes \
             confirms",
        );
    }
    let count = client.count(prefix)?;
    if count == 0 {
        if !is_confirmed {
            output.note("only database 0 was searched; delete the keys of other databases with redis-cli")?;
        }
        return print_count(output, prefix, "deleted", 0);
    }
    if !is_confirmed {
        let noun = if count == 1 { "key" } else { "keys" };
        confirm(&format!("This deletes {count} {noun} with the prefix '{}'", escape(prefix)))?;
    }
    // The bar is hidden unless standard error is a terminal.
    let style =
        ProgressStyle::with_template("{bar:40} {pos} of {len} keys").unwrap_or_else(|_| ProgressStyle::default_bar());
    let bar = ProgressBar::new(count).with_style(style);
    let interrupt = Interruptible::new();
    let result = delete_pages(client, prefix, &bar, &interrupt.cancel);
    let deleted = bar.position();
    bar.finish_and_clear();
    if result.is_err() && deleted > 0 {
        complain(&format!("stopped after {deleted} of {count} keys; repeat the command to delete the rest"));
    }
    result?;
    print_count(output, prefix, "deleted", deleted)
}

/// Walks through the prefix once, deletes the keys in transactions, and counts them in `progress`.
fn delete_pages(client: &mut Client, prefix: &[u8], progress: &ProgressBar, cancel: &Cancel) -> Result<(), Error> {
    let mut options = ScanOptions { page_limit: SCAN_DEFAULT_LIMIT, keys_only: true, max_age: None };
    let mut after = Vec::new();
    let mut limit_max = SCAN_DEFAULT_LIMIT;
    while !cancel.is_cancelled() {
        let page = client.scan_page(prefix, options, &after)?;
        let Some(last) = page.pairs.last() else { return Ok(()) };
        match delete_batch(client, &page.pairs) {
            // The keys are too long for one transaction. The limit depends on the node's flags.
            Err(Error::Refused { status: Status::BadRequest, .. }) if page.pairs.len() > 1 => {
                options.page_limit = page.pairs.len() as u32 / 2;
                continue;
            }
            // A full disk takes only small batches. Each refusal costs a timeout, so they shrink faster, and stay
            // small.
            Err(error) if busy(&error).is_some() && page.pairs.len() > 1 => {
                limit_max = (page.pairs.len() as u32).div_ceil(8);
                options.page_limit = limit_max;
                continue;
            }
            result => result?,
        }
        progress.inc(page.pairs.len() as u64);
        if !page.more {
            return Ok(());
        }
        after.clone_from(&last.key);
        options.page_limit = limit_max.min(options.page_limit + options.page_limit.div_ceil(8));
    }
    Err(Error::Cancelled)
}

/// Deletes keys atomically. Below feature level 2, a failover leaves the outcome unknown; the keys are to go either
/// way, so it tries again.
fn delete_batch(client: &mut Client, pairs: &[Pair]) -> Result<(), Error> {
    let transaction = pairs.iter().fold(Transaction::new(), |transaction, pair| transaction.remove(&pair.key));
    let mut send = || -> Result<(), Error> {
        if let [only] = pairs {
            client.delete(&only.key)?;
        } else {
            client.transact(&transaction)?;
        }
        Ok(())
    };
    let unknown = match send() {
        Err(unknown @ Error::Unknown { .. }) => unknown,
        result => return result,
    };
    for _ in 0..REPEATS_MAX {
        match send() {
            Ok(()) => return Ok(()),
            Err(Error::Unknown { .. }) => {}
            Err(_) => break,
        }
    }
    Err(unknown)
}
