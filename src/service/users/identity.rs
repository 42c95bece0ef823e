//! A client's identity, as given by its credentials. Permissions are derived from it elsewhere.

use apexkv_client::user::{Hash, SECRET_BYTES_MAX};

/// The user of clients that have not logged in, provided that it has no secret. As in Redis, any secret is then accepted for it.
pub(super) const DEFAULT: &str = "default";

/// A client's identity.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) enum Identity {
    /// The client has not logged in.
    #[default]
    Anonymous,
    /// The client's certificate names this user.
    Certified(String),
    /// The client logged in with a secret. Other nodes get only the hash, except for a leader of release 0.1.0.
    LoggedIn { name: String, secret: Vec<u8>, hash: Hash },
}

impl Identity {
    /// Creates the identity of a login. An overlong secret cannot match any user, and is truncated.
    pub(super) fn logged_in(name: &str, secret: &[u8]) -> Identity {
        let secret = &secret[..secret.len().min(SECRET_BYTES_MAX + 1)];
        Identity::LoggedIn { name: name.to_owned(), secret: secret.to_vec(), hash: Hash::of(secret) }
    }

    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Identity::Anonymous => None,
            Identity::Certified(name) | Identity::LoggedIn { name, .. } => Some(name),
        }
    }

    /// Whether the credentials match one of `secrets`. A certificate needs no secret.
    pub(super) fn has_secret(&self, secrets: &[Hash]) -> bool {
        match self {
            Identity::Anonymous => secrets.is_empty(),
            Identity::Certified(_) => true,
            Identity::LoggedIn { name, .. } if secrets.is_empty() => name == DEFAULT,
            Identity::LoggedIn { hash, .. } => secrets.iter().fold(false, |found, secret| found | (secret == hash)),
        }
    }
}
