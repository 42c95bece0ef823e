//! The records of a preamble. Each is an array of bulk strings, like a request. They come back from the proxy, which is
//! trusted no more than any client.

use crate::commands::numbers::database;
use crate::keyspace::args::Args;
use crate::keyspace::multi::WatchedKey;
use crate::protocols::resp::encode::put_request;
use crate::protocols::resp::state::{ReplyMode, printable};
use crate::service::limits::SCRIPT_BYTES_MAX;
use crate::service::pubsub::SubscriptionKind;
use apexkv_client::user::check_name;

/// The settings that any command may change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Modes {
    pub(super) version: u8,
    pub(super) database: u8,
    pub(super) replies: ReplyMode,
    /// CLIENT CACHING applies to the next command.
    pub(super) has_caching_exception: bool,
}

pub(super) enum Record<'a> {
    Login {
        name: &'a str,
        secret: &'a [u8],
    },
    /// The names of the client and of its library, and the library's version.
    Labels([String; 3]),
    Modes(Modes),
    /// `CLIENT TRACKING ON` with these options.
    Tracking(Vec<&'a [u8]>),
    NoTracking,
    Subscribe(SubscriptionKind, &'a [u8]),
    Unsubscribe(SubscriptionKind, &'a [u8]),
    Watch {
        database: u8,
        key: &'a [u8],
        since: Option<u64>,
    },
    Unwatch,
    Script(&'a [u8]),
    /// The cursor covers keyspace events, which that of 0.5.0 does not. That release closes a connection with this
    /// record, as it closes any that gets events.
    CoversEvents,
}

impl<'a> Record<'a> {
    pub(super) fn watch(WatchedKey { database, key, since }: &'a WatchedKey) -> Record<'a> {
        Record::Watch { database: *database, key, since: *since }
    }

    pub(super) fn put(&self, out: &mut Vec<u8>) {
        let mut put = |parts: &[&[u8]]| put_request(out, parts.iter().copied());
        match self {
            Record::Login { name, secret } => put(&[b"login", name.as_bytes(), secret]),
            Record::Labels([name, library, version]) => {
                put(&[b"labels", name.as_bytes(), library.as_bytes(), version.as_bytes()])
            }
            Record::Modes(Modes { version, database, replies, has_caching_exception }) => {
                put(&[
                    b"modes",
                    database.to_string().as_bytes(),
                    &[*version, *replies as u8, u8::from(*has_caching_exception)],
                ]);
            }
            Record::Tracking(options) => put(&[&[&b"client"[..], b"tracking", b"on"], &options[..]].concat()),
            Record::NoTracking => put(&[b"untrack"]),
            Record::Subscribe(kind, name) => put(&[b"subscribe", &[*kind as u8], name]),
            Record::Unsubscribe(kind, name) => put(&[b"unsubscribe", &[*kind as u8], name]),
            Record::Watch { database, key, since } => {
                let since = since.map_or(String::new(), |index| index.to_string());
                put(&[b"watch", database.to_string().as_bytes(), key, since.as_bytes()]);
            }
            Record::Unwatch => put(&[b"unwatch"]),
            Record::Script(text) => put(&[b"script", text]),
            Record::CoversEvents => put(&[b"events"]),
        }
    }

    /// Returns `None` if the record is malformed.
    pub(super) fn parse(args: &'a Args<'_>) -> Option<Record<'a>> {
        let label = |text| printable(text, "labels").ok();
        let kind_of = |number: u8| SubscriptionKind::ALL.get(usize::from(number)).copied();
        let first: Vec<&[u8]> = args.from(0).take(5).collect();
        Some(match first[..] {
            [b"login", name, secret] => Record::Login { name: check_name(name).ok()?, secret },
            [b"labels", name, library, version] => Record::Labels([label(name)?, label(library)?, label(version)?]),
            [b"modes", number, &[version @ 2..=3, replies, exception]] => Record::Modes(Modes {
                version,
                database: database(number).ok()?,
                replies: *[ReplyMode::On, ReplyMode::SkipNext, ReplyMode::Off].get(usize::from(replies))?,
                has_caching_exception: exception > 0,
            }),
            [b"client", b"tracking", b"on", ..] => Record::Tracking(args.from(3).collect()),
            [b"untrack"] => Record::NoTracking,
            [b"subscribe", &[kind], name] => Record::Subscribe(kind_of(kind)?, name),
            [b"unsubscribe", &[kind], name] => Record::Unsubscribe(kind_of(kind)?, name),
            [b"watch", number, key, since] => {
                Record::Watch { database: database(number).ok()?, key, since: str::from_utf8(since).ok()?.parse().ok() }
            }
            [b"unwatch"] => Record::Unwatch,
            [b"events"] => Record::CoversEvents,
            [b"script", text] if text.len() <= SCRIPT_BYTES_MAX => Record::Script(text),
            _ => return None,
        })
    }
}

/// Returns whether the input is a preamble. Each of its records must be encoded in a form that can be read again.
#[cfg(any(test, fuzzing))]
pub(crate) fn fuzz(mut input: &[u8]) -> bool {
    use crate::protocols::resp::parse::{ParseProgress, Split, split};
    let encode_first = |bytes: &[u8]| {
        let Split::Args(args, length) = split(bytes, &mut ParseProgress::default(), usize::MAX) else { return None };
        let mut encoded = Vec::new();
        Record::parse(&args)?.put(&mut encoded);
        Some((encoded, length))
    };
    while let Some((encoded, length)) = encode_first(input) {
        assert!(encode_first(&encoded).is_some_and(|(again, _)| again == encoded));
        input = &input[length..];
    }
    input.is_empty()
}

#[cfg(test)]
mod tests;
