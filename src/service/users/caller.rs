//! The identity and login state of a connection. Each login creates a new [`Principal`]; a pending command keeps the
//! principal under which it arrived. Permissions always come from the user's current record, so revoking them also
//! affects open connections immediately.

use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::service::limits::LOGIN_FAILURES_MAX;
use crate::service::users::Users;
use crate::service::users::identity::ClientIdentity;
use apexkv_client::user::{Need, ROOT, check_name};
use parking_lot::Mutex;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

/// The error for a secret that arrived from another machine without TLS.
const EXPOSED: &str = "this secret came over the network unencrypted: replace it, and use TLS (--tls-dir)";

/// An identity, and its permissions.
pub(crate) struct Principal {
    users: Arc<Users>,
    pub(crate) identity: ClientIdentity,
    /// Valid until any user changes.
    cached: Mutex<Permissions>,
    pub(crate) is_system: bool,
}

impl Principal {
    pub(crate) fn new(users: &Arc<Users>, identity: ClientIdentity) -> Arc<Principal> {
        Arc::new(Principal { users: Arc::clone(users), identity, cached: Mutex::default(), is_system: false })
    }

    /// Creates the principal of the node's own requests, which may do everything. They must not be forwarded.
    pub(crate) fn system(users: &Arc<Users>) -> Arc<Principal> {
        Arc::new(Principal {
            users: Arc::clone(users),
            identity: ClientIdentity::Anonymous,
            cached: Mutex::default(),
            is_system: true,
        })
    }

    /// Returns the permissions according to the applied state.
    pub(crate) fn permissions(&self) -> Permissions {
        if !self.users.require_login() {
            return Permissions::Open;
        }
        if self.is_system {
            return Permissions::Root;
        }
        let changes = self.users.last_change();
        let mut cached = self.cached.lock();
        if !matches!(&*cached, Permissions::User(record) if record.users == changes) {
            *cached = self.users.permissions_of(&self.identity, changes);
        }
        cached.clone()
    }

    /// Returns the error for a missing permission: forbidden, or unauthenticated if the client has no user name.
    pub(crate) fn denial(&self) -> Fault {
        self.denial_for(Fault::FORBIDDEN)
    }

    /// Like [`Self::denial`], for a command that has failed with `forbidden`.
    pub(crate) fn denial_for(&self, forbidden: Fault) -> Fault {
        if self.identity.name().is_some() { forbidden } else { Fault::UNAUTHENTICATED }
    }

    /// See [`Users::trusts`].
    pub(crate) fn trusts(&self, address: IpAddr, is_encrypted: bool) -> bool {
        self.users.trusts(address, is_encrypted)
    }
}

impl fmt::Debug for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.identity.name().unwrap_or("an anonymous client"))
    }
}

/// The login state of a connection.
pub(crate) struct Caller {
    users: Arc<Users>,
    state: Mutex<LoginState>,
}

struct LoginState {
    principal: Arc<Principal>,
    /// The principal without a login: the user in the client's certificate, or anonymous.
    certified: Arc<Principal>,
    /// The connection is unencrypted and remote, and `--insecure` is not set.
    is_exposed: bool,
    /// The connection presented a node certificate, so it may act on behalf of that node's clients.
    is_node: bool,
    /// The common name of a certificate that has logged nobody in.
    unused_common_name: Option<String>,
    failures: u32,
}

impl LoginState {
    fn certify(&mut self, principal: Arc<Principal>) {
        self.principal = Arc::clone(&principal);
        self.certified = principal;
    }
}

impl Default for Caller {
    fn default() -> Caller {
        Caller::new(Arc::default(), Ipv4Addr::LOCALHOST.into())
    }
}

impl Caller {
    pub(crate) fn new(users: Arc<Users>, address: IpAddr) -> Caller {
        Caller::of(Principal::new(&users, ClientIdentity::Anonymous), !users.trusts(address, false))
    }

    /// Creates a caller whose identity is already known.
    pub(crate) fn of(principal: Arc<Principal>, is_exposed: bool) -> Caller {
        let users = Arc::clone(&principal.users);
        let state = LoginState {
            principal: Arc::clone(&principal),
            certified: principal,
            is_exposed,
            is_node: false,
            unused_common_name: None,
            failures: 0,
        };
        Caller { users, state: Mutex::new(state) }
    }

    /// Returns the current principal.
    pub(crate) fn principal(&self) -> Arc<Principal> {
        Arc::clone(&self.state.lock().principal)
    }

    /// Returns the current permissions. Takes a lock only if authentication is required.
    pub(crate) fn permissions(&self) -> Permissions {
        if self.users.require_login() { self.principal().permissions() } else { Permissions::Open }
    }

    /// Whether authentication is required and the client has not logged in.
    pub(crate) fn is_unauthenticated(&self) -> bool {
        let may_be = self.users.require_login() && self.users.has_state() && self.principal().identity.name().is_none();
        may_be && !self.permissions().include(Need::User)
    }

    /// Whether this node requires authentication.
    pub(crate) fn must_log_in(&self) -> bool {
        self.users.require_login()
    }

    /// Records a completed TLS handshake. The client's certificate may name a user or a node.
    pub(crate) fn encrypt(&self, user: Option<String>, is_node: bool) {
        let mut state = self.state.lock();
        state.is_exposed = false;
        state.is_node = is_node;
        state.certify(Principal::new(&self.users, user.map_or(ClientIdentity::Anonymous, ClientIdentity::Certified)));
    }

    pub(crate) fn note_unused_common_name(&self, name: String) {
        self.state.lock().unused_common_name = Some(name);
    }

    pub(crate) fn unused_common_name(&self) -> Option<String> {
        self.state.lock().unused_common_name.clone()
    }

    pub(crate) fn is_exposed(&self) -> bool {
        self.state.lock().is_exposed
    }

    /// Records that the connection relays for a client whose own connection is unencrypted.
    pub(crate) fn expose(&self) {
        self.state.lock().is_exposed = true;
    }

    /// Returns the principal that a login with this name and secret would give. Fails if the secret was exposed on the
    /// network.
    pub(crate) fn candidate(&self, name: &str, secret: &[u8]) -> Result<Arc<Principal>, &'static str> {
        if self.is_exposed() {
            Err(EXPOSED)
        } else {
            Ok(Principal::new(&self.users, ClientIdentity::logged_in(name, secret)))
        }
    }

    /// Logs in if the secret is correct according to this node's own state. While there are no users, every secret is
    /// accepted, so that the client keeps its permissions if it becomes one of the first users.
    pub(crate) fn try_log_in(&self, candidate: &Arc<Principal>) -> bool {
        let is_right = candidate.permissions().include(Need::User);
        if is_right {
            self.log_in(Arc::clone(candidate));
        }
        is_right
    }

    /// Switches to `principal` after its secret was verified.
    pub(crate) fn log_in(&self, principal: Arc<Principal>) {
        let mut state = self.state.lock();
        state.principal = principal;
        state.failures = 0;
    }

    /// Counts a failed login. Returns whether the client may try again.
    pub(crate) fn fail_login(&self) -> bool {
        let mut state = self.state.lock();
        state.failures += 1;
        state.failures < LOGIN_FAILURES_MAX
    }

    /// Reverts to the identity in the client's certificate, or to anonymous.
    pub(crate) fn log_out(&self) {
        let mut state = self.state.lock();
        state.principal = Arc::clone(&state.certified);
    }

    /// Lets a relaying node act for a client that presented the certificate of user `name`. Returns false if the
    /// connection is not from a node, or if no certificate may name this user.
    pub(crate) fn act_for(&self, name: &str) -> bool {
        let mut state = self.state.lock();
        let may = state.is_node && is_certifiable(name);
        if may {
            state.certify(Principal::new(&self.users, ClientIdentity::Certified(name.to_owned())));
        }
        may
    }
}

/// Whether a certificate may name this user. Root always needs its secret.
pub(crate) fn is_certifiable(name: &str) -> bool {
    check_name(name.as_bytes()).is_ok_and(|name| name != ROOT)
}

#[cfg(test)]
mod tests;
