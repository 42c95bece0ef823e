//! A response of the in-memory node, and the random ids that some contain.

use crate::protocol::Status;
use std::hash::{BuildHasher, RandomState};

/// A response. The status is a byte, because [`Status`] lacks those of leases and sessions.
#[derive(Debug)]
pub(super) struct Reply {
    pub(super) status: u8,
    pub(super) payload: Vec<u8>,
}

impl Reply {
    pub(super) fn ok(payload: &[u8]) -> Reply {
        (Status::Ok, payload.to_vec()).into()
    }

    pub(super) fn refusal(status: Status, reason: &str) -> Reply {
        (status, reason.as_bytes().to_vec()).into()
    }

    pub(super) fn bad_request(reason: &str) -> Reply {
        Reply::refusal(Status::BadRequest, reason)
    }
}

impl From<(Status, Vec<u8>)> for Reply {
    fn from((status, payload): (Status, Vec<u8>)) -> Reply {
        Reply { status: status as u8, payload }
    }
}

/// Returns 64 random bits.
pub(super) fn random() -> u64 {
    RandomState::new().hash_one(())
}
