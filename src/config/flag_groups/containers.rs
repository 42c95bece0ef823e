//! The flags for containers, whose volumes are easily lost or forgotten.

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
}
