//! A cluster of one node that can be restarted, and whose files can be evicted from the page cache.

use crate::load::Connection;
use crate::servers::{Servers, free_addresses, retry};
use rustix::fs::{Advice, fadvise};
use std::fs::File;
use std::io::{ErrorKind, Result};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

pub(super) struct Node {
    /// Dropped before the directory.
    pub(super) servers: Servers,
    bin: PathBuf,
    addresses: Vec<String>,
    data: TempDir,
}

impl Node {
    pub(super) fn start(bin: &Path, scratch: &Path) -> Result<Node> {
        Node::start_on(bin.to_owned(), free_addresses(3)?, tempfile::Builder::new().prefix("apexkv-node-").tempdir_in(scratch)?)
    }

    fn start_on(bin: PathBuf, addresses: Vec<String>, data: TempDir) -> Result<Node> {
        let servers = Servers::node(&bin, data.path(), &addresses)?;
        // A write succeeds once the whole log is applied.
        retry(|| Connection::open(servers.address(true)?)?.call(&["SET", "ready", ""]))?;
        Ok(Node { servers, bin, addresses, data })
    }

    /// A restart drops the mappings of the files. The kernel does not evict a page that is mapped.
    pub(super) fn restart(self) -> Result<Node> {
        let Node { servers, bin, addresses, data } = self;
        drop(servers);
        Node::start_on(bin, addresses, data)
    }

    /// Evicts the node's files from the page cache, or reads them into it.
    pub(super) fn set_cached(&self, is_cached: bool) -> Result<()> {
        set_cached(self.data.path(), is_cached)
    }
}

fn set_cached(path: &Path, is_cached: bool) -> Result<()> {
    if path.is_dir() {
        return std::fs::read_dir(path)?.try_for_each(|entry| set_cached(&entry?.path(), is_cached));
    }
    match File::open(path) {
        // A merge has removed it.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        file if is_cached => std::io::copy(&mut file?, &mut std::io::sink()).map(drop),
        file => Ok(fadvise(file?, 0, None, Advice::DontNeed)?),
    }
}
