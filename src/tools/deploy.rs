//! `apexkv deploy`: prints deployment files. They are compiled into the binary, so they always match its version.

use super::output::{EarlyExit, ToolOutput};
use crate::runtime::log_output;
use clap::builder::{PossibleValue, PossibleValuesParser};
use std::path::Path;

/// Name, purpose and text of each file.
const FILES: [(&str, &str, &str); 17] = [
    ("alerts", "Prometheus alert rules for the nodes", include_str!("../deploy/alerts.yaml")),
    (
        "compose",
        "Compose file for three nodes on one machine, with certificates",
        include_str!("../deploy/compose.yaml"),
    ),
    ("config", "Sample config file for /etc/apexkv/apexkv.toml", include_str!("../deploy/apexkv.toml")),
    (
        "docker",
        "Dockerfile that builds an image with server and client from the source",
        include_str!("../deploy/Dockerfile"),
    ),
    ("grafana", "Grafana dashboard for the nodes", include_str!("../deploy/grafana.json")),
    (
        "kubernetes",
        "Manifest for three nodes in Kubernetes, with certificates",
        include_str!("../deploy/kubernetes.yaml"),
    ),
    (
        "kubernetes-archive",
        "Manifest for a continuous backup of these nodes",
        include_str!("../deploy/kubernetes-archive.yaml"),
    ),
    (
        "kubernetes-backup",
        "Manifest for daily backups of these nodes",
        include_str!("../deploy/kubernetes-backup.yaml"),
    ),
    (
        "offsite",
        "Script apexkv-offsite, which copies the archive away with rclone",
        include_str!("../deploy/apexkv-offsite"),
    ),
    ("proxy-alerts", "Prometheus alert rules for the proxies", include_str!("../deploy/proxy-alerts.yaml")),
    ("systemd", "Unit for /etc/systemd/system/apexkv.service", include_str!("../deploy/apexkv.service")),
    (
        "systemd-archive",
        "Unit for /etc/systemd/system/apexkv-archive.service",
        include_str!("../deploy/apexkv-archive.service"),
    ),
    (
        "systemd-backup",
        "Unit for /etc/systemd/system/apexkv-backup.service",
        include_str!("../deploy/apexkv-backup.service"),
    ),
    (
        "systemd-backup-timer",
        "Unit for /etc/systemd/system/apexkv-backup.timer",
        include_str!("../deploy/apexkv-backup.timer"),
    ),
    (
        "systemd-offsite",
        "Unit for /etc/systemd/system/apexkv-offsite.service",
        include_str!("../deploy/apexkv-offsite.service"),
    ),
    (
        "systemd-offsite-timer",
        "Unit for /etc/systemd/system/apexkv-offsite.timer",
        include_str!("../deploy/apexkv-offsite.timer"),
    ),
    (
        "systemd-proxy",
        "Unit for /etc/systemd/system/apexkv-proxy.service",
        include_str!("../deploy/apexkv-proxy.service"),
    ),
];

/// The path of the server binary in the templates. That of the client begins with it, so the client is expected beside
/// the server.
const TEMPLATE_PATH: &str = "/usr/bin/apexkv";

/// Directories that the systemd unit hides from the server. A binary in one of them must be copied to `INSTALLED`.
const HIDDEN: [&str; 5] = ["/home", "/root", "/run/user", "/tmp", "/var/tmp"];
const INSTALLED: &str = "/usr/local/bin/apexkv";

/// Returns the parser for the file names.
pub(super) fn names() -> PossibleValuesParser {
    PossibleValuesParser::new(FILES.map(|(name, purpose, _)| PossibleValue::new(name).help(purpose)))
}

/// Prints a file, with the path of this binary filled in.
pub(super) fn run(name: &str, output: &mut ToolOutput) -> Result<(), EarlyExit> {
    let text = FILES.iter().find(|(known, ..)| *known == name).map_or("", |(_, _, text)| text);
    let own = std::env::current_exe().unwrap_or_else(|_| TEMPLATE_PATH.into());
    let binary = installed(&own);
    if binary != own && text.contains(TEMPLATE_PATH) {
        log_output::say_now(&format!(
            "apexkv: a service cannot see {}: copy it to {INSTALLED} first, and apexkv-client beside it",
            own.display()
        ));
    }
    output.line(text.replace(TEMPLATE_PATH, &binary.display().to_string()).trim_end())
}

/// Returns the path at which a service can run the binary `own`.
fn installed(own: &Path) -> &Path {
    if HIDDEN.iter().any(|folder| own.starts_with(folder)) { Path::new(INSTALLED) } else { own }
}

#[cfg(test)]
mod tests;
