//! `config`: the cluster settings.

use super::cluster::ConnectionOptions;
use super::exit::{CliError, Exit};
use super::json::{self, Object};
use super::output::Output;
use super::transfer::call_leader;
use apexkv_client::text::escape;
use apexkv_client::{Client, Error};
use std::collections::BTreeMap;
use std::ffi::OsStr;

pub(crate) fn run(
    options: &ConnectionOptions,
    client: &mut Client,
    output: &mut Output,
    name: Option<&str>,
    value: Option<&OsStr>,
) -> Result<Exit, CliError> {
    let mut settings = fetch(options, client)?;
    if let Some(name) = name.map(str::to_ascii_lowercase) {
        if !settings.contains_key(&name) {
            let known = Vec::from_iter(settings.into_keys()).join(", ");
            return Err(Error::Usage(format!("{name:?} is no cluster setting; choose one of {known}")).into());
        }
        if let Some(value) = value {
            call_leader(options, client, &[b"CONFIG", b"SET", name.as_bytes(), value.as_encoded_bytes()])?;
            settings = fetch(options, client)?;
        }
        settings.retain(|known, _| *known == name);
    }
    if output.is_json() {
        let settings: Object = settings.into_iter().map(|(name, value)| (name, value.into())).collect();
        let mut object = json::object(true, "ok");
        object.insert("settings".to_owned(), settings.into());
        output.object(object)?;
    } else {
        for (setting, value) in settings {
            let value = escape(value.as_bytes());
            output.line(&if name.is_some() { value } else { format!("{setting}\t{value}") })?;
        }
    }
    Ok(Exit::Success)
}

fn fetch(options: &ConnectionOptions, client: &mut Client) -> Result<BTreeMap<String, String>, CliError> {
    let words = call_leader(options, client, &[b"APEXKV", b"CONFIG", b"LIST"])?.strings().unwrap_or_default();
    let text = |word: &[u8]| String::from_utf8_lossy(word).into_owned();
    Ok(words.as_chunks::<2>().0.iter().map(|[name, value]| (text(name), text(value))).collect())
}
