//! Whether keys are copied from a server or to it. Messages name a server and its flags by this role.

use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Source,
    Target,
}

impl Role {
    /// The flag that takes the server's URL. The flags of the server's login begin with this flag.
    pub(super) fn flag(self) -> &'static str {
        match self {
            Role::Source => "--from",
            Role::Target => "--to",
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Role::Source => "the source",
            Role::Target => "the target",
        })
    }
}
