//! Runs parts of a benchmark as child processes, like the nodes of a cluster. The parent talks to them over their
//! standard input and output, and they exit with it.

use std::ffi::OsStr;
use std::io::{self, BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

/// Ticks per second of the CPU times in `/proc` (`USER_HZ`), regardless of the kernel's own tick rate.
const TICKS: f64 = 100.0;

/// A running child process. It is killed when dropped, and exits on its own when its standard input closes.
pub(crate) struct ChildProcess {
    child: Child,
    output: BufReader<ChildStdout>,
    /// Kept open for as long as the child should run.
    input: ChildStdin,
}

impl ChildProcess {
    pub(crate) fn start<S: AsRef<OsStr>>(arguments: &[S]) -> io::Result<ChildProcess> {
        let mut command = Command::new(std::env::current_exe()?);
        let mut child = command.arg("part").args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (input, output) = (child.stdin.take(), child.stdout.take());
        let missing = || io::Error::other("a child process was started without its pipes");
        let output = BufReader::new(output.ok_or_else(missing)?);
        Ok(ChildProcess { child, output, input: input.ok_or_else(missing)? })
    }

    /// Sends the line that a child is waiting for before it starts.
    pub(crate) fn go(&mut self) -> io::Result<()> {
        self.input.write_all(b"\n")
    }

    /// Parses the numbers in the child's next line of output.
    pub(crate) fn numbers<T: std::str::FromStr>(&mut self) -> io::Result<Vec<T>> {
        let mut line = String::new();
        self.output.read_line(&mut line)?;
        let numbers: Result<Vec<T>, _> = line.split_whitespace().map(str::parse).collect();
        let numbers = numbers.ok().filter(|numbers| !numbers.is_empty());
        numbers.ok_or_else(|| io::Error::other(format!("a child process printed {line:?} instead of numbers")))
    }

    /// Returns the CPU time that the child has used, in seconds.
    pub(crate) fn cpu_seconds(&self) -> io::Result<f64> {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.child.id()))?;
        // Skip the process name, which may contain anything, including spaces and parentheses.
        let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
        let ticks = |field: usize| fields.get(field).and_then(|text| text.parse::<f64>().ok());
        let both = ticks(11).zip(ticks(12)).ok_or_else(|| io::Error::other("the process's stat file has no times"))?;
        Ok((both.0 + both.1) / TICKS)
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        // Ignore errors: it may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Called in a child: exits the process when its parent is gone.
pub(crate) fn exit_with_parent() {
    std::thread::spawn(|| {
        // Nothing is ever sent, so this returns only at EOF.
        let _ = io::stdin().read_line(&mut String::new());
        std::process::exit(0);
    });
}
