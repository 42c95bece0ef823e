//! Runs `apexkv-client export` and `import`.

use crate::harness::Cluster;
use crate::harness::node::Node;
use crate::harness::tool::{ToolResult, injected_bug};
use serde_json::Value;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::thread;

pub(crate) fn client(cluster: &Cluster, arguments: &[&str]) -> Command {
    let endpoints: Vec<&str> = cluster.nodes.iter().map(|node| node.client_address.as_str()).collect();
    client_of(cluster, &endpoints.join(","), arguments)
}

pub(crate) fn client_of(cluster: &Cluster, endpoints: &str, arguments: &[&str]) -> Command {
    let program = Path::new(env!("CARGO_BIN_EXE_apexkv")).with_file_name("apexkv-client");
    assert!(program.exists(), "this test needs the client: cargo build --workspace");
    let mut command = Command::new(program);
    command
        .env_clear()
        .envs(injected_bug())
        .current_dir(cluster.scratch())
        .args(["--timeout", "20s", "--endpoints", endpoints])
        .args(arguments);
    command
}

pub(crate) fn output_of(command: &mut Command) -> ToolResult {
    let output = command.output().expect("the client can be started");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    ToolResult { code: output.status.code(), out: text(&output.stdout), err: text(&output.stderr) }
}

#[track_caller]
pub(crate) fn expect(result: ToolResult, code: i32, text: &str) -> String {
    assert!(
        result.code == Some(code) && result.output().contains(text),
        "{:?}, not {code} with {text:?}: {}",
        result.code,
        result.err
    );
    result.out
}

pub(crate) fn import(cluster: &Cluster, text: impl AsRef<[u8]>) -> ToolResult {
    std::fs::write(cluster.scratch().join("lines"), text).expect("the scratch directory is writable");
    output_of(&mut client(cluster, &["import", "lines"]))
}

/// Returns the lines of an export that have a key.
pub(crate) fn key_lines(text: &str) -> Vec<Value> {
    let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).expect("each line is JSON"));
    lines.filter(|line| line["type"] != "header" && line["type"] != "end").collect()
}

pub(crate) fn listen() -> (TcpListener, String) {
    let listener = apexkv_kit::ports::listener();
    let address = listener.local_addr().expect("it is bound").to_string();
    (listener, address)
}

/// Starts a proxy that cuts the client off at the first request with `marker`. It returns that request, and its
/// connection to the node.
pub(crate) fn hold_back(node: &Node, marker: &'static [u8]) -> (String, Receiver<(Vec<u8>, TcpStream)>) {
    let ((listener, address), node, (sender, held)) = (listen(), node.client_address.clone(), channel());
    let sender = Arc::new(Mutex::new(Some(sender)));
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let (mut upstream, sender) = (TcpStream::connect(&node).expect("the node listens"), Arc::clone(&sender));
            let [mut from, mut to] =
                [&upstream, &client].map(|stream| stream.try_clone().expect("a socket can be cloned"));
            thread::spawn(move || std::io::copy(&mut from, &mut to));
            thread::spawn(move || {
                let mut buffer = [0; 4096];
                while let Ok(length @ 1..) = client.read(&mut buffer) {
                    let request = &buffer[..length];
                    let is_marked = request.windows(marker.len()).any(|bytes| bytes == marker);
                    if let Some(sender) = sender.lock().expect("no thread panics").take_if(|_| is_marked) {
                        sender.send((request.to_vec(), upstream)).expect("the test waits");
                        return client.shutdown(Shutdown::Both);
                    }
                    upstream.write_all(request)?;
                }
                Ok(())
            });
        }
    });
    (address, held)
}
