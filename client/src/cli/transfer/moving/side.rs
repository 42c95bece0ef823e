//! The two sides of a move: the cluster, and the other server.

use super::scope::Scope;
use crate::cli::cluster::ConnectionOptions;
use crate::cli::transfer::role::Role;
use crate::cli::transfer::source::{Product, Source};
use crate::cli::transfer::stop::Stop;
use crate::cli::transfer::target::{leader_status, tls_config};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// How long a side may stay away, in multiples of `--timeout`.
const PATIENCE_TIMEOUTS: u32 = 12;

/// What moves where.
pub(super) struct Route {
    pub(super) product: Product,
    pub(super) source: Side,
    pub(super) target: Side,
    pub(super) scope: Scope,
}

#[derive(Clone)]
enum Place {
    Cluster { options: ConnectionOptions, id: String },
    Other(Source),
}

#[derive(Clone)]
pub(super) struct Side {
    place: Place,
    pub(super) role: Role,
}

/// Returns the client address of the leader, and the id of its cluster.
fn find_cluster(options: &ConnectionOptions) -> Result<(String, String), Stop> {
    let (leader, status) = leader_status(&mut options.client()?)?;
    Ok((leader, status["cluster_id"].as_str().unwrap_or_default().to_owned()))
}

impl Side {
    pub(super) fn cluster(role: Role, options: &ConnectionOptions) -> Result<Side, Stop> {
        let (_, id) = find_cluster(options)?;
        Ok(Side { place: Place::Cluster { options: options.clone(), id }, role })
    }

    pub(super) fn other(server: Source) -> Side {
        Side { role: server.role, place: Place::Other(server) }
    }

    pub(super) fn cluster_id(&self) -> Option<&str> {
        if let Place::Cluster { id, .. } = &self.place { Some(id) } else { None }
    }

    pub(super) fn endpoints(&self) -> Option<String> {
        if let Place::Cluster { options, .. } = &self.place { Some(options.endpoints.join(",")) } else { None }
    }

    pub(super) fn is_cluster(&self) -> bool {
        self.cluster_id().is_some()
    }

    pub(super) fn is_etcd(&self) -> bool {
        matches!(&self.place, Place::Other(server) if server.product == Product::Etcd)
    }

    pub(super) fn timeout(&self) -> Duration {
        match &self.place {
            Place::Cluster { options, .. } => options.timeout,
            Place::Other(server) => server.timeout,
        }
    }

    /// How long the side may stay away.
    pub(super) fn patience(&self) -> Duration {
        match &self.place {
            Place::Other(server) if server.is_optional => Duration::ZERO,
            _ => self.timeout().saturating_mul(PATIENCE_TIMEOUTS),
        }
    }

    /// Returns the server to dial. For the cluster, that is the client port of its present leader.
    pub(super) fn locate(&self) -> Result<Source, Stop> {
        let (options, id) = match &self.place {
            Place::Cluster { options, id } => (options, id),
            Place::Other(server) => return Ok(server.clone()),
        };
        let (address, present_id) = find_cluster(options)?;
        if present_id != *id {
            return Err(self.replaced());
        }
        let login = options.user.as_ref().zip(options.secret_file.as_ref());
        Ok(Source {
            role: self.role,
            is_cluster: true,
            is_optional: false,
            product: Product::Redis,
            address,
            user: login.map(|(user, _)| user.clone().into_bytes()),
            passwords: Vec::from_iter(login.map(|(_, secret)| secret.0.clone())),
            database: None,
            tls: tls_config(options)?.map(Arc::new),
            timeout: options.timeout,
        })
    }

    /// The error for a side that has another identity than at the start.
    pub(super) fn replaced(&self) -> Stop {
        Stop::failed(format!("{self} has restarted or was replaced during the move, and may have lost data"))
    }

    pub(super) fn unfence_command(&self) -> String {
        let from = if self.is_cluster() { String::new() } else { format!(" --from {self}") };
        format!("`apexkv-client move unfence{from}` with the same connection flags")
    }
}

/// Shows no login.
impl fmt::Display for Side {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Place::Other(server) = &self.place else { return out.write_str("the cluster") };
        let scheme = if server.product == Product::Redis { "redis" } else { "etcd" };
        write!(out, "{scheme}{}://{}", if server.tls.is_some() { "s" } else { "" }, server.address)
    }
}
