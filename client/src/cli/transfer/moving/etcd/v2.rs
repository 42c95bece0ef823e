//! Looks for keys of etcd's v2 API. They are in a store of their own, which the v3 API does not show.

use super::link::Link;
use crate::cli::transfer::socket;
use crate::cli::transfer::source::Source;
use std::io::Read;
use std::sync::Arc;

/// The start of the reply shows whether the root has any node.
const REPLY_BYTES_MAX: u64 = 4 << 10;

/// Returns a warning if the source has such keys, or hides them. An etcd without the v2 API has no client that uses them.
pub(super) fn warning(source: &Link) -> Option<String> {
    if source.is_apexkv {
        return None;
    }
    let reply = list_root(source.side.locate().ok()?)?;
    let verb = match reply.split(' ').nth(1)? {
        "200" if reply.contains(r#""nodes":[{"#) => "has",
        "401" => "may have",
        _ => return None,
    };
    Some(format!(
        "the source {verb} keys of etcd's v2 API, which do not move: list them with `ETCDCTL_API=2 etcdctl ls -r`, and \
         switch their clients to v3"
    ))
}

fn list_root(mut server: Source) -> Option<String> {
    server.is_optional = true;
    if let Some(tls) = &mut server.tls {
        Arc::make_mut(tls).alpn_protocols.clear();
    }
    let mut socket = server.connect().ok()?;
    let request = format!("GET /v2/keys/ HTTP/1.0\r\nHost: {}\r\n\r\n", server.address);
    socket::send(&mut socket, request.as_bytes()).ok()?;
    let mut reply = Vec::new();
    // Ignore errors: the bytes before an abrupt end are enough.
    let _ = socket.take(REPLY_BYTES_MAX).read_to_end(&mut reply);
    Some(String::from_utf8_lossy(&reply).into_owned())
}
