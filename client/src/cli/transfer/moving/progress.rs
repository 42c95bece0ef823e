//! The progress bar on standard error, Ctrl-C, questions and caveats.

use crate::cli::exit::Exit;
use crate::cli::output::{is_declined, warn};
use crate::cli::transfer::progress;
use crate::cli::transfer::stop::Stop;
use apexkv_client::Cancel;
use indicatif::{ProgressBar, ProgressStyle};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

#[derive(Clone)]
pub(super) struct Progress {
    pub(super) bar: ProgressBar,
    cancel: Option<Cancel>,
    caveats: Arc<Mutex<BTreeSet<String>>>,
}

impl Progress {
    pub(super) fn new(cancel: Option<Cancel>) -> Progress {
        Progress { bar: progress::start(true), cancel, caveats: Arc::default() }
    }

    fn show(&self, template: &str, message: String) {
        self.bar.set_style(ProgressStyle::with_template(template).expect("the template is valid"));
        self.bar.set_message(message);
    }

    /// Begins to count from 0. `total` is an estimate.
    pub(super) fn begin(&self, activity: &str, total: Option<u64>) {
        self.bar.reset();
        self.bar.set_length(total.unwrap_or(0));
        let template = match total {
            Some(_) => "{msg} {wide_bar} {human_pos} of {human_len}, {eta} left",
            None => "{spinner} {msg}: {human_pos} in {elapsed}",
        };
        self.show(template, activity.to_owned());
    }

    pub(super) fn show_lag(&self, lag: Duration, changed_keys: usize, resting_keys: usize) {
        let changed = progress::keys(changed_keys as u64);
        self.show(
            "{spinner} {msg}",
            format!(
                "following: {:.2} s behind, {changed} in the last round, {resting_keys} resting",
                lag.as_secs_f64()
            ),
        );
    }

    /// Counts finished work. Fails after Ctrl-C.
    pub(super) fn advance(&self, count: usize) -> Result<(), Stop> {
        self.bar.inc(count as u64);
        self.check_interrupt()
    }

    pub(super) fn check_interrupt(&self) -> Result<(), Stop> {
        if self.cancel.as_ref().is_some_and(Cancel::is_cancelled) {
            return Err(Stop { exit: Exit::Interrupted, ..Stop::failed("the move was interrupted") });
        }
        Ok(())
    }

    /// Fails if a user at a terminal declines what `text` describes.
    pub(super) fn ask(&self, text: &str, patience: Duration) -> Result<(), Stop> {
        match self.bar.suspend(|| is_declined(text, patience, || self.check_interrupt().is_err())) {
            Ok(false) => self.check_interrupt(),
            Ok(true) => Err(Stop::failed("the move was declined")),
            Err(error) => Err(Stop::failed(format!("cannot ask on the terminal: {error}"))),
        }
    }

    /// Notes something that the move cannot make sure of, and reports at its end.
    pub(super) fn add_caveat(&self, text: impl Into<String>) {
        self.caveats.lock().unwrap_or_else(PoisonError::into_inner).insert(text.into());
    }

    pub(super) fn caveats(&self) -> Vec<String> {
        self.caveats.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }

    pub(super) fn warn(&self, text: &str) {
        self.bar.suspend(|| warn(text));
    }
}
