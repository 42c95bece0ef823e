//! The process-wide connection settings: TLS and login. A run has one cluster, so they are set once, before the first
//! connection.

use crate::error::{Error, warn};
use apexkv_chaos::etcd;
use apexkv_chaos::transport::{Connector, Transport};
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use apexkv_client::tls::{Tls, client_config};
use apexkv_client::user::read_secret;
use apexkv_client::{Builder, Client, Connection, input};
use serde_json::json;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

const LOGIN_TIMEOUT: Duration = Duration::from_secs(30);

static TLS: OnceLock<Tls> = OnceLock::new();
static CONNECTOR: OnceLock<Connector> = OnceLock::new();
static ETCD_TOKEN: OnceLock<String> = OnceLock::new();
/// User name and secret.
static LOGIN: OnceLock<(String, Vec<u8>)> = OnceLock::new();
static INSECURE: AtomicBool = AtomicBool::new(false);

/// Configures all later connections to use TLS with the files in `dir` and to log in as `user`. The secret comes from
/// `secret_file` or the environment. If `insecure`, it may be sent to remote nodes without TLS.
pub(crate) fn configure(
    endpoints: &[String],
    dir: Option<&Path>,
    user: Option<&str>,
    secret_file: Option<&Path>,
    insecure: bool,
) -> Result<(), Error> {
    if let Some(dir) = dir {
        enable(dir)?;
    }
    INSECURE.store(insecure, Relaxed);
    let Some(user) = user else { return Ok(()) };
    let read = |path: &Path| read_secret(path).map_err(|error| Error::Usage(format!("--secret-file {error}")));
    let of_file = secret_file.map(read).transpose()?;
    let (secret, warning) = input::login_secret(&client().endpoints(endpoints), user, of_file).map_err(Error::Usage)?;
    if let Some(warning) = warning {
        warn(&warning);
    }
    log_in(user, secret);
    Ok(())
}

/// Makes all later connections log in as this user.
pub(crate) fn log_in(user: &str, secret: Vec<u8>) {
    // Ignore errors: a process connects to only one cluster, so this is set only once.
    let _ = LOGIN.set((user.to_owned(), secret));
}

/// Makes all later connections use TLS, with the files in this directory.
pub(crate) fn enable(dir: &Path) -> Result<(), Error> {
    let tls = Tls::from_dir(dir).map_err(|error| Error::Usage(format!("--tls-dir {error}")))?;
    let connector = read_connector(dir).map_err(|error| Error::Usage(format!("--tls-dir {error}")))?;
    // Ignore errors: a second scratch cluster of the same process would need other files, and no command starts two.
    let _ = TLS.set(tls);
    let _ = CONNECTOR.set(connector);
    Ok(())
}

fn read_connector(dir: &Path) -> Result<Connector, String> {
    let identity = CertificateAndKey::read_user(dir)?;
    client_config(&CaBundle::read(dir)?, identity.as_ref()).map(Connector::with_tls)
}

/// Returns the connector for the Redis protocol and HTTP.
pub(crate) fn connector() -> Connector {
    CONNECTOR.get().cloned().unwrap_or_default()
}

/// Returns the user name and the secret, if connections log in.
pub(crate) fn login() -> Option<&'static (String, Vec<u8>)> {
    LOGIN.get()
}

pub(crate) fn may_carry_secret(transport: &Transport) -> bool {
    transport.is_private() || INSECURE.load(Relaxed)
}

/// Fetches the token for all later etcd clients, if connections log in. It is valid at every node.
pub(crate) fn log_in_to_etcd(endpoint: &str) -> Result<(), Error> {
    let Some((user, secret)) = login() else { return Ok(()) };
    let request = json!({"name": user, "password": String::from_utf8_lossy(secret)});
    let reply = etcd_client(endpoint, LOGIN_TIMEOUT).call("auth/authenticate", &request);
    let reply =
        reply.map_err(|error| Error::Failed(format!("cannot log in to the etcd API at {endpoint}: {error}")))?;
    ETCD_TOKEN.get_or_init(|| reply["token"].as_str().unwrap_or_default().to_owned());
    Ok(())
}

/// Returns a client of the etcd API with these settings.
pub(crate) fn etcd_client(endpoint: &str, timeout: Duration) -> etcd::Client {
    let client = etcd::Client::new(endpoint, timeout).with_connector(connector());
    match ETCD_TOKEN.get() {
        Some(token) => client.with_header("Authorization", token),
        None => client,
    }
}

/// Returns a client builder with these settings.
pub(crate) fn client() -> Builder {
    let settings = Client::builder().tls(TLS.get().cloned()).insecure(INSECURE.load(Relaxed));
    match LOGIN.get() {
        Some((user, secret)) => settings.login(user, secret),
        None => settings,
    }
}

/// Opens a connection to one node.
pub(crate) fn open(
    endpoint: &str,
    per_address: Duration,
    deadline: Instant,
) -> Result<Connection, apexkv_client::Error> {
    client().connect_timeout(per_address).connect(endpoint, deadline)
}
