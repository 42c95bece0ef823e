//! Runs `apexkv-client move`.

use crate::comparison::client::{client, expect, output_of};
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use apexkv_kit::wait_for;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;
use tempfile::NamedTempFile;

/// The first pass may raise the target's revision by thousands of commits in a row, which a busy machine takes long for.
const FIRST_PASS_TIMEOUT: Duration = Duration::from_secs(120);

/// Returns `move` with these words, which spaces separate.
pub(crate) fn move_command(cluster: &Cluster, words: &str) -> Command {
    let mut command = client(cluster, &["move"]);
    command.args(words.split(' ')).env("XDG_STATE_HOME", cluster.scratch());
    command
}

/// Runs `move` to its end, and returns its standard output.
#[track_caller]
pub(crate) fn expect_move(cluster: &Cluster, words: &str, code: i32, text: &str) -> String {
    expect(output_of(&mut move_command(cluster, words)), code, text)
}

/// A `move copy` that follows. Dropping it kills it.
pub(crate) struct RunningMove {
    child: Child,
    log: NamedTempFile,
    file: PathBuf,
}

impl RunningMove {
    /// Waits until the move follows.
    pub(crate) fn start(cluster: &Cluster, words: &str) -> RunningMove {
        let log = NamedTempFile::new_in(cluster.scratch()).expect("the scratch directory is writable");
        let file = log.path().with_extension("now");
        let handle = || log.as_file().try_clone().expect("a file can be cloned");
        let mut command = move_command(cluster, &format!("copy {words} --cut-over-on"));
        let child = command.arg(&file).stdout(handle()).stderr(handle()).spawn().expect("the client can be started");
        let mut running = RunningMove { child, log, file };
        running.wait_said_within("following:", 1, FIRST_PASS_TIMEOUT);
        running
    }

    fn said(&self) -> String {
        std::fs::read_to_string(self.log.path()).expect("the log is text")
    }

    #[track_caller]
    pub(crate) fn wait_said(&mut self, text: &str, times: usize) {
        self.wait_said_within(text, times, TIMEOUT);
    }

    #[track_caller]
    fn wait_said_within(&mut self, text: &str, times: usize, timeout: Duration) {
        wait_for(text, timeout, || {
            assert_eq!(self.child.try_wait().ok(), Some(None), "{}", self.said());
            (self.said().matches(text).count() >= times).then_some(())
        });
    }

    pub(crate) fn create_file(&self) {
        std::fs::write(&self.file, "").expect("the scratch directory is writable");
    }

    #[track_caller]
    pub(crate) fn expect_end(mut self, code: i32, text: &str) {
        let status = wait_for("the end of the move", TIMEOUT, || self.child.try_wait().expect("it was started"));
        assert!(status.code() == Some(code) && self.said().contains(text), "{status}, not {code} with {text:?}");
    }

    #[track_caller]
    pub(crate) fn cut_over(self) {
        self.create_file();
        self.expect_end(0, "done:");
    }
}

impl Drop for RunningMove {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("{}", self.said());
        }
    }
}
