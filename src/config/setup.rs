//! The settings and paths of a single node that sets itself up in `--setup-dir`. `server::setup` writes the files.

use crate::config::{Flags, ROOT_SECRET, folder_name, listen_host};
use crate::error::{Error, Result};
use std::ffi::OsString;
use std::path::PathBuf;

/// The id of a single node that was given no id.
pub(crate) const SINGLE_ID: &str = "localhost:8001";
/// The default data directory of a single node that was given no id.
pub(super) const SINGLE_DATA_DIR: &str = "data/single";

/// A `--setup-dir` that is in effect.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    /// Has the layout of `apexkv certs`.
    pub(crate) dir: PathBuf,
    /// The values of `--setup-also`.
    pub(crate) other_hosts: Vec<String>,
    /// False with `--insecure`.
    pub(crate) has_tls: bool,
    /// False with `--insecure` or `--root-secret-file`.
    pub(crate) generates_secret: bool,
}

impl Setup {
    pub(super) fn new(dir: PathBuf, other_hosts: Vec<String>, flags: &Flags) -> Setup {
        let has_tls = !flags.insecure;
        Setup { dir, other_hosts, has_tls, generates_secret: has_tls && flags.root_secret_file.is_none() }
    }

    pub(crate) fn tls_dir(&self) -> PathBuf {
        self.dir.join(folder_name(SINGLE_ID))
    }

    pub(crate) fn secret_file(&self) -> PathBuf {
        self.dir.join(ROOT_SECRET)
    }

    /// Creates the directory. Even if it stays empty, it shows later starts that the node was set up this way.
    pub(crate) fn create_dir(&self) -> Result<()> {
        std::fs::create_dir_all(&self.dir).map_err(Error::io(format!("create --setup-dir {}", self.dir.display())))
    }

    /// Returns the arguments that complete the given `flags`.
    pub(super) fn arguments(&self, flags: &Flags) -> Result<Vec<OsString>> {
        let mut arguments: Vec<OsString> = vec!["--id".into(), SINGLE_ID.into()];
        if flags.data_dir.is_none() {
            arguments.extend(["--data-dir".into(), SINGLE_DATA_DIR.into()]);
        }
        let has_redis_port = flags.listen_client.as_ref().is_some_and(|address| address.ends_with(":6379"));
        if flags.listen_redis.is_none() && !has_redis_port {
            let host = listen_host(flags.listen.as_deref().unwrap_or("localhost"))?;
            arguments.extend(["--listen-redis".into(), format!("{host}:6379").into()]);
        }
        if self.has_tls {
            arguments.extend(["--tls-dir".into(), self.tls_dir().into()]);
        }
        if self.generates_secret {
            arguments.extend(["--root-secret-file".into(), self.secret_file().into()]);
        }
        Ok(arguments)
    }
}
