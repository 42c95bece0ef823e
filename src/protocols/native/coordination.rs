//! LEASE and SESSION.

use crate::connection::client::ConnectedClient;
use crate::dispatch::blocking::{Blocking, Failure};
use crate::dispatch::{lease, session};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{BLIND, DIRECT};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Txn};
use crate::protocols::native::commands::{in_session, version_or_conflict};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::storage::files::reserved::LEASED;
use apexkv_client::protocol::coordination::{
    LEASE_GRANT, LEASE_RENEW, LEASE_REVOKE, LEASE_TTL_MIN, SESSION_OPEN, SESSION_QUERY,
};
use apexkv_client::protocol::{Status, TXN_LIFE_MAX};
use std::sync::Arc;

/// An empty write in a session.
pub(super) static FENCE: Command = Command::new("SESSION", 3, KeySpec::None, BLIND | DIRECT, fence);

fn fence<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    in_session(txn, args).write(&[], version_or_conflict)
}

/// A request for which the connection's thread waits.
#[derive(Clone, Copy, Debug)]
pub(super) enum Coordination {
    Grant {
        ttl_ms: u64,
    },
    Renew(u64),
    Revoke(u64),
    Open {
        ttl_seconds: u16,
    },
    Query(u64),
    /// A write with a lease or a session, at a node that knows of no feature level 2.
    BelowLevel,
}

impl Coordination {
    pub(super) fn parse_lease(value: &[u8]) -> Result<Coordination, Fault> {
        let shape = || {
            format!(
                "LEASE takes a 1 and a TTL, or a 2 or 3 and an id (8 bytes each); {} other bytes were sent",
                value.len()
            )
        };
        let [action, number @ ..] = <[u8; 9]>::try_from(value).map_err(|_| shape())?;
        match (action, u64::from_le_bytes(number)) {
            (LEASE_GRANT, ttl_ms @ LEASE_TTL_MIN..=TXN_LIFE_MAX) => Ok(Coordination::Grant { ttl_ms }),
            (LEASE_GRANT, ttl_ms) => {
                Err(format!("a lease has a TTL of {LEASE_TTL_MIN} to {TXN_LIFE_MAX} ms, not {ttl_ms} ms").into())
            }
            (LEASE_RENEW, id @ 1..LEASED) => Ok(Coordination::Renew(id)),
            (LEASE_REVOKE, id @ 1..LEASED) => Ok(Coordination::Revoke(id)),
            (LEASE_RENEW | LEASE_REVOKE, id) => {
                Err(format!("{id:x} is not the id of a lease; ids go from 1 to {:x}", LEASED - 1).into())
            }
            _ => Err(shape().into()),
        }
    }

    /// Parses a SESSION other than a fence. `id` is the session in the header.
    pub(super) fn parse_session(value: &[u8], id: u64) -> Result<Coordination, Fault> {
        match *value {
            [SESSION_OPEN, 0, 0] => Err("a session has a TTL of at least 1 s".into()),
            [SESSION_OPEN, low, high] => Ok(Coordination::Open { ttl_seconds: u16::from_le_bytes([low, high]) }),
            [SESSION_QUERY] if id != 0 => Ok(Coordination::Query(id)),
            _ => Err("SESSION takes a 1 and a TTL (2 bytes), or a 2 or 3 with a session in the extended header".into()),
        }
    }

    pub(super) fn run(
        self,
        client: &mut ConnectedClient,
        timeout_ms: u32,
    ) -> Result<Result<Reply<'static>, Fault>, Closed> {
        let node = Arc::clone(&client.pipeline.node);
        let principal = client.session.caller.principal();
        match Blocking::begin(&mut client.pipeline, &node, &principal, timeout_ms)
            .and_then(|mut request| self.reply(&mut request))
        {
            Ok(reply) => Ok(Ok(reply)),
            Err(Failure::Fault(fault)) => Ok(Err(fault)),
            Err(Failure::Closed) => Err(Closed),
        }
    }

    fn reply(self, request: &mut Blocking<'_>) -> Result<Reply<'static>, Failure> {
        let number = |number: u64| Reply::bytes(number.to_le_bytes());
        let fields = match self {
            Coordination::Grant { ttl_ms } => vec![number(lease::grant(request, ttl_ms)?)],
            Coordination::Renew(id) => vec![number(lease::renew(request, id)?)],
            Coordination::Revoke(id) => {
                lease::revoke(request, id)?;
                Vec::new()
            }
            Coordination::Open { ttl_seconds } => {
                let (id, version) = session::open(request, ttl_seconds)?;
                vec![number(id), number(version)]
            }
            Coordination::Query(id) => {
                let (version, value) = session::query(request, id)?;
                vec![number(version), Reply::bytes(value)]
            }
            Coordination::BelowLevel => {
                return Err(Fault::overload("this node has only just learned the feature level; try again").into());
            }
        };
        Ok(Reply::Tagged(Status::Ok, fields))
    }
}
