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
mod tests;
