//! Who makes a call: the user in its token, else the user in the client's certificate, else nobody.
//!
//! A token is a name and a secret, `name:secret` in base64. So every node accepts it, it ends with the secret, and it
//! is as sensitive.

use crate::protocols::etcd::call::ReplyMessage;
use crate::protocols::etcd::messages::{AuthenticateRequest, AuthenticateResponse, ResponseHeader, decode};
use crate::protocols::etcd::service::job::message;
use crate::protocols::etcd::status::{Code, Status};
use crate::service::users::Users;
use crate::service::users::caller::{Caller, Principal};
use crate::service::users::identity::ClientIdentity;
use apexkv_client::text::{base64, from_base64};
use apexkv_client::user::{NAME_BYTES_MAX, Need};
use parking_lot::Mutex;
use prost::Message as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const NOT_ENABLED: Status = Status::constant(Code::FailedPrecondition, "etcdserver: authentication is not enabled");

/// The logins of a connection.
pub(super) struct Logins {
    caller: Arc<Caller>,
    /// The principal of calls without a token.
    certified: Arc<Principal>,
    /// The token of the last call that had one, and its principal.
    last: Mutex<Option<(Vec<u8>, Arc<Principal>)>>,
    /// The principal that the last Authenticate has asked for.
    last_requested: Mutex<Option<Arc<Principal>>>,
    has_failed_too_often: AtomicBool,
}

impl Logins {
    /// `caller` has not logged in yet.
    pub(super) fn new(caller: Arc<Caller>) -> Logins {
        Logins {
            certified: caller.principal(),
            caller,
            last: Mutex::new(None),
            last_requested: Mutex::new(None),
            has_failed_too_often: AtomicBool::new(false),
        }
    }

    pub(super) fn has_failed_too_often(&self) -> bool {
        self.has_failed_too_often.load(Relaxed)
    }

    /// Returns the principal of a call. A wrong token gives one without permissions, and counts as a failed login: the
    /// node that runs the call denies it, since this one may not know the user yet.
    pub(super) fn principal(&self, token: Option<Vec<u8>>) -> Result<Arc<Principal>, Status> {
        let Some(token) = token.filter(|token| !token.is_empty()) else { return Ok(Arc::clone(&self.certified)) };
        let mut last = self.last.lock();
        if let Some((known, principal)) = &*last
            && *known == token
        {
            if self.caller.is_unauthenticated() {
                self.caller.try_log_in(principal);
            }
            return Ok(Arc::clone(principal));
        }
        let login = std::str::from_utf8(&token).ok().and_then(from_base64).unwrap_or_default();
        let (name, secret): (&[u8], &[u8]) = match login.iter().position(|byte| *byte == b':') {
            Some(colon) => (&login[..colon], &login[colon + 1..]),
            None => (&[], &[]),
        };
        let principal = self.candidate(name, secret)?;
        if !self.caller.try_log_in(&principal) {
            self.fail();
        }
        *last = Some((token, Arc::clone(&principal)));
        Ok(principal)
    }

    /// Returns the principal that an Authenticate request asks for. A wrong secret counts at once, like a wrong token:
    /// a client could send many more before the leader's verdict. A repeated one is no further guess, and may be right
    /// although this node is behind.
    pub(super) fn requested(&self, request: &[u8]) -> Result<Arc<Principal>, Status> {
        let AuthenticateRequest { name, password } = decode(request)?;
        let principal = self.candidate(name.as_bytes(), password.as_bytes())?;
        let last = self.last_requested.lock().replace(Arc::clone(&principal));
        if last.is_none_or(|last| last.identity != principal.identity) && !principal.permissions().include(Need::User) {
            self.fail();
        }
        Ok(principal)
    }

    /// Completes Authenticate with the leader's verdict on `principal`: logs in, and adds the token to the reply.
    pub(super) fn finish(
        &self,
        principal: &Arc<Principal>,
        verdict: Result<ReplyMessage, Status>,
    ) -> Result<ReplyMessage, Status> {
        let mut reply = verdict?;
        self.caller.log_in(Arc::clone(principal));
        if let ClientIdentity::LoggedIn { name, secret, .. } = &principal.identity {
            let token = base64(&[name.as_bytes(), b":", secret].concat());
            // In protobuf, two messages in a row are one message with the fields of both.
            reply.bytes.extend(AuthenticateResponse { header: None, token }.encode_to_vec());
        }
        Ok(reply)
    }

    /// Fails if the secret has crossed the network unencrypted, or if the connection is about to be closed for wrong
    /// ones.
    fn candidate(&self, name: &[u8], secret: &[u8]) -> Result<Arc<Principal>, Status> {
        if self.has_failed_too_often() {
            return Err(Status::WRONG_SECRET);
        }
        // A name that is too long stays too long.
        let name = String::from_utf8_lossy(&name[..name.len().min(NAME_BYTES_MAX + 1)]);
        self.caller.candidate(&name, secret).map_err(|exposed| Status::new(Code::Unauthenticated, exposed))
    }

    fn fail(&self) {
        let may_try_again = self.caller.fail_login();
        if !may_try_again {
            self.has_failed_too_often.store(true, Relaxed);
        }
    }
}

/// The leader's part of Authenticate, after ReadIndex. The reply lacks the token.
pub(super) fn verify(users: &Users, principal: &Principal, header: ResponseHeader) -> Result<ReplyMessage, Status> {
    if !users.require_login() {
        return Err(NOT_ENABLED);
    }
    if !principal.permissions().include(Need::User) {
        return Err(Status::WRONG_SECRET);
    }
    Ok(message(&AuthenticateResponse { header: Some(header), token: String::new() }))
}

#[cfg(test)]
mod tests;
