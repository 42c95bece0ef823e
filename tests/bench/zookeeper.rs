//! A closed-loop load generator for ZooKeeper, using its wire protocol, with one thread and connection per client, spread over the nodes.
//! It mirrors `apexkv-client bench` and uses the same sizes. ZooKeeper's reads are local to a node and may be stale.

#![allow(clippy::big_endian_bytes)] // ZooKeeper's protocol is big-endian.

use clap::{Parser, ValueEnum};
use serde_json::json;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

/// ZooKeeper's opcodes.
const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
/// ZooKeeper's error code for a znode that already exists.
const NODE_EXISTS: i32 = -110;
/// Maximum size of a response.
const RESPONSE_MAX: usize = 16 << 20;
/// Size of a response header: request id, transaction id and error code.
const RESPONSE_HEADER: usize = 16;

/// Loads a ZooKeeper ensemble and reports operations per second and latencies.
#[derive(Clone, Debug, Parser)]
#[command(name = "zookeeper-load", max_term_width = 110)]
struct Arguments {
    /// Client addresses of the nodes
    #[arg(long, value_delimiter = ',', required = true)]
    endpoints: Vec<String>,
    /// The request to send; create makes the keys that set and get use
    #[arg(long, value_enum)]
    operation: Operation,
    /// Number of connections, each with its own thread
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    connections: u32,
    /// Distinct keys
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    keys: u64,
    /// Size of a value in bytes
    #[arg(long, default_value_t = 256)]
    value_size: usize,
    /// Duration of the measurement, in seconds
    #[arg(long, default_value_t = 3)]
    seconds: u64,
    /// Duration of the unmeasured warm-up, in seconds
    #[arg(long, default_value_t = 1)]
    warmup: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Operation {
    Create,
    Set,
    Get,
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let result = if arguments.operation == Operation::Create { create(&arguments) } else { measure(&arguments) };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // Ignore errors: standard error may be closed, and the exit code reports the failure too.
            let _ = writeln!(io::stderr(), "zookeeper-load: {error}");
            ExitCode::from(7)
        }
    }
}

/// A connection with a session.
struct Session {
    socket: TcpStream,
    request: i32,
    output: Vec<u8>,
    response: Vec<u8>,
}

/// Appends the bytes with a four-byte length prefix.
fn put_bytes(output: &mut Vec<u8>, bytes: &[u8]) {
    output.extend((bytes.len() as i32).to_be_bytes());
    output.extend(bytes);
}

/// Returns a 16-byte path, the key size of the other benchmarks.
fn path(key: u64) -> Vec<u8> {
    format!("/k/{key:013}").into_bytes()
}

impl Session {
    fn open(endpoint: &str) -> io::Result<Session> {
        let socket = TcpStream::connect(endpoint)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(Duration::from_secs(15)))?;
        let mut session = Session { socket, request: 0, output: Vec::new(), response: Vec::new() };
        // Connect request: protocol 0, no transaction seen, a 30 s session timeout, no previous session or password, not read-only.
        session.output.extend([0; 4 + 8]);
        session.output.extend(30_000i32.to_be_bytes());
        session.output.extend([0; 8]);
        put_bytes(&mut session.output, &[0; 16]);
        session.output.push(0);
        session.exchange()?;
        Ok(session)
    }

    /// Sends `output` as one frame and reads the next frame.
    fn exchange(&mut self) -> io::Result<()> {
        let mut frame = Vec::with_capacity(self.output.len() + 4);
        put_bytes(&mut frame, &self.output);
        self.socket.write_all(&frame)?;
        let mut length = [0; 4];
        self.socket.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length) as usize;
        if length > RESPONSE_MAX {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("a response announces {length} bytes")));
        }
        self.response.resize(length, 0);
        self.socket.read_exact(&mut self.response)
    }

    fn begin(&mut self, operation: i32, path: &[u8]) {
        self.request += 1;
        self.output.clear();
        self.output.extend(self.request.to_be_bytes());
        self.output.extend(operation.to_be_bytes());
        put_bytes(&mut self.output, path);
    }

    /// Sends the request and returns the response's error code; 0 is success.
    fn call(&mut self) -> io::Result<i32> {
        self.exchange()?;
        let bytes = self.response.get(12..RESPONSE_HEADER).and_then(|bytes| bytes.try_into().ok());
        bytes.map(i32::from_be_bytes).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "a response without a header"))
    }

    /// Creates a znode with all permissions for everyone. Succeeds if it already exists.
    fn create(&mut self, path: &[u8], value: &[u8]) -> io::Result<()> {
        self.begin(CREATE, path);
        put_bytes(&mut self.output, value);
        self.output.extend(1i32.to_be_bytes());
        self.output.extend(31i32.to_be_bytes());
        put_bytes(&mut self.output, b"world");
        put_bytes(&mut self.output, b"anyone");
        self.output.extend(0i32.to_be_bytes());
        match self.call()? {
            0 | NODE_EXISTS => Ok(()),
            error => Err(io::Error::other(format!("create failed with ZooKeeper's error {error}"))),
        }
    }

    /// Performs one operation and returns whether it succeeded.
    fn perform(&mut self, operation: Operation, key: u64, value: &[u8]) -> io::Result<bool> {
        match operation {
            Operation::Create => self.create(&path(key), value).map(|()| true),
            Operation::Set => {
                self.begin(SET_DATA, &path(key));
                put_bytes(&mut self.output, value);
                self.output.extend((-1i32).to_be_bytes());
                Ok(self.call()? == 0)
            }
            Operation::Get => {
                self.begin(GET_DATA, &path(key));
                self.output.push(0);
                Ok(self.call()? == 0 && self.response.len() >= RESPONSE_HEADER + value.len())
            }
        }
    }
}

fn endpoint(arguments: &Arguments, connection: u32) -> &str {
    &arguments.endpoints[connection as usize % arguments.endpoints.len()]
}

fn value(arguments: &Arguments) -> Vec<u8> {
    (0..arguments.value_size).map(|number| (number * 31 + number / 7) as u8).collect()
}

/// Creates all keys, divided among the connections.
fn create(arguments: &Arguments) -> io::Result<()> {
    Session::open(&arguments.endpoints[0])?.create(b"/k", b"")?;
    thread::scope(|scope| {
        let share = |connection: u32| -> io::Result<()> {
            let mut session = Session::open(endpoint(arguments, connection))?;
            let value = value(arguments);
            (u64::from(connection)..arguments.keys)
                .step_by(arguments.connections as usize)
                .try_for_each(|key| session.create(&path(key), &value))
        };
        let threads: Vec<_> = (0..arguments.connections).map(|connection| scope.spawn(move || share(connection))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| io::Error::other("a thread panicked"))?)
    })
}

/// Runs one client. Returns the latencies in nanoseconds of the operations that succeeded between `begin` and `end`, and the number of
/// failures.
fn load(arguments: &Arguments, mut session: Session, connection: u32, begin: Instant, end: Instant) -> io::Result<(Vec<u64>, u64)> {
    let (value, mut latencies, mut failures) = (value(arguments), Vec::new(), 0);
    let mut rng = 0x9e37_79b9_7f4a_7c15u64.wrapping_mul(u64::from(connection) + 1);
    loop {
        // Xorshift: fast, and good enough to pick keys.
        rng ^= rng << 13;
        rng ^= rng >> 7;
        rng ^= rng << 17;
        let sent = Instant::now();
        let succeeded = session.perform(arguments.operation, rng % arguments.keys, &value)?;
        let now = Instant::now();
        if now >= end {
            return Ok((latencies, failures));
        }
        if now >= begin {
            if succeeded { latencies.push((now - sent).as_nanos() as u64) } else { failures += 1 }
        }
    }
}

fn measure(arguments: &Arguments) -> io::Result<()> {
    let sessions: Vec<Session> =
        (0..arguments.connections).map(|connection| Session::open(endpoint(arguments, connection))).collect::<io::Result<_>>()?;
    let begin = Instant::now() + Duration::from_secs(arguments.warmup);
    let end = begin + Duration::from_secs(arguments.seconds);
    let (mut latencies, mut failures) = (Vec::new(), 0);
    thread::scope(|scope| -> io::Result<()> {
        let threads: Vec<_> = (0u32..)
            .zip(sessions)
            .map(|(connection, session)| scope.spawn(move || load(arguments, session, connection, begin, end)))
            .collect();
        for thread in threads {
            let (own, failed) = thread.join().map_err(|_| io::Error::other("a thread panicked"))??;
            latencies.extend(own);
            failures += failed;
        }
        Ok(())
    })?;
    latencies.sort_unstable();
    let quantile = |share: f64| latencies.get((latencies.len() as f64 * share) as usize).map_or(0.0, |time| *time as f64 / 1_000.0);
    let rate = (latencies.len() as f64 / arguments.seconds as f64).round();
    let object = json!({
        "connections": arguments.connections, "operations": latencies.len(), "operations_per_second": rate,
        "p50_us": quantile(0.5), "p99_us": quantile(0.99), "failures": failures,
    });
    writeln!(io::stdout(), "{object}")
}

#[cfg(test)]
#[path = "zookeeper/tests.rs"]
mod tests;
