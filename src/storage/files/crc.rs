//! The CRC-32 of records. A new hasher asks which instructions the CPU has, which takes as long as hashing a header.

use crc32fast::Hasher;
use std::sync::LazyLock;

static EMPTY: LazyLock<Hasher> = LazyLock::new(Hasher::new);

pub(super) fn hasher() -> Hasher {
    EMPTY.clone()
}

pub(super) fn hash(bytes: &[u8]) -> u32 {
    let mut hasher = hasher();
    hasher.update(bytes);
    hasher.finalize()
}
