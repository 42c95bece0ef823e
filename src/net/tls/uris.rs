//! The members that have shown a certificate with their node URI. One without the URI no longer passes for them: the CA
//! may have issued it to another service on the same host.
//!
//! Members are known by number, so a disk that an admin admits under an old id starts afresh.

use crate::error::Error;
use crate::net::tls::names::{names_node, node_uri, required_names};
use crate::storage::disk::Disk;
use crate::storage::disk::shortage::is_shortage;
use crate::storage::files::uri_note;
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) struct ShownUris {
    disk: Arc<dyn Disk>,
    /// The ids in `--tls-allow-without-uri`.
    exempt: Vec<String>,
    shown: Mutex<BTreeSet<u32>>,
    /// What the disk holds. Locked during I/O.
    stored: Mutex<BTreeSet<u32>>,
}

impl ShownUris {
    pub(crate) fn open(disk: Arc<dyn Disk>, exempt: Vec<String>) -> Result<ShownUris, Error> {
        let stored = uri_note::read(&*disk).map_err(Error::io(format!("list {}", disk.path())))?;
        Ok(ShownUris { disk, exempt, shown: Mutex::new(stored.clone()), stored: Mutex::new(stored) })
    }

    /// Checks that a certificate may pass for a member. The error is the text of the refusal.
    pub(crate) fn check(&self, member: u32, id: &str, certificate: &CertificateDer<'_>) -> Result<(), String> {
        if self.shown.lock().contains(&member) { self.require_uri(id, certificate) } else { Ok(()) }
    }

    /// Checks the certificate of a node that has had its URI before.
    pub(crate) fn require_uri(&self, id: &str, certificate: &CertificateDer<'_>) -> Result<(), String> {
        if names_node(certificate, id) || self.is_exempt(id) {
            return Ok(());
        }
        Err(format!(
            "the certificate of {id} lacks the URI {}, which an earlier one had, so it may be that of another service; \
             have it issued with {}, or restart all nodes with --tls-allow-without-uri {id}",
            node_uri(id),
            required_names(id)
        ))
    }

    /// Records the certificate with which a member has proved its identity. Returns whether it is its first with the
    /// URI.
    pub(super) fn record(&self, member: u32, id: &str, certificate: &CertificateDer<'_>) -> bool {
        if names_node(certificate, id) {
            return self.shown.lock().insert(member);
        }
        // So the admin can take the flag away again.
        if self.is_exempt(id) {
            self.shown.lock().remove(&member);
        }
        false
    }

    /// Forgets the nodes that have left the cluster, and makes all changes durable. Without disk space or descriptors,
    /// that is left to the next call.
    pub(crate) fn store(&self, has_left: impl Fn(u32) -> bool) -> Result<(), Error> {
        let mut stored = self.stored.lock();
        self.shown.lock().retain(|member| !has_left(*member));
        let shown = self.shown.lock().clone();
        if shown == *stored {
            return Ok(());
        }
        match uri_note::write(&*self.disk, &shown, &stored) {
            Ok(()) => *stored = shown,
            Err(error) if is_shortage(&error) => {}
            Err(error) => return Err(Error::io(format!("note the members' URIs in {}", self.disk.path()))(error)),
        }
        Ok(())
    }

    fn is_exempt(&self, id: &str) -> bool {
        self.exempt.iter().any(|exempt| exempt == id)
    }
}
