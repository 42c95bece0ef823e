//! Lua scripts, and the cache from which EVALSHA takes them.

use crate::service::limits::{CACHED_SCRIPTS_BYTES_MAX, CACHED_SCRIPTS_MAX, cache_bytes};
use apexkv_client::text::hex;
use parking_lot::Mutex;
use sha1::{Digest, Sha1};
use std::collections::HashMap;
use std::sync::Arc;

/// A Lua script.
#[derive(Debug, PartialEq, Eq)]
pub struct Script {
    /// The source code.
    pub text: Vec<u8>,
    /// The SHA-1 of the text in hexadecimal digits.
    pub sha: String,
}

impl Script {
    /// Creates a script from its source code.
    pub fn new(text: &[u8]) -> Script {
        Script { text: text.to_vec(), sha: sha1hex(text) }
    }

    /// Creates a placeholder for a script of which only the SHA-1 is known.
    pub fn named(sha: &[u8]) -> Script {
        Script { text: Vec::new(), sha: String::from_utf8_lossy(sha).into_owned() }
    }

    /// Whether the shebang line (`#!lua flags=no-writes`) forbids writes. Fails with an error for the client if that
    /// line is invalid.
    pub fn only_reads(&self) -> Result<bool, String> {
        let first = String::from_utf8_lossy(self.text.split(|byte| *byte == b'\n').next().unwrap_or_default());
        let Some(first) = first.strip_prefix("#!") else { return Ok(false) };
        let mut words = first.split_ascii_whitespace();
        let engine = words.next().unwrap_or_default();
        if !engine.eq_ignore_ascii_case("lua") {
            return Err(format!("ERR Unexpected engine in script shebang: #!{engine}"));
        }
        let mut reads = false;
        for word in words {
            let flags = word.strip_prefix("flags=").ok_or_else(|| format!("ERR Unknown lua shebang option: {word}"))?;
            for flag in flags.split(',').filter(|flag| !flag.is_empty()) {
                match flag {
                    "no-writes" => reads = true,
                    "allow-oom" | "allow-stale" | "no-cluster" | "allow-cross-slot-keys" => {}
                    other => return Err(format!("ERR Unexpected flag in script shebang: {other}")),
                }
            }
        }
        Ok(reads)
    }
}

/// Returns the SHA-1 of `bytes` in hexadecimal digits.
pub fn sha1hex(bytes: &[u8]) -> String {
    hex(&Sha1::digest(bytes))
}

/// An LRU cache of scripts. Each node caches the scripts of its own clients, so even scripts that the cluster has not
/// stored survive a leader change, just as the connections do.
#[derive(Debug, Default)]
pub struct ScriptCache(Mutex<CachedScripts>);

#[derive(Debug, Default)]
struct CachedScripts {
    /// By SHA-1, each with the value of `uses` at its last use.
    scripts: HashMap<String, (Arc<Script>, u64)>,
    uses: u64,
    bytes: usize,
}

impl ScriptCache {
    /// Adds a script, and evicts the least recently used ones if the cache is full.
    pub fn add(&self, script: &Arc<Script>) {
        let mut entries = self.0.lock();
        let CachedScripts { scripts, uses, bytes } = &mut *entries;
        *uses += 1;
        let replaced = scripts.insert(script.sha.clone(), (Arc::clone(script), *uses));
        if replaced.is_none() {
            *bytes += script.text.len();
        }
        while scripts.len() > CACHED_SCRIPTS_MAX || *bytes > cache_bytes(CACHED_SCRIPTS_BYTES_MAX) {
            let oldest = scripts.iter().min_by_key(|(_, (_, used))| *used).map(|(sha, _)| sha.clone());
            let Some((gone, _)) = oldest.and_then(|sha| scripts.remove(&sha)) else { return };
            *bytes -= gone.text.len();
        }
    }

    /// Returns the script with this SHA-1.
    pub fn get(&self, sha: &str) -> Option<Arc<Script>> {
        let mut entries = self.0.lock();
        entries.uses += 1;
        let uses = entries.uses;
        let (script, used) = entries.scripts.get_mut(&sha.to_ascii_lowercase())?;
        *used = uses;
        Some(Arc::clone(script))
    }

    /// Removes a script, for example one that does not compile.
    pub(crate) fn remove(&self, sha: &str) {
        let mut entries = self.0.lock();
        if let Some((script, _)) = entries.scripts.remove(sha) {
            entries.bytes -= script.text.len();
        }
    }

    /// Removes all scripts.
    pub fn clear(&self) {
        *self.0.lock() = CachedScripts::default();
    }
}
