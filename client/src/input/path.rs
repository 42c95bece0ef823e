//! Paths that no shell has expanded: from a configuration file, an env file, or `--flag=`. A path that exists exactly
//! as written is always used as written, because a node may have its data there.

use super::text::unquote;
use std::path::{Path, PathBuf};

/// Returns the intended path. Expands `~`, and strips surrounding whitespace and quotes if the path comes from an
/// environment variable. Arguments are not stripped, so a command never overwrites a file other than the one it names.
pub fn path(written: &Path) -> Result<PathBuf, String> {
    resolve(written, cleaned(written), std::env::home_dir().as_deref(), &exists)
}

/// Returns a warning if the path is used as written although another one was probably intended.
pub fn path_warning(written: &Path) -> Option<String> {
    warning(written, cleaned(written), std::env::home_dir().as_deref(), &exists)
}

fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

fn cleaned(written: &Path) -> &Path {
    let is_variable = std::env::vars_os()
        .any(|(name, value)| name.as_encoded_bytes().starts_with(b"APEXKV_") && value == written.as_os_str());
    if is_variable { trimmed(written) } else { written }
}

fn trimmed(written: &Path) -> &Path {
    written.to_str().map(unquote).filter(|text| !text.is_empty()).map_or(written, Path::new)
}

fn resolve(
    written: &Path,
    clean: &Path,
    home: Option<&Path>,
    exists: &dyn Fn(&Path) -> bool,
) -> Result<PathBuf, String> {
    if let Some(literal) = [written, clean].into_iter().find(|path| exists(path)) {
        return Ok(literal.to_owned());
    }
    let Ok(below) = clean.strip_prefix("~") else { return Ok(clean.to_owned()) };
    let expanded = home.filter(|home| home.is_absolute()).map(|home| home.join(below));
    if !expanded.as_deref().is_some_and(exists) && exists(Path::new("~")) {
        return Ok(clean.to_owned());
    }
    expanded.ok_or_else(|| "~ is the home directory, but HOME does not name one; write the whole path".to_owned())
}

fn warning(written: &Path, clean: &Path, home: Option<&Path>, exists: &dyn Fn(&Path) -> bool) -> Option<String> {
    let used = resolve(written, clean, home, exists).ok()?;
    let first = used.iter().next()?.to_string_lossy();
    if used.as_os_str() != trimmed(&used).as_os_str() {
        Some(format!(
            "{used:?} has whitespace or quotes in its name, and is used as written: did you mean {:?}?",
            trimmed(&used)
        ))
    } else if first == "~" {
        Some(format!(
            "{0} is below ./~, which exists, and not in the home directory: move it there, or write ./{0}",
            used.display()
        ))
    } else if first.starts_with(['~', '$']) {
        Some(format!(
            "{first} is not expanded, so this is ./{}: write ~/ for the home directory, or the whole path",
            used.display()
        ))
    } else {
        None
    }
}

#[cfg(test)]
mod tests;
