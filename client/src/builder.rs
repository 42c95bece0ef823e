//! The settings of a client, and opening a connection with them.

use crate::attempt::{AttemptOutcome, EncodedRequest, Kind, attempt};
use crate::connection::Connection;
use crate::error::{Error, FailedAttempt, Failure};
use crate::protocol::{AUTH_LOGIN, Command, encode_request};
use crate::tls::Tls;
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Longer timeouts are clamped to this, because adding them to the current time could overflow.
pub(crate) const TIMEOUT_MAX: Duration = Duration::from_secs(365 * 24 * 3600);

type Observer = Arc<dyn Fn(&FailedAttempt) + Send + Sync>;

/// Configures a [`Client`](crate::Client). Building one opens no connection.
#[derive(Clone)]
pub struct Builder {
    pub(crate) endpoints: Vec<String>,
    pub(crate) timeout: Duration,
    connect_timeout: Duration,
    pub(crate) read_attempt: Duration,
    pub(crate) exactly_once: bool,
    pub(crate) session_ttl: Duration,
    observer: Option<Observer>,
    tls: Option<Tls>,
    /// The encoded login request, sent first on each connection.
    pub(crate) login: Option<Arc<[u8]>>,
    insecure: bool,
}

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Builder")
            .field("endpoints", &self.endpoints)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}

impl Builder {
    pub(crate) fn new() -> Builder {
        Builder {
            endpoints: Vec::new(),
            timeout: Duration::from_secs(5),
            connect_timeout: Duration::from_millis(250),
            read_attempt: Duration::from_millis(500),
            exactly_once: true,
            session_ttl: Duration::from_secs(600),
            observer: None,
            tls: None,
            login: None,
            insecure: false,
        }
    }

    /// Sets the nodes to try first, each as `host:port` of its client port. One is enough; with more, the client
    /// survives more failures.
    pub fn endpoints<E: Into<String>>(mut self, endpoints: impl IntoIterator<Item = E>) -> Builder {
        self.endpoints = endpoints.into_iter().map(Into::into).collect();
        self
    }

    /// Sets the timeout of one operation, including all retries; 5 s by default. No new attempt starts in its last
    /// tenth (at most 100 ms).
    pub fn timeout(mut self, timeout: Duration) -> Builder {
        self.timeout = timeout;
        self
    }

    /// Sets the timeout for connecting to one address of a node; 250 ms by default.
    pub fn connect_timeout(mut self, timeout: Duration) -> Builder {
        self.connect_timeout = timeout;
        self
    }

    /// Sets how long a read waits without receiving a byte before it tries another node; 500 ms by default. Each
    /// such timeout doubles the wait for nodes that answer a ping. After the same time, an exactly-once write checks
    /// whether the node still works. Other writes wait for the full [`Builder::timeout`], because they are never sent
    /// twice.
    pub fn read_attempt_timeout(mut self, timeout: Duration) -> Builder {
        self.read_attempt = timeout;
        self
    }

    /// Sets whether writes are exactly-once; on by default. The first write then opens a session, in which the client
    /// can repeat a write after a failover without applying it twice. If this is off, or while the cluster offers no
    /// sessions, a write whose response is lost ends with [`Error::Unknown`].
    pub fn exactly_once(mut self, on: bool) -> Builder {
        self.exactly_once = on;
        self
    }

    /// Sets how long the cluster keeps a session after its last write: 1 s to 65,535 s, and 600 s by default. It should
    /// be at least twice the [`Builder::timeout`]. A program that runs briefly and often should lower it, because each
    /// run leaves a session behind.
    pub fn session_ttl(mut self, ttl: Duration) -> Builder {
        self.session_ttl = ttl;
        self
    }

    /// Uses TLS for all connections. Each node's certificate must be valid for the host that the client dials,
    /// including a leader that the client is redirected to.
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

    /// Opens a connection to one node and logs in, for load generators and bulk loading. The node need not be the
    /// leader.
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

    /// Connects and waits for the response to the login, because until then the node treats requests as
    /// unauthenticated.
    ///
    /// Without a login, `pings` asks for a PING instead. The kernel accepts connections for a hung process, and a node
    /// rejects a client certificate only after the client has started sending. Either would otherwise leave a write
    /// with an unknown outcome.
    pub(crate) fn open(&self, endpoint: &str, pings: bool, deadline: Instant) -> AttemptOutcome<Connection> {
        // Limit the handshake, so that a hung node leaves time to try the others.
        let handshake_deadline = deadline.min(Instant::now() + self.timeout / (self.endpoints.len() as u32 + 1));
        let mut connection =
            match Connection::open_with(self.tls.as_ref(), endpoint, self.connect_timeout, handshake_deadline) {
                Ok(connection) => connection,
                Err(error) => return AttemptOutcome::Retry(Failure::NotConnected(error.to_string())),
            };
        if self.login.is_some() && self.tls.is_none() && !self.insecure && !connection.is_loopback() {
            let reason = "without TLS, the secret would be sent in plain text: use TLS, or `insecure` on a network \
                          that you trust";
            return AttemptOutcome::Fail(Error::Usage(format!("{endpoint} is not on this machine; {reason}")));
        }
        let mut ping = Vec::new();
        encode_request(&mut ping, Command::Ping, &[], &[]);
        let (command, frame) = match &self.login {
            Some(login) => (Command::Auth, &**login),
            None if pings || self.tls.as_ref().is_some_and(Tls::has_client_certificate) => (Command::Ping, &*ping),
            None => return AttemptOutcome::Done(connection),
        };
        let request = EncodedRequest { kind: Kind::read(command), frame, deadline, idle_timeout: self.read_attempt };
        let (outcome, _) = attempt(&mut connection, &request, |_, _| Ok(()));
        match outcome {
            AttemptOutcome::Done(()) => AttemptOutcome::Done(connection),
            AttemptOutcome::Fail(error) => AttemptOutcome::Fail(error),
            AttemptOutcome::Retry(failure) => AttemptOutcome::Retry(failure),
        }
    }

    /// Sets a callback that runs after each failed attempt, for progress messages. It must not block.
    ///
    /// ```
    /// # let node = apexkv_client::testing::MemoryNode::start()?;
    /// # let dead = "127.0.0.1:1";
    /// # let alive = node.endpoint();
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

    /// Calls the observer, and keeps the last failure of each node in `attempts`.
    pub(crate) fn record_failure(&self, attempts: &mut Vec<FailedAttempt>, attempt: FailedAttempt) {
        if let Some(observer) = &self.observer {
            observer(&attempt);
        }
        attempts.retain(|earlier| earlier.endpoint != attempt.endpoint);
        attempts.push(attempt);
    }

    /// Rejects settings that cannot work, and rounds the others.
    pub(crate) fn validated(mut self) -> Result<Builder, Error> {
        if self.endpoints.is_empty() {
            return Err(Error::Usage("no endpoint is given; name at least one node as host:port".to_owned()));
        }
        for endpoint in &self.endpoints {
            crate::check_endpoint(endpoint).map_err(Error::Usage)?;
        }
        if self.timeout.is_zero() || self.connect_timeout.is_zero() || self.read_attempt.is_zero() {
            return Err(Error::Usage("a timeout is zero; give at least 1ms".to_owned()));
        }
        if !(Duration::from_secs(1)..=Duration::from_secs(u16::MAX.into())).contains(&self.session_ttl) {
            return Err(Error::Usage(format!("the session TTL is {:?}; give 1s to {}s", self.session_ttl, u16::MAX)));
        }
        if self.session_ttl.subsec_nanos() > 0 {
            self.session_ttl = Duration::from_secs(self.session_ttl.as_secs() + 1);
        }
        self.timeout = self.timeout.min(TIMEOUT_MAX);
        self.read_attempt = self.read_attempt.min(TIMEOUT_MAX);
        Ok(self)
    }
}
