//! Runs the binary under test: starts it, reads its output line by line, sends it signals and waits for it to exit.
//! Every wait has a timeout.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

/// Timeout of every wait.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// A running chaos tool, killed when dropped.
pub(crate) struct ChaosProcess {
    child: Child,
    lines: Receiver<String>,
    seen: Vec<String>,
}

/// The exit status of a process and its complete output.
pub(crate) struct Exited {
    pub(crate) status: ExitStatus,
    pub(crate) output: String,
}

impl Exited {
    /// Returns the output. Panics, showing it, unless the process exited with this code.
    #[track_caller]
    pub(crate) fn expect_code(self, code: i32) -> String {
        assert_eq!(self.status.code(), Some(code), "{:?}; its output:\n{}", self.status, self.output);
        self.output
    }
}

impl ChaosProcess {
    /// Starts the chaos tool, without inheriting `APEXKV_ENDPOINTS` and `APEXKV_SERVER`.
    pub(crate) fn start(arguments: &[&str]) -> ChaosProcess {
        ChaosProcess::start_in(".".as_ref(), arguments)
    }

    /// Like `start`, in this working directory.
    pub(crate) fn start_in(folder: &Path, arguments: &[&str]) -> ChaosProcess {
        let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv-chaos"));
        command
            .current_dir(folder)
            .args(arguments)
            .env_remove("APEXKV_ENDPOINTS")
            .env_remove("APEXKV_SERVER")
            .stdin(Stdio::null());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("the program starts");
        let (sender, lines) = channel();
        let out = child.stdout.take().expect("piped");
        let errors = child.stderr.take().expect("piped");
        for source in [Box::new(out) as Box<dyn Read + Send>, Box::new(errors)] {
            let sender = sender.clone();
            std::thread::spawn(move || {
                for line in BufReader::new(source).lines().map_while(Result::ok) {
                    // Ignore errors: the test may be over.
                    let _ = sender.send(line);
                }
            });
        }
        ChaosProcess { child, lines, seen: Vec::new() }
    }

    /// Process id.
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Waits for a line that contains `text`, and returns it.
    #[track_caller]
    pub(crate) fn wait_for(&mut self, text: &str) -> String {
        let deadline = Instant::now() + DEADLINE;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.lines.recv_timeout(left) {
                Ok(line) => {
                    self.seen.push(line.clone());
                    if line.contains(text) {
                        return line;
                    }
                }
                Err(error) => panic!("no line with {text:?} ({error}); its output:\n{}", self.seen.join("\n")),
            }
        }
    }

    /// Sends a signal by name, as in `INT`.
    pub(crate) fn signal(&self, name: &str) {
        signal(self.pid(), name);
    }

    /// Waits for the process to exit.
    #[track_caller]
    pub(crate) fn wait(mut self) -> Exited {
        let what = format!("it exits; its output:\n{}", self.seen.join("\n"));
        let status =
            apexkv_kit::wait_for(&what, DEADLINE, || self.child.try_wait().expect("a child can be waited for"));
        self.seen.extend(self.lines.iter());
        Exited { status, output: self.seen.join("\n") }
    }
}

impl Drop for ChaosProcess {
    fn drop(&mut self) {
        // Ignore errors: the process has usually exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs the chaos tool to completion.
#[track_caller]
pub(crate) fn run(arguments: &[&str]) -> Exited {
    ChaosProcess::start(arguments).wait()
}

/// Sends a signal by name to a process.
pub(crate) fn signal(pid: u32, name: &str) {
    let status =
        Command::new("/bin/sh").arg("-c").arg(format!("kill -{name} {pid}")).status().expect("there is a shell");
    assert!(status.success(), "kill -{name} {pid}");
}

/// Returns whether a process exists and is not a zombie.
pub(crate) fn is_alive(pid: u32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z "))
}
