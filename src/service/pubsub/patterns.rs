//! Finds the patterns that match a channel. Programs have tens of thousands, nearly all of the form `prefix*`, so a
//! message visits only those whose literal prefix fits, and only the rest of a pattern is compiled.

use crate::service::reads::glob::{Glob, SPECIAL_BYTES, literal_prefix};
use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};

/// What follows the literal prefix of a pattern.
pub(super) enum PatternTail {
    Nothing,
    Anything,
    Compiled(Glob),
}

impl PatternTail {
    pub(super) fn of(pattern: &[u8]) -> PatternTail {
        match &pattern[literal_prefix(pattern).len()..] {
            b"" => PatternTail::Nothing,
            b"*" => PatternTail::Anything,
            tail => PatternTail::Compiled(Glob::new(tail)),
        }
    }

    pub(super) fn matches(&self, text: &[u8]) -> bool {
        match self {
            PatternTail::Nothing => text.is_empty(),
            PatternTail::Anything => true,
            PatternTail::Compiled(glob) => glob.matches(text),
        }
    }

    pub(super) fn memory(&self) -> usize {
        if let PatternTail::Compiled(glob) = self { glob.memory() } else { 0 }
    }
}

/// Calls `visit` with each pattern whose literal prefix begins `channel`, its value, and the rest of the channel.
pub(super) fn visit_candidates<T>(
    patterns: &BTreeMap<Box<[u8]>, T>,
    channel: &[u8],
    mut visit: impl FnMut(&[u8], &T, &[u8]),
) {
    let mut rest = patterns.range::<[u8], _>(..);
    while let Some((pattern, value)) = rest.next() {
        if let Some(tail) = channel.strip_prefix(literal_prefix(pattern)) {
            visit(pattern, value, tail);
            continue;
        }
        let Some(next) = next_candidate(pattern, channel) else { return };
        rest = patterns.range::<[u8], _>((Included(&next[..]), Unbounded));
    }
}

/// Returns a lower bound for the candidates after `misfit`, which is none. Each shares some bytes with both `misfit`
/// and the channel, and goes on with a greater byte than `misfit`: that of the channel, or a special one.
fn next_candidate(misfit: &[u8], channel: &[u8]) -> Option<Vec<u8>> {
    let common = misfit.iter().zip(channel).take_while(|(one, other)| one == other).count();
    (0..=common).rev().find_map(|at| {
        let byte = SPECIAL_BYTES.iter().chain(channel.get(at)).filter(|byte| **byte > misfit[at]).min()?;
        Some([&channel[..at], &[*byte]].concat())
    })
}

#[cfg(test)]
mod tests;
