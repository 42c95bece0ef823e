use super::*;

fn value(typed: &str) -> (String, Vec<String>) {
    let (words, warnings) = split(&format!("set 'k' {typed}")).expect("all quotes are closed");
    (words[2..].join("|"), warnings)
}

#[test]
fn ordinary_quoting_gives_no_warning() {
    for (typed, read) in [
        ("'two words'", "two words"),
        ("\"word\"", "word"),
        (r#"'{"a":1}'"#, r#"{"a":1}"#),
        (r#""{\"a\":1}""#, r#"{"a":1}"#),
        (r#"{\"a\":1}"#, r#"{"a":1}"#),
        (r"'it'\''s'", "it's"),
        (r"two\ words", "two words"),
        (r"C:\\temp", r"C:\temp"),
        (r#""C:\temp""#, r"C:\temp"),
        ("user:'John Doe'", "user:John Doe"),
        ("v --ttl='5s'", "v|--ttl=5s"),
        ("a#b # it's a comment", "a#b"),
        ("''", ""),
    ] {
        assert_eq!(value(typed), (read.to_owned(), Vec::new()), "{typed}");
    }
}

#[test]
fn unexpectedly_stripped_characters_cause_a_warning() {
    for (typed, read, cause) in [
        (r#"{"a":1}"#, "{a:1}", "quotes"),
        (r#"{"a b":"c d"}"#, "{a b:c d}", "quotes"),
        (r#""{"a":1}""#, "{a:1}", "quotes"),
        (r#"name="x""#, "name=x", "quotes"),
        ("rock'n'roll", "rocknroll", "double quotes"),
        (r"C:\temp\new", "C:tempnew", "backslashes"),
        (r"é\ü", "éü", "backslashes"),
        ("#fff", "", "comment"),
    ] {
        let (found, warnings) = value(typed);
        assert_eq!((found.as_str(), warnings.len()), (read, 1), "{typed}: {warnings:?}");
        assert!(warnings[0].starts_with(typed) && warnings[0].contains(cause), "{warnings:?}");
    }
    assert!(value("v\rget k").1[0].starts_with("a CR without LF"));
}
