//! The flags for containers: a node that sets itself up, and a guard against lost volumes.

use crate::net::tls::names::parse_host;
use clap::Args;
use std::path::PathBuf;

#[derive(Args, Clone, Debug)]
pub(crate) struct ContainerFlags {
    /// While this file exists, an empty node may join a cluster, but bootstraps none
    ///
    /// A member creates the file if it can. Keep the file on another volume than --data-dir: if all nodes lose their
    /// data, they then wait for a restore instead of serving an empty store. Deleting the file needs no restart.
    #[arg(long, value_name = "PATH", env = "APEXKV_FOUNDED_FILE")]
    pub(crate) founded_file: Option<PathBuf>,
    /// Run a single node that keeps its own CA, certificate and root secret in this directory
    ///
    /// The node has the id localhost:8001, also listens on port 6379, and renews its certificate. With --insecure, it
    /// has neither TLS nor a root secret. Ignored with --id, --peers, --join or --tls-dir, and on the data directory of
    /// another node. The container image sets this flag.
    #[arg(long, value_name = "DIR", env = "APEXKV_SETUP_DIR")]
    pub(crate) setup_dir: Option<PathBuf>,
    /// Host names and addresses for the certificate of --setup-dir, besides localhost, 127.0.0.1 and ::1
    #[arg(long, value_name = "HOST,...", value_delimiter = ',', value_parser = parse_host, env = "APEXKV_SETUP_ALSO")]
    pub(crate) setup_also: Vec<String>,
}
