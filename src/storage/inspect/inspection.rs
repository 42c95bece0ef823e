//! An inspection in progress, which collects its findings in a [`Report`].

use crate::error::{Error, Result};
use crate::storage::disk::Disk;
use crate::storage::disk::read_only::ReadOnlyDisk;
use crate::storage::files::manifest::Manifest;
use crate::storage::inspect::report::{Finding, InspectHooks, Report};
use crate::storage::without_remedy;
use std::io;

pub(super) struct Inspection<'a> {
    pub(super) disk: &'a ReadOnlyDisk,
    pub(super) hooks: &'a InspectHooks<'a>,
    pub(super) names: Vec<String>,
    pub(super) done: u64,
    pub(super) report: Report,
    /// The manifest, if it has the format of commit 5e1ee27.
    pub(super) legacy: Option<Manifest>,
}

impl Inspection<'_> {
    pub(super) fn note(&mut self, file: &str, offset: Option<u64>, text: impl Into<String>) {
        self.report.notes.push(Finding { file: file.to_owned(), offset, text: text.into() });
    }

    /// Reports an error as corruption in the file that it names, or else in `file`. Each offset is reported only once.
    pub(super) fn corruption(&mut self, file: &str, error: Error) {
        let finding = finding(file, error);
        let known =
            |other: &Finding| other.file == finding.file && other.offset == finding.offset && finding.offset.is_some();
        if !self.report.damage.iter().any(known) {
            self.report.damage.push(finding);
        }
    }

    /// Returns the value, or reports the error like [`Inspection::corruption`].
    pub(super) fn ok_or_report<T>(&mut self, file: &str, outcome: Result<T>) -> Option<T> {
        match outcome {
            Ok(value) => Some(value),
            Err(error) => {
                self.corruption(file, error);
                None
            }
        }
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.names.iter().any(|other| other == name)
    }

    pub(super) fn length(&self, name: &str) -> u64 {
        self.disk.open(name).and_then(|file| file.length()).unwrap_or(0)
    }

    /// Reports the progress after a file.
    pub(super) fn finished(&mut self, name: &str) {
        self.done += self.length(name);
        (self.hooks.progress)(self.done.min(self.report.bytes), self.report.bytes);
    }
}

/// Converts an error into a finding.
fn finding(file: &str, error: Error) -> Finding {
    match error {
        Error::Corrupt { file, offset, reason } => {
            let name = file.rsplit('/').next().unwrap_or(&file).to_owned();
            Finding { file: name, offset: Some(offset), text: without_remedy(&reason) }
        }
        Error::Io { source, .. } if source.kind() == io::ErrorKind::NotFound => {
            Finding { file: file.to_owned(), offset: None, text: "the file is missing".to_owned() }
        }
        other => Finding { file: file.to_owned(), offset: None, text: other.to_string() },
    }
}
