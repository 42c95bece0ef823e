//! Every limit that a client can hit, each with its reason. `docs/limits.md` lists those that users meet. The limits of
//! the native protocol are in `apexkv_client::protocol`, and the memory that all clients share is in `memory.rs`.

use crate::runtime::memory;
use crate::runtime::memory::limit::Ceiling;
use crate::runtime::memory_plan::{COMMAND_MEMORY, MemoryPlan};
use crate::storage::files::record::{MAX_LARGE_BODY, MAX_OPERATIONS, MAX_VALUE};
use crate::storage::files::value_type::Counters;
use apexkv_client::protocol::{DEFAULT_MAX_KEY, SCAN_PAGE_BYTES};
use std::time::Duration;

// Limits for one command, transaction or script.

/// The default of `--command-time`. No other transaction or script runs meanwhile. A script that reads ten million
/// items takes over 10 s on a slow machine.
pub(crate) const COMMAND_TIME: Duration = Duration::from_secs(30);

/// Operations in its log entry at feature level 1, and on the direct path: one per key, or two for a key that is read
/// and then set with a TTL. The format allows 4,096; the rest are for the permission checks of the users whose commands
/// share the entry. From level 2 on, typed puts may double the operations of a direct MSETNX.
pub(crate) const OPERATIONS_MAX: usize = 4_000;
pub(crate) const USERS_PER_ENTRY_MAX: usize = MAX_OPERATIONS - OPERATIONS_MAX;
/// Bytes of keys and values, if it changes several keys. At feature level 1, reading one of the values verifies the
/// CRC of the whole record.
pub(crate) const WRITE_BYTES_MAX: usize = 4 << 20;
/// The same two limits in the executor at feature level 2, where a read verifies only its own value. An element
/// counts as one operation, and a key that is read and set as two. The bytes do not include the longest value.
pub(crate) const BULK_OPERATIONS_MAX: usize = 65_000;
pub(crate) const BULK_BYTES_MAX: usize = 16 << 20;
/// Bytes of its changes and messages from feature level 3 on. The rest of the entry is for its user, the prefixes that
/// it has listed, and its origin.
const ENTRY_BYTES_MAX: usize = MAX_LARGE_BODY - (64 << 10);

/// The margin has room for a record of this size: a value of 16 MiB, with its key.
const ANY_NODE_RECORD_BYTES: usize = 17 << 20;

/// Returns [`ENTRY_BYTES_MAX`], or less if this node or a voter lacks the memory.
pub(crate) fn entry_bytes_max() -> usize {
    let always = MemoryPlan::of(memory::smallest_size()).entry_bytes_max();
    always.max(memory::records::room()).min(ENTRY_BYTES_MAX as u64) as usize
}

/// Whether the voters can take a record of one value, as far as they report their memory.
pub(crate) fn has_room_for_value(record_bytes: usize) -> bool {
    record_bytes <= ANY_NODE_RECORD_BYTES
        || record_bytes <= entry_bytes_max()
        || record_bytes as u64 <= memory::records::reported_room()
}

/// A change to a large string rewrites whole pieces of this size.
pub(crate) const PIECE_BYTES: usize = 4 << 10;

/// Returns the size of a cache that holds `bytes_max` on a node with ample memory.
pub(super) fn cache_bytes(bytes_max: usize) -> usize {
    memory::plan().cache_bytes_max().min(bytes_max as u64) as usize
}

/// Keys that are looked up or listed under one lock of the index. At feature level 1, also all keys that it may read.
pub(crate) const READ_KEYS_MAX: usize = 10_000;
/// A read that keeps more elements or copies more bytes than this runs in the executor, so that a client's thread
/// holds little memory.
pub(crate) const DIRECT_READ_ELEMENTS_MAX: usize = 8 << 10;
pub(crate) const DIRECT_READ_BYTES_MAX: usize = 1 << 20;
/// A read that takes more processor time moves to the executor too, where `--command-time` bounds it.
pub(crate) const DIRECT_READ_TIME_MAX: Duration = Duration::from_millis(20);
/// The most memory that such a read takes, with its reply.
pub(crate) const READ_STEP_BYTES: usize = 5 << 20;
/// Bytes of the reply to a forwarded write that its entry records. A longer reply becomes UNKNOWN if it is lost.
/// The replies to a proxy are bounded only by memory.
pub(crate) const RECORDED_REPLY_BYTES_MAX: usize = 1 << 20;
/// The same in an entry for which full disks would otherwise lack the room.
pub(crate) const RECORDED_REPLY_BYTES_ON_FULL_DISK: usize = 64;
/// Bytes of a reply without effect that an entry records, and of all such replies of one numbered batch. More cost
/// another round trip.
pub(crate) const RECORDED_READ_BYTES_MAX: usize = 64 << 10;
pub(crate) const RECORDED_READS_BYTES_MAX: usize = 1 << 20;
/// Timeout of commands that need many entries, like FLUSHDB.
pub(crate) const LONG_TIMEOUT_MS: u32 = 60_000;

// Collections.

/// A collection of up to this size is stored in its head, and rewritten as a whole by each change.
pub(crate) const INLINE_COLLECTION_BYTES_MAX: usize = 2 << 10;
/// The keys of elements are in memory, so commands shorten long names to a prefix and a digest.
pub(crate) const ELEMENT_KEY_BYTES_MAX: usize = 1 << 10;
/// Entries that one trimming of a stream with `~` removes, whatever its LIMIT, so that an XADD is never refused for the
/// size of its log entry.
pub(crate) const APPROXIMATE_TRIM_MAX: u64 = 500_000;
pub(crate) const APPROXIMATE_TRIM_MAX_AT_LEVEL_2: u64 = 1_000;
/// New entries, and their bytes, after which an XREADGROUP without COUNT ends. Its client reads in a loop.
pub(crate) const DELIVERED_ENTRIES_MAX: u64 = 10_000;
pub(crate) const DELIVERED_BYTES_MAX: usize = 16 << 20;
/// The same with COUNT, from feature level 3 on. Far more would not fit into a log entry.
pub(crate) const COUNTED_DELIVERIES_MAX: u64 = 250_000;

// Requests of the Redis protocol.

/// A million pairs, which fill a log entry. Redis took half as many before version 7.
pub(crate) const ARGUMENTS_MAX: usize = 2 << 20;
/// The memory that an argument takes besides its bytes, if no meter counts it: for its position, and for the reply or
/// the open collection that a command keeps for each argument.
pub(crate) const ARGUMENT_OVERHEAD: usize = 128;
/// The same for a request that is dispatched: its slot, its job, and its copy for the next leader.
pub(crate) const REQUEST_STEP_BYTES: usize = 512;
/// Below feature level 3 the leader may run release 0.2.0, which cannot parse more.
pub(crate) const LEVEL_2_ARGUMENTS_MAX: usize = 1 << 20;
/// Bytes of an inline command, or of the line that announces a length, as in Redis.
pub(crate) const LINE_BYTES_MAX: usize = 64 << 10;
/// A request of the etcd API may be this much longer than the longest value. By default, etcd takes 1.5 MiB in all.
pub(crate) const REQUEST_EXTRA_BYTES: usize = 16 << 20;
/// As much as a log entry holds, and the most that a leader of release 0.2.0 parses.
pub(crate) const REQUEST_BYTES_MAX: usize = MAX_VALUE + REQUEST_EXTRA_BYTES;
/// The commands between MULTI and EXEC may take half of the session share. Of a small share they may take more, up to
/// this size, which fills most of a log entry.
pub(crate) const QUEUE_BYTES_MIN: usize = 64 << 20;
/// Keys that a connection watches, and their bytes. The Raft thread checks the absent ones in one step. Programs watch
/// few keys, because a change of any one makes them start again.
pub(crate) const WATCHED_KEYS_MAX: usize = 25_000;
pub(crate) const WATCHED_BYTES_MAX: usize = 4 << 20;
/// Bytes that PING and ECHO send back, and bytes of a client name. Neither permissions nor a memory budget cover them.
/// Clients echo a short token, and are named after a host or a queue.
pub(crate) const ECHO_BYTES_MAX: usize = 16 << 10;
pub(crate) const CLIENT_NAME_BYTES_MAX: usize = 1 << 10;
/// Names in one COMMAND INFO or COMMAND DOCS, whose reply is built in memory. Redis has fewer than 400 commands and
/// subcommands.
pub(crate) const DESCRIBED_COMMANDS_MAX: usize = 1_000;
/// Elements that MEMORY USAGE looks at, however many are asked for.
pub(crate) const MEMORY_SAMPLES_MAX: u64 = 1_000;

// KEYS and SCAN.

/// Matching costs one step per key byte for every 64 bytes of the pattern.
pub(crate) const KEY_PATTERN_BYTES_MAX: usize = 1 << 10;
/// Bytes of a page of key names. KEYS moves to the executor if it finds more.
pub(crate) const NAMES_BYTES_MAX: usize = SCAN_PAGE_BYTES;

// Watches on ranges of keys.

/// Of the native protocol, where one watch covers a prefix. They take turns on the connection's thread. Only memory
/// limits the watches of the etcd API, and those of a node.
pub(crate) const WATCHES_PER_CONNECTION_MAX: usize = 1_000;
/// Keys for which one blocking command waits. Each change of one of them makes it look at all, on its client's thread.
/// GitLab's Sidekiq has waited for 270 queues, and Celery takes four keys for each queue.
pub(crate) const AWAITED_KEYS_MAX: usize = 4_000;

// Large replies.

/// Bytes of a Redis reply. Its length has four bytes on a forwarding link.
pub(crate) const REPLY_LENGTH_MAX: usize = u32::MAX as usize;
/// While memory or disk space is short, a longer reply is cut off unless it is read at this rate: it pins its files.
pub(crate) const PACED_REPLY_BYTES: usize = 64 << 20;
pub(crate) const REPLY_BYTES_PER_SECOND_MIN: usize = 1 << 20;

// Messages of the etcd API.

/// Messages inside each other, which are decoded recursively. A transaction in a transaction takes two levels.
pub(crate) const ETCD_NESTING_MAX: usize = 16;
/// The default of `--max-txn-ops`, as in etcd.
pub(crate) const ETCD_TXN_ITEMS_MAX: usize = 128;
/// Bytes of a value, whatever `--max-value-bytes` allows. A put over an existing key stores the key's counters before
/// it.
pub(crate) const ETCD_VALUE_BYTES_MAX: usize = MAX_VALUE - Counters::BYTES;
/// Bytes of a reply. gRPC clients refuse longer ones.
pub(crate) const ETCD_REPLY_BYTES_MAX: usize = i32::MAX as usize;
/// Items in all lists of a request. Each takes a hundred times its length in memory.
pub(crate) const ETCD_LIST_ITEMS_MAX: usize = 4 << 10;
/// The same for a Txn, unless `--max-txn-ops` needs more. etcd's default admits 64 nested ones with 64 items per list.
pub(crate) const ETCD_TXN_LIST_ITEMS_MIN: usize = 16 << 10;
/// For each item that a request may have: its fields in protobuf, including unknown and overwritten ones, or its values
/// in JSON. Decoding millions of them takes a second.
pub(crate) const ETCD_FIELDS_PER_ITEM: usize = 4;

// HTTP on the etcd port.

/// Streams of a connection, and its calls. A call whose stream was reset counts until its work has ended. Clients queue
/// further calls until one ends.
pub(crate) const ETCD_CALLS_MAX: usize = 1_000;
/// Streaming calls on a connection, and those that wait for a lock; jetcd makes one for each watcher. They need not ever
/// end, so no call may be queued behind them: a connection with many gets this number on top of [`ETCD_CALLS_MAX`].
pub(crate) const ETCD_STREAMING_CALLS_MAX: usize = 10_000;
/// Streams that an unauthenticated client may leave open. No memory budget covers them.
pub(crate) const HTTP2_UNAUTHENTICATED_STREAMS_MAX: usize = 100;
/// Bytes of the headers of a request, when decoded. The longest is the token.
pub(crate) const HTTP_HEAD_BYTES_MAX: usize = 16 << 10;
/// The default of `--auth-token-ttl`. etcd's is five minutes, but the tokens of release 0.2.0 never expired.
pub(crate) const ETCD_TOKEN_TTL: Duration = Duration::from_secs(3_600);
/// A token has a user's name and secret, encrypted.
pub(crate) const ETCD_TOKEN_BYTES_MAX: usize = 4 << 10;
/// Resets of streams, after which the client must use another connection. Clients reset each call that they give up, so
/// this is far above the library's default of 33 per second.
pub(crate) const HTTP2_RESETS_BURST: u64 = 10_000;
pub(crate) const HTTP2_RESETS_PER_SECOND: u64 = 1_000;
/// CONTINUATION frames of one request's headers, which fit into a single frame.
pub(crate) const HTTP2_CONTINUATIONS_MAX: usize = 8;
/// Entries in a SETTINGS frame. About ten are defined.
pub(crate) const HTTP2_SETTINGS_MAX: usize = 32;
/// Answers to PING and SETTINGS that wait for a client that does not read.
pub(crate) const HTTP2_UNSENT_ACKS_MAX: usize = 1_000;

// Scripts.

/// Compilation cannot be interrupted, and its time can be quadratic in the length of the script: seconds at this
/// length. The longest known script, that of qless, has 86 kB.
pub(crate) const SCRIPT_BYTES_MAX: usize = 256 << 10;
/// The nesting depth of a script's result, which is encoded recursively. A Lua table may contain itself.
pub(crate) const SCRIPT_DEPTH_MAX: usize = 100;
/// The nesting depth of JSON and MessagePack: the default of `cjson`. Each open table takes some of the 8,000
/// references from Rust to Lua.
pub(crate) const SCRIPT_NESTING_MAX: usize = 1_000;
/// Bytes of a string pattern. Its compiled form is up to 50 times as large, and lies outside the script's memory.
pub(crate) const SCRIPT_PATTERN_BYTES_MAX: usize = 32 << 10;
/// Scripts that a node caches, and their bytes. The least recently used ones are evicted, and clients send them again
/// after NOSCRIPT. Programs have fewer than a hundred, and recent versions of Redis keep 500 of EVAL.
pub(crate) const CACHED_SCRIPTS_MAX: usize = 1_000;
pub(crate) const CACHED_SCRIPTS_BYTES_MAX: usize = 16 << 20;
/// Scripts that the cluster stores for SCRIPT LOAD, and their bytes. The oldest scripts are evicted.
pub(crate) const STORED_SCRIPTS_MAX: u64 = 10_000;
pub(crate) const STORED_SCRIPTS_BYTES_MAX: u64 = 16 << 20;
/// The functions of all libraries, and the bytes of their sources and descriptions.
pub(crate) const FUNCTIONS_MAX: usize = 10_000;
pub(crate) const LIBRARIES_BYTES_MAX: usize = 16 << 20;
/// The name of a function or of a library.
pub(crate) const FUNCTION_NAME_BYTES_MAX: usize = 255;

// Subscriptions.

/// Bytes of a channel's name or of a pattern. Matching costs their product; programs use a prefix and a few ids.
pub(crate) const CHANNEL_BYTES_MAX: usize = 1 << 10;
/// The memory of a subscription besides its name. Half of the session share holds up to 230,000; Celery has reached
/// 75,000 channels on a connection, and Socket.IO 20,000 patterns.
pub(crate) const SUBSCRIPTION_OVERHEAD: usize = 512;
/// The Sentinel port needs no login, so each of its connections has a session share of its own. It allows about 45
/// subscriptions; clients follow up to nine events.
pub(crate) const SENTINEL_SESSION_BYTES: usize = 48 << 10;
/// Bytes of applied records whose messages wait for delivery, and pin their files. Above it, subscribers are closed.
/// Delivery waits for no subscriber, so only a node that lacks CPU time gets there.
pub(crate) const UNDELIVERED_BYTES_MAX: usize = 256 << 20;

// Leases and sessions.

/// Both together. Each takes memory on every node until it expires, whoever has asked for it. Kubernetes and Cilium
/// attach many keys to one lease, and etcd has been seen to expire leases ten minutes late at 900,000.
pub(crate) const LEASES_AND_SESSIONS_MAX: usize = 1_000_000;
/// New sessions are refused earlier. A client can write without one, so short-lived clients must not crowd out the
/// leases of locks.
pub(crate) const NEW_SESSIONS_BELOW: usize = 900_000;

// The services of the etcd API.

/// The memory that a unary call is charged besides its request. With it, the share of the sessions also bounds the
/// number of calls.
pub(crate) const ETCD_CALL_OVERHEAD: usize = 1 << 10;
/// The calls of clients that are no users wait for the leader to deny them. They have this part of the session share as
/// a budget of their own, so that they take no memory from users.
pub(crate) const ETCD_UNAUTHENTICATED_PART: usize = 16;
/// Keep-alives of one stream that run at once. The Go client renews all its leases on one stream.
pub(crate) const ETCD_KEEP_ALIVES_MAX: usize = 64;
/// Calls for leases that a node runs at once. Each has a thread while it waits for its entry; further ones queue.
pub(crate) const ETCD_LEASE_THREADS_MAX: usize = 256;
/// The bounds of a lease's TTL, in seconds: those of etcd with its default flags. A shorter TTL is raised, a longer one
/// refused.
pub(crate) const ETCD_LEASE_TTL_MIN: i64 = 2;
pub(crate) const ETCD_LEASE_TTL_MAX: i64 = 9_000_000_000;

// One request of the data browser, which the page repeats every second. These bound what it shows, and refuse nothing.

/// Rows of a page, and the bytes of their names, after which it ends early.
pub(crate) const BROWSE_ROWS_MAX: usize = 100;
pub(crate) const BROWSE_NAMES_BYTES_MAX: usize = 1 << 20;
/// A longer name is cut, so that two fit into a request's head even if every byte is escaped.
pub(crate) const BROWSE_NAME_BYTES_MAX: usize = 512;
/// A key whose name was cut is searched this many keys before and after its former rank.
pub(crate) const BROWSE_NEIGHBOURS_MAX: u64 = 32;
/// Leases, or keys of locks, that it visits.
pub(crate) const BROWSE_VISITS_MAX: usize = 4_000;
/// Keys of a lease that it counts under one lock; keys of a lease or a lock that it names.
pub(crate) const BROWSE_LEASE_KEYS_MAX: usize = 100;
pub(crate) const BROWSE_SHOWN_KEYS_MAX: usize = 5;
/// Bytes that it verifies for previews and items. Reading the start of a value verifies its whole record.
pub(crate) const BROWSE_READ_BYTES_MAX: usize = 8 << 20;
/// A row shows this many bytes of a string, if the string is small.
pub(crate) const BROWSE_PREVIEW_BYTES: usize = 160;
pub(crate) const BROWSE_SMALL_VALUE_BYTES: usize = 64 << 10;
/// A larger string is read again only when the user asks, and a larger item never.
pub(crate) const BROWSE_LIVE_VALUE_BYTES: usize = 1 << 20;
/// A page of a value: bytes of a string, or items, each cut to some bytes and fields.
pub(crate) const BROWSE_STRING_BYTES: u64 = 32 << 10;
pub(crate) const BROWSE_ITEMS_MAX: u64 = 50;
pub(crate) const BROWSE_ITEM_BYTES: usize = 2 << 10;
pub(crate) const BROWSE_FIELDS_MAX: usize = 32;
/// An older state is shown to root only. A node that has lost the leader misses a revocation for at most this long.
pub(crate) const BROWSE_AGE_MS_MAX: u64 = 5_000;

// Connections.

/// A Redis client with this many bytes of pending requests is treated as a bulk loader. Its commands get
/// `--request-timeout` instead of `--redis-timeout`, because it waits for the whole pipeline and does not retry single
/// commands.
pub(crate) const BULK_BYTES: usize = 64 << 10;
/// So is a client with a single command or transaction of this size, which can take a healthy cluster most of
/// `--redis-timeout`.
pub(crate) const BULK_REQUEST_BYTES: usize = 512 << 10;
/// Bytes of replies that are buffered for a client that sends its whole pipeline before it reads. That is millions of
/// replies to writes. Requests that fit into the buffers of the sockets may have replies of any size.
pub(crate) const PIPELINE_REPLIES_BYTES_MAX: usize = 64 << 20;
/// Failed logins after which a connection is closed, which slows down guessing.
pub(crate) const LOGIN_FAILURES_MAX: u32 = 3;
/// Bytes of a user's record, enough for thousands of prefixes. It is decoded before permissions are checked.
pub(crate) const USER_RECORD_BYTES_MAX: usize = 256 << 10;
/// Open backups of a node: each pins files that would otherwise be removed.
pub(crate) const BACKUPS_MAX: usize = 4;
/// For each so many bytes of a node's memory, one archiver may read a backlog. [`BACKUPS_MAX`] archivers always may.
pub(crate) const MEMORY_PER_ARCHIVER: u64 = 256 << 20;
/// Registered continuous backups. Each node reads their positions every second, and has metrics for each.
pub(crate) const ARCHIVES_MAX: usize = 1_000;
/// Open exports of a node: this many of admins, and as many of other users.
pub(crate) const EXPORTS_MAX: usize = 4;
/// A user who has no open export may exceed that, up to this many.
pub(crate) const USER_EXPORTS_MAX: usize = 8;
/// Memory in which an export keeps the old locations of keys that change before it reads them: the index's size divided
/// by the share, or the minimum, which holds about 400,000 keys.
pub(crate) const EXPORT_UNDO_SHARE: u64 = EXPORTS_MAX as u64;
pub(crate) const EXPORT_UNDO_BYTES_MIN: u64 = 64 << 20;

/// The limits that are set by flags or by an embedding application.
#[derive(Clone, Debug)]
pub(crate) struct Limits {
    /// `--max-key-bytes`.
    pub(crate) key_bytes_max: u32,
    /// `--max-value-bytes`.
    pub(crate) value_bytes_max: u32,
    /// `--command-time`.
    pub(crate) command_time: Duration,
    /// `--command-memory`.
    pub(crate) command_memory: Ceiling,
    /// The size of the pieces of large strings.
    pub(crate) piece_bytes: usize,
    /// `--max-txn-ops`.
    pub(crate) txn_ops_max: usize,
    /// `--auth-token-ttl`.
    pub(crate) token_ttl: Duration,
    /// `--max-connections`.
    pub(crate) connections_max: Ceiling,
    /// At the connection limit, a client that has been idle for this long may be evicted.
    pub(crate) idle_time: Duration,
    /// `--request-timeout`: the default timeout of native requests.
    pub(crate) request_timeout: Duration,
    /// `--redis-timeout`.
    pub(crate) redis_timeout: Duration,
    /// Nobody has chosen `redis_timeout`, so it is cut short if the node withdraws or the client hangs up.
    pub(crate) is_redis_timeout_default: bool,
    /// How long a request may take from its first byte to its last, plus a second for each `frame_bytes_per_second`
    /// that have arrived.
    pub(crate) frame_time: Duration,
    pub(crate) frame_bytes_per_second: usize,
    /// How long to wait for the id of an oversized request. The error reply needs it.
    pub(crate) oversized_time: Duration,
    /// A client that reads none of its replies for this long is closed.
    pub(crate) stall_time: Duration,
    /// Extends `frame_time` and `stall_time` for a Redis client that has logged in, while it holds nothing scarce.
    pub(crate) pause_time: Duration,
    /// Before a connection is closed after an error, its input is discarded for this long. For a connection over the
    /// connection limit, at most `linger_bytes` are discarded.
    pub(crate) linger_time: Duration,
    pub(crate) linger_bytes: usize,
    /// Backpressure: a connection is not read while it has this many unsent bytes, open requests, or bytes of open
    /// requests.
    pub(crate) unsent_bytes: usize,
    pub(crate) unanswered_requests: usize,
    pub(crate) unanswered_bytes: usize,
    /// How long a stopping node waits for open requests.
    pub(crate) stop_time: Duration,
}

impl Limits {
    /// Returns the longer of the timeouts of native and Redis requests.
    pub(crate) fn longer_timeout(&self) -> Duration {
        self.request_timeout.max(self.redis_timeout)
    }

    /// Returns the time allowed for a request of which `received` bytes have arrived.
    pub(crate) fn frame_timeout(&self, received: usize) -> Duration {
        self.frame_time + Duration::from_millis((received * 1000 / self.frame_bytes_per_second) as u64)
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            key_bytes_max: DEFAULT_MAX_KEY,
            value_bytes_max: MAX_VALUE as u32,
            command_time: COMMAND_TIME,
            command_memory: Ceiling::Fixed(COMMAND_MEMORY),
            piece_bytes: PIECE_BYTES,
            txn_ops_max: ETCD_TXN_ITEMS_MAX,
            token_ttl: ETCD_TOKEN_TTL,
            connections_max: Ceiling::Fixed(10_000),
            idle_time: Duration::from_secs(10),
            request_timeout: Duration::from_secs(5),
            redis_timeout: Duration::from_millis(900),
            is_redis_timeout_default: false,
            frame_time: Duration::from_secs(10),
            frame_bytes_per_second: 256 << 10,
            oversized_time: Duration::from_millis(250),
            stall_time: Duration::from_secs(10),
            pause_time: Duration::from_secs(600),
            linger_time: Duration::from_secs(1),
            linger_bytes: 1 << 20,
            unsent_bytes: 64 << 10,
            unanswered_requests: 16 << 10,
            unanswered_bytes: 32 << 20,
            stop_time: Duration::from_secs(1),
        }
    }
}

/// Converts a timeout to milliseconds, at least 1.
pub(crate) fn timeout_ms(timeout: Duration) -> u32 {
    u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX).max(1)
}
