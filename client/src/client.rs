//! The client: sends each operation to the leader and retries until its timeout. `route.rs` picks the node for each attempt, and
//! `attempt.rs` classifies the result. Starts no threads.

use crate::attempt::{AttemptOutcome, DecodeResponse, EncodedRequest, attempt, decode_version, optional};
use crate::backup::{self, Backup};
use crate::connection::Connection;
use crate::error::{Error, FailedAttempt, Failure};
use crate::protocol::{AUTH_LOGIN, AUTH_PUT, BACKUP_OPEN, Command, LARGEST_KEY, LARGEST_VALUE, MAX_PING, encode_request};
use crate::route::Router;
use crate::tls::Tls;
use crate::transaction::{Transacted, Transaction, decode_transacted};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, thread};

/// Longer timeouts are clamped to this, because adding them to the current time could overflow.
const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);
/// A larger frame buffer is freed after the operation.
const FRAME_BYTES_KEPT: usize = 1 << 20;

/// No attempt starts in the last tenth of the timeout, capped at this duration. Such an attempt could time out, turning a write that
/// definitely had no effect into an unknown outcome and hiding the reasons for the earlier failures.
const RESERVE_MAX: Duration = Duration::from_millis(100);

type Observer = Arc<dyn Fn(&FailedAttempt) + Send + Sync>;

/// Configures a [`Client`]. Building one opens no connection.
#[derive(Clone)]
pub struct Builder {
    endpoints: Vec<String>,
    timeout: Duration,
    connect_timeout: Duration,
    read_attempt: Duration,
    observer: Option<Observer>,
    tls: Option<Tls>,
    /// The encoded login request, sent first on each connection.
    login: Option<Arc<[u8]>>,
    insecure: bool,
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder").field("endpoints", &self.endpoints).field("timeout", &self.timeout).finish_non_exhaustive()
    }
}

impl Builder {
    /// Sets the nodes to try first, each as `host:port` of its client port. One is enough; with more, the client survives more failures.
    pub fn endpoints<E: Into<String>>(mut self, endpoints: impl IntoIterator<Item = E>) -> Builder {
        self.endpoints = endpoints.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the timeout of one operation, including all retries; 5 s by default. No new attempt starts in its last tenth (at most 100 ms).
    pub fn timeout(mut self, timeout: Duration) -> Builder {
        self.timeout = timeout;
        self
    }

    /// Sets the timeout for connecting to one address of a node; 250 ms by default.
    pub fn connect_timeout(mut self, timeout: Duration) -> Builder {
        self.connect_timeout = timeout;
        self
    }

    /// Sets how long a read waits without receiving a byte before it tries another node; 500 ms by default. Writes wait for the full
    /// [`Builder::timeout`], because they are never sent twice.
    pub fn read_attempt_timeout(mut self, timeout: Duration) -> Builder {
        self.read_attempt = timeout;
        self
    }

    /// Uses TLS for all connections. Each node's certificate must be valid for the host that the client dials, including a leader that the
    /// client is redirected to.
    pub fn tls(mut self, tls: impl Into<Option<Tls>>) -> Builder {
        self.tls = tls.into();
        self
    }

    /// Logs in on each connection. The secret itself is sent, so without TLS the client logs in only over loopback; see
    /// [`Builder::insecure`].
    pub fn login(mut self, name: &str, secret: &[u8]) -> Builder {
        let mut request = Vec::new();
        encode_request(&mut request, Command::Auth, name.as_bytes(), &[&[AUTH_LOGIN], secret]);
        self.login = Some(request.into());
        self
    }

    /// Allows logging in to remote nodes without TLS. Use it only on a trusted network.
    pub fn insecure(mut self, insecure: bool) -> Builder {
        self.insecure = insecure;
        self
    }

    /// Opens a connection to one node and logs in, for load generators and bulk loading. The node need not be the leader.
    pub fn connect(&self, endpoint: &str, deadline: Instant) -> Result<Connection, Error> {
        match self.open(endpoint, false, deadline) {
            AttemptOutcome::Done(connection) => Ok(connection),
            AttemptOutcome::Fail(error) => Err(error),
            AttemptOutcome::Retry(failure) => {
                let attempts = vec![FailedAttempt { endpoint: endpoint.to_owned(), failure }];
                Err(Error::Unavailable { waited: self.connect_timeout, attempts })
            }
        }
    }

    /// Connects and waits for the response to the login, because until then the node treats requests as unauthenticated.
    ///
    /// Without a login, a write is preceded by a PING. The kernel accepts connections for a hung process, and a node rejects a client
    /// certificate only after the client has started sending. Either would otherwise leave the write with an unknown outcome.
    fn open(&self, endpoint: &str, is_write: bool, deadline: Instant) -> AttemptOutcome<Connection> {
        // Limit the handshake, so that a hung node leaves time to try the others.
        let handshake_deadline = deadline.min(Instant::now() + self.timeout / (self.endpoints.len() as u32 + 1));
        let mut connection = match Connection::open_with(self.tls.as_ref(), endpoint, self.connect_timeout, handshake_deadline) {
            Ok(connection) => connection,
            Err(error) => return AttemptOutcome::Retry(Failure::NotConnected(error.to_string())),
        };
        if self.login.is_some() && self.tls.is_none() && !self.insecure && !connection.is_loopback() {
            let reason = "without TLS, the secret would be sent in plain text: use TLS, or `insecure` on a network that you trust";
            return AttemptOutcome::Fail(Error::Usage(format!("{endpoint} is not on this machine; {reason}")));
        }
        let mut ping = Vec::new();
        encode_request(&mut ping, Command::Ping, &[], &[]);
        let (command, frame) = match &self.login {
            Some(login) => (Command::Auth, &**login),
            None if is_write || self.tls.as_ref().is_some_and(Tls::has_client_certificate) => (Command::Ping, &*ping),
            None => return AttemptOutcome::Done(connection),
        };
        let request = EncodedRequest { command, is_write: false, frame, deadline, idle_timeout: self.read_attempt };
        match attempt(&mut connection, &request, |_, _| Ok(())).0 {
            AttemptOutcome::Done(()) => AttemptOutcome::Done(connection),
            AttemptOutcome::Fail(error) => AttemptOutcome::Fail(error),
            AttemptOutcome::Retry(failure) => AttemptOutcome::Retry(failure),
        }
    }

    /// Sets a callback that runs after each failed attempt, for progress messages. It must not block.
    ///
    /// ```
    /// # let node = apexkv_client::testing::MemoryNode::start()?;
    /// # let (dead, alive) = ("127.0.0.1:1", node.endpoint());
    /// use apexkv_client::Client;
    ///
    /// let builder = Client::builder().endpoints([dead, alive.as_str()]);
    /// let mut client = builder.observer(|attempt| eprintln!("{}: {}", attempt.endpoint, attempt.failure)).build()?;
    /// assert_eq!(client.get(b"nothing")?, None);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn observer(mut self, observer: impl Fn(&FailedAttempt) + Send + Sync + 'static) -> Builder {
        self.observer = Some(Arc::new(observer));
        self
    }

    /// Builds the client. Fails with [`Error::Usage`] if there is no endpoint, an endpoint is not `host:port`, or a timeout is zero.
    pub fn build(mut self) -> Result<Client, Error> {
        if self.endpoints.is_empty() {
            return Err(Error::Usage("no endpoint is given; name at least one node as host:port".to_owned()));
        }
        self.endpoints.iter().try_for_each(|endpoint| crate::check_endpoint(endpoint)).map_err(Error::Usage)?;
        if self.timeout.is_zero() || self.connect_timeout.is_zero() || self.read_attempt.is_zero() {
            return Err(Error::Usage("a timeout is zero; give at least 1ms".to_owned()));
        }
        self.timeout = self.timeout.min(TIMEOUT_MAX);
        let route = Router::new(self.endpoints.clone());
        Ok(Client { settings: self, route, connection: None, frame: Vec::new(), last_endpoint: None, highest_version: 0 })
    }
}

/// A blocking client for one cluster. The [crate documentation](crate) explains the possible outcomes of a write.
#[derive(Debug)]
pub struct Client {
    settings: Builder,
    route: Router,
    /// The idle connection to the node that responded last.
    connection: Option<Connection>,
    frame: Vec<u8>,
    last_endpoint: Option<String>,
    /// The highest version seen in a response. Stale reads require at least this version, so they never go back in time.
    pub(crate) highest_version: u64,
}

impl Client {
    /// Returns a builder with the default settings and no endpoints.
    pub fn builder() -> Builder {
        Builder {
            endpoints: Vec::new(),
            timeout: Duration::from_secs(5),
            connect_timeout: Duration::from_millis(250),
            read_attempt: Duration::from_millis(500),
            observer: None,
            tls: None,
            login: None,
            insecure: false,
        }
    }

    /// Returns this client's settings, to build a similar client.
    pub fn settings(&self) -> Builder {
        self.settings.clone()
    }

    /// Stores a value and returns its version. The write is then committed and durable on a majority.
    pub fn set(&mut self, key: &[u8], value: &[u8]) -> Result<u64, Error> {
        self.perform(Command::Set, key, &[value], decode_version).inspect(|version| self.observe_version(*version))
    }

    /// Reads a value; `None` if the key is absent. Linearizable: the result reflects every write that completed before the call.
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.perform(Command::Get, key, &[], optional(|_, payload: &[u8]| Ok(payload.to_vec())))
    }

    /// Reads a value with its version; `None` if the key is absent.
    pub fn get_versioned(&mut self, key: &[u8]) -> Result<Option<(u64, Vec<u8>)>, Error> {
        let decode = |_, payload: &[u8]| match payload.split_first_chunk() {
            Some((version, value)) => Ok((u64::from_le_bytes(*version), value.to_vec())),
            None => Err(format!("a GETV response of {} bytes, too short for a version", payload.len())),
        };
        self.perform(Command::Getv, key, &[], optional(decode))
            .inspect(|found| self.observe_version(found.as_ref().map_or(0, |(version, _)| *version)))
    }

    /// Deletes a key and returns the version of the deletion; `None` if the key was absent.
    pub fn delete(&mut self, key: &[u8]) -> Result<Option<u64>, Error> {
        self.perform(Command::Del, key, &[], optional(decode_version)).inspect(|version| self.observe_version(version.unwrap_or(0)))
    }

    /// Stores a value if the key's version is `expected` (0: if the key is absent). Returns the new version, or [`Error::Conflict`] with
    /// the current one.
    pub fn compare_and_set(&mut self, key: &[u8], expected: u64, value: &[u8]) -> Result<u64, Error> {
        self.perform(Command::Cas, key, &[&expected.to_le_bytes(), value], decode_version).inspect(|version| self.observe_version(*version))
    }

    /// Checks, writes and reads several keys atomically. A failed condition is not an error: it returns [`Transacted::Refused`].
    pub fn transact(&mut self, transaction: &Transaction) -> Result<Transacted, Error> {
        self.perform(Command::Txn, &[], &[&transaction.encode()], decode_transacted).inspect(|done| {
            let (Transacted::Done { version, keys } | Transacted::Refused { current: version, keys, .. }) = done;
            self.observe_version(keys.iter().map(|key| key.version).fold(*version, u64::max));
        })
    }

    /// Starts a backup: a snapshot at one log index that includes every write completed before the call. The backup has its own connection
    /// to the leader, and continues if that node loses leadership.
    pub fn backup(&mut self) -> Result<Backup, Error> {
        let opened = self.perform(Command::Backup, &[], &[&[BACKUP_OPEN]], backup::decode_opened)?;
        let connection = self.connection.take().expect("a successful operation keeps its connection");
        Ok(Backup::new(connection, opened, self.settings.timeout))
    }

    /// Returns the STATUS of one node as JSON. The node need not be the leader. Does not retry.
    pub fn status(&self, endpoint: &str) -> Result<String, Error> {
        let decode = |_, payload: &[u8]| String::from_utf8(payload.to_vec()).map_err(|_| "a STATUS that is not UTF-8".to_owned());
        self.query_node(endpoint, Command::Status, &[], decode).map(|(_, status)| status)
    }

    /// Returns the STATUS of each configured endpoint, in order; see [`Client::status`].
    pub fn status_all(&self) -> Vec<(String, Result<String, Error>)> {
        self.endpoints().iter().map(|endpoint| (endpoint.clone(), self.status(endpoint))).collect()
    }

    /// Measures the round-trip time of `payload` (up to 1,024 bytes) to one node, which need not be the leader. Uses a new connection; the
    /// time to open it is not included.
    pub fn ping(&self, endpoint: &str, payload: &[u8]) -> Result<Duration, Error> {
        if payload.len() > MAX_PING as usize {
            return Err(Error::Usage(format!("a ping has {} bytes; send at most {MAX_PING}", payload.len())));
        }
        let decode = |_, echo: &[u8]| if echo == payload { Ok(()) } else { Err("a PING that returns other bytes".to_owned()) };
        self.query_node(endpoint, Command::Ping, &[payload], decode).map(|(round_trip, ())| round_trip)
    }

    /// Returns the configured endpoints.
    pub fn endpoints(&self) -> &[String] {
        self.route.endpoints()
    }

    /// Returns the endpoint that handled the last operation; `None` before the first response.
    pub fn endpoint(&self) -> Option<&str> {
        self.last_endpoint.as_deref()
    }

    /// Runs one operation: tries one node after another until an attempt succeeds, fails permanently, or the timeout expires.
    pub(crate) fn perform<T>(&mut self, command: Command, key: &[u8], value: &[&[u8]], decode: impl DecodeResponse<T>) -> Result<T, Error> {
        check_sizes(command, key, value)?;
        let mut frame = std::mem::take(&mut self.frame);
        frame.clear();
        encode_request(&mut frame, command, key, value);
        let started = Instant::now();
        let deadline = started + self.settings.timeout;
        // A TXN is a write if its second count (the writes) is not 0. Among AUTH requests, only `AUTH_PUT` is.
        let is_write = match command {
            Command::Txn => value[0][2..4] != [0, 0],
            Command::Auth => value[0] == [AUTH_PUT],
            other => other.is_write(),
        };
        let request = EncodedRequest { command, is_write, frame: &frame, deadline, idle_timeout: self.settings.read_attempt };
        let reserve = (self.settings.timeout / 10).min(RESERVE_MAX);
        let mut attempts = Vec::new();
        self.route.begin();
        let result = loop {
            let endpoint = self.route.target().to_owned();
            let failure = match self.attempt_at(&endpoint, &request, &decode) {
                AttemptOutcome::Done(result) => break Ok(result),
                AttemptOutcome::Fail(error) => break Err(error),
                AttemptOutcome::Retry(failure) => failure,
            };
            let pause = match &failure {
                Failure::NotLeader { leader } => self.route.redirected(leader.as_deref()),
                Failure::Busy(_) => self.route.busy(),
                Failure::NotConnected(_) | Failure::NoAnswer(_) | Failure::Malformed(_) => self.route.failed(),
            };
            self.record_failure(&mut attempts, FailedAttempt { endpoint, failure });
            if Instant::now() + pause + reserve >= deadline {
                break Err(Error::Unavailable { waited: started.elapsed(), attempts });
            }
            thread::sleep(pause);
        };
        if frame.capacity() <= FRAME_BYTES_KEPT {
            self.frame = frame;
        }
        result
    }

    /// Calls the observer, and keeps the last failure of each node.
    fn record_failure(&self, attempts: &mut Vec<FailedAttempt>, attempt: FailedAttempt) {
        if let Some(observer) = &self.settings.observer {
            observer(&attempt);
        }
        attempts.retain(|earlier| earlier.endpoint != attempt.endpoint);
        attempts.push(attempt);
    }

    /// Makes one attempt, reusing the open connection if it goes to `endpoint`.
    fn attempt_at<T>(&mut self, endpoint: &str, request: &EncodedRequest<'_>, decode: &impl DecodeResponse<T>) -> AttemptOutcome<T> {
        let reused = self.connection.take().filter(|connection| connection.endpoint() == endpoint && connection.is_reusable());
        let mut connection =
            match reused.map_or_else(|| self.settings.open(endpoint, request.is_write, request.deadline), AttemptOutcome::Done) {
                AttemptOutcome::Done(connection) => connection,
                AttemptOutcome::Fail(error) => return AttemptOutcome::Fail(error),
                AttemptOutcome::Retry(failure) => return AttemptOutcome::Retry(failure),
            };
        let (outcome, reusable) = attempt(&mut connection, request, decode);
        if reusable {
            self.connection = Some(connection);
        }
        if let AttemptOutcome::Done(_) | AttemptOutcome::Fail(_) = &outcome {
            self.last_endpoint = Some(endpoint.to_owned());
        }
        match &outcome {
            // The next operation starts at this node. After a PEEK that may be a follower, which will redirect to the leader.
            AttemptOutcome::Done(_) => self.route.succeeded(),
            AttemptOutcome::Fail(Error::Conflict { current }) => {
                self.route.succeeded();
                self.observe_version(*current);
            }
            // The node may have lost leadership, so the next operation starts at another one.
            AttemptOutcome::Fail(Error::Unknown { .. }) => {
                self.route.failed();
            }
            AttemptOutcome::Fail(_) | AttemptOutcome::Retry(_) => {}
        }
        outcome
    }

    /// Records a version seen in a response.
    pub(crate) fn observe_version(&mut self, version: u64) {
        self.highest_version = self.highest_version.max(version);
    }

    /// Makes one attempt on a new connection to one node, which need not be the leader. Also returns the round-trip time.
    fn query_node<T>(
        &self,
        endpoint: &str,
        command: Command,
        value: &[&[u8]],
        decode: impl DecodeResponse<T>,
    ) -> Result<(Duration, T), Error> {
        crate::check_endpoint(endpoint).map_err(Error::Usage)?;
        let mut frame = Vec::new();
        encode_request(&mut frame, command, &[], value);
        let started = Instant::now();
        let (deadline, idle_timeout) = (started + self.settings.timeout, self.settings.read_attempt);
        let request = EncodedRequest { command, is_write: false, frame: &frame, deadline, idle_timeout };
        let mut sent = started;
        // A node without a leader may reject the login, but it serves PING and STATUS without one.
        let opened = match self.settings.open(endpoint, false, request.deadline) {
            AttemptOutcome::Retry(Failure::NotLeader { .. } | Failure::Busy(_)) => {
                Builder { login: None, ..self.settings() }.open(endpoint, false, deadline)
            }
            opened => opened,
        };
        let outcome = match opened {
            AttemptOutcome::Retry(failure) => AttemptOutcome::Retry(failure),
            AttemptOutcome::Fail(error) => AttemptOutcome::Fail(error),
            AttemptOutcome::Done(mut connection) => {
                sent = Instant::now();
                attempt(&mut connection, &request, decode).0
            }
        };
        match outcome {
            AttemptOutcome::Done(result) => Ok((sent.elapsed(), result)),
            AttemptOutcome::Fail(error) => Err(error),
            AttemptOutcome::Retry(failure) => {
                let attempts = vec![FailedAttempt { endpoint: endpoint.to_owned(), failure }];
                Err(Error::Unavailable { waited: started.elapsed(), attempts })
            }
        }
    }
}

/// Rejects sizes that no node accepts. A node's flags may set lower limits.
fn check_sizes(command: Command, key: &[u8], value: &[&[u8]]) -> Result<(), Error> {
    if key.is_empty()
        && !matches!(command, Command::Scan | Command::Backup | Command::Txn | Command::Peek | Command::Auth | Command::Member)
    {
        return Err(Error::Usage("the key is empty; a key has at least 1 byte".to_owned()));
    }
    if key.len() > LARGEST_KEY {
        return Err(Error::Usage(format!("the key has {} bytes, the maximum is {LARGEST_KEY}; use a shorter key", key.len())));
    }
    let value_length: usize = value.iter().map(|part| part.len()).sum();
    if value_length > LARGEST_VALUE + 8 {
        let remedy = "split the value over several keys";
        return Err(Error::Usage(format!("the value has {value_length} bytes, the maximum is {LARGEST_VALUE}; {remedy}")));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
