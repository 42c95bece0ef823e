//! The file of `--founded-file`. It records, outside the data directory, that the cluster has been bootstrapped.

use apexkv_client::backup_file::replace_file;
use std::io::ErrorKind;
use std::path::Path;

const CONTENT: &str = "While this file exists, an empty ApexKV node bootstraps no cluster: see --founded-file.\n";

/// Returns why the file forbids a bootstrap, or `None` if the file is certainly absent. Follows symbolic links.
pub(super) fn objection(path: &Path) -> Option<String> {
    match path.try_exists() {
        Ok(false) => None,
        Ok(true) => Some(format!("{} says that the cluster was founded before", path.display())),
        Err(error) => Some(format!("{} may say that the cluster was founded before ({error})", path.display())),
    }
}

/// Creates the file if it is absent. A failure does not stop the node.
pub(crate) fn create(path: &Path) {
    if path.exists() {
        return;
    }
    let Err(error) = replace_file(path, CONTENT) else { return };
    // A read-only volume, such as a ConfigMap, gets the file from outside. A busy file is being written by a peer.
    if !matches!(error.kind(), ErrorKind::ReadOnlyFilesystem | ErrorKind::ResourceBusy) {
        log::warn!(
            target: "founded_file",
            "cannot create --founded-file {}: {error}. Create it yourself, or nodes that have all lost their data will \
             bootstrap an empty cluster",
            path.display()
        );
    }
}
