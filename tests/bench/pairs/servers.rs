//! The servers under test: a scratch cluster, a Redis or an etcd cluster, with their addresses, CPU time and memory.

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

    /// Starts a cluster of one node, with its peer, client and admin port at these addresses. Its data and log stay in `dir`.
    pub(crate) fn node(bin: &Path, dir: &Path, addresses: &[String]) -> Result<Servers> {
        const SCRIPT: &str = r#"test -x "$1" || { echo "there is no server at $1" >&2; exit 1; }
            "$1" --data-dir "$2/data" --id "$3" --listen-client "$4" --listen-admin "$5" --redis-timeout 20s >"$2/log" 2>&1 &
            trap : INT; echo "$4"; read -r _; kill $!; wait $! || cat "$2/log" >&2"#;
        Servers::start(Command::new("sh").args(["-c", SCRIPT, "sh"]).arg(bin.join("apexkv")).arg(dir).args(addresses))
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

    /// Starts three nodes of etcd with its default settings. They may not be ready yet.
    pub(crate) fn etcd(server: &Path, scratch: &Path) -> Result<Servers> {
        const SCRIPT: &str = r#"etcd=$1 members=a=http://$3,b=http://$5,c=http://$7 pids=
            dir=$(mktemp -d "$2/etcd-XXXXXX") || exit 1
            shift 2
            for name in a b c; do
                "$etcd" --name $name --data-dir "$dir/$name" --initial-cluster "$members" \
                    --listen-peer-urls "http://$1" --initial-advertise-peer-urls "http://$1" \
                    --listen-client-urls "http://$2" --advertise-client-urls "http://$2" >"$dir/$name.log" 2>&1 &
                pids="$pids $!"; shift 2
            done
            trap : INT; echo $pids; read -r _; kill -9 $pids; wait; rm -r "$dir""#;
        let addresses = free_addresses(6)?;
        let (mut servers, pids) = Servers::spawn(Command::new("sh").args(["-c", SCRIPT, "sh"]).arg(server).arg(scratch).args(&addresses))?;
        servers.addresses = addresses.into_iter().skip(1).step_by(2).collect();
        servers.pids = pids.split(' ').map(str::to_owned).collect();
        Ok(servers)
    }

    /// Starts a command, and returns its first line of output.
    fn spawn(command: &mut Command) -> Result<(Servers, String)> {
        let program = command.get_program().display().to_string();
        let spawned = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = spawned.map_err(|error| Error::other(format!("cannot start {program}: {error}")))?;
        let line = child.stdout.take().and_then(|output| BufReader::new(output).lines().next());
        let servers = Servers { child, addresses: Vec::new(), pids: Vec::new() };
        let line = line.ok_or_else(|| Error::other(format!("{program} has not started its servers")))??;
        Ok((servers, line))
    }

    /// Starts a command whose first line of output has the addresses of servers that speak the Redis protocol.
    fn start(command: &mut Command) -> Result<Servers> {
        let (mut servers, line) = Servers::spawn(command)?;
        for address in line.split(',') {
            servers.pids.push(retry(|| info(address, "process_id"))?);
            servers.addresses.push(address.to_owned());
        }
        Ok(servers)
    }

    pub(crate) fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns the process ids, in the order of the addresses.
    pub(crate) fn pids(&self) -> &[String] {
        &self.pids
    }

    /// Returns the resident memory of the server with this address.
    pub(crate) fn resident_bytes(address: &str) -> Result<f64> {
        Ok(process_figure(&info(address, "process_id")?, "status", "VmRSS:")? * 1024.0)
    }

    /// Returns the resident memory of the first server, without mapped files, which the kernel can reclaim.
    pub(crate) fn anonymous_bytes(&self) -> Result<f64> {
        Ok(process_figure(&self.pids[0], "status", "RssAnon:")? * 1024.0)
    }

    /// Returns how much the first server has read from the disk rather than from the page cache.
    pub(crate) fn bytes_read(&self) -> Result<f64> {
        process_figure(&self.pids[0], "io", "read_bytes:")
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

pub(crate) fn free_addresses(count: usize) -> Result<Vec<String>> {
    let listeners = (0..count).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<Result<Vec<_>>>()?;
    listeners.into_iter().map(|listener| Ok(listener.local_addr()?.to_string())).collect()
}

/// Returns the number after `label` in one of a process's files in `/proc`.
fn process_figure(pid: &str, file: &str, label: &str) -> Result<f64> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/{file}"))?;
    let figure = text.split_once(label).and_then(|(_, rest)| rest.split_whitespace().next()?.parse().ok());
    figure.ok_or_else(|| Error::other(format!("/proc/{pid}/{file} has no {label}")))
}

fn info(address: &str, field: &str) -> Result<String> {
    let info = Connection::open(address)?.call(&["INFO"])?;
    let value = info.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    value.map(str::to_owned).ok_or_else(|| Error::other(format!("INFO of {address} has no {field}")))
}

pub(crate) fn retry<T>(attempt: impl Fn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        match attempt() {
            Err(_) if Instant::now() < deadline => std::thread::sleep(Duration::from_millis(20)),
            result => return result,
        }
    }
}
