//! The requests that grant, renew and revoke a lease. All of them are safe to repeat, so they use no session.

use crate::attempt::{DecodeResponse, Effect, Kind, decode_u64};
use crate::client::Client;
use crate::error::Error;
use crate::lease_id::LeaseId;
use crate::protocol::coordination::{LEASE, LEASE_GRANT, LEASE_RENEW, LEASE_REVOKE, LEASE_TTL_MIN};
use crate::transaction::{Transacted, Transaction, ttl_millis};
use crate::transport::Request;
use std::time::Duration;

/// Leases that the caller renews. [`Client::lease`] returns one that renews itself.
impl Client {
    /// Grants a lease that expires `ttl` after its last renewal, never earlier. The TTL is at least 100 ms, and its
    /// resolution is one millisecond.
    pub fn grant_lease(&mut self, ttl: Duration) -> Result<LeaseId, Error> {
        let decode = |_, payload: &[u8]| {
            decode_u64(payload).and_then(LeaseId::new).ok_or_else(|| "an invalid lease id".to_owned())
        };
        self.lease_request(LEASE_GRANT, checked_ttl(ttl)?.as_millis() as u64, None, decode)
    }

    /// Starts the lease's TTL again, and returns it. Count it from before the call. Fails with [`Error::LeaseLost`] if
    /// the lease has ended.
    pub fn renew_lease(&mut self, lease: LeaseId) -> Result<Duration, Error> {
        let decode = |_, payload: &[u8]| {
            decode_u64(payload).map(Duration::from_millis).ok_or_else(|| "an invalid TTL".to_owned())
        };
        self.lease_request(LEASE_RENEW, lease.get(), Some(lease), decode)
    }

    /// Ends the lease, and returns once its keys are deleted. Also succeeds if it has already ended.
    pub fn revoke_lease(&mut self, lease: LeaseId) -> Result<(), Error> {
        match self.lease_request(LEASE_REVOKE, lease.get(), Some(lease), |_, _: &[u8]| Ok(())) {
            Err(Error::LeaseLost { .. }) => Ok(()),
            result => result,
        }
    }

    /// Stores a value that is deleted when the lease ends, and returns its version. Fails with [`Error::LeaseLost`] if
    /// it has ended.
    pub fn set_leased(&mut self, key: &[u8], value: &[u8], lease: LeaseId) -> Result<u64, Error> {
        match self.transact(&Transaction::new().set_leased(key, value, lease))? {
            Transacted::Done { version, .. } => Ok(version),
            Transacted::Refused { current, .. } => Err(Error::Conflict { current }),
        }
    }

    /// Returns a client for the upkeep of a lease, which leaves a silent node while there is still time to find the
    /// next leader.
    pub(super) fn for_renewals(&self, ttl: Duration) -> Client {
        let mut transport = self.transport.fork();
        transport.settings.timeout = transport.settings.timeout.min(ttl);
        transport.settings.read_attempt = transport.settings.read_attempt.min(ttl / 8);
        Client::over(transport)
    }

    fn lease_request<T>(
        &mut self,
        action: u8,
        number: u64,
        lease: Option<LeaseId>,
        decode: impl DecodeResponse<T>,
    ) -> Result<T, Error> {
        let effect = if action == LEASE_REVOKE { Effect::Idempotent } else { Effect::Harmless };
        let kind = Kind { command: LEASE, effect, lease, returns_keys: false };
        self.transport.perform(&Request { kind, key: &[], value: &[&[action], &number.to_le_bytes()] }, decode)
    }
}

/// Returns the TTL as the cluster will store it.
pub(super) fn checked_ttl(ttl: Duration) -> Result<Duration, Error> {
    match ttl_millis(ttl) {
        ..LEASE_TTL_MIN => Err(Error::Usage(format!("the lease's TTL is {ttl:?}; give at least {LEASE_TTL_MIN}ms"))),
        millis => Ok(Duration::from_millis(millis)),
    }
}
