//! The stored names of channels and patterns.
//!
//! Each database has a *space* of channels, for the users that are confined to it. All other users have space 0. A plain
//! channel of space 0 is stored under its name. Shard channels, and all names of other spaces, are stored under a reserved
//! prefix, which no pattern of space 0 matches, not even on a node of an older release.

use std::borrow::Cow;

const SHARD: &[u8] = b"\xffapexkv\0shard:";
/// It is followed by a letter for the space, and one for the kind. None of these bytes is special in a pattern.
const SPACE: &[u8] = b"\xffapexkv\0shard:\xffapexkv\0space:";
const FIRST_SPACE: u8 = b'a';
const PLAIN_KIND: u8 = b'c';
const SHARD_KIND: u8 = b's';

/// A channel or a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TopicName<'a> {
    pub(crate) space: u8,
    pub(crate) is_shard: bool,
    /// As clients and grants see it.
    pub(crate) name: &'a [u8],
}

impl<'a> TopicName<'a> {
    pub(crate) fn parse(stored: &'a [u8]) -> TopicName<'a> {
        let Some(name) = stored.strip_prefix(SHARD) else {
            return TopicName { space: 0, is_shard: false, name: stored };
        };
        match stored.strip_prefix(SPACE) {
            Some([letter @ b'b'..=b'p', kind @ (PLAIN_KIND | SHARD_KIND), name @ ..]) => {
                TopicName { space: letter - FIRST_SPACE, is_shard: *kind == SHARD_KIND, name }
            }
            _ => TopicName { space: 0, is_shard: true, name },
        }
    }

    pub(crate) fn stored(self) -> Cow<'a, [u8]> {
        match (self.space, self.is_shard) {
            (0, false) => self.name.into(),
            (0, true) => [SHARD, self.name].concat().into(),
            (space, is_shard) => {
                let kind = if is_shard { SHARD_KIND } else { PLAIN_KIND };
                [SPACE, &[FIRST_SPACE + space, kind], self.name].concat().into()
            }
        }
    }
}

#[cfg(test)]
mod tests;
