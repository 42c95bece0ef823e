//! What a Redis tells about itself in INFO. A server that only resembles Redis may leave out any field.

/// The size of a piece, and the least to which it shrinks for a source that is nearly full.
const PIECE_BYTES_MAX: u64 = 1 << 20;
const PIECE_BYTES_MIN: u64 = 64 << 10;

/// The reply to INFO, or the error with which it was refused.
pub(in crate::cli::transfer) struct Info(pub(in crate::cli::transfer) Result<String, String>);

impl Info {
    pub(in crate::cli::transfer) fn lines(&self) -> std::str::Lines<'_> {
        self.0.as_deref().unwrap_or_default().lines()
    }

    pub(in crate::cli::transfer) fn field(&self, name: &str) -> Option<&str> {
        self.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    pub(in crate::cli::transfer) fn number(&self, name: &str) -> Option<u64> {
        self.field(name)?.parse().ok()
    }

    /// Identifies the last save. A save resets the count of changes, and so hides writes.
    pub(in crate::cli::transfer) fn last_save(&self) -> [Option<u64>; 2] {
        ["rdb_last_save_time", "rdb_saves"].map(|name| self.number(name))
    }

    /// Whether a hash has fields that expire, which Redis 7.4 and Valkey 9 count for each database.
    pub(in crate::cli::transfer) fn has_field_ttls(&self) -> bool {
        let databases = self.lines().filter(|line| line.starts_with("db"));
        let mut counts = databases.flat_map(|line| line.split(',')).filter_map(|count| count.split_once('='));
        counts.any(|(name, count)| matches!(name, "subexpiry" | "keys_with_volatile_items") && count != "0")
    }

    /// Whether the server may have HPTTL.
    pub(in crate::cli::transfer) fn serves_field_ttls(&self) -> bool {
        let version = |name| -> Vec<u32> {
            self.field(name).unwrap_or_default().split('.').map_while(|number| number.parse().ok()).collect()
        };
        self.0.is_err()
            || self.has_field_ttls()
            || version("redis_version") >= vec![7, 4]
            || version("valkey_version") >= vec![9]
    }

    /// Returns the databases that have keys, if the server lists them.
    pub(in crate::cli::transfer) fn databases(&self) -> Option<Vec<u32>> {
        let number = |line: &str| {
            let (number, counts) = line.strip_prefix("db")?.split_once(':')?;
            if counts.starts_with("keys=0,") { None } else { number.parse().ok() }
        };
        self.lines().any(|line| line == "# Keyspace").then(|| self.lines().filter_map(number).collect())
    }

    /// Returns how many bytes to ask for at a time. Replies that wait to be sent count against `maxmemory`.
    pub(in crate::cli::transfer) fn piece_bytes(&self) -> usize {
        let limit = self.number("maxmemory").filter(|limit| *limit > 0).unwrap_or(u64::MAX);
        let spare = limit.saturating_sub(self.number("used_memory").unwrap_or(0));
        (spare / 8).clamp(PIECE_BYTES_MIN, PIECE_BYTES_MAX) as usize
    }

    /// Whether the replies to a copy may make the server evict keys.
    pub(in crate::cli::transfer) fn is_about_to_evict(&self) -> bool {
        let evicts = self.field("maxmemory_policy").is_some_and(|policy| policy != "noeviction");
        evicts && self.piece_bytes() < PIECE_BYTES_MAX as usize
    }
}
