use super::Glob;

fn matches(pattern: &[u8], text: &[u8]) -> bool {
    Glob::new(pattern).matches(text)
}

#[test]
fn patterns_match_as_in_redis() {
    let fits = ["*", "new", "n?w", "n[a-f]w", "n[f-a]w", "n[^x]w", "n\\ew", "*e*", "n*w*", "**new", "ne[w"];
    let differs = ["", "ne", "news", "n[^a-f]w", "*x*", "n\\*w", "?", "N*", "new?", "[a]*"];
    assert!(fits.iter().all(|pattern| matches(pattern.as_bytes(), b"new")), "{fits:?}");
    assert!(!differs.iter().any(|pattern| matches(pattern.as_bytes(), b"new")), "{differs:?}");
    assert!(matches(b"n\\*w", b"n*w") && matches(b"", b"") && matches(b"*", b"") && !matches(b"a", b""));
}

#[test]
fn no_pattern_takes_long() {
    assert!(!matches(&b"*a".repeat(10_000), &b"a".repeat(9_999)));
    assert!(!matches(&[&b"*a".repeat(1_000)[..], b"b"].concat(), &b"a".repeat(20_000)));
    let pattern = [&b"*"[..], &b"a".repeat(1_000), b"b"].concat();
    let text = b"a".repeat(1 << 20);
    let glob = Glob::new(&pattern);
    assert!(!glob.matches(&text));
    assert_eq!(glob.words.len(), 16, "steps for each byte");
}
