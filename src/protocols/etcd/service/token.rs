//! Tokens. One holds a name, a secret and the time of the login, encrypted with a key that the cluster keeps as a
//! setting. So every node accepts it, also after a restart, and it ends with the secret. The key alone, as in a backup,
//! makes no valid token.
//!
//! As in etcd, a token expires at a node once it has not been used there for `--auth-token-ttl`.
//!
//! A cluster without a key issues *plain* tokens, as release 0.2.0 did: `name:secret` in base64. They never expire.

use apexkv_client::text::{base64, from_base64};
use parking_lot::Mutex;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::Duration;

pub(super) const KEY_BYTES: usize = 32;
/// The start of an encrypted token. Base64 has no dot.
const PREFIX: &str = "v1.";
/// The content is padded to a multiple of this, to hide the length of the secret.
const BLOCK_BYTES: usize = 96;
/// Expired uses are forgotten when there are at least this many.
const USES_MIN: usize = 1 << 10;

/// What a token stands for.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Login {
    pub(super) name: Vec<u8>,
    pub(super) secret: Vec<u8>,
}

/// Why a token stands for no login, although it is no guess.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unusable {
    Expired(Login),
    /// This node does not have the key yet.
    NoKey,
}

/// The tokens of a node. Times are seconds since 1970.
pub(super) struct Tokens {
    ttl: u64,
    /// It never changes in a cluster.
    key: OnceLock<LessSafeKey>,
    uses: Mutex<Uses>,
}

#[derive(Default)]
struct Uses {
    /// By name and time of the login, so that a client that logs in for each call adds only one a second.
    last: HashMap<(Vec<u8>, u64), u64>,
    sweep_at: usize,
}

impl Tokens {
    pub(super) fn new(ttl: Duration) -> Tokens {
        Tokens { ttl: ttl.as_secs(), key: OnceLock::new(), uses: Mutex::default() }
    }

    pub(super) fn has_key(&self) -> bool {
        self.key.get().is_some()
    }

    /// Ignores bytes that are no key.
    pub(super) fn learn_key(&self, bytes: &[u8]) {
        if let Ok(key) = UnboundKey::new(&CHACHA20_POLY1305, bytes) {
            self.key.get_or_init(|| LessSafeKey::new(key));
        }
    }

    pub(super) fn issue(&self, name: &str, secret: &[u8], now: u64) -> String {
        let login = [name.as_bytes(), b":", secret].concat();
        let Some(key) = self.key.get() else { return base64(&login) };
        let mut content = [&now.to_le_bytes()[..], &(login.len() as u32).to_le_bytes(), &login].concat();
        content.resize(content.len().next_multiple_of(BLOCK_BYTES), 0);
        let nonce: [u8; NONCE_LEN] = rand::random();
        key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut content)
            .expect("a token is short");
        format!("{PREFIX}{}", base64(&[&nonce[..], &content].concat()))
    }

    /// Returns the login in a token, and notes its use. A malformed or forged token has an empty name.
    pub(super) fn open(&self, token: &[u8], now: u64) -> Result<Login, Unusable> {
        let decode = |text: &[u8]| str::from_utf8(text).ok().and_then(from_base64).unwrap_or_default();
        let Some(sealed) = token.strip_prefix(PREFIX.as_bytes()) else { return Ok(split(&decode(token))) };
        let key = self.key.get().ok_or(Unusable::NoKey)?;
        let Some((issued, login)) = decrypt(key, decode(sealed)) else { return Ok(Login::default()) };
        let mut uses = self.uses.lock();
        let id = (login.name.clone(), issued);
        let last = uses.last.get(&id).map_or(issued, |last| issued.max(*last));
        if now > last.saturating_add(self.ttl) {
            return Err(Unusable::Expired(login));
        }
        uses.last.insert(id, now);
        if uses.last.len() >= uses.sweep_at {
            uses.last.retain(|_, last| now <= last.saturating_add(self.ttl));
            uses.sweep_at = USES_MIN.max(2 * uses.last.len());
        }
        Ok(login)
    }
}

pub(super) fn is_encrypted(token: &[u8]) -> bool {
    token.starts_with(PREFIX.as_bytes())
}

/// Returns the time of the login, and the login.
fn decrypt(key: &LessSafeKey, mut sealed: Vec<u8>) -> Option<(u64, Login)> {
    let (nonce, content) = sealed.split_first_chunk_mut::<NONCE_LEN>()?;
    let content = key.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), content).ok()?;
    let (issued, rest) = content.split_first_chunk()?;
    let (length, padded) = rest.split_first_chunk()?;
    let login = padded.get(..u32::from_le_bytes(*length) as usize)?;
    Some((u64::from_le_bytes(*issued), split(login)))
}

fn split(login: &[u8]) -> Login {
    let Some(colon) = memchr::memchr(b':', login) else { return Login::default() };
    Login { name: login[..colon].to_vec(), secret: login[colon + 1..].to_vec() }
}

#[cfg(test)]
mod tests;
