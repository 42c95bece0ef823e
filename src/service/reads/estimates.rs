//! The latest results of PFCOUNT. Redis keeps the count in the value, which a read cannot change here.

use ahash::RandomState;
use parking_lot::Mutex;
use std::collections::HashMap;

const KEYS_MAX: usize = 1_024;
const KEY_BYTES_MAX: usize = 256;

#[derive(Debug)]
struct Estimate {
    version: u64,
    count: i64,
}

/// By stored key. A version must be that of an applied entry.
#[derive(Debug, Default)]
pub(crate) struct Estimates(Mutex<HashMap<Box<[u8]>, Estimate, RandomState>>);

impl Estimates {
    pub(crate) fn get(&self, key: &[u8], version: u64) -> Option<i64> {
        self.0.lock().get(key).filter(|known| known.version == version).map(|known| known.count)
    }

    pub(crate) fn remember(&self, key: &[u8], version: u64, count: i64) {
        if key.len() > KEY_BYTES_MAX {
            return;
        }
        let mut known = self.0.lock();
        if known.len() == KEYS_MAX {
            known.clear();
        }
        known.insert(key.into(), Estimate { version, count });
    }
}
