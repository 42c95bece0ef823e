//! Splits a line of `shell` or `txn` into words by the quoting rules of sh. Warns when these rules strip characters
//! that were probably meant as part of a value.

use super::output::shorten;
use std::iter::Peekable;
use std::str::CharIndices;

/// More than the command line of a program holds. Parsing takes some hundred bytes for each.
const WORDS_MAX: usize = 250_000;

/// Returns the words of a line and any warnings. Fails on an unclosed quote or a trailing backslash.
pub(crate) fn split(line: &str) -> Result<(Vec<String>, Vec<String>), &'static str> {
    // Concatenated files can have a byte order mark on any line, not just the first.
    let line = line.trim_start_matches('\u{feff}');
    let unclosed = "a quote is not closed, or the line ends with a backslash; put a literal quote between quotes of \
                    the other kind";
    let mut lexer = shlex::Shlex::new(line);
    let words: Vec<String> = lexer.by_ref().take(WORDS_MAX + 1).collect();
    if lexer.had_error {
        return Err(unclosed);
    }
    if words.len() > WORDS_MAX {
        return Err("the line has too many words; put a value in quotes, or split the command into several");
    }
    let mut chars = line.char_indices().peekable();
    let mut warnings = Vec::new();
    if line.trim_end().contains('\r') {
        warnings.push(
            "a CR without LF does not end a line, and is read as part of a word: save the file with LF or CRLF"
                .to_owned(),
        );
    }
    for word in &words {
        while chars.next_if(|(_, ch)| is_blank(*ch)).is_some() {}
        let start = chars.peek().map_or(line.len(), |(at, _)| *at);
        if let Some(lost) = scan_word(&mut chars, line[start..].starts_with("--")) {
            let typed = &line[start..chars.peek().map_or(line.len(), |(at, _)| *at)];
            let remedy = if typed.contains('\'') { "double" } else { "single" };
            let typed = shorten(typed);
            let word = shorten(word);
            warnings.push(format!(
                "{typed} is read as {word}, without its {lost}, as in sh: put it in {remedy} quotes to keep them"
            ));
        }
    }
    let comment = chars.find(|(_, ch)| !is_blank(*ch)).map(|(at, _)| shorten(&line[at..])).unwrap_or_default();
    if !words.is_empty() && comment.chars().nth(1).is_some_and(|second| !is_blank(second)) {
        warnings.push(format!("{comment} is read as a comment, as in sh: put it in single quotes to keep it"));
    }
    Ok((words, warnings))
}

fn is_blank(ch: char) -> bool {
    matches!(ch, ' ' | '\t' | '\n')
}

/// Whether sh or this client treats the character specially when it is not quoted.
fn is_special(ch: char) -> bool {
    is_blank(ch) || "\"'\\#$`".contains(ch)
}

/// Consumes one word and returns what it unexpectedly loses: backslashes that escape nothing, or quotes in the middle
/// of the word. Quotes around the end of a word are expected if it needs them (`name='a b'`) or is a flag.
fn scan_word(chars: &mut Peekable<CharIndices<'_>>, is_flag: bool) -> Option<&'static str> {
    let mut lost = None;
    let mut has_bare = false;
    let mut has_quotes = false;
    while let Some((_, ch)) = chars.next_if(|(_, ch)| !is_blank(*ch)) {
        match ch {
            '\\' => {
                let escaped = chars.next();
                if escaped.is_some_and(|(_, escaped)| !is_special(escaped)) {
                    lost = lost.or(Some("backslashes"));
                }
            }
            '"' | '\'' => {
                let mut is_needed = is_flag || !has_bare;
                while let Some((_, inner)) = chars.next().filter(|(_, inner)| *inner != ch) {
                    is_needed |= is_special(inner);
                    if inner == '\\' && ch == '"' {
                        chars.next();
                    }
                }
                has_quotes = true;
                if !is_needed {
                    lost = lost.or(Some("quotes"));
                }
            }
            _ => {
                has_bare = true;
                if has_quotes {
                    lost = lost.or(Some("quotes"));
                }
            }
        }
    }
    lost
}

#[cfg(test)]
mod tests;
