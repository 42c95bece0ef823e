//! Secrets surrounded by a byte order mark, whitespace or quotes. The cluster compares secrets byte for byte and may
//! have been given the secret in that very form, so the form as written is always kept as a fallback.

use super::text::{decode, unquote};
use crate::builder::Builder;
use crate::client::Client;
use crate::error::Error;
use crate::protocol::{AUTH_LOGIN, Command, Status};
use crate::user::SECRET_BYTES_MIN;

/// Strips what an editor or an env file has added to a secret. Returns `None` if nothing was added, or if the remainder
/// is not ASCII text long enough to be a secret.
pub fn clean_secret(written: &[u8]) -> Option<Vec<u8>> {
    let text = decode(written).ok()?;
    let clean = unquote(&text);
    let is_secret = clean.len() >= SECRET_BYTES_MIN && clean.is_ascii();
    (is_secret && clean.as_bytes() != written).then(|| clean.as_bytes().to_vec())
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
    let written = from_file.or_else(|| std::env::var_os("APEXKV_SECRET").map(std::ffi::OsString::into_encoded_bytes));
    let written = written.ok_or("--user needs the user's secret, in --secret-file or in APEXKV_SECRET")?;
    let Some(clean) = clean_secret(&written) else {
        let warning = written.is_empty().then(|| "APEXKV_SECRET is set, but empty".to_owned());
        return Ok((written, warning));
    };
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
