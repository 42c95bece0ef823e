//! The flags for the time after a restore.

use clap::Args;

#[derive(Args, Clone, Debug)]
pub(crate) struct RecoveryFlags {
    /// Do not wait for these clusters, which were restored from this one or were its source
    ///
    /// A node without a leader waits when such a cluster has taken the place of its own, and `apexkv-client status`
    /// names the id. Stop all nodes of that cluster first, or both will accept writes.
    #[arg(long, value_name = "ID,...", value_delimiter = ',', value_parser = cluster_id, env = "APEXKV_IGNORE_CLUSTER")]
    pub(crate) ignore_cluster: Vec<u128>,
}

/// An empty text, as from an empty variable, names no cluster.
fn cluster_id(text: &str) -> Result<u128, String> {
    match text.trim() {
        "" => Ok(0),
        id if id.len() == 32
            && let Ok(id) = u128::from_str_radix(id, 16) =>
        {
            Ok(id)
        }
        _ => Err("the id of a cluster has 32 hexadecimal digits; copy it from `apexkv-client status`".to_owned()),
    }
}
