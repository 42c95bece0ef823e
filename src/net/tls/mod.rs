//! A node's TLS sessions on all ports, configured from the files in `--tls-dir`. Changed files apply to new sessions;
//! open ones are unaffected.
//!
//! | module | purpose |
//! |---|---|
//! | `names` | the node and user names in certificates |
//! | `pins` | the certificates that members have presented |
//! | `uris` | the members whose certificates must have their URI |
//! | `expiry` | when the node's certificate and its CA expire |
//! | `reload` | reloads changed files, and warns before the certificate expires |
//! | [`ca`], `ca_key`, `ca_dir` | issues and stores certificates, for `apexkv certs` and `--setup-dir` |

pub mod ca;
pub(crate) mod ca_dir;
mod ca_key;
pub(crate) mod expiry;
pub(crate) mod names;
mod pins;
pub(crate) mod reload;
pub(crate) mod uris;

use crate::error::{Error, Result};
use crate::net::sockets::describe;
use crate::runtime::metrics::Metrics;
use crate::runtime::notices::{Notices, Throttle};
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use apexkv_client::tls::session::{TlsSession, invalid};
use apexkv_client::tls::{client_config, provider};
use parking_lot::Mutex;
use pins::Pins;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection, SupportedProtocolVersion};
use std::fmt;
use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};
use uris::ShownUris;

/// The first byte of every TLS connection. No request, hello or HTTP request begins with it.
pub const HANDSHAKE_BYTE: u8 = 0x16;

/// The error for a plain connection when TLS is required.
pub(crate) const TLS_ONLY: &str = "this port speaks TLS only: see --tls-dir";

/// Upper bound of the search for a certificate's expiry time, in seconds from now: about thirty years.
const EXPIRY_SEARCH_SECONDS: u64 = 1 << 30;

/// What happens to connections without TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Mode {
    /// They are refused.
    Require,
    /// They are accepted, so that a running cluster can move to TLS node by node.
    Allow,
}

/// Who connects to a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Callers {
    /// Applications.
    Clients,
    /// Other nodes.
    Peers,
    /// Browsers, load balancers and metrics collectors.
    Admins,
}

/// The protocols that a port offers in the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Alpn {
    None,
    /// `h2` and `http/1.1`. gRPC clients refuse a server that does not select the first.
    Http,
}

/// A node's TLS configuration.
pub struct Tls {
    directory: PathBuf,
    /// The id of this node.
    id: String,
    mode: Mode,
    metrics: Arc<Metrics>,
    configs: Mutex<Arc<TlsConfigs>>,
    /// One lock per port, held while a handshake uses the CPU. When thousands of clients reconnect together, as after a
    /// failover, they occupy one core and leave the others to the Raft thread.
    handshake_locks: [Mutex<()>; 3],
    /// The last logged reason why TLS with a node failed, by node id.
    pub(super) notices: Notices,
    /// Rate-limits log lines about failed handshakes, per port.
    failures: [Throttle; 3],
    /// The certificates of the other members.
    pub(crate) pins: Pins,
    /// Set by a server before it opens its ports. Tools have no members.
    pub(crate) uris: OnceLock<ShownUris>,
    /// `--client-cert-auth`. It is set with `uris`.
    pub(crate) client_cert_auth: AtomicBool,
}

/// The rustls configuration for each kind of session.
struct TlsConfigs {
    authorities: CaBundle,
    own: CertificateAndKey,
    /// Verifies certificates the way other nodes do.
    verifier: Arc<dyn ClientCertVerifier>,
    /// For connections from clients and admins, where a client certificate is optional.
    from_clients: Arc<ServerConfig>,
    /// The same with [`Alpn::Http`].
    from_http_clients: Arc<ServerConfig>,
    /// The same with a required certificate.
    from_certified_http_clients: Arc<ServerConfig>,
    /// For connections from other nodes, which must present a certificate.
    from_peers: Arc<ServerConfig>,
    to_peers: Arc<ClientConfig>,
}

impl Tls {
    /// Loads the files of the node `id`. The error names the file at fault.
    pub fn open(directory: &Path, id: &str, mode: Mode, metrics: &Arc<Metrics>) -> Result<Arc<Tls>> {
        let configs = TlsConfigs::read(directory, id).map_err(config_error)?;
        Ok(Arc::new(Tls {
            directory: directory.to_owned(),
            id: id.to_owned(),
            mode,
            metrics: Arc::clone(metrics),
            configs: Mutex::new(Arc::new(configs)),
            handshake_locks: Default::default(),
            notices: Notices::default(),
            failures: std::array::from_fn(|_| Throttle::new(Duration::from_secs(1))),
            pins: Pins::default(),
            uris: OnceLock::new(),
            client_cert_auth: AtomicBool::new(false),
        }))
    }

    /// Reloads the files and returns whether they have changed. New sessions then use them; open ones are unaffected.
    /// On error, including a new certificate that other nodes would refuse, the old files stay in use.
    pub fn reload(&self) -> Result<bool> {
        let newer = TlsConfigs::read(&self.directory, &self.id).map_err(config_error)?;
        let older = self.configs();
        if newer.own == older.own && newer.authorities == older.authorities {
            return Ok(false);
        }
        let refused =
            |reason| config_error(format!("has a new certificate, but other nodes would refuse it: {reason}"));
        newer.valid_until().map_err(refused)?;
        if let Some(uris) = self.uris.get()
            && names::names_node(&older.own.chain[0], &self.id)
        {
            uris.require_uri(&self.id, &newer.own.chain[0]).map_err(refused)?;
        }
        *self.configs.lock() = Arc::new(newer);
        Ok(true)
    }

    /// Returns until when other nodes will accept this node's certificate, or why they refuse it now.
    pub fn valid_until(&self) -> std::result::Result<SystemTime, String> {
        self.configs().valid_until()
    }

    /// See [`expiry::ca_end`].
    fn ca_end(&self) -> Option<SystemTime> {
        let configs = self.configs();
        expiry::ca_end(configs.authorities.certificates(), &configs.own.chain)
    }

    /// The node's own certificate.
    pub(crate) fn certificate(&self) -> CertificateDer<'static> {
        self.configs().own.chain[0].clone()
    }

    /// Remembers the certificate with which a member has proved its identity.
    pub(crate) fn remember(&self, member: u32, id: &str, certificate: CertificateDer<'static>) {
        if let Some(uris) = self.uris.get() {
            let is_first_uri = uris.record(member, id, &certificate);
            if is_first_uri {
                self.pins.retain(|pinned| pinned != member);
            }
        }
        self.pins.add(member, certificate);
    }

    /// Whether a client's certificate belongs to a node, which may act on behalf of its own clients.
    pub(crate) fn is_node(&self, certificate: &CertificateDer<'_>) -> bool {
        !names::nodes_of(certificate).is_empty() || self.pins.contains(certificate)
    }

    /// Returns the non-fatal problems with this node's certificate and its CA, each with its consequence and remedy.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let configs = self.configs();
        let id = &self.id;
        let certificate = &configs.own.chain[0];
        let path = configs.own.path.display();
        let required = names::required_names(id);
        let mut warnings = Vec::new();
        if !names::names_node(certificate, id) {
            warnings.push(format!(
                "{path} lacks the URI {}, so it looks like the certificate of any other service on this host. With it, \
                 a node joins or replaces a member only after `apexkv-client member add` or `member replace`, and any \
                 process that has its key can act as any user: have it issued with {required}",
                names::node_uri(id)
            ));
        }
        if !names::covers_host(certificate, id) {
            let host = names::host_of(id);
            warnings.push(format!(
                "{path} is not valid for the host {host}, so other nodes cannot connect: have it issued with {required}"
            ));
        }
        if names::has_invalid_uri(certificate) {
            warnings.push(format!(
                "{path} has brackets in its URI, so Java clients refuse it: renew it with `apexkv certs nodes`"
            ));
        }
        if let Some(end) = self.ca_end()
            && let Some(state) = expiry::describe_ca_end(end, SystemTime::now())
        {
            warnings.push(format!("the CA of {path} {state}. {}", expiry::CA_REMEDY));
        }
        warnings
    }

    /// Logs a failed inbound handshake, at most once a second per port.
    pub(crate) fn log_failure(&self, callers: Callers, from: io::Result<SocketAddr>, error: &io::Error) {
        let port = match callers {
            Callers::Clients => "client",
            Callers::Admins => "admin",
            // The peer port logs all connections that it refuses.
            Callers::Peers => return,
        };
        if let Some(left_out) = self.failures[callers as usize].allow() {
            let from = from.map_or_else(|_| "an unknown address".to_owned(), |address| address.to_string());
            // The names in a certificate are chosen by the other side.
            let cause = describe(error).replace(char::is_control, " ");
            log::warn!(
                target: "handshake_failed",
                "{port} port: the TLS handshake with {from} failed: {cause}{left_out}"
            );
        }
    }

    /// What happens to connections without TLS.
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// Does the server side of a TLS handshake. Only peers must present a certificate.
    pub fn shake_hands(&self, callers: Callers, socket: &mut (impl Read + Write)) -> io::Result<TlsSession> {
        self.shake_hands_with(callers, Alpn::None, socket)
    }

    pub(crate) fn shake_hands_with(
        &self,
        callers: Callers,
        alpn: Alpn,
        socket: &mut (impl Read + Write),
    ) -> io::Result<TlsSession> {
        let configs = self.configs();
        let config = match (callers, alpn) {
            (Callers::Peers, _) => &configs.from_peers,
            (_, Alpn::None) => &configs.from_clients,
            (_, Alpn::Http) if self.requires_certificate(alpn) => &configs.from_certified_http_clients,
            (_, Alpn::Http) => &configs.from_http_clients,
        };
        let session = ServerConnection::new(Arc::clone(config)).expect("the settings suit the provider");
        let process = |session: &mut Connection| {
            let _guard = self.handshake_locks[callers as usize].lock();
            session.process_new_packets()
        };
        TlsSession::shake_hands(session.into(), process, socket)
    }

    /// Whether clients must present a certificate, whose common name may name their user. Only the etcd port has
    /// [`Alpn::Http`].
    pub(crate) fn requires_certificate(&self, alpn: Alpn) -> bool {
        alpn == Alpn::Http && self.client_cert_auth.load(Relaxed)
    }

    /// Whether a plain connection is allowed. Counts it if so, so that an operator can see when nobody needs plain
    /// connections any more.
    pub fn allows_plain(&self, callers: Callers) -> bool {
        let allowed = self.mode == Mode::Allow;
        if allowed {
            match callers {
                Callers::Clients => self.metrics.plain_clients.increment(),
                Callers::Peers => self.metrics.plain_peers.increment(),
                Callers::Admins => self.metrics.plain_admins.increment(),
            }
        }
        allowed
    }

    /// Creates the client session for dialing a node, whose certificate must be valid for `host`.
    pub fn session_to(&self, host: &str) -> io::Result<Connection> {
        let name = ServerName::try_from(host.to_owned()).map_err(invalid)?;
        Ok(ClientConnection::new(Arc::clone(&self.configs().to_peers), name).map_err(invalid)?.into())
    }

    fn configs(&self) -> Arc<TlsConfigs> {
        Arc::clone(&self.configs.lock())
    }
}

impl TlsConfigs {
    fn read(directory: &Path, id: &str) -> std::result::Result<TlsConfigs, String> {
        let authorities = CaBundle::read(directory)?;
        let own = CertificateAndKey::read(directory)?;
        let required = names::required_names(id);
        let remedy = format!(
            "copy the folder that `apexkv certs nodes` has made for this node, or have your CA issue {required}"
        );
        names::check(own.chain.first(), id).map_err(|reason| format!("{}: {reason}; {remedy}", own.path.display()))?;
        let verifier = WebPkiClientVerifier::builder_with_provider(authorities.roots()?, provider()).build();
        let verifier = verifier.map_err(|error| format!("{}: {error}", directory.display()))?;
        let users = WebPkiClientVerifier::builder_with_provider(authorities.roots()?, provider())
            .allow_unauthenticated()
            .build();
        let users = users.map_err(|error| format!("{}: {error}", directory.display()))?;
        let from_clients = server_config(&own, users, &[&TLS13, &TLS12])?;
        let with_http = |mut config: ServerConfig| {
            config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
            Arc::new(config)
        };
        Ok(TlsConfigs {
            from_http_clients: with_http(from_clients.clone()),
            from_certified_http_clients: with_http(server_config(&own, Arc::clone(&verifier), &[&TLS13, &TLS12])?),
            from_clients: Arc::new(from_clients),
            from_peers: Arc::new(server_config(&own, Arc::clone(&verifier), &[&TLS13])?),
            to_peers: Arc::new(client_config(&authorities, Some(&own))?),
            authorities,
            own,
            verifier,
        })
    }

    /// See [`Tls::valid_until`].
    fn valid_until(&self) -> std::result::Result<SystemTime, String> {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let certificate = &self.own.chain[0];
        let intermediates = &self.own.chain[1..];
        let verify_as_client = |seconds_later: u64| {
            let time = UnixTime::since_unix_epoch(now + Duration::from_secs(seconds_later));
            self.verifier.verify_client_cert(certificate, intermediates, time)
        };
        let roots = self.authorities.roots()?;
        let algorithms = provider().signature_verification_algorithms.all;
        let refused = |error| self.own.does_not_fit(&error);
        verify_as_client(0).map_err(refused)?;
        let parsed = ParsedCertificate::try_from(certificate).map_err(refused)?;
        let time = UnixTime::since_unix_epoch(now);
        verify_server_cert_signed_by_trust_anchor(&parsed, &roots, intermediates, time, algorithms).map_err(refused)?;
        // The TLS library does not expose the expiry time, so find it by binary search over verification times.
        let mut valid = 0;
        let mut over = EXPIRY_SEARCH_SECONDS;
        while over - valid > 1 {
            let middle = valid + (over - valid) / 2;
            if verify_as_client(middle).is_ok() {
                valid = middle;
            } else {
                over = middle;
            }
        }
        Ok(SystemTime::UNIX_EPOCH + now + Duration::from_secs(valid))
    }
}

fn config_error(reason: String) -> Error {
    Error::Config(format!("--tls-dir {reason}"))
}

/// Builds the configuration for the accepting side. `verifier` checks the client's certificate.
fn server_config(
    own: &CertificateAndKey,
    verifier: Arc<dyn ClientCertVerifier>,
    versions: &[&'static SupportedProtocolVersion],
) -> std::result::Result<ServerConfig, String> {
    let builder = ServerConfig::builder_with_provider(provider()).with_protocol_versions(versions);
    let builder = builder.expect("the provider knows these versions").with_client_cert_verifier(verifier);
    let built = builder.with_single_cert(own.chain.clone(), own.key.clone_key());
    let mut config = built.map_err(|error| own.does_not_fit(&error))?;
    // A link treats any byte after the welcome as its end, and that would include a ticket. No client resumes sessions.
    config.send_tls13_tickets = 0;
    // A resumed TLS 1.2 session would keep its user without another certificate check.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    Ok(config)
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("directory", &self.directory).field("mode", &self.mode).finish_non_exhaustive()
    }
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::ca as authority;

#[cfg(test)]
mod tests;
