//! Parses RESP2 replies, and classifies errors by whether the command may have taken effect.

use std::io::{BufRead, Error, ErrorKind, Read, Result};

/// Error codes which promise that the command had no effect.
const REFUSALS: [&str; 6] = ["NOLEADER", "OVERLOAD", "NOMAJORITY", "OOM", "MISCONF", "EXECABORT"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RedisReply {
    Nil,
    Text(String),
    Number(i64),
    List(Vec<RedisReply>),
    /// An error after which the command must have no effect.
    Refused(String),
    /// The command may have taken effect, or may do so later.
    Unknown,
    /// Any other error.
    Error(String),
}

impl RedisReply {
    pub(super) fn read(input: &mut impl BufRead) -> Result<RedisReply> {
        let mut line = String::new();
        input.read_line(&mut line)?;
        let line = line.strip_suffix("\r\n").ok_or(ErrorKind::UnexpectedEof)?;
        let malformed = || Error::new(ErrorKind::InvalidData, format!("{line:?} is not a RESP2 reply"));
        let (kind, rest) = line.split_at_checked(1).ok_or_else(malformed)?;
        Ok(match (kind, rest.parse::<i64>()) {
            ("+", _) => RedisReply::Text(rest.to_owned()),
            ("-", _) => match rest.split(' ').next().unwrap_or_default() {
                "UNKNOWN" => RedisReply::Unknown,
                code if REFUSALS.contains(&code) => RedisReply::Refused(rest.to_owned()),
                _ => RedisReply::Error(rest.to_owned()),
            },
            (":", Ok(number)) => RedisReply::Number(number),
            ("*" | "$", Ok(-1)) => RedisReply::Nil,
            ("*", Ok(count @ 0..)) => {
                RedisReply::List((0..count).map(|_| RedisReply::read(input)).collect::<Result<_>>()?)
            }
            ("$", Ok(length @ 0..)) => {
                let length_with_crlf = length.unsigned_abs() + 2;
                let mut bytes = Vec::new();
                input.by_ref().take(length_with_crlf).read_to_end(&mut bytes)?;
                if bytes.len() as u64 != length_with_crlf {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
                let text = bytes.strip_suffix(b"\r\n").ok_or_else(malformed)?;
                RedisReply::Text(String::from_utf8_lossy(text).into_owned())
            }
            _ => return Err(malformed()),
        })
    }

    pub(super) fn is_ok(&self) -> bool {
        matches!(self, RedisReply::Text(text) if text == "OK")
    }

    /// Returns whether this is an error that a cluster outage explains.
    pub(super) fn is_outage(&self) -> bool {
        matches!(self, RedisReply::Refused(_) | RedisReply::Unknown)
    }

    /// Parses the reply as a stored number. An absent key is 0.
    pub(super) fn stored(&self) -> Option<i64> {
        match self {
            RedisReply::Nil => Some(0),
            RedisReply::Text(text) => text.parse().ok(),
            _ => None,
        }
    }

    /// Returns a count or a length. Fails for any other reply.
    pub(super) fn number(&self) -> Result<u64> {
        match self {
            RedisReply::Number(number @ 0..) => Ok(number.unsigned_abs()),
            other => Err(other.clone().into_error()),
        }
    }

    /// Returns the strings of an array that has nothing else.
    pub(super) fn texts(&self) -> Option<Vec<&str>> {
        let RedisReply::List(replies) = self else { return None };
        replies
            .iter()
            .map(|reply| if let RedisReply::Text(text) = reply { Some(text.as_str()) } else { None })
            .collect()
    }

    /// Describes a reply that the caller cannot use.
    pub(super) fn into_error(self) -> Error {
        Error::other(format!("a Redis command got the reply {self:?}"))
    }

    /// Unwraps the reply to an EXEC that ran a single command. Returns other replies unchanged.
    pub(super) fn only(&self) -> &RedisReply {
        match self {
            RedisReply::List(replies) if replies.len() == 1 => &replies[0],
            other => other,
        }
    }

    /// Parses a reply whose lines are separated by `|`.
    #[cfg(test)]
    pub(super) fn of(text: &str) -> RedisReply {
        RedisReply::read(&mut format!("{}\r\n", text.replace('|', "\r\n")).as_bytes()).expect("a whole reply")
    }
}

#[cfg(test)]
mod tests;
