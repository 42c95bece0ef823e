//! The admin port's minimal HTTP server: one thread and one request per connection, each with a deadline. It parses
//! request heads, writes responses, and lets a few requests long-poll. It does no routing and never reads a request
//! body.

use crate::admin::query::Query;
use crate::error::Result;
use crate::net::accept::{Acceptor, Connections};
use crate::net::sockets::WithDeadline;
use crate::net::stream::Stream;
use crate::net::tls::{Callers, TLS_ONLY, Tls};
use crate::runtime::threads::{CONNECTION_STACK, spawn_with_stack};
use crate::service::users::Users;
use crate::service::users::caller::Caller;
use apexkv_client::text::from_base64;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime};

/// Maximum number of open connections. At the limit, a new connection evicts an existing one.
const CONNECTIONS_MAX: usize = 16;
/// How long a new connection waits for the evicted connection's thread to exit.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(100);
/// Timeout for receiving the request head.
const HEAD_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the whole exchange, excluding time spent in `wait_until`.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of requests that wait concurrently.
const WAITING_MAX: usize = 4;
/// How often a waiting request checks its condition.
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };
const HEAD_BYTES_MAX: usize = 16 << 10;
const HEADERS_MAX: usize = 64;
/// Up to this many bytes after the head are read and discarded, so that a client that is still sending receives the
/// response.
const DISCARDED_BYTES_MAX: u64 = 1 << 20;
/// The status page sends this header. A page of another origin cannot, because this port refuses the preflight request.
const PAGE_HEADER: &str = "x-apexkv-page";

/// A parsed `GET` or `HEAD` request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HttpRequest {
    /// The path, without the query string.
    pub(crate) path: String,
    pub(super) query: Query,
    /// `None` unless there is exactly one `Host` header.
    pub(super) host: Option<String>,
    /// User name and secret from Basic authentication, if present.
    pub(super) login: Option<(String, Vec<u8>)>,
    /// Whether it has the header [`PAGE_HEADER`].
    pub(super) is_from_page: bool,
    wants_body: bool,
}

/// A response, without the headers common to all responses.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct HttpResponse {
    status: &'static str,
    content_type: &'static str,
    /// Additional header lines, each ending in CRLF.
    headers: &'static str,
    body: String,
}

impl HttpResponse {
    /// A plain-text response. `status` is the code with its reason phrase, such as `200 OK`.
    pub(crate) fn text(status: &'static str, text: impl Into<String>) -> HttpResponse {
        HttpResponse { status, content_type: "text/plain; charset=utf-8", headers: "", body: text.into() + "\n" }
    }

    /// A `200 OK` response with the given content type.
    pub(crate) fn page(content_type: &'static str, body: String) -> HttpResponse {
        HttpResponse { status: "200 OK", content_type, headers: "", body }
    }

    /// Asks for a login.
    pub(super) fn challenge() -> HttpResponse {
        let refusal = HttpResponse::text(
            "401 Unauthorized",
            "authentication required: send a user name and secret, or a client certificate",
        );
        refusal.with_headers("WWW-Authenticate: Basic realm=\"apexkv\"\r\n")
    }

    /// Replaces the additional header lines. Each must end in CRLF.
    pub(super) fn with_headers(self, headers: &'static str) -> HttpResponse {
        HttpResponse { headers, ..self }
    }

    fn encode(&self, with_body: bool) -> String {
        let HttpResponse { status, content_type: kind, headers, body } = self;
        let length = body.len();
        let date = httpdate::fmt_http_date(SystemTime::now());
        format!(
            "HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nDate: {date}\r\nCache-Control: \
             no-store\r\nX-Content-Type-Options: nosniff\r\nConnection: close\r\n{headers}\r\n{}",
            if with_body { body } else { "" }
        )
    }
}

/// Starts the server. Its threads run until the process exits.
pub(crate) fn start(
    listeners: &[TcpListener],
    tls: Option<&Arc<Tls>>,
    handler: impl Fn(&HttpRequest, &HttpConnection) -> HttpResponse + Send + Sync + 'static,
) -> Result<()> {
    let tls = tls.cloned();
    let connections = Connections::<HttpConnection>::new();
    let handler = Arc::new(handler);
    let waiting = Arc::new(AtomicUsize::new(0));
    let accept = move |socket| {
        let stream = Stream::new(socket, tls.clone());
        connections.evict_if_full(CONNECTIONS_MAX, EVICTION_TIMEOUT, |connection| connection.is_serving.load(Relaxed));
        let opened = |_| HttpConnection { stream, is_serving: AtomicBool::new(false), waiting: Arc::clone(&waiting) };
        let connection = connections.open(opened);
        let handler = Arc::clone(&handler);
        spawn_with_stack(CONNECTION_STACK, "admin", move || connection.serve(&*handler))?;
        Ok(())
    };
    Acceptor::start("admin", listeners, accept)?;
    Ok(())
}

/// A connection, which carries one request.
pub(crate) struct HttpConnection {
    stream: Stream,
    /// Set from the end of the request head until the response is sent.
    is_serving: AtomicBool,
    /// Number of waiting requests, shared by all connections.
    waiting: Arc<AtomicUsize>,
}

impl AsRef<Stream> for HttpConnection {
    fn as_ref(&self) -> &Stream {
        &self.stream
    }
}

impl HttpConnection {
    /// Identifies the client by its address and its TLS certificate, if any.
    pub(super) fn caller(&self, users: &Arc<Users>) -> Caller {
        let address = self.stream.peer_addr().unwrap_or((Ipv4Addr::UNSPECIFIED, 0).into());
        let caller = Caller::new(Arc::clone(users), address);
        let (user, is_encrypted) = self.stream.user();
        if is_encrypted {
            caller.encrypt(user, false);
        }
        caller
    }

    /// Blocks until `done` returns true, `timeout` elapses, or the client closes its side of the connection. Returns
    /// false immediately if too many requests are already waiting.
    pub(super) fn wait_until(&self, timeout: Duration, mut done: impl FnMut() -> bool) -> bool {
        let began = Instant::now();
        let others = self.waiting.fetch_add(1, Relaxed);
        let may_wait = others < WAITING_MAX;
        while may_wait && began.elapsed() < timeout && !done() {
            match poll(&mut [PollFd::new(&self.stream, PollFlags::RDHUP)], Some(&POLL_INTERVAL)) {
                Ok(0) | Err(Errno::INTR) => {}
                Ok(_) | Err(_) => break,
            }
        }
        self.waiting.fetch_sub(1, Relaxed);
        may_wait
    }

    fn serve(&self, handler: &dyn Fn(&HttpRequest, &HttpConnection) -> HttpResponse) {
        let began = Instant::now();
        let Ok(accepted) = self.stream.accept(Callers::Admins, HEAD_TIMEOUT) else { return };
        let Some(mut request) = read_head(&mut WithDeadline::new(&self.stream, HEAD_TIMEOUT)) else { return };
        if !accepted {
            let text = match request {
                Ok(HttpRequest { host: Some(host), path, .. }) => {
                    format!("this port speaks TLS only: open https://{host}{path}")
                }
                _ => TLS_ONLY.to_owned(),
            };
            request = Err(HttpResponse::text("400 Bad Request", text));
        }
        self.is_serving.store(true, Relaxed);
        let left = CONNECTION_TIMEOUT.saturating_sub(began.elapsed());
        let response = match &request {
            Ok(request) => handler(request, self).encode(request.wants_body),
            Err(refusal) => refusal.encode(true),
        };
        let mut stream = WithDeadline::new(&self.stream, left);
        let sent = stream.write_all(response.as_bytes()).and_then(|()| self.stream.shutdown(Shutdown::Write));
        self.is_serving.store(false, Relaxed);
        if sent.is_ok() {
            // Closing with unread bytes would send a reset, and the client might lose the response.
            let _ = io::copy(&mut stream.take(DISCARDED_BYTES_MAX), &mut io::sink());
        }
    }
}

/// Reads a request head. Returns the error response if the request is invalid, and `None` if the client sends nothing
/// or is too slow.
pub(super) fn read_head(stream: &mut impl Read) -> Option<std::result::Result<HttpRequest, HttpResponse>> {
    let mut head = vec![0; HEAD_BYTES_MAX];
    let mut filled = 0;
    loop {
        match stream.read(&mut head[filled..]) {
            Ok(0) if filled == 0 => return None,
            Ok(0) => return Some(Err(HttpResponse::text("400 Bad Request", "the request head is incomplete"))),
            Ok(more) => filled += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(_) => return None,
        }
        if let Some(parsed) = parse(&head[..filled]).transpose() {
            return Some(parsed);
        }
    }
}

/// Returns `Ok(None)` if more bytes are needed.
fn parse(bytes: &[u8]) -> std::result::Result<Option<HttpRequest>, HttpResponse> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Request::new(&mut headers);
    match head.parse(bytes) {
        Ok(httparse::Status::Complete(_)) => {}
        Ok(httparse::Status::Partial) if bytes.len() < HEAD_BYTES_MAX => return Ok(None),
        Ok(httparse::Status::Partial) | Err(httparse::Error::TooManyHeaders) => {
            let limits = format!("a request head may have at most {HEAD_BYTES_MAX} bytes and {HEADERS_MAX} headers");
            return Err(HttpResponse::text("431 Request Header Fields Too Large", limits));
        }
        Err(error) => return Err(HttpResponse::text("400 Bad Request", format!("invalid HTTP request: {error}"))),
    }
    let wants_body = match head.method {
        Some("GET") => true,
        Some("HEAD") => false,
        _ => {
            let refusal =
                HttpResponse::text("405 Method Not Allowed", "only GET and HEAD are allowed: this port is read-only");
            return Err(refusal.with_headers("Allow: GET, HEAD\r\n"));
        }
    };
    let target = head.path.unwrap_or_default();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let values = |name| {
        head.headers.iter().filter(move |header| header.name.eq_ignore_ascii_case(name)).map(|header| header.value)
    };
    let host = if values("host").count() == 1 { values("host").next() } else { None };
    Ok(Some(HttpRequest {
        path: path.to_owned(),
        query: Query::parse(query),
        host: host.map(|host| String::from_utf8_lossy(host).into_owned()),
        login: values("authorization").next().and_then(parse_basic_login),
        is_from_page: values(PAGE_HEADER).next().is_some(),
        wants_body,
    }))
}

/// Returns the user name and the secret in the value of an `Authorization` header.
fn parse_basic_login(value: &[u8]) -> Option<(String, Vec<u8>)> {
    let (scheme, text) = std::str::from_utf8(value).ok()?.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let login = from_base64(text.trim())?;
    let colon = login.iter().position(|byte| *byte == b':')?;
    let name = String::from_utf8_lossy(&login[..colon]).into_owned();
    Some((name, login[colon + 1..].to_vec()))
}

#[cfg(test)]
mod tests;
