//! The arguments of a request, as ranges of its bytes. They borrow the receive buffer unless the request has to wait.

use crate::runtime::grants::step;
use crate::runtime::memory::Claim;
use crate::service::fault::Fault;
use crate::service::limits::{ARGUMENT_OVERHEAD, Limits, REQUEST_STEP_BYTES};
use crate::service::scripts::script_cache::Script;
use smallvec::SmallVec;
use std::borrow::Cow;
use std::ops::{Deref, Index, Range};
use std::sync::Arc;

/// The error for unknown or conflicting options, and for an option without its value.
pub(crate) const SYNTAX: &str = "syntax error";

/// No option of any command has a longer name.
const KEYWORD_BYTES_MAX: usize = 16;

/// Positions of arguments. Common requests need no allocation.
pub(crate) type Spans = SmallVec<Range<u32>, 6>;

/// The arguments of a request. Argument 0 is the command name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Args<'a> {
    wire: Cow<'a, [u8]>,
    spans: Spans,
    /// The script that the request names, if this node has cached it. It is resolved when the request is decoded.
    pub(crate) script: Option<Arc<Script>>,
    /// The Redis database that its client had selected.
    pub(crate) database: u8,
}

impl<'a> Args<'a> {
    pub(crate) fn new(wire: impl Into<Cow<'a, [u8]>>, spans: Spans) -> Args<'a> {
        Args { wire: wire.into(), spans, script: None, database: 0 }
    }

    /// Builds arguments that did not come from a client. Their [`Args::wire`] bytes are not a valid request.
    pub(crate) fn from_parts(parts: &[impl AsRef<[u8]>]) -> Args<'static> {
        let mut bytes = Vec::with_capacity(parts.iter().map(|part| part.as_ref().len()).sum());
        let mut spans = Spans::with_capacity(parts.len());
        for part in parts {
            let start = bytes.len() as u32;
            bytes.extend_from_slice(part.as_ref());
            spans.push(start..bytes.len() as u32);
        }
        Args::new(bytes, spans)
    }

    /// Returns the request as encoded in the client's protocol.
    pub(crate) fn wire(&self) -> &[u8] {
        &self.wire
    }

    pub(crate) fn len(&self) -> usize {
        self.spans.len()
    }

    pub(crate) fn get(&self, at: usize) -> Option<&[u8]> {
        self.spans.get(at).map(|span| self.slice(span))
    }

    /// Returns the arguments from index `at` on.
    pub(crate) fn from(&self, at: usize) -> impl ExactSizeIterator<Item = &[u8]> + Clone {
        self.spans[at.min(self.len())..].iter().map(|span| self.slice(span))
    }

    /// Returns the arguments without the first `count`, for a command that wraps another. They keep the wire bytes of
    /// the whole request.
    pub(crate) fn skip(&self, count: usize) -> Args<'_> {
        Args { database: self.database, ..Args::new(self.wire(), self.spans.iter().skip(count).cloned().collect()) }
    }

    /// Whether argument `at` equals `option`, ignoring case.
    pub(crate) fn is(&self, at: usize, option: &str) -> bool {
        self.get(at).is_some_and(|arg| arg.eq_ignore_ascii_case(option.as_bytes()))
    }

    /// Returns the start of an argument as text, for messages; empty if the argument is missing.
    pub(crate) fn text(&self, at: usize) -> Cow<'_, str> {
        let arg = self.get(at).unwrap_or_default();
        String::from_utf8_lossy(&arg[..arg.len().min(128)])
    }

    /// Returns an argument in upper case, for matching options and subcommands.
    pub(crate) fn option(&self, at: usize) -> String {
        self.text(at).to_ascii_uppercase()
    }

    /// Returns the approximate memory usage of a copy.
    pub(crate) fn memory(&self) -> usize {
        self.wire.len() + self.spans.len() * size_of::<Range<u32>>()
    }

    /// Returns the bytes that a copy allocates.
    pub(crate) fn heap_bytes(&self) -> usize {
        if self.spans.spilled() { self.memory() } else { self.wire.len() }
    }

    /// Waits until the current step may keep a copy.
    pub(crate) fn cover_copy(&self, limits: &Limits) -> Result<(), Fault> {
        Ok(step::cover(Claim::Request, self.memory() + REQUEST_STEP_BYTES, limits.longer_timeout())?)
    }

    /// Returns the memory that a command takes for its arguments, if no meter counts it.
    pub(crate) fn working_memory(&self) -> usize {
        self.wire.len() + self.spans.len() * ARGUMENT_OVERHEAD
    }

    pub(crate) fn to_static(&self) -> Args<'static> {
        self.with_wire(self.wire.to_vec())
    }

    /// Returns a copy with other wire bytes. Its arguments can be read only if these equal the original ones.
    pub(crate) fn with_wire(&self, wire: Vec<u8>) -> Args<'static> {
        // `clone` would round the capacity up.
        let spans = Spans::from(self.spans.as_slice());
        Args { wire: wire.into(), spans, script: self.script.clone(), database: self.database }
    }

    fn slice(&self, span: &Range<u32>) -> &[u8] {
        &self.wire[span.start as usize..span.end as usize]
    }
}

impl Index<usize> for Args<'_> {
    type Output = [u8];

    fn index(&self, at: usize) -> &[u8] {
        self.slice(&self.spans[at])
    }
}

/// Reads the options of a command and their values, from left to right. It allocates nothing.
#[derive(Clone, Debug)]
pub(crate) struct OptionReader<'a> {
    args: &'a Args<'a>,
    position: usize,
}

impl<'a> OptionReader<'a> {
    /// Starts at argument `first`, which need not exist.
    pub(crate) fn new(args: &'a Args<'a>, first: usize) -> OptionReader<'a> {
        OptionReader { args, position: first }
    }

    /// Reads the next argument as the name of an option. Returns `None` after the last argument.
    pub(crate) fn option(&mut self) -> Option<Keyword> {
        self.optional_value().map(Keyword::new)
    }

    /// Reads the next argument as it is. A missing one is a syntax error.
    pub(crate) fn value(&mut self) -> Result<&'a [u8], Fault> {
        self.optional_value().ok_or_else(|| SYNTAX.into())
    }

    /// Reads the next argument as it is, if there is one.
    pub(crate) fn optional_value(&mut self) -> Option<&'a [u8]> {
        let value = self.peek()?;
        self.position += 1;
        Some(value)
    }

    /// Returns the next argument without reading it.
    pub(crate) fn peek(&self) -> Option<&'a [u8]> {
        self.args.get(self.position)
    }

    /// Returns the number of arguments that are left.
    pub(crate) fn remaining(&self) -> usize {
        self.args.len().saturating_sub(self.position)
    }

    /// Returns the index of the next argument.
    pub(crate) fn position(&self) -> usize {
        self.position
    }

    /// Returns the argument that was read last as the client wrote it, for messages.
    pub(crate) fn last_text(&self) -> Cow<'a, str> {
        self.args.text(self.position - 1)
    }
}

/// The name of an option in upper case. It is empty for an argument that can name none: one too long, or not text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Keyword {
    bytes: [u8; KEYWORD_BYTES_MAX],
    len: usize,
}

impl Keyword {
    fn new(arg: &[u8]) -> Keyword {
        let len = if arg.len() <= KEYWORD_BYTES_MAX { arg.len() } else { 0 };
        let mut bytes = [0; KEYWORD_BYTES_MAX];
        bytes[..len].copy_from_slice(&arg[..len]);
        bytes.make_ascii_uppercase();
        Keyword { bytes, len }
    }
}

impl Deref for Keyword {
    type Target = str;

    fn deref(&self) -> &str {
        std::str::from_utf8(&self.bytes[..self.len]).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;
