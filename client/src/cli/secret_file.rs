//! Reads a secret from a file, and writes the `--secret-to` file. That file is written before the secret is sent to the
//! cluster, so a user never ends up with a secret that is stored nowhere.

use super::exit::CliError;
use apexkv_client::Error;
use apexkv_client::user::SECRET_BYTES_MAX;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Durably writes the secret to a new file with mode 0600. Never overwrites a file, which may hold a secret that is in
/// use.
pub(crate) fn write(path: &Path, secret: &str) -> Result<(), CliError> {
    if path.as_os_str() == "-" {
        return Err(Error::Usage(
            "--secret-to needs a file; without the flag, the secret goes to standard output".to_owned(),
        )
        .into());
    }
    let failed = |error: io::Error| {
        CliError::LocalIo(
            "write the secret",
            io::Error::new(error.kind(), format!("{}: {error}; nothing was changed", path.display())),
        )
    };
    let mut file = match OpenOptions::new().write(true).create_new(true).mode(0o600).open(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            let text = format!(
                "{} exists, and may hold a secret that is in use: name a new file; nothing was changed",
                path.display()
            );
            return Err(Error::Usage(text).into());
        }
        opened => opened.map_err(failed)?,
    };
    if let Err(error) = write_durably(&mut file, path, secret) {
        discard(path);
        return Err(failed(error));
    }
    Ok(())
}

fn write_durably(file: &mut File, path: &Path, secret: &str) -> io::Result<()> {
    writeln!(file, "{secret}")?;
    file.sync_all()?;
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(dir)?.sync_all()
}

/// Removes the file. Call it only if the cluster has definitely not stored the secret.
pub(crate) fn discard(path: &Path) {
    // Ignore errors: the caller reports why the secret is not stored.
    let _ = fs::remove_file(path);
}

/// Reads a secret, without trailing whitespace. The secret may be short, like a password that has come from Redis.
pub(crate) fn read(path: &Path) -> Result<Vec<u8>, String> {
    let contents = std::fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let secret = contents.trim_ascii_end();
    if !(1..=SECRET_BYTES_MAX).contains(&secret.len()) {
        return Err(format!(
            "{}: a secret has 1 to {SECRET_BYTES_MAX} bytes, this one {}",
            path.display(),
            secret.len()
        ));
    }
    Ok(secret.to_vec())
}
