//! Validates endpoints (`host:port`) and connects to them. Names are resolved on every connect and never cached,
//! because a node may come back with a different address.

use std::io;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

/// The longest accepted endpoint: a DNS name has at most 253 bytes, a port 5.
const MAX_ENDPOINT: usize = 260;

/// Checks that `endpoint` is `host:port`, with an IPv6 address in brackets (`[::1]:9001`). Does not resolve the name.
/// The error says how to fix it.
pub fn check_endpoint(endpoint: &str) -> Result<(), String> {
    split(endpoint).map(|_| ())
}

/// Splits an endpoint into its host, without brackets, and its port.
fn split(endpoint: &str) -> Result<(&str, u16), String> {
    let refuse = |reason: &str| {
        Err(format!("endpoint {endpoint:?} {reason}; write it as host:port, for example localhost:9001"))
    };
    if endpoint.len() > MAX_ENDPOINT {
        return Err(format!(
            "an endpoint has {} bytes, the maximum is {MAX_ENDPOINT}; write it as host:port",
            endpoint.len()
        ));
    }
    if endpoint.contains("://") {
        return refuse("is a URL with a scheme");
    }
    if endpoint.contains(',') {
        return refuse("contains a comma, but must be a single address");
    }
    if endpoint.contains(|ch: char| ch.is_whitespace() || ch == '\u{feff}') {
        return refuse("contains whitespace or a byte order mark");
    }
    let Some((host, port)) = endpoint.rsplit_once(':') else {
        return refuse("has no port");
    };
    let bracketed = host.strip_prefix('[').and_then(|inner| inner.strip_suffix(']'));
    let host = bracketed.unwrap_or(host);
    if host.is_empty() {
        return refuse("has no host");
    }
    if host.contains(|ch: char| ch.is_control() || "/@[]".contains(ch)) {
        return refuse("has an invalid character in its host");
    }
    if bracketed.is_none() && host.contains(':') {
        return refuse("has an IPv6 address without brackets ([::1]:9001)");
    }
    let digits_only = port.bytes().all(|byte| byte.is_ascii_digit());
    match port.parse::<u16>() {
        Ok(port) if digits_only && port != 0 => Ok((host, port)),
        _ => refuse("has a port that is not a number from 1 to 65535"),
    }
}

/// Returns a hint that names the client port, assuming that `endpoint` is a node's port `offset` above its client port.
pub(crate) fn client_port_hint(endpoint: &str, offset: i32) -> String {
    match shifted(endpoint, offset) {
        Some((host, port)) => format!("clients connect to {host}:{port}"),
        None => "clients connect to its peer port + 1000".to_owned(),
    }
}

/// Returns the host of an endpoint as written, and its port minus `offset`.
fn shifted(endpoint: &str, offset: i32) -> Option<(&str, u16)> {
    let (host, port) = endpoint.rsplit_once(':')?;
    let port: i32 = port.parse().ok()?;
    Some((host, u16::try_from(port - offset).ok()?))
}

/// The host of an endpoint, without brackets.
#[cfg(feature = "tls")]
pub(crate) fn host(endpoint: &str) -> Result<&str, String> {
    split(endpoint).map(|(host, _)| host)
}

/// Connects to the first address of `endpoint` that accepts. Tries each address for up to `per_address`, and gives up
/// at `deadline`. Neither limit applies to name resolution.
pub(crate) fn connect(endpoint: &str, per_address: Duration, deadline: Instant) -> io::Result<TcpStream> {
    let (host, port) = split(endpoint).map_err(|reason| io::Error::new(io::ErrorKind::InvalidInput, reason))?;
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the name resolves to no address");
    for address in (host, port).to_socket_addrs()? {
        let timeout = deadline.saturating_duration_since(Instant::now()).min(per_address);
        if timeout.is_zero() {
            return Err(io::Error::new(io::ErrorKind::TimedOut, "timed out while connecting"));
        }
        match connect_address(address, timeout) {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn connect_address(address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address, timeout)?;
    // TCP self-connect: dialing an unused local port in the ephemeral range can connect the socket to itself.
    if stream.local_addr()? == address {
        return Err(io::Error::new(io::ErrorKind::ConnectionRefused, "nothing is listening on that port"));
    }
    stream.set_nodelay(true)?;
    Ok(stream)
}

#[cfg(test)]
mod tests;
