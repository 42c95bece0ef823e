//! The single-key commands.

use super::args::{SetArguments, bytes};
use super::cluster::ConnectionOptions;
use super::exit::{CliError, Exit};
use super::json::{self, Object};
use super::output::Output;
use super::transfer::Collection;
use super::values::Ttl;
use apexkv_client::protocol::LARGEST_VALUE;
use apexkv_client::{Client, Error, KeyState, Transacted, Transaction, When};
use serde_json::json;
use std::borrow::Cow;
use std::ffi::OsStr;
use std::io::{self, Read};
use std::time::Duration;

pub(crate) fn set(client: &mut Client, output: &mut Output, arguments: &SetArguments) -> Result<Exit, CliError> {
    let SetArguments { key, value, ttl, lease, keep_ttl, if_absent, if_version } = arguments;
    let name = bytes(key);
    let value = read_value(value)?;
    if *keep_ttl {
        client.set_keeping_life(name, &value)?;
        return finish(client, output, key);
    }
    let expected = if *if_absent { Some(0) } else { *if_version };
    let condition = expected.map_or_else(Transaction::new, |expected| Transaction::new().check(name, expected));
    let version = if let Some(lease) = lease {
        write(client, &condition.set_leased(name, &value, *lease))?
    } else if let Some(ttl) = ttl {
        write(client, &condition.set_for(name, &value, *ttl))?
    } else if let Some(expected) = expected {
        client.compare_and_set(name, expected, &value)?
    } else {
        client.set(name, &value)?
    };
    print_version(client, output, key, version)
}

/// Runs a transaction that writes one key, and returns the version.
fn write(client: &mut Client, transaction: &Transaction) -> Result<u64, Error> {
    match client.transact(transaction)? {
        Transacted::Done { version, .. } => Ok(version),
        Transacted::Refused { current, .. } => Err(Error::Conflict { current }),
    }
}

pub(crate) fn expire(
    client: &mut Client,
    output: &mut Output,
    key: &OsStr,
    ttl: Ttl,
    condition: Option<&str>,
) -> Result<Exit, CliError> {
    let when = match condition.map(str::to_ascii_lowercase).as_deref() {
        Some("endless") => When::Endless,
        Some("ending") => When::Ending,
        Some("later") => When::Later,
        Some("earlier") => When::Earlier,
        _ => When::Always,
    };
    let exists = client.expire_if(bytes(key), ttl.0, when)?;
    if exists { finish(client, output, key) } else { Err(CliError::NotFound) }
}

/// Finishes a command that prints nothing in text mode.
fn finish(client: &Client, output: &mut Output, key: &OsStr) -> Result<Exit, CliError> {
    if output.is_json() {
        output.object(key_object(client, key))?;
    }
    Ok(Exit::Success)
}

pub(crate) fn time_to_live(client: &mut Client, output: &mut Output, key: &OsStr) -> Result<Exit, CliError> {
    let state = client.state(bytes(key))?;
    if state.version == 0 {
        return Err(CliError::NotFound);
    }
    let mut object = key_object(client, key);
    json::put_ttl(&mut object, state.life);
    print(output, object, &Ttl(state.life).to_string())
}

pub(crate) fn add(client: &mut Client, output: &mut Output, key: &OsStr, by: i64) -> Result<Exit, CliError> {
    let sum = client.add(bytes(key), by)?;
    let mut object = key_object(client, key);
    object.insert("sum".to_owned(), json!(sum));
    print(output, object, &sum.to_string())
}

pub(crate) fn append(client: &mut Client, output: &mut Output, key: &OsStr, value: &OsStr) -> Result<Exit, CliError> {
    let length = client.append(bytes(key), &read_value(value)?)?;
    let mut object = key_object(client, key);
    object.insert("length".to_owned(), json!(length));
    print(output, object, &length.to_string())
}

/// Prints `object` in JSON mode and `text` otherwise.
fn print(output: &mut Output, object: Object, text: &str) -> Result<Exit, CliError> {
    if output.is_json() {
        output.object(object)?
    } else {
        output.line(text)?
    }
    Ok(Exit::Success)
}

pub(crate) fn compare_and_set(
    client: &mut Client,
    output: &mut Output,
    key: &OsStr,
    expected: u64,
    value: &OsStr,
) -> Result<Exit, CliError> {
    let value = read_value(value)?;
    let version = client.compare_and_set(bytes(key), expected, &value)?;
    print_version(client, output, key, version)
}

pub(crate) fn get(
    options: &ConnectionOptions,
    client: &mut Client,
    output: &mut Output,
    key: &OsStr,
    max_age: Option<Duration>,
) -> Result<Exit, CliError> {
    let found = match max_age {
        Some(max_age) => client.get_recent(bytes(key), max_age).map(|found| found.map(|(_, value)| value)),
        None => client.get(bytes(key)),
    };
    // Only the leader reads collections.
    if found.as_ref().is_err_and(is_wrong_type) {
        let collection = Collection::fetch(options, client, bytes(key))?;
        return collection.print(output, key_object(client, key));
    }
    let value = found?.ok_or(CliError::NotFound)?;
    if output.is_json() {
        let mut object = key_object(client, key);
        json::put_bytes(&mut object, "value", &value);
        output.object(object)?;
    } else {
        output.raw(&value)?;
        output.newline_on_terminal()?;
    }
    Ok(Exit::Success)
}

fn is_wrong_type(error: &Error) -> bool {
    matches!(error, Error::Refused { message, .. } if message.starts_with("WRONGTYPE"))
}

pub(crate) fn get_versioned(
    options: &ConnectionOptions,
    client: &mut Client,
    output: &mut Output,
    key: &OsStr,
    ttl: bool,
) -> Result<Exit, CliError> {
    match get_versioned_string(client, output, key, ttl) {
        Err(CliError::Client(error)) if is_wrong_type(&error) => {}
        result => return result,
    }
    let collection = Collection::fetch_versioned(options, client, bytes(key))?;
    let mut object = key_object(client, key);
    object.insert("version".to_owned(), json!(collection.version));
    let mut heading = collection.version.to_string();
    if ttl {
        json::put_ttl(&mut object, collection.ttl);
        heading += &format!("\t{}", Ttl(collection.ttl));
    }
    if !output.is_json() {
        output.line(&heading)?;
    }
    collection.contents.print(output, object)
}

fn get_versioned_string(client: &mut Client, output: &mut Output, key: &OsStr, ttl: bool) -> Result<Exit, CliError> {
    let state = if ttl { Some(client.state(bytes(key))?) } else { None };
    let (version, value) = match &state {
        Some(KeyState { version: 0, .. }) => return Err(CliError::NotFound),
        Some(KeyState { version, value: Some(value), .. }) if !value.is_empty() => (*version, value.clone()),
        // A node omits a value that it cannot read, and shows a collection as an empty value.
        _ => client.get_versioned(bytes(key))?.ok_or(CliError::NotFound)?,
    };
    let remaining = state.map(|state| state.life);
    if output.is_json() {
        let mut object = key_object(client, key);
        object.insert("version".to_owned(), json!(version));
        if let Some(ttl) = remaining {
            json::put_ttl(&mut object, ttl);
        }
        json::put_bytes(&mut object, "value", &value);
        output.object(object)?;
    } else {
        output.raw(format!("{version}\t").as_bytes())?;
        if let Some(ttl) = remaining {
            output.raw(format!("{}\t", Ttl(ttl)).as_bytes())?;
        }
        output.raw(&value)?;
        output.newline_on_terminal()?;
    }
    Ok(Exit::Success)
}

pub(crate) fn print_version(client: &Client, output: &mut Output, key: &OsStr, version: u64) -> Result<Exit, CliError> {
    if output.is_json() {
        let mut object = key_object(client, key);
        object.insert("version".to_owned(), json!(version));
        output.object(object)?;
    } else {
        output.line(&version.to_string())?;
    }
    Ok(Exit::Success)
}

/// The JSON object of a successful command, with the key and the node that answered.
fn key_object(client: &Client, key: &OsStr) -> Object {
    let mut object = json::object(true, "OK");
    json::put_bytes(&mut object, "key", bytes(key));
    object.insert("endpoint".to_owned(), json!(client.endpoint()));
    object
}

/// Returns the bytes of an argument, or reads standard input for `-`.
fn read_value(argument: &OsStr) -> Result<Cow<'_, [u8]>, CliError> {
    if argument != "-" {
        return Ok(Cow::Borrowed(bytes(argument)));
    }
    let mut value = Vec::new();
    let mut input = io::stdin().lock().take(LARGEST_VALUE as u64 + 1);
    input.read_to_end(&mut value).map_err(|error| CliError::LocalIo("read standard input", error))?;
    if value.len() > LARGEST_VALUE {
        let reason = format!(
            "standard input has more than {LARGEST_VALUE} bytes, the limit of a value; split it over several keys"
        );
        return Err(CliError::Client(Error::Usage(reason)));
    }
    Ok(Cow::Owned(value))
}
