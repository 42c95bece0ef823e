//! The files that recordings go to.

use crate::comparison::replay::{agrees, lines_of, path_of};
use apexkv_kit::setting;
use std::path::Path;

/// Replaces a file in `tests/commands` if `make record` runs the tests. Returns whether it does.
pub(crate) fn store_if_asked(name: &str, text: &str) -> bool {
    let is_asked = setting("APEXKV_BLESS") == Some(1);
    if is_asked {
        std::fs::write(path_of(name), text).expect("tests/commands is writable");
    }
    is_asked
}

/// Fails the test if a file in `tests/commands` differs from a fresh recording, unless that replaces it.
pub(crate) fn check_or_store(name: &str, text: &str) {
    if store_if_asked(name, text) {
        return;
    }
    let path = path_of(name);
    let stored = lines_of(&path);
    with_fresh(&name.replace('/', "-"), text, |fresh| {
        let fresh = lines_of(fresh);
        for ((number, old), (_, new)) in stored.iter().zip(&fresh) {
            let is_same = agrees(old.trim_start(), new.trim_start());
            assert!(
                is_same,
                "{}:{number} is out of date; run `make record`\nstored: {old}\nfresh:  {new}",
                path.display()
            );
        }
        assert_eq!(stored.len(), fresh.len(), "the lines of {}; run `make record`", path.display());
    });
}

/// Runs a check on a file with a fresh recording. The file stays in the build directory if the check fails.
pub(crate) fn with_fresh(name: &str, text: &str, check: impl FnOnce(&Path)) {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("fresh-{name}"));
    std::fs::write(&path, text).expect("the build directory is writable");
    check(&path);
    std::fs::remove_file(&path).expect("the build directory is writable");
}
