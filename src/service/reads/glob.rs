//! Redis glob patterns: `*`, `?`, `[a-z]`, `[^x]` and `\x`. A pattern is compiled to a bit-parallel NFA, so matching
//! never backtracks: each byte of the text costs one step per 64 states.

/// The bytes that end the literal prefix of a pattern.
pub(crate) const SPECIAL_BYTES: [u8; 4] = *b"*?[\\";

/// A glob compiled to an NFA: one state per element, plus the accepting state.
pub(crate) struct Glob {
    words: Vec<GlobWord>,
    /// The accepting state.
    accepting: usize,
}

/// The transitions of 64 states, with one bit for each.
#[derive(Clone)]
struct GlobWord {
    /// For each byte, the states that it advances.
    matching: [u64; 256],
    /// The states with a `*` loop.
    stars: u64,
}

impl Glob {
    pub(crate) fn new(mut pattern: &[u8]) -> Glob {
        let mut words = vec![GlobWord { matching: [0; 256], stars: 0 }; pattern.len() / 64 + 1];
        let mut end = 0;
        while let [first, rest @ ..] = pattern {
            let word = &mut words[end / 64];
            let state = 1 << (end % 64);
            pattern = rest;
            match (first, rest) {
                (b'*', _) => {
                    // A loop takes no state of its own.
                    word.stars |= state;
                    continue;
                }
                (b'?', _) => add_state(&mut word.matching, state),
                (b'[', _) => pattern = add_class(rest, &mut word.matching, state),
                (b'\\', [escaped, rest @ ..]) => {
                    word.matching[usize::from(*escaped)] |= state;
                    pattern = rest;
                }
                (byte, _) => word.matching[usize::from(*byte)] |= state,
            }
            end += 1;
        }
        // A pattern may have more bytes than states.
        words.truncate(end / 64 + 1);
        Glob { words, accepting: end }
    }

    pub(crate) fn memory(&self) -> usize {
        self.words.capacity() * size_of::<GlobWord>()
    }

    /// Whether the whole text matches.
    pub(crate) fn matches(&self, text: &[u8]) -> bool {
        if let [word] = &self.words[..] {
            let step =
                |states: u64, byte: &u8| (states & word.stars) | ((states & word.matching[usize::from(*byte)]) << 1);
            let is_star = self.accepting == 0 && word.stars != 0;
            return is_star || text.iter().fold(1, step) & (1 << self.accepting) != 0;
        }
        let mut reached = vec![0; self.words.len()];
        reached[0] = 1;
        for byte in text {
            let mut carried = 0;
            for (states, word) in reached.iter_mut().zip(&self.words) {
                let passed = *states & word.matching[usize::from(*byte)];
                *states = (*states & word.stars) | (passed << 1) | carried;
                carried = passed >> 63;
            }
        }
        reached[self.accepting / 64] & (1 << (self.accepting % 64)) != 0
    }
}

/// Makes each of these bytes advance `state`.
fn add_state(matching: &mut [u64], state: u64) {
    for states in matching {
        *states |= state;
    }
}

/// Adds `state` to every byte of a character class. `class` starts after the opening bracket; an unclosed class extends
/// to the end of the pattern. Returns the rest of the pattern.
fn add_class<'a>(class: &'a [u8], matching: &mut [u64; 256], state: u64) -> &'a [u8] {
    let is_negated = class.starts_with(b"^");
    let mut class = if is_negated { &class[1..] } else { class };
    let after_class = loop {
        let (from, to, rest) = match class {
            [] => break class,
            [b']', rest @ ..] => break rest,
            [from, b'-', to, rest @ ..] if *from != b'\\' => (from.min(to), from.max(to), rest),
            [b'\\', byte, rest @ ..] | [byte, rest @ ..] => (byte, byte, rest),
        };
        add_state(&mut matching[usize::from(*from)..=usize::from(*to)], state);
        class = rest;
    };
    if is_negated {
        for states in matching {
            *states ^= state;
        }
    }
    after_class
}

/// Returns the literal prefix of a pattern: every matching text starts with it.
pub(crate) fn literal_prefix(pattern: &[u8]) -> &[u8] {
    let end = pattern.iter().position(|byte| SPECIAL_BYTES.contains(byte));
    &pattern[..end.unwrap_or(pattern.len())]
}

#[cfg(test)]
mod tests;
