//! Measures bare TCP round trips. A server process with one thread per connection responds to each request immediately,
//! and to requests that arrived together with a single write.

use super::process::{ChildProcess, exit_with_parent};
use super::{LoadArguments, REQUEST_BYTES, RESPONSE_BYTES, load, print};
use serde_json::json;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;

pub(crate) fn run(arguments: &LoadArguments) -> io::Result<()> {
    let mut server = ChildProcess::start(&["echo-server"])?;
    let port = server.numbers::<u16>()?[0];
    let before = server.cpu_seconds()?;
    let measured = load::over_tcp(arguments, port)?;
    let mut object = measured.object(arguments.depth);
    let operations = measured.rounds() as f64 * f64::from(arguments.depth);
    object["limit"] = json!("echo");
    object["connections"] = json!(arguments.connections);
    object["depth"] = json!(arguments.depth);
    object["server_cpu_us"] = json!((server.cpu_seconds()? - before) * 1e6 / operations.max(1.0));
    print(&object)
}

/// Runs the echo server process.
pub(crate) fn serve() -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    print(&listener.local_addr()?.port())?;
    exit_with_parent();
    for socket in listener.incoming() {
        let socket = socket?;
        // Ignore the thread's result: the client sees a broken connection itself.
        thread::Builder::new().stack_size(128 << 10).spawn(move || respond(socket))?;
    }
    Ok(())
}

fn respond(mut socket: TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let mut input = vec![0; 64 << 10];
    let responses = vec![b'k'; RESPONSE_BYTES * (input.len() / REQUEST_BYTES)];
    let mut filled = 0;
    loop {
        match socket.read(&mut input[filled..])? {
            0 => return Ok(()),
            count => filled += count,
        }
        let whole = filled / REQUEST_BYTES;
        if whole > 0 {
            socket.write_all(&responses[..whole * RESPONSE_BYTES])?;
            input.copy_within(whole * REQUEST_BYTES..filled, 0);
            filled -= whole * REQUEST_BYTES;
        }
    }
}
