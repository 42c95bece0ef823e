//! A client's identity, as given by its credentials. Permissions are derived from it elsewhere.

use apexkv_client::user::{Hash, SECRET_BYTES_MAX};

/// The user of clients that have not logged in, provided that it has no secret. As in Redis, any secret is then
/// accepted for it.
pub(crate) const DEFAULT: &str = "default";

/// A client's identity.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) enum ClientIdentity {
    /// The client has not logged in.
    #[default]
    Anonymous,
    /// The client's certificate names this user.
    Certified(String),
    /// The client logged in with a secret. Other nodes get only the hash, except for a leader of release 0.1.0.
    LoggedIn { name: String, secret: Vec<u8>, hash: Hash },
}

impl ClientIdentity {
    /// Creates the identity of a login. An overlong secret cannot match any user, and is truncated.
    pub(super) fn logged_in(name: &str, secret: &[u8]) -> ClientIdentity {
        let secret = &secret[..secret.len().min(SECRET_BYTES_MAX + 1)];
        ClientIdentity::LoggedIn { name: name.to_owned(), secret: secret.to_vec(), hash: Hash::of(secret) }
    }

    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            ClientIdentity::Anonymous => None,
            ClientIdentity::Certified(name) | ClientIdentity::LoggedIn { name, .. } => Some(name),
        }
    }

    /// Whether the credentials match one of `secrets`. A certificate needs no secret.
    pub(super) fn has_secret(&self, secrets: &[Hash]) -> bool {
        match self {
            ClientIdentity::Anonymous => secrets.is_empty(),
            ClientIdentity::Certified(_) => true,
            ClientIdentity::LoggedIn { name, .. } if secrets.is_empty() => name == DEFAULT,
            ClientIdentity::LoggedIn { hash, .. } => {
                secrets.iter().fold(false, |found, secret| found | (secret == hash))
            }
        }
    }
}
