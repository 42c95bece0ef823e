//! Errors as Redis clients and scripts see them: a code, and a text.

use crate::replica::outcome::Cause;
use crate::service::fault::{Fault, FaultKind};
use std::borrow::Cow;

pub(crate) use crate::keyspace::args::SYNTAX;

pub(crate) const NO_SUCH_KEY: &str = "no such key";

// No client library knows the codes NOLEADER, UNKNOWN, OVERLOAD and NOMAJORITY, which is intended. Some libraries
// resend a whole pipeline if one reply starts with LOADING, TRYAGAIN or NOREPLICAS, and would run its successful
// commands twice. The legacy relay compares this whole text with replies from other releases, so it must not change.
pub(crate) const NO_LEADER: &str =
    "NOLEADER no node leads ApexKV yet, or its leader does not answer; nothing was done, try again";

/// Returns the error text, prefixed with its code.
pub(crate) fn error_line(fault @ Fault { kind, text }: &Fault) -> Cow<'_, str> {
    match kind {
        FaultKind::Invalid | FaultKind::Failed | FaultKind::LeaseGone | FaultKind::Repeated(_) => {
            format!("ERR {text}").into()
        }
        FaultKind::Coded => (**text).into(),
        FaultKind::Unauthenticated => "NOAUTH Authentication required.".into(),
        FaultKind::Forbidden { is_channel: true } => {
            "NOPERM this user has no permissions to access one of the channels used as arguments".into()
        }
        FaultKind::Forbidden { .. } if fault.names_confinement() => format!("NOPERM {text}").into(),
        FaultKind::Forbidden { is_channel: false } => {
            "NOPERM this user has no permissions to access one of the keys used as arguments".into()
        }
        FaultKind::WrongSecret => "WRONGPASS invalid username-password pair or user is disabled.".into(),
        FaultKind::NotLeader | FaultKind::Busy(Cause::Leader) => NO_LEADER.into(),
        FaultKind::ReadOnly => format!("READONLY {text}").into(),
        FaultKind::Moved => format!("MOVED {text}").into(),
        FaultKind::Unknown => "UNKNOWN the write may have taken effect, or may yet: read before you repeat it".into(),
        FaultKind::Busy(Cause::Load) => format!("OVERLOAD {text}").into(),
        FaultKind::Busy(Cause::Index) => format!("OOM command not allowed: {text}").into(),
        FaultKind::Busy(Cause::Disk) => format!("MISCONF Errors writing to the log: {text}").into(),
        FaultKind::Busy(Cause::Majority) => format!("NOMAJORITY nothing was done: {text}").into(),
    }
}
