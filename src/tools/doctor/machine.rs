//! Checks of operating system resources: limits on client connections, and memory for the key index.

use super::finding::DoctorFinding;
use super::node::running_process;
use crate::config::Config;
use crate::runtime::system;
use crate::storage::files::membership::MEMBERS_MAX;
use indicatif::HumanBytes;

/// The number of clients that a node can serve with the traditional limit of 1,024 open files.
const CONNECTIONS_MIN: usize = 512;

/// Checks the limits on open files, threads, memory maps and memory.
pub(super) fn limits(config: &Config) -> Vec<DoctorFinding> {
    if let Some(process) = running_process(config) {
        return vec![DoctorFinding::good(format!(
            "limits: process {process} is this node; its log reports any limit that it hit"
        ))];
    }
    let files = std::fs::read_dir(&config.data_dir).map_or(0, Iterator::count);
    let (connections, lowered) = system::connections_max(config.flags.max_connections, files, MEMBERS_MAX - 1);
    if lowered.is_empty() {
        return vec![DoctorFinding::good(format!("limits: the system allows {connections} client connections"))];
    }
    let find = if connections < CONNECTIONS_MIN { DoctorFinding::bad } else { DoctorFinding::warning };
    lowered.into_iter().map(|reason| find(format!("limits: {reason}"))).collect()
}

/// Checks the memory for the key index, and whether swap is enabled.
pub(super) fn memory(config: &Config) -> Vec<DoctorFinding> {
    let memory = system::memory();
    let index = config.flags.max_index_bytes.unwrap_or_else(system::index_bytes);
    let mut findings = vec![if index > memory {
        let find = if index > system::memory_max() { DoctorFinding::bad } else { DoctorFinding::warning };
        find(format!(
            "memory: --max-index-bytes {} is more than the {} that the node may use: lower it",
            HumanBytes(index),
            HumanBytes(memory)
        ))
    } else {
        DoctorFinding::good(format!("memory: {} for the key index, of {}", HumanBytes(index), HumanBytes(memory)))
    }];
    // The first line is a heading.
    if std::fs::read_to_string("/proc/swaps").is_ok_and(|list| list.lines().count() > 1) {
        let remedy = "disable it with swapoff -a, and remove it from /etc/fstab";
        findings.push(DoctorFinding::warning(format!(
            "memory: swap is enabled, and a node that is swapped out responds slowly: {remedy}"
        )));
    }
    findings
}
