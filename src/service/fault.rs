//! Errors for clients. Each protocol maps a [`FaultKind`] to its own status or error code.

use crate::replica::outcome::Cause;
use crate::runtime::grants::account::NoMemory;
use crate::storage::files::feature::NeedsUpgrade;
use std::borrow::Cow;

/// Why a request failed. Only [`FaultKind::Unknown`] may have had an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultKind {
    /// The request is malformed, exceeds a limit, or does not apply to the stored value.
    Invalid,
    /// A valid request could not be carried out, for example because a value is corrupt.
    Failed,
    /// The text starts with its own error code. Used for script errors and for errors that Redis clients recognize by
    /// code.
    Coded,
    Unauthenticated,
    /// The user lacks a permission. Redis words the error differently for a channel.
    Forbidden {
        is_channel: bool,
    },
    WrongSecret,
    /// The text is the leader's client address, or empty.
    NotLeader,
    /// Like `NotLeader`, for a client of Redis Cluster. The text is a slot, and the address of another node.
    Moved,
    /// The request may succeed later.
    Busy(Cause),
    /// The cluster setting `read-only` is on.
    ReadOnly,
    /// The write may have taken effect, or may still do so.
    Unknown,
    /// The lease that the request names does not exist.
    LeaseGone,
    /// The write's session has this version (0 if it is gone), not the one that the write names.
    Repeated(u64),
}

/// An error reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Fault {
    pub(crate) kind: FaultKind,
    /// The cause and the remedy, for the user.
    pub(crate) text: Cow<'static, str>,
}

impl Fault {
    pub(crate) const NO_LEADER: Fault = Fault::constant(FaultKind::NotLeader, "");
    pub(crate) const UNAUTHENTICATED: Fault = Fault::constant(
        FaultKind::Unauthenticated,
        "log in first: this cluster serves its users only (--user and --secret-file, or a certificate)",
    );
    pub(crate) const FORBIDDEN: Fault = Fault::constant(
        FaultKind::Forbidden { is_channel: false },
        "this user lacks the permission: `apexkv-client user grant` gives access to keys; backups, members and users \
         need an admin",
    );
    pub(crate) const FORBIDDEN_CHANNEL: Fault =
        Fault::constant(FaultKind::Forbidden { is_channel: true }, "this user lacks the permission for a channel");
    pub(crate) const WRONG_SECRET: Fault =
        Fault::constant(FaultKind::WrongSecret, "unknown user, disabled user, or wrong secret");
    pub(crate) const LEASE_GONE: Fault =
        Fault::constant(FaultKind::LeaseGone, "the lease has expired, was revoked or never existed; grant a new one");

    pub(crate) fn key_length(key: &[u8], bytes_max: u32) -> Fault {
        format!("a key has {} bytes; this server takes 1 to {bytes_max} (--max-key-bytes)", key.len()).into()
    }

    pub(crate) fn confined_to(database: u8) -> Fault {
        let text = format!("this user is confined to database {database}; SELECT it, or end the URL with /{database}");
        Fault::new(FaultKind::Forbidden { is_channel: false }, text)
    }

    /// Whether [`Fault::confined_to`] has made it.
    pub(crate) fn names_confinement(&self) -> bool {
        self.text.starts_with("this user is confined")
    }

    pub(crate) const fn repeated(version: u64) -> Fault {
        Fault::constant(FaultKind::Repeated(version), "the session has moved on or has expired")
    }

    const fn constant(kind: FaultKind, text: &'static str) -> Fault {
        Fault { kind, text: Cow::Borrowed(text) }
    }

    pub(crate) fn new(kind: FaultKind, text: impl Into<Cow<'static, str>>) -> Fault {
        Fault { kind, text: text.into() }
    }

    pub(crate) fn coded(text: impl Into<Cow<'static, str>>) -> Fault {
        Fault::new(FaultKind::Coded, text)
    }

    pub(crate) fn failed(text: impl Into<Cow<'static, str>>) -> Fault {
        Fault::new(FaultKind::Failed, text)
    }

    /// Creates the error for a resource that stayed exhausted until the request timed out.
    pub(crate) fn overload(text: impl Into<Cow<'static, str>>) -> Fault {
        Fault::new(FaultKind::Busy(Cause::Load), text)
    }

    /// Whether the request failed only for lack of a leader. It had no effect, and the next leader may run it.
    pub(crate) fn lacks_leader(&self) -> bool {
        matches!(self.kind, FaultKind::NotLeader | FaultKind::Moved | FaultKind::Busy(Cause::Leader))
    }
}

impl From<NoMemory> for Fault {
    fn from(_: NoMemory) -> Fault {
        Fault::overload(
            "the node has too little free memory for this request; nothing was done; try again, split the request, or \
             give the nodes more memory",
        )
    }
}

impl From<&'static str> for Fault {
    fn from(text: &'static str) -> Fault {
        Fault::new(FaultKind::Invalid, text)
    }
}

impl From<String> for Fault {
    fn from(text: String) -> Fault {
        Fault::new(FaultKind::Invalid, text)
    }
}

impl From<NeedsUpgrade> for Fault {
    fn from(refusal: NeedsUpgrade) -> Fault {
        Fault::failed(refusal.to_string())
    }
}
