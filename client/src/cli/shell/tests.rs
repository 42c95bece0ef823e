use super::*;

#[test]
fn the_grammar_is_consistent() {
    grammar().debug_assert();
}

#[test]
fn commands_and_flags_complete() {
    let words = ShellCompleter(grammar());
    assert_eq!(words.candidates(&[], "s"), ["scan", "set", "status"]);
    assert_eq!(words.candidates(&["help"], "get"), ["get", "getv"]);
    assert_eq!(words.candidates(&["scan", "prefix"], "--k"), ["--keys-only"]);
    assert_eq!(words.candidates(&["status"], "-"), ["--wait-leader"]);
    assert!(words.candidates(&["no such command"], "").is_empty());
    let history = rustyline::history::DefaultHistory::new();
    let context = Context::new(&history);
    assert_eq!(
        words.complete("get\u{3000}--no", 10, &context).ok(),
        Some((6, Vec::new())),
        "a three-byte space character"
    );
}
