//! The `check` command: writes, reads, compares and deletes a new key, and prints each step as it succeeds.

use super::exit::{CliError, Exit};
use super::json;
use super::output::Output;
use apexkv_client::Client;
use serde_json::json;
use std::time::{Duration, Instant, SystemTime};

pub(crate) fn run(client: &mut Client, output: &mut Output) -> Result<Exit, CliError> {
    // The process id and the clock make the name unique, even among several machines.
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or(Duration::ZERO);
    let key = format!("apexkv-check-{}-{}", std::process::id(), now.as_nanos());
    let value = format!("checked at {}", now.as_nanos());
    let started = Instant::now();
    let result = steps(client, output, &key, &value);
    if result.is_err() {
        // Remove the key. Ignore errors: the first error is the one to report.
        let _ = client.delete(key.as_bytes());
    }
    result?;
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("step".to_owned(), json!("check"));
        object.insert("milliseconds".to_owned(), json!(started.elapsed().as_millis() as u64));
        output.object(object)?;
    } else {
        output.line(&format!("check passed in {} ms", started.elapsed().as_millis()))?;
    }
    Ok(Exit::Success)
}

fn steps(client: &mut Client, output: &mut Output, key: &str, value: &str) -> Result<(), CliError> {
    let written = client.set(key.as_bytes(), value.as_bytes())?;
    print(client, output, "SET", key, &format!("version {written}"))?;
    let found = client.get_versioned(key.as_bytes())?;
    print(client, output, "GET", key, "answered")?;
    match found {
        Some((version, bytes)) if version == written && bytes == value.as_bytes() => {}
        Some((version, bytes)) if bytes == value.as_bytes() => {
            return Err(CliError::WrongResult(format!(
                "GET after SET: version {version} instead of {written} of key {key}"
            )));
        }
        Some((version, bytes)) => {
            let reason = format!(
                "GET after SET: {} bytes of version {version} that were never written to key {key}",
                bytes.len()
            );
            return Err(CliError::WrongResult(reason));
        }
        None => {
            return Err(CliError::WrongResult(format!(
                "GET after SET: key {key} is absent although its write was acknowledged"
            )));
        }
    }
    print(client, output, "compare", key, "the same bytes, the same version")?;
    let Some(deleted) = client.delete(key.as_bytes())? else {
        return Err(CliError::WrongResult(format!("DEL: key {key} is absent although it was just read")));
    };
    if deleted <= written {
        return Err(CliError::WrongResult(format!(
            "DEL: version {deleted} is not above {written}, the version of the value of key {key}"
        )));
    }
    print(client, output, "DEL", key, &format!("version {deleted}"))?;
    if client.get(key.as_bytes())?.is_some() {
        return Err(CliError::WrongResult(format!("GET after DEL: key {key} is still there")));
    }
    print(client, output, "GET", key, "absent, as expected")
}

fn print(client: &Client, output: &mut Output, step: &str, key: &str, result: &str) -> Result<(), CliError> {
    let via = client.endpoint().unwrap_or("no node");
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("step".to_owned(), json!(step));
        object.insert("key".to_owned(), json!(key));
        object.insert("result".to_owned(), json!(result));
        object.insert("endpoint".to_owned(), json!(via));
        output.object(object)?;
    } else {
        output.line(&format!("{step:7}  {key}: {result} (via {via})"))?;
    }
    // Flush after each step: the next one may block until the timeout.
    output.flush()
}
