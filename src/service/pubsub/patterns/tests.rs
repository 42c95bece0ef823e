use super::*;

/// Returns all texts of up to three bytes, with ordinary ones below, between and above the special ones.
fn texts() -> Vec<Vec<u8>> {
    let mut texts = vec![Vec::new()];
    for _ in 0..3 {
        texts = texts.iter().flat_map(|text| b"#*0?[\\a".map(|byte| [&text[..], &[byte]].concat())).collect();
        texts.push(Vec::new());
    }
    texts
}

#[test]
fn skipping_finds_the_same_patterns_as_trying_all() {
    for step in [1, 3, 11] {
        let compile = |pattern: &Vec<u8>| (pattern[..].into(), (PatternTail::of(pattern), Glob::new(pattern)));
        let patterns: BTreeMap<Box<[u8]>, _> = texts().iter().step_by(step).map(compile).collect();
        for channel in texts() {
            let mut found = Vec::new();
            visit_candidates(&patterns, &channel, |pattern, (tail, _), rest| {
                if tail.matches(rest) {
                    found.push(pattern.to_vec());
                }
            });
            let matching = patterns.iter().filter(|(_, (_, glob))| glob.matches(&channel));
            let expected: Vec<_> = matching.map(|(pattern, _)| pattern.to_vec()).collect();
            assert_eq!(found, expected, "{}", channel.escape_ascii());
        }
    }
}
