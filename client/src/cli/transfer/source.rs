//! A server of `import` or `move`: its URL, login and TLS files. No message quotes the URL, which may hold a
//! password.

use super::arguments::LoginArguments;
use super::pinning::PinningVerifier;
use super::record::Bytes;
use super::role::Role;
use super::socket::{self, ConnectError, Socket, cause, describe};
use super::stop::Stop;
use crate::cli::output::warn;
use apexkv_client::{check_endpoint, input, tls};
use rustls::client::WebPkiServerVerifier;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{CertificateError, ClientConfig, RootCertStore};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A source may be slow without being gone, and a copy that fails starts again.
const REPLY_TIMEOUT_MIN: Duration = Duration::from_secs(30);
const CONNECT_PAUSE: Duration = Duration::from_millis(50);
/// An optional server may be out of reach, and must not hold a cut-over up.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(1);
/// Where systems keep their CAs: Debian, Red Hat, SUSE, and Alpine and the BSDs.
const SYSTEM_CAS: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Product {
    Redis,
    Etcd,
}

#[derive(Clone)]
pub(super) struct Source {
    pub(super) role: Role,
    /// Whether the server is a node of the cluster in `--endpoints`, and no URL has named it.
    pub(super) is_cluster: bool,
    /// Whether the command goes on without this server, and so does not wait for it.
    pub(super) is_optional: bool,
    pub(super) product: Product,
    /// `host:port`.
    pub(super) address: String,
    pub(super) user: Option<Bytes>,
    /// The forms of the password, in the order in which they are tried. Empty without a password.
    pub(super) passwords: Vec<Bytes>,
    /// The only Redis database to copy.
    pub(super) database: Option<u32>,
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) timeout: Duration,
}

impl Source {
    pub(super) fn new(
        role: Role,
        url: &str,
        arguments: &LoginArguments,
        into_db: Option<u8>,
        timeout: Duration,
    ) -> Result<Source, String> {
        let flag = role.flag();
        let schemes =
            || format!("{flag} takes redis://HOST:PORT or etcd://HOST:PORT, and with TLS rediss:// or etcds://");
        let (scheme, rest) = url.trim().split_once("://").ok_or_else(schemes)?;
        let (product, has_tls) = match &*scheme.to_ascii_lowercase() {
            "redis" | "valkey" => (Product::Redis, false),
            "rediss" | "valkeys" => (Product::Redis, true),
            "etcd" => (Product::Etcd, false),
            "etcds" => (Product::Etcd, true),
            "http" | "https" => {
                return Err("for etcd, write etcd:// in place of http://, and etcds:// in place of https://".to_owned());
            }
            _ => return Err(schemes()),
        };
        let (login, rest) = rest.rsplit_once('@').unwrap_or(("", rest));
        if rest.contains([',', '?', '#']) {
            return Err(format!(
                "the URL of {flag} takes one server, and no options; any member of an etcd cluster will do"
            ));
        }
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let default_port = if product == Product::Redis { 6379 } else { 2379 };
        let address =
            if host.contains(':') && !host.ends_with(']') { host.to_owned() } else { format!("{host}:{default_port}") };
        check_endpoint(&address)
            .map_err(|_| format!("the URL of {flag} has no valid HOST:PORT; an IPv6 address needs brackets"))?;
        let database = match (product, path.trim_end_matches('/')) {
            (_, "") => None,
            (Product::Redis, number) => {
                Some(number.parse().map_err(|_| "the path of a Redis URL must be the number of a database")?)
            }
            (Product::Etcd, _) => return Err("an etcd URL has no path; --prefix selects keys".to_owned()),
        };
        if product == Product::Redis && database.is_none() && into_db.is_some() {
            return Err(format!("--into-db needs {role}'s database in the URL, as in redis://HOST:PORT/0"));
        }
        let separate = passwords(arguments.from_password_file.as_deref())?;
        let (user, passwords) = match login.split_once(':') {
            Some((user, "")) => (user, separate),
            Some((user, password)) => (user, vec![unescape(password)]),
            // As for redis-cli, a single word is the password, unless that is given elsewhere.
            None if product == Product::Redis && separate.is_empty() && !login.is_empty() => {
                ("", vec![unescape(login)])
            }
            None => (login, separate),
        };
        let user = match &arguments.from_user {
            Some(user) => Some(user.clone().into_bytes()),
            None if user.is_empty() => None,
            None => Some(unescape(user)),
        };
        if user.is_some() && passwords.is_empty() {
            return Err(format!("{role}'s user needs a password, in {flag}-password-file or in APEXKV_FROM_PASSWORD"));
        }
        if product == Product::Etcd && user.is_none() && !passwords.is_empty() {
            return Err(format!("a password for etcd needs {flag}-user"));
        }
        if !has_tls && (arguments.from_cacert.is_some() || arguments.from_cert.is_some()) {
            return Err("certificates need TLS: write rediss:// or etcds://".to_owned());
        }
        let tls = if has_tls { Some(Arc::new(tls_config(arguments, product, role)?)) } else { None };
        Ok(Source {
            role,
            is_cluster: false,
            is_optional: false,
            product,
            address,
            user,
            passwords,
            database,
            tls,
            timeout,
        })
    }

    /// Waits up to `--timeout` for a server that is starting.
    pub(super) fn connect(&self) -> io::Result<Socket> {
        if self.is_optional {
            return socket::connect(&self.address, self.tls.as_ref(), OPTIONAL_TIMEOUT, OPTIONAL_TIMEOUT);
        }
        let started = Instant::now();
        loop {
            match socket::connect(&self.address, self.tls.as_ref(), self.timeout, self.timeout.max(REPLY_TIMEOUT_MIN)) {
                Err(error) if error.kind() == io::ErrorKind::ConnectionRefused && started.elapsed() < self.timeout => {
                    std::thread::sleep(CONNECT_PAUSE);
                }
                result => return result,
            }
        }
    }

    /// Returns the error for a server that has never answered, with the likely remedy.
    pub(super) fn unreachable(&self, error: &io::Error) -> Stop {
        let remedy = match cause(error) {
            Some(ConnectError::Lookup(_)) => "check its host and port".to_owned(),
            Some(ConnectError::Handshake(error)) => self.handshake_remedy(error),
            None if error.kind() == io::ErrorKind::ConnectionRefused => "check its host and port".to_owned(),
            None if self.tls.is_none() => "if it needs TLS, write rediss:// or etcds://".to_owned(),
            None => self.client_certificate_remedy(),
        };
        Stop::unavailable(format!("cannot connect to {} {}: {}; {remedy}", self.role, self.address, describe(error)))
    }

    pub(super) fn lost(&self, error: &io::Error) -> Stop {
        Stop::unavailable(format!("lost the connection to {} {}: {}", self.role, self.address, describe(error)))
    }

    fn handshake_remedy(&self, error: &io::Error) -> String {
        match cause(error) {
            Some(rustls::Error::InvalidCertificate(defect)) => match defect {
                CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                    format!("give its CA with {}-cacert", self.role.flag())
                }
                CertificateError::NotValidForNameContext { .. } => "use one of the names in its certificate".to_owned(),
                _ => format!(
                    "it needs a valid X.509 v3 certificate; name a self-signed one in {}-cacert",
                    self.role.flag()
                ),
            },
            Some(rustls::Error::AlertReceived(_)) => self.client_certificate_remedy(),
            _ => "if it has no TLS, write redis:// or etcd://".to_owned(),
        }
    }

    fn client_certificate_remedy(&self) -> String {
        let cause = "it may need a client certificate, or another one";
        if self.is_cluster {
            return format!("{cause}: name an admin's folder in --tls-dir");
        }
        let flag = self.role.flag();
        format!("{cause}: {flag}-cert and {flag}-key")
    }
}

/// Decodes `%XX`. A percent sign without two digits stands for itself.
fn unescape(text: &str) -> Bytes {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let digits = part.get(..2).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()));
        if let Some(byte) = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            bytes.push(byte);
            bytes.extend_from_slice(&part.as_bytes()[2..]);
        } else {
            bytes.push(b'%');
            bytes.extend_from_slice(part.as_bytes());
        }
    }
    bytes
}

fn read_text(path: &Path) -> Result<String, String> {
    let text = std::fs::read(path).map_err(|error| error.to_string()).and_then(|bytes| input::decode(&bytes));
    text.map_err(|reason| format!("{}: {reason}", path.display()))
}

fn passwords(file: Option<&Path>) -> Result<Vec<Bytes>, String> {
    let written = if let Some(file) = file {
        match read_text(file)?.trim_matches(['\r', '\n']) {
            "" => return Err(format!("{}: the file is empty", file.display())),
            password => password.into(),
        }
    } else {
        let Some((written, warning)) = input::secret_variable("APEXKV_FROM_PASSWORD") else { return Ok(Vec::new()) };
        if let Some(warning) = warning {
            warn(&warning);
        }
        written
    };
    Ok(input::secret_forms(&written))
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let found = CertificateDer::pem_slice_iter(read_text(path)?.as_bytes()).collect::<Result<Vec<_>, _>>();
    found
        .ok()
        .filter(|found| !found.is_empty())
        .ok_or_else(|| format!("{}: holds no certificate in PEM format", path.display()))
}

/// Returns the file with the CAs of this system.
fn system_cas() -> Option<PathBuf> {
    let configured = std::env::var_os("SSL_CERT_FILE").map(PathBuf::from);
    configured.into_iter().chain(SYSTEM_CAS.map(PathBuf::from)).find(|path| path.exists())
}

/// Unlike a node, a source may have only TLS 1.2.
fn tls_config(arguments: &LoginArguments, product: Product, role: Role) -> Result<ClientConfig, String> {
    let flag = role.flag();
    let cas = arguments
        .from_cacert
        .clone()
        .or_else(system_cas)
        .ok_or_else(|| format!("this system has no CAs; give {role}'s with {flag}-cacert"))?;
    let mut roots = RootCertStore::empty();
    let trusted = certificates(&cas)?;
    roots.add_parsable_certificates(trusted.clone());
    let roots = Arc::new(roots);
    let builder = ClientConfig::builder_with_provider(tls::provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| error.to_string())?.with_root_certificates(Arc::clone(&roots));
    let mut config = match &arguments.from_cert {
        None => builder.with_no_client_auth(),
        Some(path) => {
            let chain = certificates(path)?;
            let key_path = arguments.from_key.as_ref().unwrap_or(path);
            let key = PrivateKeyDer::from_pem_slice(read_text(key_path)?.as_bytes()).map_err(|_| {
                format!("{}: holds no unencrypted private key in PEM format; see {flag}-key", key_path.display())
            })?;
            let unusable = |error| {
                format!(
                    "{} must be an X.509 v3 certificate for the key in {}: {error}",
                    path.display(),
                    key_path.display()
                )
            };
            builder.with_client_auth_cert(chain, key).map_err(unusable)?
        }
    };
    if arguments.from_cacert.is_some()
        && let Ok(standard) = WebPkiServerVerifier::builder_with_provider(roots, tls::provider()).build()
    {
        config.dangerous().set_certificate_verifier(Arc::new(PinningVerifier { pinned: trusted, standard }));
    }
    if product == Product::Etcd {
        config.alpn_protocols = vec![b"h2".to_vec()];
    }
    Ok(config)
}
