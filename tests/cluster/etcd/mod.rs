//! The etcd API of real clusters, through the JSON gateway.
//!
//! | file | covers |
//! |---|---|
//! | `forwarding` | calls at a follower: headers, large messages, reading one's own writes; members, status and health |
//! | `failover` | leaders that crash, freeze or hand over, under load |
//! | `exactly_once` | each kind of write in flight when its link breaks or its leader is deposed |
//! | `crashes` | requests of all three protocols that crash a node |
//! | `kv` | deletes that race with inserts; keys that other protocols share |
//! | `history` | revisions across restarts |
//! | `kubeadm` | its CA and its client certificates |
//! | `leases`, `locks` | the Lease service; the Lock and Election services |
//! | `maintenance` | the calls of operators' tools |
//! | `moving` | `apexkv-client move` |
//! | `port` | sockets, TLS, the connection limit, stopping |
//! | `scripts` | calls beside long Redis scripts |
//! | `users` | tokens, certificates and each permission |
//! | `withdrawal` | all ports of a node that cannot serve |

mod crashes;
mod exactly_once;
mod failover;
mod forwarding;
mod history;
mod kubeadm;
mod kv;
mod leases;
mod locks;
mod maintenance;
mod moving;
mod port;
mod scripts;
mod users;
mod withdrawal;

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY};
use apexkv_chaos::etcd::{Client, Error, decode, encode, number};
use apexkv_client::backup::{Header, level_record};
use apexkv_client::backup_file::BackupFile;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

/// An error: its gRPC code and its text.
type Refusal = (i64, String);

/// A cluster whose nodes serve the etcd API.
struct Etcd {
    cluster: Cluster,
    addresses: Vec<String>,
}

impl Etcd {
    /// Creates nodes with a stable leader and long timeouts, without starting them.
    fn new(count: usize) -> Etcd {
        let mut cluster = Cluster::new(count).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
        let addresses: Vec<String> =
            (0..count).map(|number| format!("127.0.0.1:{}", cluster.spare_port(number))).collect();
        for (node, address) in cluster.nodes.iter_mut().zip(&addresses) {
            node.flags.extend(["--listen-etcd".to_owned(), address.clone()]);
        }
        Etcd { cluster, addresses }
    }

    /// Restores an empty backup on all nodes, so that the cluster stays at its feature level.
    fn at_level(self, level: u32) -> Etcd {
        let file = self.cluster.scratch().join("backup");
        let header = Header { cluster: 1, term: 1, index: 1 };
        let mut backup = BackupFile::create(&file, false, &header).expect("the scratch directory is writable");
        if level > 1 {
            backup.add(1, &level_record(level)).expect("the scratch directory is writable");
        }
        backup.finish().expect("the scratch directory is writable");
        self.restored_from(&file)
    }

    fn restored_from(self, file: &Path) -> Etcd {
        for node in &self.cluster.nodes {
            let output =
                Command::new(&node.binary).env_clear().arg("restore").arg(file).args(node.arguments()).output();
            assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
        }
        self
    }

    fn started(count: usize) -> Etcd {
        Etcd::new(count).start()
    }

    /// Starts the nodes, and waits until each can forward.
    fn start(mut self) -> Etcd {
        self.cluster.start_all();
        self.cluster.nodes.iter().filter(|node| node.tls.is_none()).for_each(Node::wait_ready);
        self
    }

    /// Returns the numbers of the leader and of the two other nodes.
    fn roles(&self) -> [usize; 3] {
        let (leader, _) = self.cluster.wait_leader();
        [leader, (leader + 1) % 3, (leader + 2) % 3]
    }

    fn gateway(&self, node: usize) -> Client {
        Client::new(&self.addresses[node], TIMEOUT)
    }

    /// Returns the body of a GET request.
    fn get(&self, node: usize, path: &str) -> Value {
        exchange(TcpStream::connect(&self.addresses[node]).expect("the port is open"), &format!("GET {path}"), "", "")
    }
}

/// Sends one HTTP request, and returns the body of the response.
fn exchange(mut stream: impl Read + Write, line: &str, headers: &str, body: &str) -> Value {
    let request = format!(
        "{line} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).expect("the connection is open");
    let mut response = Vec::new();
    // Ignore errors: TLS may end without a closing message, and a missing body is noticed below.
    let _ = stream.read_to_end(&mut response);
    let response = String::from_utf8_lossy(&response);
    response
        .split_once("\r\n\r\n")
        .and_then(|(_, body)| serde_json::from_str(body).ok())
        .unwrap_or_else(|| panic!("{line}: {response}"))
}

/// Makes a call that the server answers, with a reply or with an error.
fn attempt(client: &mut Client, path: &str, request: &Value) -> Result<Value, Refusal> {
    client.call(path, request).map_err(|error| match error {
        Error::Status { code, message } => (code, message),
        other => panic!("{path}: {other}"),
    })
}

/// Makes a call that succeeds.
#[track_caller]
fn call(client: &mut Client, path: &str, request: &Value) -> Value {
    attempt(client, path, request).expect(path)
}

/// Returns one of etcd's own errors.
fn refusal<T>(code: i64, text: &str) -> Result<T, Refusal> {
    Err((code, format!("etcdserver: {text}")))
}

fn revision(reply: &Value) -> i64 {
    number(&reply["header"]["revision"])
}

fn pair(key: &str, value: &str) -> Value {
    json!({"key": encode(key), "value": encode(value)})
}

fn named(key: &str) -> Value {
    json!({"key": encode(key)})
}

/// Names all keys below `folder/`.
fn below(folder: &str) -> Value {
    json!({"key": encode(format!("{folder}/")), "range_end": encode(format!("{folder}0"))})
}

/// Returns a request with one more field.
fn with(mut request: Value, name: &str, value: impl Into<Value>) -> Value {
    request[name] = value.into();
    request
}

/// Returns the first value in the reply to a Range; empty if there is none.
fn value(reply: &Value) -> String {
    String::from_utf8_lossy(&decode(&reply["kvs"][0]["value"])).into_owned()
}

/// Whether a node resumes the watch of a client that has seen `key` at a revision. Otherwise the watch is compacted.
pub(crate) fn resumes(gateway: &Client, key: &str, seen: i64) -> bool {
    let requests =
        [json!({"create_request": with(named(key), "start_revision", seen + 1)}), json!({"progress_request": {}})];
    let mut watch = gateway.stream("watch", &requests).expect("a stream");
    let [_, reply] = [(); 2].map(|()| watch.receive().expect("a reply"));
    number(&reply["compact_revision"]) == 0
}
