//! The process of an `apexkv proxy`.

use super::tool::injected_bug;
use crate::harness::Cluster;
use crate::harness::redis::Redis;
use apexkv_kit::wait_until;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

pub(crate) struct ProxyProcess {
    pub(crate) address: String,
    pub(crate) child: Child,
    admin: String,
    log: PathBuf,
}

impl ProxyProcess {
    /// `adjust` adds flags or variables. Waits until the proxy is ready.
    pub(crate) fn start(
        cluster: &Cluster,
        endpoint: &str,
        adjust: impl FnOnce(&mut Command) -> &mut Command,
    ) -> ProxyProcess {
        ProxyProcess::start_program(Path::new(env!("CARGO_BIN_EXE_apexkv")), cluster, endpoint, adjust)
    }

    /// Like [`ProxyProcess::start`], with the server of any release.
    pub(crate) fn start_program(
        program: &Path,
        cluster: &Cluster,
        endpoint: &str,
        adjust: impl FnOnce(&mut Command) -> &mut Command,
    ) -> ProxyProcess {
        let proxy = ProxyProcess::spawn_program(program, cluster, endpoint, adjust);
        wait_until("the proxy is ready", || proxy.passes("/readyz"));
        proxy
    }

    /// Like [`ProxyProcess::start`], without waiting.
    pub(crate) fn spawn(
        cluster: &Cluster,
        endpoint: &str,
        adjust: impl FnOnce(&mut Command) -> &mut Command,
    ) -> ProxyProcess {
        ProxyProcess::spawn_program(Path::new(env!("CARGO_BIN_EXE_apexkv")), cluster, endpoint, adjust)
    }

    fn spawn_program(
        program: &Path,
        cluster: &Cluster,
        endpoint: &str,
        adjust: impl FnOnce(&mut Command) -> &mut Command,
    ) -> ProxyProcess {
        let [address, admin] = [0, 1000].map(|offset| format!("127.0.0.1:{}", cluster.spare_port(0) + offset));
        let log = cluster.scratch().join("proxy.stderr");
        let mut command = Command::new(program);
        command.env_clear().envs(injected_bug());
        command.args(["proxy", "--endpoints", endpoint, "--listen", &address, "--listen-admin", &admin]);
        command.stderr(File::create(&log).expect("the scratch directory is writable"));
        ProxyProcess { address, child: adjust(&mut command).spawn().expect("the binary can be started"), admin, log }
    }

    pub(crate) fn redis(&self) -> Redis {
        Redis::connect(&self.address).expect("the proxy listens")
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the proxy runs");
    }

    pub(crate) fn http_get(&self, path: &str) -> std::io::Result<String> {
        let mut stream = TcpStream::connect(&self.admin)?;
        stream.write_all(format!("GET {path} HTTP/1.1\r\n\r\n").as_bytes())?;
        let mut response = String::new();
        stream.read_to_string(&mut response)?;
        Ok(response)
    }

    pub(crate) fn passes(&self, check: &str) -> bool {
        self.http_get(check).is_ok_and(|response| response.starts_with("HTTP/1.1 200"))
    }

    pub(crate) fn metric(&self, name: &str) -> u64 {
        let text = self.http_get("/metrics").expect("the admin port answers");
        let value = text.lines().find_map(|line| line.strip_prefix(&format!("apexkv_proxy_{name} "))?.parse().ok());
        value.unwrap_or_else(|| panic!("there is no metric {name}: {text}"))
    }

    #[track_caller]
    pub(crate) fn wait_closes(&self, reason: &str, count: u64) {
        let name = format!("closes_total{{reason=\"{reason}\"}}");
        wait_until(&format!("{name} is {count}"), || self.metric(&name) == count);
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for ProxyProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("---- the proxy said:\n{}", self.log());
        }
    }
}
