//! The result of `move check`.

use crate::cli::exit::{CliError, Exit};
use crate::cli::json;
use crate::cli::output::Output;
use crate::cli::transfer::progress::keys;
use indicatif::HumanBytes;
use serde_json::json;

/// Further obstacles among the keys are only counted.
const NAMED_KEYS_MAX: u64 = 100;

#[derive(Default)]
pub(super) struct Findings {
    pub(super) obstacles: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// What the fence will do.
    pub(super) fence: Option<String>,
    pub(super) keys: u64,
    /// Estimates for each node.
    pub(super) index_bytes: u64,
    pub(super) disk_bytes: u64,
    refused_keys: u64,
}

impl Findings {
    pub(super) fn note_target_keys(&mut self, count: u64) {
        if count > 0 {
            self.warnings.push(format!(
                "the cluster has {} where this move writes. If they belong to another application, choose a free \
                 database with --into-db. Otherwise `move copy` needs --replace, which overwrites or deletes them",
                keys(count)
            ));
        }
    }

    pub(super) fn refuse_key(&mut self, quoted: &str, reason: &str) {
        self.refused_keys += 1;
        if self.refused_keys <= NAMED_KEYS_MAX {
            self.obstacles.push(format!("{quoted}: {reason}"));
        }
    }

    pub(super) fn print(mut self, output: &mut Output) -> Result<Exit, CliError> {
        if self.refused_keys > NAMED_KEYS_MAX {
            self.obstacles.push(format!("{} more cannot be copied", keys(self.refused_keys - NAMED_KEYS_MAX)));
        }
        if let Some(fence) = &self.fence {
            output.note(fence)?;
        }
        let is_clear = self.obstacles.is_empty();
        if output.is_json() {
            let mut object = json::object(is_clear, if is_clear { "OK" } else { "ERROR" });
            object.insert("keys".to_owned(), json!(self.keys));
            object.insert("index_bytes".to_owned(), json!(self.index_bytes));
            object.insert("disk_bytes".to_owned(), json!(self.disk_bytes));
            object.insert("obstacles".to_owned(), json!(self.obstacles));
            object.insert("warnings".to_owned(), json!(self.warnings));
            output.object(object)?;
        } else {
            for (label, texts) in [("warning", &self.warnings), ("obstacle", &self.obstacles)] {
                for text in texts {
                    output.line(&format!("{label}: {}", text.replace(char::is_control, " ")))?;
                }
            }
            output.line(&format!(
                "{}: each node needs about {} of memory and {} of disk for {}",
                if is_clear { "ready to move" } else { "not ready to move" },
                HumanBytes(self.index_bytes),
                HumanBytes(self.disk_bytes),
                keys(self.keys)
            ))?;
        }
        Ok(if is_clear { Exit::Success } else { Exit::Failed })
    }
}
