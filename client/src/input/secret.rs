//! Secrets surrounded by a byte order mark, whitespace or quotes. The cluster compares secrets byte for byte and may
//! have been given the secret in that very form, so the form as written is always kept as a fallback.

use super::text::{decode, unquote};
use crate::builder::Builder;
use crate::client::Client;
use crate::error::Error;
use crate::protocol::{AUTH_LOGIN, Command, Status};
use crate::user::SECRET_BYTES_MIN;

/// Reads a variable that holds a secret or a password. Returns it as written, with a warning if it is empty.
pub fn secret_variable(name: &str) -> Option<(Vec<u8>, Option<String>)> {
    let written = std::env::var_os(name)?.into_encoded_bytes();
    let warning = secret_forms(&written).is_empty().then(|| format!("{name} is set, but empty"));
    Some((written, warning))
}

/// Returns the forms in which a server may know a secret: without what an editor or an env file has added, and as
/// written. An empty secret has none.
pub fn secret_forms(written: &[u8]) -> Vec<Vec<u8>> {
    // Random bytes may begin like UTF-16.
    let is_text = |text: &String| text.is_ascii() || std::str::from_utf8(written).is_ok();
    let text = decode(written).ok().filter(is_text);
    match text.as_deref().map(unquote) {
        Some("") => Vec::new(),
        Some(clean) if clean.as_bytes() != written => vec![clean.into(), written.to_vec()],
        _ => vec![written.to_vec()],
    }
}

/// Strips what an editor or an env file has added to a secret. Returns `None` if nothing was added, or if the remainder
/// is not text long enough to be a secret.
pub fn clean_secret(written: &[u8]) -> Option<Vec<u8>> {
    secret_forms(written).into_iter().find(|form| form != written && form.len() >= SECRET_BYTES_MIN)
}

/// Describes what was added to the secret, as the start of a warning.
pub fn secret_warning(written: &[u8]) -> Option<String> {
    clean_secret(written)?;
    let added = match written {
        [0xef, 0xbb, 0xbf, ..] => "begins with a byte order mark (BOM)",
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "is saved as UTF-16, with a byte order mark (BOM)",
        [b'"' | b'\'', ..] => "has quotes around it",
        _ => "has blanks or a line end around it",
    };
    Some(format!("the secret {added}"))
}

/// Returns the secret with which `user` logs in, from `--secret-file` or else `APEXKV_SECRET`, and an optional warning.
/// If something was added to the secret, tries a login with the stripped form to find out which form the cluster
/// accepts. The error is a message for the user.
pub fn login_secret(
    settings: &Builder,
    user: &str,
    from_file: Option<Vec<u8>>,
) -> Result<(Vec<u8>, Option<String>), String> {
    let found = from_file.map(|written| (written, None)).or_else(|| secret_variable("APEXKV_SECRET"));
    let (written, warning) = found.ok_or("--user needs the user's secret, in --secret-file or in APEXKV_SECRET")?;
    let Some(clean) = clean_secret(&written) else { return Ok((written, warning)) };
    let login = |mut client: Client| {
        client.perform(Command::Auth, user.as_bytes(), &[&[AUTH_LOGIN], &clean], |_, _: &[u8]| Ok(()))
    };
    let tried = settings.clone().login(user, &clean).build().and_then(login);
    Ok(match tried {
        Ok(()) => (clean, None),
        // The stripped form was denied: either the form as written is correct, or the denial has another cause.
        Err(Error::Refused { status: Status::Denied, .. }) => (written, None),
        Err(_) => {
            let warning = secret_warning(&written)
                .map(|added| format!("{added}, and is sent as written, because no leader responds yet"));
            (written, warning)
        }
    })
}

#[cfg(test)]
mod tests;
