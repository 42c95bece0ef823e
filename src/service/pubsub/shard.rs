//! Shard channels. There is one shard, so they are ordinary channels under a reserved prefix, which no pattern matches.

const PREFIX: &[u8] = b"\xffapexkv\0shard:";

/// Returns the channel that stands for the shard channel `name`.
pub(crate) fn shard_channel(name: &[u8]) -> Vec<u8> {
    [PREFIX, name].concat()
}

/// The inverse of [`shard_channel`].
pub(crate) fn shard_name(channel: &[u8]) -> Option<&[u8]> {
    channel.strip_prefix(PREFIX)
}
