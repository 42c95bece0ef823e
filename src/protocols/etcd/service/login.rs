//! Who makes a call: the user in its token, else the user in the client's certificate, else nobody.

use crate::dispatch::token_key;
use crate::protocols::etcd::call::{Method, ReplyMessage};
use crate::protocols::etcd::messages::{AuthenticateRequest, AuthenticateResponse, ResponseHeader, decode};
use crate::protocols::etcd::service::job::{AttemptError, Job, Outcome, message};
use crate::protocols::etcd::service::node::Services;
use crate::protocols::etcd::service::token::{KEY_BYTES, Tokens, Unusable};
use crate::protocols::etcd::status::{Code, Status};
use crate::service::users::caller::{Caller, LoginPath, Principal, is_certifiable};
use crate::service::users::identity::ClientIdentity;
use crate::storage::files::feature::Feature;
use crate::storage::files::reserved::TOKEN_KEY;
use apexkv_client::text::{base64, from_base64};
use apexkv_client::user::{NAME_BYTES_MAX, Need};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::SystemTime;

const NOT_ENABLED: Status = Status::constant(Code::FailedPrecondition, "etcdserver: authentication is not enabled");

/// The logins of a connection.
pub(super) struct Logins {
    caller: Arc<Caller>,
    /// The principal of calls without a token.
    certified: Arc<Principal>,
    tokens: Arc<Tokens>,
    /// The token of the last call that had one.
    last: Mutex<Option<KnownToken>>,
    /// The principal that the last Authenticate has asked for.
    last_requested: Mutex<Option<Arc<Principal>>>,
    has_failed_too_often: AtomicBool,
}

struct KnownToken {
    token: Vec<u8>,
    principal: Arc<Principal>,
    /// It is opened again in each second in which it is used, which checks and extends its life.
    opened_at: u64,
}

fn unix_seconds() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

impl Logins {
    /// `caller` has not logged in yet.
    pub(super) fn new(caller: Arc<Caller>, tokens: Arc<Tokens>) -> Logins {
        Logins {
            certified: caller.principal(),
            caller,
            tokens,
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
    pub(super) fn principal(&self, token: Option<Vec<u8>>, method: Method) -> Result<Arc<Principal>, Status> {
        let Some(token) = token.filter(|token| !token.is_empty()) else { return Ok(Arc::clone(&self.certified)) };
        let now = unix_seconds();
        let mut last = self.last.lock();
        if let Some(known) = last.as_mut().filter(|known| known.token == token)
            && (known.opened_at == now || self.tokens.open(&token, now).is_ok())
        {
            known.opened_at = now;
            if self.caller.is_unauthenticated() {
                self.caller.try_log_in(&known.principal);
            }
            return Ok(Arc::clone(&known.principal));
        }
        let (login, opened_at) = match self.tokens.open(&token, now) {
            Ok(login) => (login, now),
            // etcd needs no token for a keep-alive, so libraries do not log in again, and would lose their leases.
            Err(Unusable::Expired(login)) if method == Method::LeaseKeepAlive => (login, 0),
            Err(_) => return self.candidate(&[], &[]),
        };
        let principal = self.candidate(&login.name, &login.secret)?;
        if !self.caller.try_log_in(&principal) {
            self.fail(&principal);
        }
        *last = Some(KnownToken { token, principal: Arc::clone(&principal), opened_at });
        Ok(principal)
    }

    /// Says why the client's certificate does not log in, and what would help, unless the client logs in otherwise.
    pub(super) fn certificate_remedy(&self) -> Option<String> {
        let has_other_login = self.last.lock().is_some() || self.last_requested.lock().is_some();
        if has_other_login || self.certified.permissions().include(Need::User) {
            return None;
        }
        if let Some(name) = self.certified.identity.name() {
            return Some(format!(
                "names the user {name}, who does not exist or is disabled; create it: apexkv-client user add {name} \
                 --no-secret --grant read-write:PREFIX"
            ));
        }
        let name = self.caller.unused_common_name()?;
        Some(if is_certifiable(&name) {
            format!("names its user only in the common name ({name}); start all nodes with --client-cert-auth")
        } else {
            format!(
                "has the common name {name:?}, which no user with a certificate can have; have it issued with another"
            )
        })
    }

    /// Returns the principal that an Authenticate request asks for. A wrong secret counts at once, like a wrong token:
    /// a client could send many more before the leader's verdict. A repeated one is no further guess, and may be right
    /// although this node is behind.
    pub(super) fn requested(&self, request: &[u8]) -> Result<Arc<Principal>, Status> {
        let AuthenticateRequest { name, password } = decode(request)?;
        let principal = self.candidate(name.as_bytes(), password.as_bytes())?;
        let last = self.last_requested.lock().replace(Arc::clone(&principal));
        if last.is_none_or(|last| last.identity != principal.identity) && !principal.permissions().include(Need::User) {
            self.fail(&principal);
        }
        Ok(principal)
    }

    /// Completes Authenticate with the leader's verdict on `principal`: logs in, and adds the token to the reply.
    pub(super) fn finish(
        &self,
        principal: &Arc<Principal>,
        verdict: Result<ReplyMessage, Status>,
    ) -> Result<ReplyMessage, Status> {
        let AuthenticateResponse { header, token: key } = decode(&verdict?.bytes)?;
        self.tokens.learn_key(&from_base64(&key).unwrap_or_default());
        self.caller.log_in(Arc::clone(principal));
        let token = match &principal.identity {
            ClientIdentity::LoggedIn { name, secret, .. } => self.tokens.issue(name, secret, unix_seconds()),
            _ => String::new(),
        };
        Ok(message(&AuthenticateResponse { header, token }))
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

    fn fail(&self, candidate: &Principal) {
        candidate.report_failed_login(LoginPath::Etcd);
        let may_try_again = self.caller.fail_login();
        if !may_try_again {
            self.has_failed_too_often.store(true, Relaxed);
        }
    }
}

/// Returns the key of the tokens, if this node has applied it.
fn stored_key(services: &Services) -> Option<Vec<u8>> {
    let (attached, _) = services.member()?;
    attached.values.get(TOKEN_KEY).map(|(_, key)| key)
}

/// Returns whether this node has the key now.
pub(super) fn load_key(services: &Services) -> bool {
    if !services.tokens.has_key()
        && let Some(key) = stored_key(services)
    {
        services.tokens.learn_key(&key);
    }
    services.tokens.has_key()
}

/// Whether the leader must create the key of the tokens.
pub(super) fn needs_key(services: &Services) -> bool {
    let node = services.node();
    node.users.require_login() && Feature::SealedTokens.is_available_at(node.level()) && stored_key(services).is_none()
}

/// Like [`verify`], but creates the key first. That entry also confirms the leader. It waits, so it needs a worker.
pub(super) fn verify_first(job: &Job, term: u64) -> Outcome {
    let created = job.run_blocking(term, |request| token_key::create(request, &rand::random::<[u8; KEY_BYTES]>()));
    match created {
        // The admin who must free space gets a plain token.
        Err(AttemptError::Final(status)) if status == Status::NO_SPACE => {
            job.run_blocking(term, |request| request.confirm())?
        }
        other => other?,
    }
    Ok(verify(job, job.header(term))?)
}

/// The leader's part of Authenticate, after ReadIndex. **In place of the token, the reply has the key for it,** which
/// the client's node may not have applied yet. [`Logins::finish`] replaces it.
pub(super) fn verify(job: &Job, header: ResponseHeader) -> Result<ReplyMessage, Status> {
    if !job.services.node().users.require_login() {
        return Err(NOT_ENABLED);
    }
    if !job.principal.permissions().include(Need::User) {
        return Err(Status::WRONG_SECRET);
    }
    let key = stored_key(&job.services).unwrap_or_default();
    Ok(message(&AuthenticateResponse { header: Some(header), token: base64(&key) }))
}

#[cfg(test)]
mod tests;
