//! Runs the startup checks without starting. They change no file, lock no directory and need no free ports, so they
//! work while the node is running. They call the same functions as startup, except where those have side effects.

use crate::config::flag_groups::etcd::EtcdAddresses;
use crate::config::flag_groups::listen_addresses;
use crate::config::setup::{SINGLE_ID, Setup};
use crate::config::sources::Settings;
use crate::config::{Config, own_id, protection};
use crate::error::{Error, Result};
use crate::net::accept::{all_families, is_foreign, try_address};
use crate::net::tls::ca_dir::load_ca;
use crate::net::tls::{Mode, Tls};
use crate::storage::disk::real::{open_directory, write_remedy};
use crate::storage::files::membership::VOTERS_MAX;
use apexkv_client::input;
use apexkv_client::user::read_secret;
use rustix::fs::{Access, access};
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{SocketAddr, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

/// Returns warnings about settings and files that are valid but probably unintended.
pub(crate) fn warnings(settings: &Settings) -> Vec<String> {
    let mut warnings = settings.warnings();
    if let Some(file) = settings.flags().root_secret()
        && let Ok(secret) = read_secret(&file)
        && let Some(added) = input::secret_warning(&secret)
    {
        warnings.push(format!("{}: {added}; root can log in with and without that", file.display()));
    }
    warnings
}

/// Fails if startup would. Returns warnings about anything that startup would wait for, or that cannot be tested.
pub(crate) fn check(settings: &Settings) -> Result<Vec<String>> {
    settings.check()?;
    let config = match own_id::find(&settings.flags())? {
        Ok(id) => settings.of(&id)?,
        Err(unknown) => return Ok(vec![format!("{unknown}; startup would wait. Files and addresses are not tested")]),
    };
    let etcd = settings.etcd(&config);
    protection::check_ports(&config, etcd.as_ref())?;
    let mut warnings = Vec::from_iter(data_directory(&config.data_dir)?);
    let has_run = super::data_dir::owner(&config.data_dir)?.is_some();
    if let Some(reason) = other_owner(&config) {
        return Err(Error::Directory(reason));
    }
    if let Some(setup) = settings.setup.as_ref().filter(|setup| setup.has_tls) {
        warnings.extend(setup_directory(setup)?);
    } else if let Some(directory) = &config.flags.tls_dir {
        let tls = Tls::open(directory, &config.id, config.tls_mode, &Arc::default())?;
        warnings.extend(tls.warnings());
        if let Err(reason) = tls.valid_until() {
            warnings.push(format!("other nodes would refuse the certificate: {reason}"));
        }
    }
    let will_generate_secret =
        settings.setup.as_ref().is_some_and(|setup| setup.generates_secret && !setup.secret_file().exists());
    if !will_generate_secret {
        root_secret(&config)?;
    }
    distinct_sockets(&config, etcd.as_ref())?;
    for (flag, name) in listen_addresses(&config, etcd.as_ref()) {
        warnings.extend(local_address(flag, name, has_run)?);
    }
    if !has_run && config.members.len() > VOTERS_MAX {
        warnings.push(format!(
            "--peers names more than {VOTERS_MAX} nodes: this node can join their cluster, but they cannot bootstrap \
             one"
        ));
    }
    Ok(warnings)
}

/// Checks that the node can issue its certificate. If it cannot, but has a certificate already, returns a warning.
fn setup_directory(setup: &Setup) -> Result<Option<String>> {
    let found = setup.dir.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    let writable = access(found, Access::WRITE_OK | Access::EXEC_OK);
    let problem = if let Err(error) = writable {
        format!("--setup-dir {}: cannot write in {}: {error}", setup.dir.display(), found.display())
    } else if setup.tls_dir().exists()
        && let Err(error) = load_ca(&setup.dir)
    {
        format!("--setup-dir {error}")
    } else {
        return Ok(None);
    };
    let has_certificate = Tls::open(&setup.tls_dir(), SINGLE_ID, Mode::Require, &Arc::default()).is_ok();
    if has_certificate { Ok(Some(problem)) } else { Err(Error::Config(problem)) }
}

/// Reads the root secret, if the node has one.
pub(crate) fn root_secret(config: &Config) -> Result<Option<Vec<u8>>> {
    let read = config.root_secret_file.as_deref().map(read_secret).transpose();
    read.map_err(|reason| {
        Error::Config(format!("--root-secret-file {reason}; `apexkv certs nodes` creates such a file"))
    })
}

/// Returns the error message if the data directory belongs to another node.
pub(crate) fn other_owner(config: &Config) -> Option<String> {
    let owner = super::data_dir::owner(&config.data_dir).ok()?.filter(|owner| *owner != config.id)?;
    let path = config.data_dir.display();
    let id = &config.id;
    Some(format!(
        "data directory {path} belongs to {owner}, not to {id}: start with --id {owner}, or give another --data-dir"
    ))
}

/// Checks that the current user can use or create the data directory. May return a warning.
fn data_directory(path: &Path) -> Result<Option<String>> {
    let found = path.ancestors().find(|path| path.symlink_metadata().is_ok()).unwrap_or(Path::new("."));
    let Some(metadata) = found.metadata().ok().filter(|metadata| metadata.is_dir()) else {
        return Err(Error::Directory(format!(
            "{} is not a directory: name another one with --data-dir",
            found.display()
        )));
    };
    if found != path {
        let Err(error) = access(found, Access::WRITE_OK | Access::EXEC_OK) else { return Ok(None) };
        let remedy = write_remedy(&error.into(), "name another one with --data-dir");
        return Err(Error::io(format!("create data directory {} in {} ({remedy})", path.display(), found.display()))(
            error.into(),
        ));
    }
    // Root often checks the settings of a service that runs as another user.
    if rustix::process::geteuid().is_root() && metadata.uid() != 0 {
        let path = path.display();
        let owner = metadata.uid();
        return Ok(Some(format!(
            "only user {owner} can run a node on {path}: test its permissions with sudo -u '#{owner}' apexkv …"
        )));
    }
    open_directory(path).map(|(_, warning)| warning)
}

/// Resolves `name`. Returns an empty set if it does not resolve.
fn sockets(name: &str) -> BTreeSet<SocketAddr> {
    all_families(name.to_socket_addrs().into_iter().flatten().collect())
}

/// Fails if two listen addresses are spelt differently but need the same port, such as `0.0.0.0:1` and `localhost:1`.
pub(crate) fn distinct_sockets(config: &Config, etcd: Option<&EtcdAddresses>) -> Result<()> {
    let collide = |one: &SocketAddr, other: &SocketAddr| {
        let shares_address = one.ip() == other.ip() || one.ip().is_unspecified() || other.ip().is_unspecified();
        one.port() == other.port() && one.is_ipv4() == other.is_ipv4() && shares_address
    };
    let mut taken: Vec<(&str, SocketAddr)> = Vec::new();
    for (flag, name) in listen_addresses(config, etcd) {
        let own = sockets(name);
        if let Some((other, socket)) = taken.iter().find(|(_, taken)| own.iter().any(|own| collide(own, taken))) {
            return Err(Error::Config(format!("{flag} {name} and {other} both need {socket}; give each its own port")));
        }
        taken.extend(own.into_iter().map(|socket| (flag, socket)));
    }
    Ok(())
}

/// Checks that the node could listen on `name` if the port were free. If the node `has_run`, a missing address is only
/// a warning, because startup would wait for it.
fn local_address(flag: &str, name: &str, has_run: bool) -> Result<Option<String>> {
    let sockets = sockets(name);
    let mut is_local = false;
    for socket in &sockets {
        match try_address(*socket) {
            Err(error) if is_foreign(&error) => {}
            Err(error) if error.kind() != ErrorKind::AddrInUse => {
                return Err(Error::Config(format!("{flag} {name}: this user cannot listen on {socket}: {error}")));
            }
            _ => is_local = true,
        }
    }
    if is_local {
        Ok(None)
    } else if sockets.is_empty() {
        Ok(Some(format!("{flag} {name} does not resolve; startup would wait for it")))
    } else if has_run {
        Ok(Some(format!("{flag} {name} is not an address of this machine; startup would wait for it")))
    } else {
        Err(Error::Config(format!("{flag} {name} is not an address of this machine; name a local one")))
    }
}
