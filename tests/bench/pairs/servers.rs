//! The servers under test: a scratch cluster or a Redis, with their addresses and the CPU time of their processes.

use crate::load::Connection;
use std::collections::HashMap;
use std::io::{BufRead, BufReader, Error, Result};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Running servers. They stop when this is dropped or the process ends, because that closes their standard input.
pub(crate) struct Servers {
    child: Child,
    addresses: Vec<String>,
    pids: Vec<String>,
}

impl Servers {
    /// Starts three nodes of the server in directory `bin`, using the chaos tool in directory `tools`.
    pub(crate) fn cluster(tools: &Path, bin: &Path, scratch: &Path) -> Result<Servers> {
        let mut command = Command::new(tools.join("apexkv-chaos"));
        command.arg("with-cluster").arg("--server").arg(bin.join("apexkv")).arg("--scratch-in").arg(scratch);
        Servers::start(command.args(["--", "sh", "-c", "echo \"$APEXKV_ENDPOINTS\"; read -r _"]))
    }

    /// Starts a Redis that syncs every write.
    pub(crate) fn redis(scratch: &Path) -> Result<Servers> {
        const SCRIPT: &str = r#"command -v redis-server >/dev/null || { echo 'install redis-server, or use --only' >&2; exit 1; }
            dir=$(mktemp -d "$1/redis-XXXXXX") || exit 1
            redis-server --bind 127.0.0.1 --port "$2" --dir "$dir" --save '' --appendonly yes --appendfsync always >/dev/null &
            trap : INT; echo "127.0.0.1:$2"; read -r _; kill $!; wait; rm -r "$dir""#;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        Servers::start(Command::new("sh").args(["-c", SCRIPT, "sh"]).arg(scratch).arg(port.to_string()))
    }

    /// Starts a command whose first line of output has the addresses.
    fn start(command: &mut Command) -> Result<Servers> {
        let program = command.get_program().display().to_string();
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.map_err(|error| Error::other(format!("cannot start {program}: {error}")))?;
        let line = child.stdout.take().and_then(|output| BufReader::new(output).lines().next());
        let mut servers = Servers { child, addresses: Vec::new(), pids: Vec::new() };
        let line = line.ok_or_else(|| Error::other(format!("{program} has not started its servers")))??;
        for address in line.split(',') {
            servers.pids.push(retry(|| info(address, "process_id"))?);
            servers.addresses.push(address.to_owned());
        }
        Ok(servers)
    }

    /// Returns the address of the leader, or of a follower.
    pub(crate) fn address(&self, of_leader: bool) -> Result<&str> {
        let fits = |address: &&String| info(address, "role").is_ok_and(|role| (role == "master") == of_leader);
        retry(|| self.addresses.iter().find(fits).map(String::as_str).ok_or_else(|| Error::other("no node has the wanted role")))
    }

    /// Returns each thread's CPU time in nanoseconds. Unlike `stat`, `schedstat` is not rounded to clock ticks.
    pub(crate) fn cpu_times(&self) -> HashMap<String, u64> {
        let threads = self.pids.iter().flat_map(|pid| std::fs::read_dir(format!("/proc/{pid}/task"))).flatten().flatten();
        let time = |thread: &Path| std::fs::read_to_string(thread.join("schedstat")).ok()?.split(' ').next()?.parse().ok();
        threads.filter_map(|thread| Some((thread.file_name().into_string().ok()?, time(&thread.path())?))).collect()
    }

    /// Returns the CPU time of all servers since `before`, excluding threads that have exited.
    pub(crate) fn cpu_since(&self, before: &HashMap<String, u64>) -> Duration {
        Duration::from_nanos(self.cpu_times().iter().map(|(thread, now)| now.saturating_sub(*before.get(thread).unwrap_or(&0))).sum())
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        // `wait` closes standard input first, which stops the servers. Nothing can be done about an error.
        let _ = self.child.wait();
    }
}

fn info(address: &str, field: &str) -> Result<String> {
    let info = Connection::open(address)?.call(&["INFO"])?;
    let value = info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    value.map(str::to_owned).ok_or_else(|| Error::other(format!("INFO of {address} has no {field}")))
}

fn retry<T>(attempt: impl Fn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => std::thread::sleep(Duration::from_millis(20)),
            result => return result,
        }
    }
}
