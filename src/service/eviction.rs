//! The cluster settings of eviction, and the rules that the Raft thread gets from them.
//!
//! | a key that got its TTL from | may be evicted |
//! |---|---|
//! | `SET`, `SETEX`, `PSETEX` or `MSETEX` | yes |
//! | one of these commands with `GET`, or with a condition such as `NX` | no |
//! | one of these commands after `WATCH`, or in a script | no |
//! | an `EXPIRE` that directly follows its `MSET` in a transaction | yes |
//! | any other `EXPIRE`, or `RENAME`, `MOVE`, `COPY` or a plain `SET KEEPTTL` | only if the key could be evicted before |
//! | `RENAMENX`, a lease or a native client | no |

use crate::replica::eviction::EvictionRules;
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::storage::files::reserved::{DATABASE_COUNT, database_key, setting_key};
use std::sync::Arc;

pub(crate) const POLICY: &str = "maxmemory-policy";
pub(crate) const PREFIXES: &str = "evict-prefixes";
pub(crate) const NO_EVICTION: &str = "noeviction";

/// All of them evict the nearest deadline first. Followers serve reads, so the leader cannot know which keys are used.
const POLICIES: [&str; 5] = ["volatile-ttl", "volatile-lru", "volatile-lfu", "volatile-lrm", "volatile-random"];
/// The Raft thread compares each candidate with each prefix.
const PREFIXES_MAX: usize = 256;
const PREFIXES_BYTES_MAX: usize = 16 << 10;

pub(crate) fn normalize_policy(value: &[u8]) -> Result<String, &'static str> {
    let policy = String::from_utf8_lossy(value).to_ascii_lowercase();
    if policy == NO_EVICTION || POLICIES.contains(&&*policy) {
        Ok(policy)
    } else if policy.starts_with("allkeys-") {
        Err(
            "a key without a TTL is never evicted, because it may be a job; use volatile-ttl, and give cache entries a TTL",
        )
    } else {
        Err("argument must be 'noeviction' or 'volatile-ttl'")
    }
}

pub(crate) fn normalize_prefixes(value: &[u8]) -> Result<String, &'static str> {
    parse_prefixes(value)?;
    Ok(Vec::from_iter(String::from_utf8_lossy(value).split_ascii_whitespace()).join(" "))
}

/// Returns the prefixes of the stored keys.
fn parse_prefixes(value: &[u8]) -> Result<Vec<Box<[u8]>>, &'static str> {
    const FORM: &str = "write DATABASE/PREFIX for each prefix, with spaces between them: '0/cache: 2/' means the keys of \
                        database 0 that begin with 'cache:', and all keys of database 2";
    let words = str::from_utf8(value).map_err(|_| FORM)?.split_ascii_whitespace();
    if value.len() > PREFIXES_BYTES_MAX || words.clone().count() > PREFIXES_MAX {
        return Err("there may be 256 prefixes, with 16 KiB in all; use fewer and shorter ones");
    }
    let parse = |word: &str| {
        let (database, prefix) = word.split_once('/').ok_or(FORM)?;
        let database = database.parse().ok().filter(|database| *database < DATABASE_COUNT).ok_or(FORM)?;
        if prefix.ends_with('*') {
            return Err("a prefix is not a pattern; leave out the *");
        }
        Ok(database_key(database, prefix.as_bytes()).into())
    };
    words.map(parse).collect()
}

/// Returns `None` if eviction is off, or a setting is corrupt.
fn applied_rules(values: &Values) -> Option<EvictionRules> {
    let [policy_key, prefixes_key] = [POLICY, PREFIXES].map(setting_key);
    let (policy_version, _) = values.get(&policy_key).filter(|(_, policy)| policy != NO_EVICTION.as_bytes())?;
    let has_prefixes = values.store.lookup(&prefixes_key).is_some();
    let (prefixes_version, prefixes) = if has_prefixes { values.get(&prefixes_key)? } else { (0, Vec::new()) };
    let settings = vec![(policy_key, policy_version), (prefixes_key, prefixes_version)];
    Some(EvictionRules { settings, prefixes: parse_prefixes(&prefixes).ok()? })
}

/// Passes the settings in this node's applied state on to its Raft thread.
pub(crate) fn publish_rules(values: &Values, shared: &SharedState) {
    let rules = applied_rules(values).map(Arc::new);
    shared.surroundings.update(|surroundings| surroundings.eviction_rules = rules);
}
