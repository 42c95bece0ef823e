//! Redis glob patterns: `*`, `?`, `[a-z]`, `[^x]` and `\x`. A pattern is compiled to a bit-parallel NFA, so matching never backtracks: each
//! byte of the text costs one step per 64 states.

/// A glob compiled to an NFA: one state per element, plus the accepting state.
pub(crate) struct Glob {
    /// One item per 64 states: for each byte, the states that it advances; then the states with a `*` loop.
    words: Vec<([u64; 256], u64)>,
    /// The accepting state.
    accepting: usize,
}

impl Glob {
    pub(crate) fn new(mut pattern: &[u8]) -> Glob {
        let (mut words, mut end) = (vec![([0; 256], 0); pattern.len() / 64 + 1], 0);
        while let [first, rest @ ..] = pattern {
            let ((matching, stars), state) = (&mut words[end / 64], 1 << (end % 64));
            end += usize::from(*first != b'*');
            pattern = match (first, rest) {
                (b'*', _) => {
                    *stars |= state;
                    rest
                }
                (b'?', _) => {
                    matching.iter_mut().for_each(|states| *states |= state);
                    rest
                }
                (b'[', _) => add_class(rest, matching, state),
                (b'\\', [byte, rest @ ..]) | (byte, rest) => {
                    matching[usize::from(*byte)] |= state;
                    rest
                }
            };
        }
        // A pattern may have more bytes than states.
        words.truncate(end / 64 + 1);
        Glob { words, accepting: end }
    }

    /// Whether the whole text matches.
    pub(crate) fn matches(&self, text: &[u8]) -> bool {
        let mut reached = vec![0; self.words.len()];
        reached[0] = 1;
        for byte in text {
            let mut carried = 0;
            for (states, (matching, stars)) in reached.iter_mut().zip(&self.words) {
                let passed = *states & matching[usize::from(*byte)];
                *states = *states & stars | passed << 1 | carried;
                carried = passed >> 63;
            }
        }
        reached[self.accepting / 64] >> (self.accepting % 64) & 1 == 1
    }
}

/// Adds `state` to every byte of a character class. `class` starts after the opening bracket; an unclosed class extends to the end of the
/// pattern. Returns the rest of the pattern.
fn add_class<'a>(class: &'a [u8], matching: &mut [u64; 256], state: u64) -> &'a [u8] {
    let (wanted, mut class) = class.strip_prefix(b"^").map_or((true, class), |rest| (false, rest));
    let after_class = loop {
        let (from, to, rest) = match class {
            [] => break class,
            [b']', rest @ ..] => break rest,
            [from, b'-', to, rest @ ..] if *from != b'\\' => (from.min(to), from.max(to), rest),
            [b'\\', byte, rest @ ..] | [byte, rest @ ..] => (byte, byte, rest),
        };
        matching[usize::from(*from)..=usize::from(*to)].iter_mut().for_each(|states| *states |= state);
        class = rest;
    };
    if !wanted {
        matching.iter_mut().for_each(|states| *states ^= state);
    }
    after_class
}

/// Returns the literal prefix of a pattern: every matching text starts with it.
pub(crate) fn literal_prefix(pattern: &[u8]) -> &[u8] {
    let end = pattern.iter().position(|byte| matches!(byte, b'*' | b'?' | b'[' | b'\\'));
    &pattern[..end.unwrap_or(pattern.len())]
}

#[cfg(test)]
mod tests {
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
        let (pattern, text) = ([&b"*"[..], &b"a".repeat(1_000), b"b"].concat(), b"a".repeat(1 << 20));
        let glob = Glob::new(&pattern);
        assert!(!glob.matches(&text));
        assert_eq!(glob.words.len(), 16, "steps for each byte");
    }
}
