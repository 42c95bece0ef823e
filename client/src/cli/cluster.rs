//! The global flags that say how to reach the cluster, and the clients built from them.

use super::output::warn;
use super::secret_file;
use super::values::{duration, endpoint};
use apexkv_client::tls::Tls;
use apexkv_client::user::{ROOT, read_secret};
use apexkv_client::{Builder, Client, Connection, Error, input};
use clap::{Args, ValueHint};
use std::fmt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The TTL of the session of exactly-once writes. It is short, because most runs write once and exit.
const SESSION_TTL: Duration = Duration::from_secs(30);
const SESSION_TTL_MAX: Duration = Duration::from_secs(u16::MAX as u64);

// The connection flags. Not a doc comment, because clap would use that as the binary's help text.
#[derive(Clone, Debug, Args)]
// The help of each command lists its own flags first.
#[command(next_display_order = 100)]
pub(crate) struct ConnectionOptions {
    /// Client addresses of the nodes, separated by commas
    #[arg(
        long,
        env = "APEXKV_ENDPOINTS",
        global = true,
        value_name = "HOST:PORT,...",
        value_delimiter = ',',
        value_parser = endpoint
    )]
    #[arg(default_value = "localhost:9001,localhost:9002,localhost:9003")]
    pub(crate) endpoints: Vec<String>,

    /// Timeout of one operation, including all retries, with a unit (250ms, 5s)
    #[arg(
        long,
        env = "APEXKV_TIMEOUT",
        global = true,
        value_name = "DURATION",
        value_parser = duration,
        default_value = "5s"
    )]
    pub(crate) timeout: Duration,

    /// Connect with TLS; the directory must contain the cluster's ca.pem
    ///
    /// If the directory also has user.pem and user.key, that certificate logs you in. In the container of a single
    /// node, the client finds the CA and the root login through APEXKV_SETUP_DIR. --user replaces that login; --tls-dir
    /// or --insecure turns both defaults off.
    #[arg(
        long = "tls-dir",
        env = "APEXKV_TLS_DIR",
        global = true,
        value_name = "DIR",
        value_parser = tls,
        value_hint = ValueHint::DirPath
    )]
    pub(crate) tls: Option<TlsDir>,

    /// Log in as this user, with the secret from --secret-file or APEXKV_SECRET
    #[arg(long, env = "APEXKV_USER", global = true, value_name = "NAME")]
    pub(crate) user: Option<String>,

    /// File with the secret of --user
    #[arg(
        long,
        env = "APEXKV_SECRET_FILE",
        global = true,
        value_name = "FILE",
        value_parser = secret,
        value_hint = ValueHint::FilePath
    )]
    pub(crate) secret_file: Option<Secret>,

    /// Allow logging in to remote nodes without TLS; the secret is sent in plain text
    #[arg(long, env = "APEXKV_INSECURE", global = true, value_parser = clap::builder::FalseyValueParser::new())]
    pub(crate) insecure: bool,
}

/// The directory of `--tls-dir`, and what it holds.
#[derive(Clone, Debug)]
pub(crate) struct TlsDir {
    pub(crate) path: PathBuf,
    settings: Tls,
}

/// A secret that `Debug` does not print.
#[derive(Clone)]
pub(crate) struct Secret(pub(crate) Vec<u8>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a secret")
    }
}

fn secret(path: &str) -> Result<Secret, String> {
    secret_file::read(&input::path(path.as_ref())?).map(Secret)
}

fn tls(dir: &str) -> Result<TlsDir, String> {
    let path = input::path(dir.as_ref())?;
    Ok(TlsDir { settings: Tls::from_dir(&path).map_err(|error| error.to_string())?, path })
}

impl ConnectionOptions {
    /// In the container of a node that has set itself up, defaults to that node's CA and root login. The secret is only
    /// used together with that CA, so no other cluster gets it.
    pub(crate) fn use_setup_dir(&mut self) -> Result<(), Error> {
        let Some(setup_dir) = input::variable("APEXKV_SETUP_DIR".as_ref()) else { return Ok(()) };
        let path = input::path(setup_dir.as_ref()).map_err(Error::Usage)?.join("connect");
        if self.tls.is_some() || self.insecure || !path.join("ca.pem").exists() {
            return Ok(());
        }
        let secret_file = path.join("root.secret");
        if self.user.is_none() && self.secret_file.is_none() && secret_file.exists() {
            self.user = Some(ROOT.to_owned());
            self.secret_file = Some(Secret(read_secret(&secret_file).map_err(Error::Usage)?));
        }
        self.tls = Some(TlsDir { settings: Tls::from_dir(&path)?, path });
        Ok(())
    }

    /// Determines the login secret once, for all clients built from these options.
    pub(crate) fn choose_secret(&mut self) -> Result<(), Error> {
        let Some(user) = &self.user else { return Ok(()) };
        let from_file = self.secret_file.take().map(|secret| secret.0);
        let (secret, warning) = input::login_secret(&self.settings(), user, from_file).map_err(Error::Usage)?;
        if let Some(warning) = warning {
            warn(&warning);
        }
        self.secret_file = Some(Secret(secret));
        Ok(())
    }

    /// Builds a client, which connects on first use.
    pub(crate) fn client(&self) -> Result<Client, Error> {
        self.settings().build()
    }

    /// Returns a client builder with these options.
    pub(crate) fn settings(&self) -> Builder {
        // On high-latency links, connecting takes longer than the library's default connect timeout.
        let connect = Duration::from_millis(250).max(self.timeout / 10);
        let settings =
            Client::builder().endpoints(self.endpoints.clone()).timeout(self.timeout).connect_timeout(connect);
        // A session must outlast the retries of a write.
        let session_ttl = self.timeout.saturating_mul(2).clamp(SESSION_TTL, SESSION_TTL_MAX);
        let settings = settings
            .tls(self.tls.as_ref().map(|dir| dir.settings.clone()))
            .insecure(self.insecure)
            .session_ttl(session_ttl);
        match (&self.user, &self.secret_file) {
            (Some(user), Some(Secret(secret))) => settings.login(user, secret),
            _ => settings,
        }
    }

    /// Connects to one node, and gives up at `deadline`.
    pub(crate) fn open(&self, endpoint: &str, deadline: Instant) -> Result<Connection, Error> {
        self.settings().connect_timeout(self.timeout).connect(endpoint, deadline)
    }

    /// Finds the leader within `timeout` by reading a key: only the leader serves reads.
    pub(crate) fn find_leader(&self, timeout: Duration) -> Result<String, Error> {
        let mut client = ConnectionOptions { timeout, ..self.clone() }.client()?;
        client.get(b"bench:")?;
        Ok(client.endpoint().unwrap_or(&self.endpoints[0]).to_owned())
    }
}
