//! Membership changes, leadership transfer, upgrades and read leases. [`crate::protocol`] specifies the wire format.

use crate::attempt::DecodeResponse;
use crate::client::Client;
use crate::error::Error;
use crate::protocol::{Command, Status};
use std::time::Duration;

/// The value of the MEMBER request that raises the feature level.
const UPGRADE: [u8; 6] = [6, 0, 0, 0, 0, 0];
/// The action of the MEMBER request that turns read leases on or off.
const READ_LEASES: u8 = 7;

/// A membership change or leadership transfer. Members are identified by their number in STATUS, because an id can be
/// reused by another machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberRequest {
    /// Adds a node to the cluster.
    Add {
        /// The node's `--id`.
        id: String,
        /// Whether it stays a learner, which replicates all data but never votes.
        learner: bool,
    },
    /// Removes a member.
    Remove {
        /// The member's number.
        number: u32,
        /// Proceed even if the cluster will tolerate fewer failures.
        consent: bool,
    },
    /// Makes a learner a voter as soon as it has caught up.
    Promote(u32),
    /// Replaces a member with another node.
    Replace {
        /// The number of the member to replace.
        number: u32,
        /// The `--id` of the new node; empty to keep the same id.
        id: String,
    },
    /// Transfers leadership to a member.
    Transfer(u32),
}

/// The progress of a [`MemberRequest`], with a human-readable description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberProgress {
    /// The change is complete.
    Done(String),
    /// The change is in progress or waiting for something. Send the request again.
    UnderWay(String),
    /// The cluster would tolerate fewer failures afterwards. Send the request again with `consent`.
    NeedsConsent(String),
}

impl MemberRequest {
    /// Encodes the value field of the MEMBER request.
    fn encode(&self) -> Vec<u8> {
        let (action, flags, number, id) = match self {
            MemberRequest::Add { id, learner } => (1, if *learner { 2 } else { 0 }, 0, &**id),
            MemberRequest::Remove { number, consent } => (2, u8::from(*consent), *number, ""),
            MemberRequest::Promote(number) => (3, 0, *number, ""),
            MemberRequest::Replace { number, id } => (4, 0, *number, &**id),
            MemberRequest::Transfer(number) => (5, 0, *number, ""),
        };
        [&[action, flags][..], &number.to_le_bytes(), id.as_bytes()].concat()
    }
}

impl Client {
    /// Sends a membership request to the leader, which responds immediately and does not remember it. Repeat the call
    /// until it returns [`MemberProgress::Done`].
    ///
    /// # Errors
    /// [`Error::Refused`], with the reason and the remedy, if the change is not possible.
    pub fn member(&mut self, request: &MemberRequest) -> Result<MemberProgress, Error> {
        self.perform(Command::Member, &[], &[&request.encode()], decode())
    }

    /// Raises the cluster's feature level to the highest that all members support. A new cluster does that by itself.
    /// **There is no way back**: afterwards, a release without that level can neither join the cluster nor open its
    /// files.
    ///
    /// Repeat the call until it returns [`MemberProgress::Done`]. Every member must be running, learners included;
    /// until then, [`MemberProgress::UnderWay`] names those that are down. In a cluster that is upgraded already, the
    /// call changes nothing.
    ///
    /// # Errors
    /// [`Error::Refused`], which names the nodes, if any of them runs release 0.1.0. Nodes of a later release that
    /// hold the level down are named by [`MemberProgress::Done`].
    pub fn upgrade(&mut self) -> Result<MemberProgress, Error> {
        self.member_since_level_2(&[&UPGRADE], "an upgrade of the feature level")
    }

    /// Turns read leases on for the whole cluster: the leader then answers reads without asking the other nodes.
    /// **Reads then depend on clocks**, whose rates must differ by at most 10 %, and after a crash of the leader the
    /// others wait for the `promise` time before they elect a new one. `None` stands for the leader's election timeout.
    ///
    /// Repeat the call until it returns [`MemberProgress::Done`]. It needs an admin.
    ///
    /// # Errors
    /// [`Error::Refused`] if the cluster is at feature level 1, or if `promise` is not between 30 ms and 10 s.
    pub fn enable_read_leases(&mut self, promise: Option<Duration>) -> Result<MemberProgress, Error> {
        let promise_ms = promise.map_or(0, |promise| u32::try_from(promise.as_millis()).unwrap_or(u32::MAX).max(1));
        self.member_since_level_2(&[&[READ_LEASES, 1], &promise_ms.to_le_bytes()], "read leases")
    }

    /// Turns read leases off, which is the default. Repeat the call until it returns [`MemberProgress::Done`]. It needs
    /// an admin.
    ///
    /// # Errors
    /// [`Error::Refused`] if the leader runs a release without read leases.
    pub fn disable_read_leases(&mut self) -> Result<MemberProgress, Error> {
        self.member_since_level_2(&[&[READ_LEASES, 0, 0, 0, 0, 0]], "read leases")
    }

    /// Sends a MEMBER request that release 0.1.0 rejects as malformed.
    fn member_since_level_2(&mut self, value: &[&[u8]], feature: &str) -> Result<MemberProgress, Error> {
        match self.perform(Command::Member, &[], value, decode()) {
            Err(Error::Refused { status: Status::BadRequest, endpoint, .. }) => {
                let message =
                    format!("{endpoint} is too old for {feature}: restart every node with the new release first");
                Err(Error::Refused { status: Status::Error, endpoint, message })
            }
            result => result,
        }
    }
}

fn decode() -> impl DecodeResponse<MemberProgress> {
    |status: Status, payload: &[u8]| {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        match (status, payload) {
            (Status::Ok, [0, bytes @ ..]) => Ok(MemberProgress::Done(text(bytes))),
            (Status::Ok, [1, bytes @ ..]) => Ok(MemberProgress::UnderWay(text(bytes))),
            (Status::Ok, [2, bytes @ ..]) => Ok(MemberProgress::NeedsConsent(text(bytes))),
            _ => Err(format!("{} to a MEMBER with an unknown progress", status.name())),
        }
    }
}

#[cfg(test)]
mod tests;
