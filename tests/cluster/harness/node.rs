//! One server process: its command line, data directory and standard error, and the operations that tests perform on
//! it.

use super::tool::injected_bug;
use crate::harness::redis::Redis;
use crate::harness::wait_for;
use apexkv_client::tls::Tls;
use apexkv_client::{Builder, Client, Connection};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// Generous timeout for anything that happens immediately on an idle machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(20);

/// A node; its process is killed when this is dropped.
pub(crate) struct Node {
    /// The value of `--id`.
    pub(crate) id: String,
    /// Whether `--id` is omitted.
    pub(crate) omits_id: bool,
    /// The values of `--peers`.
    pub(crate) peers: Vec<String>,
    /// Where clients reach it.
    pub(crate) client_address: String,
    /// Its data directory.
    pub(crate) data: PathBuf,
    /// Additional flags.
    pub(crate) flags: Vec<String>,
    /// Its environment. From the test's own environment, only the injected bug (`APEXKV_BUG`) is passed on.
    pub(crate) environment: Vec<(String, OsString)>,
    /// Whether responder threads send half of its replies, whatever the number of processors.
    pub(crate) has_responders: bool,
    /// Limit on open files, if it is lowered.
    pub(crate) open_files: Option<u32>,
    /// Limit on the threads of its user, if it is lowered.
    pub(crate) threads: Option<u32>,
    /// Limit on its memory, with the option letter of `ulimit`.
    pub(crate) memory_kib: Option<(char, u32)>,
    /// The TLS settings of its clients, if it uses TLS.
    pub(crate) tls: Option<Tls>,
    /// The root secret, with which clients log in.
    pub(crate) root: Option<Vec<u8>>,
    /// The server binary.
    pub(crate) binary: PathBuf,
    /// If set, standard error goes here instead of to the file that the tests read.
    pub(crate) sink: Option<File>,
    /// The uid to run it as, if not the test's own.
    pub(crate) user: Option<u32>,
    /// The value of `--advertise-client`.
    advertised: Option<String>,
    output: PathBuf,
    /// Length of the output before the latest start.
    output_before: usize,
    child: Option<Child>,
}

impl Node {
    /// A node that has not been started. `output` is where its standard error goes.
    pub(crate) fn new(peer_port: u16, peers: Vec<String>, data: PathBuf, output: PathBuf) -> Node {
        Node {
            id: format!("127.0.0.1:{peer_port}"),
            omits_id: false,
            peers,
            client_address: format!("127.0.0.1:{}", peer_port + 1000),
            data,
            flags: Vec::new(),
            environment: Vec::new(),
            has_responders: false,
            open_files: None,
            threads: None,
            memory_kib: None,
            tls: None,
            root: None,
            binary: PathBuf::from(env!("CARGO_BIN_EXE_apexkv")),
            sink: None,
            user: None,
            advertised: None,
            output,
            output_before: 0,
            child: None,
        }
    }

    /// Sets `--advertise-client` for its next start.
    pub(crate) fn advertise_client(&mut self, address: String) {
        self.flags.extend(["--advertise-client".to_owned(), address.clone()]);
        self.advertised = Some(address);
    }

    /// Returns the client address that other nodes report for it.
    pub(crate) fn advertised(&self) -> &str {
        self.advertised.as_deref().unwrap_or(&self.client_address)
    }

    /// Starts the process without waiting for it.
    pub(crate) fn start(&mut self) {
        assert!(self.child.is_none(), "{} runs already", self.id);
        self.output_before = self.all_output().len();
        let stderr = match &self.sink {
            Some(sink) => sink.try_clone().expect("a descriptor is free"),
            None => OpenOptions::new()
                .create(true)
                .append(true)
                .open(&self.output)
                .expect("the scratch directory is writable"),
        };
        let mut command = self.command();
        // Skip the wait in which a bootstrapping node listens for an existing cluster. Most tests have none.
        command
            .env_clear()
            .envs(injected_bug())
            .env("APEXKV_TEST_LISTEN_MS", "0")
            .envs(self.has_responders.then_some(("APEXKV_TEST_RESPONDERS", "1")))
            .envs(self.environment.iter().map(|(name, value)| (name, value)));
        if let Some(user) = self.user {
            std::os::unix::process::CommandExt::uid(&mut command, user);
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(stderr);
        self.child = Some(command.spawn().expect("the server binary can be started"));
    }

    fn command(&self) -> Command {
        let files = self.open_files.map(|limit| format!("ulimit -n {limit} && "));
        // Shells disagree on the option letter.
        let threads =
            self.threads.map(|limit| format!("{{ ulimit -u {limit} 2>/dev/null || ulimit -p {limit}; }} && "));
        let memory = self.memory_kib.map(|(option, limit)| format!("ulimit -{option} {limit} && "));
        let limits: String = files.into_iter().chain(threads).chain(memory).collect();
        let mut command = if limits.is_empty() {
            Command::new(&self.binary)
        } else {
            let mut shell = Command::new("/bin/sh");
            shell.arg("-c").arg(format!("{limits}exec \"$0\" \"$@\"")).arg(&self.binary);
            shell
        };
        command.args(self.arguments());
        command
    }

    /// The arguments of its process.
    pub(crate) fn arguments(&self) -> Vec<OsString> {
        let mut arguments: Vec<OsString> = vec!["--data-dir".into(), self.data.clone().into()];
        if !self.omits_id {
            arguments.extend(["--id".into(), self.id.clone().into()]);
        }
        if !self.peers.is_empty() {
            arguments.extend(["--peers".into(), self.peers.join(",").into()]);
        }
        arguments.extend(self.flags.iter().map(OsString::from));
        arguments
    }

    /// The process id.
    pub(crate) fn pid(&self) -> Pid {
        Pid::from_child(self.child.as_ref().unwrap_or_else(|| panic!("{} does not run", self.id)))
    }

    /// Returns whether it was started and has not exited.
    pub(crate) fn is_running(&mut self) -> bool {
        self.child.as_mut().is_some_and(|child| child.try_wait().expect("a child can be waited for").is_none())
    }

    /// Sends a signal. After SIGSTOP, waits until all threads have stopped, because a thread that is still running
    /// could respond.
    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("the process is ours and not waited for yet");
        if signal == Signal::STOP {
            wait_for("all threads have stopped", TIMEOUT, || {
                let threads = std::fs::read_dir(format!("/proc/{}/task", self.pid().as_raw_nonzero()))
                    .expect("the process is running");
                let is_stopped = |stat: String| stat.rsplit_once(") ").is_some_and(|(_, state)| state.starts_with('T'));
                let mut states =
                    threads.map(|thread| std::fs::read_to_string(thread.expect("a folder").path().join("stat")));
                states.all(|stat| stat.is_ok_and(is_stopped)).then_some(())
            });
        }
    }

    /// Kills it as `kill -9` does, and waits until it is gone.
    pub(crate) fn kill(&mut self) {
        let mut child = self.child.take().unwrap_or_else(|| panic!("{} does not run", self.id));
        let ended = child.try_wait().expect("a child can be waited for");
        assert!(ended.is_none(), "{} exited unexpectedly: {ended:?}\n{}", self.id, self.output());
        child.kill().expect("the process is ours");
        child.wait().expect("a child can be waited for");
    }

    /// Waits until it exits.
    pub(crate) fn wait_exit(&mut self) -> ExitStatus {
        let child = self.child.as_mut().unwrap_or_else(|| panic!("{} does not run", self.id));
        let status = wait_for("the process exits", TIMEOUT, || child.try_wait().expect("a child can be waited for"));
        self.child = None;
        status
    }

    /// Sends SIGTERM and asserts a clean exit.
    pub(crate) fn stop(&mut self) {
        self.signal(Signal::TERM);
        let status = self.wait_exit();
        assert!(status.success(), "{} stopped with {status}\n{}", self.id, self.output());
    }

    /// Starts it and waits for it to exit. Returns the exit code and standard error.
    pub(crate) fn start_expecting_exit(&mut self) -> (Option<i32>, String) {
        self.start();
        let status = self.wait_exit();
        (status.code(), self.output())
    }

    /// Returns standard error of all starts.
    pub(crate) fn all_output(&self) -> String {
        std::fs::read(&self.output).map_or_else(|_| String::new(), |bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns standard error since the latest start.
    pub(crate) fn output(&self) -> String {
        self.all_output().split_off(self.output_before)
    }

    /// Waits until standard error since the latest start contains `text`.
    pub(crate) fn wait_logged(&self, text: &str) {
        wait_for(&format!("{} says \"{text}\"", self.id), TIMEOUT, || self.output().contains(text).then_some(()));
    }

    /// Counts the occurrences of `text` in standard error since the latest start.
    pub(crate) fn count_logged(&self, text: &str) -> usize {
        self.output().matches(text).count()
    }

    /// Adds this node's TLS settings and login to a client builder.
    pub(crate) fn settings(&self, builder: Builder) -> Builder {
        let builder = self.tls.iter().fold(builder, |builder, tls| builder.tls(tls.clone()));
        self.root.iter().fold(builder, |builder, secret| builder.login("root", secret))
    }

    /// A client that knows this node only.
    pub(crate) fn client(&self, timeout: Duration) -> Client {
        let builder = Client::builder().endpoints([self.client_address.clone()]).timeout(timeout);
        self.settings(builder).build().expect("the settings are valid")
    }

    /// Its STATUS, if it answers.
    pub(crate) fn status(&self) -> Option<NodeStatus> {
        let text = self.client(Duration::from_millis(500)).status(&self.client_address).ok()?;
        Some(NodeStatus(serde_json::from_str(&text).expect("STATUS is JSON")))
    }

    /// Waits until its STATUS is as `wanted`.
    pub(crate) fn wait_status(&self, what: &str, wanted: impl Fn(&NodeStatus) -> bool) -> NodeStatus {
        wait_for(&format!("{}: {what}", self.id), TIMEOUT, || self.status().filter(&wanted))
    }

    /// Sends a GET request to its admin port, as the status page does. Returns the status code and body, or code 0
    /// without a response.
    pub(crate) fn http_get(&self, path: &str) -> (u16, String) {
        let (host, port) = self.id.rsplit_once(':').expect("the id has a port");
        let port = port.parse::<u16>().expect("a number") + 2000;
        let mut answer = String::new();
        let asked = TcpStream::connect((host, port)).and_then(|mut stream| {
            stream
                .write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nX-ApexKV-Page: 1\r\n\r\n").as_bytes())?;
            stream.read_to_string(&mut answer)
        });
        match (asked, answer.split_once("\r\n\r\n")) {
            (Ok(_), Some((head, body))) => (head[9..12].parse().expect("a status code"), body.to_owned()),
            _ => (0, String::new()),
        }
    }

    /// Returns a metric without labels, by its name after `apexkv_`.
    pub(crate) fn metric(&self, name: &str) -> u64 {
        let (_, text) = self.http_get("/metrics");
        let value = text.lines().find_map(|line| line.strip_prefix(&format!("apexkv_{name} "))?.parse().ok());
        value.unwrap_or_else(|| panic!("there is no metric {name}: {text}"))
    }

    /// Waits until `/readyz` returns 200.
    pub(crate) fn wait_ready(&self) {
        wait_for(&format!("{} is ready", self.id), TIMEOUT, || {
            (self.http_get("/readyz?wait=20s").0 == 200).then_some(())
        });
    }

    /// A connection for raw requests.
    pub(crate) fn connect(&self) -> Connection {
        let deadline = Instant::now() + TIMEOUT;
        Connection::open(&self.client_address, TIMEOUT, deadline).expect("the client port is open")
    }

    /// A Redis connection, without TLS or a login.
    pub(crate) fn redis(&self) -> Redis {
        Redis::connect(&self.client_address).expect("the client port is open")
    }

    /// Its number among the members.
    pub(crate) fn member_number(&self) -> u32 {
        let status = self.wait_status("is a member", |status| status.0["members"].is_array());
        let own = status.0["members"].as_array().into_iter().flatten().rfind(|member| member["id"] == self.id.as_str());
        own.and_then(|member| member["number"].as_u64())
            .unwrap_or_else(|| panic!("{} is no member: {}", self.id, status.0)) as u32
    }

    /// Returns the CPU time that it has used, in ticks of 10 ms.
    pub(crate) fn cpu_ticks(&self) -> u64 {
        let stat = std::fs::read_to_string(format!("/proc/{}/stat", self.pid().as_raw_nonzero()))
            .expect("the process is running");
        let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
        // These are fields 14 and 15 of the line. The first two fields come before the closing parenthesis.
        [11, 12].iter().map(|at| fields[*at].parse::<u64>().expect("a number of ticks")).sum()
    }

    /// Returns its resident anonymous memory in bytes, which excludes mapped files.
    pub(crate) fn anonymous_bytes(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid().as_raw_nonzero()))
            .expect("the process is running");
        let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("Linux tells");
        line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number of kilobytes") << 10
    }

    /// The log segments in its directory, oldest first.
    pub(crate) fn segments(&self) -> Vec<PathBuf> {
        let entries = std::fs::read_dir(&self.data).expect("the data directory is readable");
        let paths = entries.map(|entry| entry.expect("the data directory is readable").path());
        let mut found: Vec<PathBuf> =
            paths.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect();
        found.sort();
        found
    }

    /// Stalls or resumes the fsyncs of this node's log, by creating or removing the file named in its environment.
    pub(crate) fn stall_syncs(&self, stalled: bool) {
        let (_, name) =
            self.environment.iter().find(|(name, _)| name == STALL_VARIABLE).expect("the node was given a stall file");
        if stalled {
            File::create(name).expect("the scratch directory is writable");
        } else {
            std::fs::remove_file(name).expect("the stall file was created");
        }
    }
}

/// Names the file whose existence stalls syncs.
pub(crate) const STALL_VARIABLE: &str = "APEXKV_TEST_SYNC_STALL_FILE";

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            // It may have exited already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// A parsed STATUS object.
#[derive(Debug)]
pub(crate) struct NodeStatus(pub(crate) Value);

impl NodeStatus {
    /// A field that is a number.
    pub(crate) fn number(&self, name: &str) -> u64 {
        self.0[name].as_u64().unwrap_or_else(|| panic!("STATUS has no number {name}: {}", self.0))
    }

    /// A field that is text; empty for null.
    pub(crate) fn text(&self, name: &str) -> &str {
        self.0[name].as_str().unwrap_or_default()
    }

    /// Whether the node leads.
    pub(crate) fn leads(&self) -> bool {
        self.text("role") == "leader"
    }
}
