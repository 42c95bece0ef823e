//! Writes the files of `--setup-dir`, renews the node's certificate, and says how to connect.

use crate::config::setup::{SINGLE_ID, Setup};
use crate::config::sources::Settings;
use crate::config::{Config, ROOT_SECRET};
use crate::error::{Error, Result};
use crate::net::tls::ca::CERTIFICATE_TIME;
use crate::net::tls::{Mode, Tls, ca_dir};
use crate::runtime::notices::Notices;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

/// The subdirectory with copies of the files that clients need. `apexkv-client` takes its defaults from there, so it
/// holds only the files that the node has used since its latest start.
const CONNECT_DIR: &str = "connect";
const CA_FILE: &str = "ca.pem";

/// Creates the directory. Call this before the data directory gets its id: see [`Setup::create_dir`].
pub(super) fn create_dir(settings: &Settings) -> Result<()> {
    let Some(setup) = &settings.setup else { return Ok(()) };
    let Err(error) = setup.create_dir() else { return Ok(()) };
    if setup.has_tls {
        return Err(error);
    }
    log::warn!(target: "setup", "{error}; the next start on this data needs --listen-redis for port 6379");
    Ok(())
}

/// Brings the directory up to date. The data directory must be locked, so that no running node's files change.
pub(super) fn prepare(settings: &Settings) -> Result<()> {
    let Some(dir) = settings.groups().containers.setup_dir else { return Ok(()) };
    let setup = settings.setup.as_ref().filter(|setup| setup.has_tls);
    let mut secret = None;
    let mut ca_certificate = None;
    if let Some(setup) = setup {
        prepare_certificate(setup)?;
        let path = setup.tls_dir().join(CA_FILE);
        ca_certificate = Some(fs::read_to_string(&path).map_err(Error::io(format!("read {}", path.display())))?);
        if setup.generates_secret {
            secret = Some(ca_dir::root_secret(&setup.secret_file())?);
        }
    }
    for (name, text) in [(ROOT_SECRET, secret), (CA_FILE, ca_certificate)] {
        if let Err(error) = update_copy(&dir.join(CONNECT_DIR), name, text.as_deref()) {
            log::warn!(target: "setup", "{error}; the health check may fail until you correct this and restart");
        }
    }
    Ok(())
}

/// Issues a new certificate. If that fails, as on a full disk, the node starts with its previous certificate.
fn prepare_certificate(setup: &Setup) -> Result<()> {
    let Err(error) = ca_dir::load_or_create_ca(&setup.dir).and_then(|_| issue(setup)) else { return Ok(()) };
    if Tls::open(&setup.tls_dir(), SINGLE_ID, Mode::Require, &Arc::default()).is_err() {
        return Err(error);
    }
    log_failed_renewal(&error);
    Ok(())
}

fn issue(setup: &Setup) -> Result<()> {
    let (ca, ca_certificate) = ca_dir::load_ca(&setup.dir)?;
    let signed = ca.sign_node(SINGLE_ID, &setup.other_hosts, SystemTime::now() + CERTIFICATE_TIME)?;
    ca_dir::store(&setup.tls_dir(), &ca_certificate, &signed, "node.key", "node.pem")
}

/// Gives a file of [`CONNECT_DIR`] this text, or removes the file if there is no text.
fn update_copy(folder: &Path, name: &str, text: Option<&str>) -> Result<()> {
    let path = folder.join(name);
    if fs::read_to_string(&path).ok().as_deref() == text {
        return Ok(());
    }
    let Some(text) = text else {
        return fs::remove_file(&path).map_err(Error::io(format!("remove {}", path.display())));
    };
    fs::create_dir_all(folder).map_err(Error::io(format!("create {}", folder.display())))?;
    if name == CA_FILE { ca_dir::write_ca_certificate(&path, text) } else { ca_dir::write(&path, text) }
}

/// Renews the certificate if it expires soon. A failure is logged once, and the next call tries again.
pub(super) fn renew_if_due(setup: &Setup, notices: &Notices) {
    if !ca_dir::needs_renewal(&setup.tls_dir(), SINGLE_ID) {
        return;
    }
    match issue(setup) {
        Ok(()) => {
            notices.settled("renewal");
            log::info!(target: "certificates", "renewed this node's certificate");
        }
        Err(error) => {
            if notices.changed("renewal", &error.to_string()) {
                log_failed_renewal(&error);
            }
        }
    }
}

fn log_failed_renewal(error: &Error) {
    log::error!(target: "certificates", "the certificate is not renewed: {error}; the old certificate stays in use");
}

/// Returns the instructions that the node prints when it is ready. They name the file of the secret, never the secret.
pub(super) fn instructions(setup: &Setup, config: &Config) -> Vec<String> {
    let address = config.flags.listen_redis.as_ref().unwrap_or(&config.listen_client);
    let port = address.rsplit(':').next().unwrap_or_default();
    let protection = if setup.has_tls { "with TLS and a login" } else { "without TLS" };
    let mut client = "docker exec NAME apexkv-client".to_owned();
    let mut redis = format!("redis-cli -p {port}");
    if setup.generates_secret {
        redis = format!("REDISCLI_AUTH=$(cat {CONNECT_DIR}/{ROOT_SECRET}) {redis} --user root");
    } else if let Some(file) = &config.root_secret_file {
        client += &format!(" --user root --secret-file {}", file.display());
        redis += " --user root --askpass";
    }
    let mut lines = vec![
        format!("This is a single node, {protection}. To connect, with the name of its container for NAME:"),
        format!("    {client} set greeting hello"),
    ];
    if setup.has_tls {
        lines.push(format!("    docker cp NAME:{} .", setup.dir.join(CONNECT_DIR).display()));
        redis += &format!(" --tls --cacert {CONNECT_DIR}/{CA_FILE}");
    }
    lines.push(format!("    {redis} get greeting"));
    lines.push(format!("redis-cli needs a published port: docker run -p 127.0.0.1:{port}:{port}"));
    if setup.has_tls {
        lines.push("Clients that use another host name than localhost need --setup-also HOST on this node.".to_owned());
    }
    lines
}
