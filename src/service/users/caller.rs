//! The identity and login state of a connection. Each login creates a new [`Principal`]; a pending command keeps the
//! principal under which it arrived. Permissions always come from the user's current record, so revoking them also
//! affects open connections immediately.

use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::service::limits::LOGIN_FAILURES_MAX;
use crate::service::users::access::Access;
use crate::service::users::audit::Act;
use crate::service::users::identity::{ClientIdentity, DEFAULT};
use crate::service::users::logins::LoginKey;
use crate::service::users::{Users, is_old_secret};
use apexkv_client::user::{Need, ROOT, check_name};
use parking_lot::Mutex;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

/// The error for a secret that arrived from another machine without TLS.
const EXPOSED: &str = "this secret came over the network unencrypted: replace it, and use TLS (--tls-dir)";

/// How a login has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LoginPath {
    Redis,
    Native,
    Etcd,
    Http,
    Preamble,
    SpareSlot,
}

/// An identity, and its permissions.
pub(crate) struct Principal {
    users: Arc<Users>,
    pub(crate) identity: ClientIdentity,
    /// The address of the client, of its proxy, or of the node that forwards its requests.
    origin: Arc<str>,
    /// Valid until any user changes.
    cached: Mutex<Access>,
    pub(crate) is_system: bool,
}

impl Principal {
    pub(crate) fn new(users: &Arc<Users>, identity: ClientIdentity, origin: Arc<str>) -> Arc<Principal> {
        Arc::new(Principal { users: Arc::clone(users), identity, origin, cached: Mutex::default(), is_system: false })
    }

    /// Creates the principal of the node's own requests, which may do everything. They must not be forwarded.
    pub(crate) fn system(users: &Arc<Users>) -> Arc<Principal> {
        Arc::new(Principal {
            users: Arc::clone(users),
            identity: ClientIdentity::Anonymous,
            origin: "itself".into(),
            cached: Mutex::default(),
            is_system: true,
        })
    }

    /// Returns another identity of the same client.
    fn with_identity(&self, identity: ClientIdentity) -> Arc<Principal> {
        Principal::new(&self.users, identity, Arc::clone(&self.origin))
    }

    /// Returns the permissions that hold in all databases, according to the applied state.
    pub(crate) fn permissions(&self) -> Permissions {
        self.access().into_permissions()
    }

    /// Returns the access according to the applied state.
    pub(crate) fn access(&self) -> Access {
        if !self.users.require_login() {
            return Permissions::Open.into();
        }
        if self.is_system {
            return Permissions::Root.into();
        }
        let changes = self.users.last_change();
        let mut cached = self.cached.lock();
        if !matches!(&**cached, Permissions::User(record) if record.users == changes) {
            *cached = self.users.access_of(&self.identity, changes);
        }
        cached.clone()
    }

    /// Returns the name for logs and reports. A cluster without users accepts any name, so it shows none.
    pub(crate) fn user_name(&self) -> &str {
        self.identity.name().filter(|_| self.users.require_login()).unwrap_or(DEFAULT)
    }

    pub(crate) fn origin(&self) -> &str {
        &self.origin
    }

    /// Whether the user has two secrets, and the client has logged in with the older one.
    pub(crate) fn uses_old_secret(&self) -> bool {
        let ClientIdentity::LoggedIn { hash, .. } = self.identity else { return false };
        let Permissions::User(record) = self.permissions() else { return false };
        record.user.as_ref().is_some_and(|user| is_old_secret(user, hash))
    }

    /// Logs an act of the client that has taken effect.
    pub(crate) fn audit(&self, act: Act, detail: impl AsRef<[u8]>) {
        self.audit_as(self.user_name(), act, detail.as_ref());
    }

    fn audit_as(&self, user: &str, act: Act, detail: &[u8]) {
        if let Some(line) = self.users.audit.line(act, user, &self.origin, detail, Instant::now()) {
            log::info!(target: "audit", "{line}");
        }
    }

    /// Logs and counts a failed login with this identity. An unknown name is not logged, because it may be a password.
    pub(crate) fn report_failed_login(&self, path: LoginPath) {
        let is_known = |name: &&str| *name == ROOT || self.users.account(name).0 > 0;
        let (detail, is_counted_by_reply) = match path {
            LoginPath::Redis => ("redis", true),
            LoginPath::Native => ("native", true),
            LoginPath::Etcd => ("etcd", true),
            LoginPath::Http => ("http", false),
            LoginPath::Preamble => ("proxy", false),
            LoginPath::SpareSlot => ("spare slot", false),
        };
        self.audit_as(self.identity.name().filter(is_known).unwrap_or("?"), Act::FailedLogin, detail.as_bytes());
        if let Some(metrics) = self.users.metrics.get().filter(|_| !is_counted_by_reply) {
            metrics.responses_denied.increment();
        }
    }

    fn login_key(&self) -> Option<LoginKey> {
        match &self.identity {
            ClientIdentity::Anonymous => None,
            ClientIdentity::Certified(name) => Some((name.clone(), None)),
            ClientIdentity::LoggedIn { name, hash, .. } => Some((name.clone(), Some(hash.to_bytes()))),
        }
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

/// The current principal of a connection, which counts among the connections of its user.
struct OpenLogin(Arc<Principal>);

impl OpenLogin {
    fn new(principal: Arc<Principal>) -> OpenLogin {
        if let Some(key) = principal.login_key() {
            principal.users.logins.open(key, &principal.origin);
        }
        OpenLogin(principal)
    }
}

impl Drop for OpenLogin {
    fn drop(&mut self) {
        let principal = &self.0;
        if let Some(key) = principal.login_key() {
            let is_valid = matches!(principal.permissions(), Permissions::User(record) if record.user.is_some());
            principal.users.logins.close(&key, &principal.origin, is_valid);
        }
    }
}

struct LoginState {
    login: OpenLogin,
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
    fn certify(&mut self, identity: ClientIdentity) {
        self.certified = self.certified.with_identity(identity);
        self.login = OpenLogin::new(Arc::clone(&self.certified));
    }
}

impl Default for Caller {
    fn default() -> Caller {
        Caller::new(Arc::default(), (Ipv4Addr::LOCALHOST, 0).into())
    }
}

impl Caller {
    pub(crate) fn new(users: Arc<Users>, address: SocketAddr) -> Caller {
        let anonymous = Principal::new(&users, ClientIdentity::Anonymous, address.to_string().into());
        Caller::of(anonymous, !users.trusts(address.ip(), false))
    }

    /// Creates a caller whose identity is already known.
    pub(crate) fn of(principal: Arc<Principal>, is_exposed: bool) -> Caller {
        let users = Arc::clone(&principal.users);
        let state = LoginState {
            login: OpenLogin::new(Arc::clone(&principal)),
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
        Arc::clone(&self.state.lock().login.0)
    }

    /// Returns the current permissions that hold in all databases.
    pub(crate) fn permissions(&self) -> Permissions {
        self.access().into_permissions()
    }

    /// Returns the current access. Takes a lock only if authentication is required.
    pub(crate) fn access(&self) -> Access {
        if self.users.require_login() { self.principal().access() } else { Permissions::Open.into() }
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
        state.certify(user.map_or(ClientIdentity::Anonymous, ClientIdentity::Certified));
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
            Ok(self.principal().with_identity(ClientIdentity::logged_in(name, secret)))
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
        state.login = OpenLogin::new(principal);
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
        state.login = OpenLogin::new(Arc::clone(&state.certified));
    }

    /// Lets a relaying node act for a client that presented the certificate of user `name`. Returns false if the
    /// connection is not from a node, or if no certificate may name this user.
    pub(crate) fn act_for(&self, name: &str) -> bool {
        let mut state = self.state.lock();
        let may = state.is_node && is_certifiable(name);
        if may {
            state.certify(ClientIdentity::Certified(name.to_owned()));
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
