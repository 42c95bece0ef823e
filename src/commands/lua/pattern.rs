//! Lua 5.1 patterns. Lua's own matcher cannot be interrupted and recurses without a limit. This one backtracks in the
//! same order, but keeps its choices on the heap and checks the time limit as it goes.

use crate::commands::lua::frame::{Frame, until_nul};
use crate::service::limits::SCRIPT_PATTERN_BYTES_MAX;
use mlua::Result;
use std::ops::Range;

/// As in Lua.
const CAPTURES_MAX: usize = 32;
/// The time limit is checked after this many steps. A step looks at about one byte.
const STEPS_PER_CHECK: usize = 4_096;

#[derive(Clone, Copy, Default)]
struct ByteSet([u64; 4]);

impl ByteSet {
    /// From pairs of a first and a last byte.
    const fn of_ranges(ranges: &[u8]) -> ByteSet {
        let mut words = [0; 4];
        let mut at = 0;
        while at < ranges.len() {
            let mut byte = ranges[at] as usize;
            while byte <= ranges[at + 1] as usize {
                words[byte / 64] |= 1 << (byte % 64);
                byte += 1;
            }
            at += 2;
        }
        ByteSet(words)
    }

    fn of(byte: u8) -> ByteSet {
        ByteSet::of_ranges(&[byte, byte])
    }

    /// What `%` and this byte stand for: a class of the C locale, or else the byte itself.
    fn escaped(letter: u8) -> ByteSet {
        let class = match letter.to_ascii_lowercase() {
            b'a' => const { ByteSet::of_ranges(b"AZaz") },
            b'c' => const { ByteSet::of_ranges(b"\0\x1f\x7f\x7f") },
            b'd' => const { ByteSet::of_ranges(b"09") },
            b'l' => const { ByteSet::of_ranges(b"az") },
            b'p' => const { ByteSet::of_ranges(b"!/:@[`{~") },
            b's' => const { ByteSet::of_ranges(b"\t\r  ") },
            b'u' => const { ByteSet::of_ranges(b"AZ") },
            b'w' => const { ByteSet::of_ranges(b"09AZaz") },
            b'x' => const { ByteSet::of_ranges(b"09AFaf") },
            b'z' => ByteSet::of(0),
            _ => return ByteSet::of(letter),
        };
        if letter.is_ascii_uppercase() { class.complement() } else { class }
    }

    fn complement(self) -> ByteSet {
        ByteSet(self.0.map(|word| !word))
    }

    fn add(&mut self, other: ByteSet) {
        for (word, other) in self.0.iter_mut().zip(other.0) {
            *word |= other;
        }
    }

    fn contains(&self, byte: u8) -> bool {
        self.0[usize::from(byte / 64)] >> (byte % 64) & 1 == 1
    }
}

enum PatternItem {
    One(ByteSet),
    /// Up to this many bytes, as many as possible: `?` and `*`.
    Greedy(ByteSet, usize),
    /// As few bytes as possible: `-`.
    Lazy(ByteSet),
    /// The start of the capture with this index.
    Open(usize),
    Close(usize),
    BackReference(usize),
    /// `%b` with its two delimiters.
    Balanced(u8, u8),
    /// `%f`.
    Frontier(ByteSet),
    /// `$`.
    End,
    /// Lua reports an error in a pattern only if a match gets that far.
    Malformed(&'static str),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CaptureKind {
    Unfinished,
    Text,
    /// `()`.
    Position,
}

/// What a match has captured.
pub(super) enum Capture<'a> {
    Text(&'a [u8]),
    /// Counts from 1.
    Position(usize),
}

struct Parser<'a> {
    rest: &'a [u8],
    items: Vec<PatternItem>,
    captures: Vec<CaptureKind>,
}

type Parsed<T> = std::result::Result<T, &'static str>;

impl Parser<'_> {
    fn item(&mut self) -> Parsed<PatternItem> {
        let (item, length) = match *self.rest {
            [b'(', ..] if self.captures.len() == CAPTURES_MAX => return Err("too many captures"),
            [b'(', ..] => {
                let is_position = self.rest.starts_with(b"()");
                self.captures.push(if is_position { CaptureKind::Position } else { CaptureKind::Unfinished });
                (PatternItem::Open(self.captures.len() - 1), if is_position { 2 } else { 1 })
            }
            [b')', ..] => {
                let index = self
                    .captures
                    .iter()
                    .rposition(|kind| *kind == CaptureKind::Unfinished)
                    .ok_or("invalid pattern capture")?;
                self.captures[index] = CaptureKind::Text;
                (PatternItem::Close(index), 1)
            }
            [b'$'] => (PatternItem::End, 1),
            [b'%', b'b', open, close, ..] => (PatternItem::Balanced(open, close), 4),
            [b'%', b'b', ..] => return Err("unbalanced pattern"),
            [b'%', b'f', b'[', ..] => {
                self.rest = &self.rest[2..];
                (PatternItem::Frontier(self.class()?), 0)
            }
            [b'%', b'f', ..] => return Err("missing '[' after '%f' in pattern"),
            [b'%', digit @ b'0'..=b'9', ..] => {
                let index = usize::from(digit.wrapping_sub(b'1'));
                match self.captures.get(index) {
                    Some(CaptureKind::Text) => (PatternItem::BackReference(index), 2),
                    // A position matches no text.
                    Some(CaptureKind::Position) => (PatternItem::One(ByteSet::default()), 2),
                    _ => return Err("invalid capture index"),
                }
            }
            _ => {
                let set = self.class()?;
                match self.rest.first() {
                    Some(b'?') => (PatternItem::Greedy(set, 1), 1),
                    Some(b'*') => (PatternItem::Greedy(set, usize::MAX), 1),
                    Some(b'+') => {
                        self.items.push(PatternItem::One(set));
                        (PatternItem::Greedy(set, usize::MAX), 1)
                    }
                    Some(b'-') => (PatternItem::Lazy(set), 1),
                    _ => (PatternItem::One(set), 0),
                }
            }
        };
        self.rest = &self.rest[length..];
        Ok(item)
    }

    /// Reads what matches a single byte.
    fn class(&mut self) -> Parsed<ByteSet> {
        let (set, length) = match *self.rest {
            [] | [b'%'] => return Err("malformed pattern (ends with '%')"),
            [b'%', letter, ..] => (ByteSet::escaped(letter), 2),
            [b'.', ..] => (ByteSet::default().complement(), 1),
            [b'[', b'^', ref members @ ..] => bracketed(members).map(|(set, length)| (set.complement(), length + 2))?,
            [b'[', ref members @ ..] => bracketed(members).map(|(set, length)| (set, length + 1))?,
            [byte, ..] => (ByteSet::of(byte), 1),
        };
        self.rest = &self.rest[length..];
        Ok(set)
    }
}

/// Reads the members of a set, of which the first may be `]`. Returns their length with the closing bracket.
fn bracketed(text: &[u8]) -> Parsed<(ByteSet, usize)> {
    let mut end = 0;
    while end == 0 || text.get(end) != Some(&b']') {
        let byte = *text.get(end).ok_or("malformed pattern (missing ']')")?;
        end += if byte == b'%' { 2 } else { 1 };
    }
    let mut set = ByteSet::default();
    let mut at = 0;
    while at < end {
        let (members, length) = match text[at..end] {
            // After a range that ends in `%`, this may escape the closing bracket, as in Lua.
            [b'%', ..] => (ByteSet::escaped(text[at + 1]), 2),
            [first, b'-', last, ..] => (ByteSet::of_ranges(&[first, last]), 3),
            _ => (ByteSet::of(text[at]), 1),
        };
        set.add(members);
        at += length;
    }
    Ok((set, end + 1))
}

/// Returns the position of the delimiter that balances an opening one just before `text`.
fn closing_position(text: &[u8], open: u8, close: u8) -> Option<usize> {
    let mut depth = 1_usize;
    for (at, &byte) in text.iter().enumerate() {
        if byte == close {
            depth -= 1;
            if depth == 0 {
                return Some(at);
            }
        } else if byte == open {
            depth += 1;
        }
    }
    None
}

/// A repetition that could match differently: the index of its item, and the bytes that it matches at present.
struct Choice {
    item: usize,
    matched: Range<usize>,
}

/// Matches one pattern against one subject.
pub(super) struct Matcher<'a> {
    frame: &'a Frame<'a>,
    subject: &'a [u8],
    items: Vec<PatternItem>,
    is_anchored: bool,
    kinds: Vec<CaptureKind>,
    /// A pattern has no alternatives, so every match sets all captures, and backtracking need not undo them.
    captures: Vec<Range<usize>>,
    /// At most one for each item.
    choices: Vec<Choice>,
    steps: usize,
}

impl<'a> Matcher<'a> {
    /// Without `may_anchor`, a leading `^` is an ordinary byte.
    pub(super) fn new(
        frame: &'a Frame<'a>,
        subject: &'a [u8],
        pattern: &[u8],
        may_anchor: bool,
    ) -> Result<Matcher<'a>> {
        let pattern = until_nul(pattern);
        if pattern.len() > SCRIPT_PATTERN_BYTES_MAX {
            return Err(frame
                .error(format!("the pattern has {} bytes; the limit is {SCRIPT_PATTERN_BYTES_MAX}", pattern.len())));
        }
        let is_anchored = may_anchor && pattern.starts_with(b"^");
        let rest = if is_anchored { &pattern[1..] } else { pattern };
        let mut parser = Parser { rest, items: Vec::new(), captures: Vec::new() };
        while !parser.rest.is_empty() && !matches!(parser.items.last(), Some(PatternItem::Malformed(_))) {
            let item = parser.item().unwrap_or_else(PatternItem::Malformed);
            parser.items.push(item);
        }
        let Parser { items, captures: kinds, .. } = parser;
        Ok(Matcher {
            frame,
            subject,
            items,
            is_anchored,
            captures: vec![0..0; kinds.len()],
            kinds,
            choices: Vec::new(),
            steps: 0,
        })
    }

    pub(super) fn is_anchored(&self) -> bool {
        self.is_anchored
    }

    /// Returns the first match that begins at `from` or later.
    pub(super) fn find(&mut self, from: usize) -> Result<Option<Range<usize>>> {
        let last_start = if self.is_anchored { from } else { self.subject.len() };
        for start in from..=last_start {
            if let Some(end) = self.match_at(start)? {
                return Ok(Some(start..end));
            }
        }
        Ok(None)
    }

    pub(super) fn capture_count(&self) -> usize {
        self.kinds.len()
    }

    /// Returns a capture of the last match, `whole`. That is also the first capture of a pattern that has none.
    pub(super) fn capture(&self, index: usize, whole: &Range<usize>) -> Result<Capture<'a>> {
        match self.kinds.get(index) {
            Some(CaptureKind::Text) => Ok(Capture::Text(&self.subject[self.captures[index].clone()])),
            Some(CaptureKind::Position) => Ok(Capture::Position(self.captures[index].start + 1)),
            Some(CaptureKind::Unfinished) => Err(self.frame.error("unfinished capture")),
            None if index == 0 => Ok(Capture::Text(&self.subject[whole.clone()])),
            None => Err(self.frame.error("invalid capture index")),
        }
    }

    /// Counts work, and stops the script if its time is up.
    pub(super) fn charge(&mut self, steps: usize) -> Result<()> {
        self.steps += steps;
        if self.steps < STEPS_PER_CHECK {
            return Ok(());
        }
        self.steps = 0;
        self.frame.check_time()
    }

    /// Returns the end of the match that begins at `start`.
    fn match_at(&mut self, start: usize) -> Result<Option<usize>> {
        self.choices.clear();
        self.charge(1)?;
        let mut item = 0;
        let mut at = start;
        while item < self.items.len() {
            if let Some(end) = self.advance(item, at)? {
                item += 1;
                at = end;
                continue;
            }
            let Some((revised, end)) = self.backtrack() else { return Ok(None) };
            item = revised + 1;
            at = end;
        }
        Ok(Some(at))
    }

    /// Matches one item at `at`, and returns where it ends.
    fn advance(&mut self, item: usize, at: usize) -> Result<Option<usize>> {
        let rest = &self.subject[at..];
        let mut steps = 1;
        let length = match &self.items[item] {
            PatternItem::One(set) => rest.first().is_some_and(|byte| set.contains(*byte)).then_some(1),
            PatternItem::Greedy(set, max) => {
                let length = rest.iter().take(*max).take_while(|byte| set.contains(**byte)).count();
                self.choices.push(Choice { item, matched: at..at + length });
                steps += length;
                Some(length)
            }
            PatternItem::Lazy(_) => {
                self.choices.push(Choice { item, matched: at..at });
                Some(0)
            }
            PatternItem::Open(index) => {
                self.captures[*index].start = at;
                Some(0)
            }
            PatternItem::Close(index) => {
                self.captures[*index].end = at;
                Some(0)
            }
            PatternItem::BackReference(index) => {
                let captured = &self.subject[self.captures[*index].clone()];
                steps += captured.len();
                rest.starts_with(captured).then_some(captured.len())
            }
            PatternItem::Balanced(open, close) if rest.first() == Some(open) => {
                let last = closing_position(&rest[1..], *open, *close);
                steps += last.unwrap_or(rest.len());
                last.map(|last| last + 2)
            }
            PatternItem::Balanced(..) => None,
            PatternItem::Frontier(set) => {
                let before = self.subject[..at].last().unwrap_or(&0);
                let after = rest.first().unwrap_or(&0);
                (!set.contains(*before) && set.contains(*after)).then_some(0)
            }
            PatternItem::End => rest.is_empty().then_some(0),
            PatternItem::Malformed(reason) => return Err(self.frame.error(reason)),
        };
        self.charge(steps)?;
        Ok(length.map(|length| at + length))
    }

    /// Revises the last choice that can be revised. Returns its item, and where that ends.
    fn backtrack(&mut self) -> Option<(usize, usize)> {
        loop {
            let Choice { item, matched } = self.choices.last_mut()?;
            match &self.items[*item] {
                PatternItem::Lazy(set) if self.subject.get(matched.end).is_some_and(|byte| set.contains(*byte)) => {
                    matched.end += 1
                }
                PatternItem::Greedy(..) if matched.end > matched.start => matched.end -= 1,
                _ => {
                    self.choices.pop();
                    continue;
                }
            }
            return Some((*item, matched.end));
        }
    }
}
