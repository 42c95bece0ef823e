//! A run of the binary in the background, whose output a test reads line by line.

use crate::program::command;
use apexkv_client::Client;
use apexkv_client::testing::MemoryNode;
use apexkv_kit::wait_until;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

/// Only wrong behaviour takes this long.
const LONG: Duration = Duration::from_secs(60);

/// An in-memory node and a client of it.
pub(crate) fn cluster() -> (MemoryNode, Client) {
    let node = MemoryNode::start().expect("a free port");
    let client = Client::builder().endpoints([node.endpoint()]).timeout(LONG).build().expect("good settings");
    (node, client)
}

/// The number of keys with a prefix.
pub(crate) fn count_keys(client: &mut Client, prefix: &str) -> usize {
    client.scan(prefix.as_bytes(), Default::default()).count()
}

/// Dropping it kills the process.
pub(crate) struct Running {
    pub(crate) child: Child,
    lines: Receiver<String>,
}

impl Running {
    pub(crate) fn start(node: &MemoryNode, arguments: &[&str]) -> Running {
        Running::of(command(&node.endpoint()).args(arguments))
    }

    pub(crate) fn of(command: &mut Command) -> Running {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the binary starts");
        let stdout = BufReader::new(child.stdout.take().expect("piped"));
        let (sender, lines) = channel();
        thread::spawn(move || {
            for line in stdout.lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    break;
                }
            }
        });
        Running { child, lines }
    }

    /// The next line of standard output; `None` once all processes that share it have ended.
    pub(crate) fn next_line(&self) -> Option<String> {
        let line = self.lines.recv_timeout(LONG);
        assert_ne!(line, Err(RecvTimeoutError::Timeout), "neither a line nor the end");
        line.ok()
    }

    pub(crate) fn line(&self) -> String {
        self.next_line().expect("another line")
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id() as i32), signal).expect("the process exists");
    }

    /// Waits for the end, and returns the exit code and standard error.
    pub(crate) fn finish(mut self) -> (i32, String) {
        let mut status = None;
        let mut errors = String::new();
        wait_until("the process ends", || {
            status = self.child.try_wait().expect("it is our child");
            status.is_some()
        });
        self.child.stderr.take().expect("piped").read_to_string(&mut errors).expect("text");
        (status.and_then(|status| status.code()).expect("not killed by a signal"), errors)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
