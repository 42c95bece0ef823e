use super::*;

/// Resolves `written` as the value of a variable, given that `files` exist. Returns the path and whether there is a
/// warning.
fn read(written: &str, files: &[&str]) -> (String, bool) {
    let written = Path::new(written);
    let home = Some(Path::new("/home/u"));
    let exists = |path: &Path| files.iter().any(|file| path == Path::new(file));
    let clean = trimmed(written);
    let used = resolve(written, clean, home, &exists).expect("there is a home");
    let has_warning = warning(written, clean, home, &exists).is_some();
    (used.display().to_string(), has_warning)
}

#[test]
fn a_new_path_is_cleaned_and_expanded() {
    for (written, used) in
        [("~/kv", "/home/u/kv"), ("\"~/kv\"\r", "/home/u/kv"), ("data\r", "data"), ("./~/kv", "./~/kv"), ("a/~", "a/~")]
    {
        assert_eq!(read(written, &[]), (used.to_owned(), false), "{written:?}");
    }
    assert!(
        resolve(Path::new("~/kv"), Path::new("~/kv"), None, &|_| false).is_err_and(|reason| reason.contains("HOME"))
    );
}

#[test]
fn what_exists_under_the_literal_name_stays_in_use() {
    assert_eq!(read("~/kv", &["~", "~/kv", "/home/u/kv"]), ("~/kv".to_owned(), true));
    assert_eq!(read("~/new", &["~"]), ("~/new".to_owned(), true));
    assert_eq!(read("data\r", &["data\r", "data"]), ("data\r".to_owned(), true));
    assert_eq!(
        read("~/kv", &["~", "/home/u/kv"]),
        ("/home/u/kv".to_owned(), false),
        "it was moved, as the warning says"
    );
}

#[test]
fn an_argument_keeps_its_whitespace_and_gets_a_warning() {
    for written in ["out ", "out\r", "'out'"].map(Path::new) {
        assert_eq!(path(written).as_deref(), Ok(written));
        assert!(path_warning(written).is_some_and(|text| text.contains("did you mean \"out\"")), "{written:?}");
    }
}

#[test]
fn unexpanded_shell_syntax_gets_a_warning() {
    for written in ["$HOME/kv", "${HOME}/kv", "~other/kv"] {
        assert_eq!(read(written, &[]), (written.to_owned(), true));
    }
}
