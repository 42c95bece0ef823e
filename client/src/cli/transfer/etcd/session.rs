//! Calls to an etcd. They are repeated after a lost connection, an election or an expired token, so each must be safe
//! to repeat.

use super::grpc::{CallError, Channel};
use super::messages::{AuthenticateRequest, AuthenticateResponse};
use crate::cli::transfer::role::Role;
use crate::cli::transfer::socket::invalid;
use crate::cli::transfer::source::Source;
use crate::cli::transfer::stop::Stop;
use prost::Message;
use std::thread;
use std::time::{Duration, Instant};

/// No other reply than a page comes near this.
pub(in crate::cli::transfer) const SMALL_REPLY_BYTES: usize = 1 << 20;
/// How long a call is repeated, in multiples of `--timeout`.
const RETRY_TIMEOUTS: u32 = 6;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";
const NO_AUTHENTICATION: &str = "authentication is not enabled";

// The status codes of gRPC.
const DEADLINE_EXCEEDED: u32 = 4;
const PERMISSION_DENIED: u32 = 7;
const UNAVAILABLE: u32 = 14;

/// Finds the server for a new connection.
pub(in crate::cli::transfer) type Locate = Box<dyn Fn() -> Option<Source> + Send>;

pub(in crate::cli::transfer) enum Answer<R> {
    Reply(R),
    /// The reply is longer than the caller accepts.
    TooLarge,
    /// The server has refused with the error that the caller expects.
    Refused,
}

pub(in crate::cli::transfer) struct Session {
    /// Has only the forms of the password that the server has not refused.
    source: Source,
    locate: Option<Locate>,
    /// How long a call is repeated.
    patience: Duration,
    channel: Option<Channel>,
    token: Option<String>,
    must_log_in: bool,
    /// Until the server has answered once, a failure to connect is taken for a wrong address or certificate.
    has_answered: bool,
}

fn decode<R: Message + Default>(reply: &[u8]) -> Result<R, CallError> {
    R::decode(reply).map_err(|error| invalid(error.to_string()).into())
}

fn answer<R: Message + Default>(
    reply: Result<Vec<u8>, CallError>,
    expected: Option<&str>,
) -> Result<Answer<R>, CallError> {
    match reply {
        Err(CallError::Status(_, message)) if expected.is_some_and(|part| message.contains(part)) => {
            Ok(Answer::Refused)
        }
        reply => decode(&reply?).map(Answer::Reply),
    }
}

impl Session {
    pub(in crate::cli::transfer) fn new(source: Source) -> Session {
        Session {
            locate: None,
            patience: source.timeout.saturating_mul(RETRY_TIMEOUTS),
            channel: None,
            token: None,
            must_log_in: source.user.is_some(),
            has_answered: false,
            source,
        }
    }

    pub(super) fn role(&self) -> Role {
        self.source.role
    }

    /// Makes the session look for the server again after each failure, for up to `patience`.
    pub(in crate::cli::transfer) fn following(self, locate: Locate, patience: Duration) -> Session {
        Session { locate: Some(locate), patience, ..self }
    }

    /// Makes a call. `expected` is a part of the text of an error that the caller handles.
    pub(in crate::cli::transfer) fn call<R: Message + Default>(
        &mut self,
        path: &str,
        request: &impl Message,
        bytes_max: usize,
        expected: Option<&str>,
    ) -> Result<Answer<R>, Stop> {
        let answered = self.repeat(|session| answer(session.attempt(path, request, bytes_max), expected))?;
        Ok(answered.unwrap_or(Answer::TooLarge))
    }

    /// Makes many calls with small replies at once. They take effect in any order.
    pub(in crate::cli::transfer) fn call_all<R: Message + Default>(
        &mut self,
        path: &str,
        requests: &[impl Message],
        expected: Option<&str>,
    ) -> Result<Vec<Answer<R>>, Stop> {
        let mut answers = Vec::new();
        while answers.len() < requests.len() {
            let answered = self.repeat(|session| {
                let mut channel = session.take_channel()?;
                let mut streams = Vec::new();
                for request in requests[answers.len()..].iter().take(channel.calls_max()) {
                    let stream = channel.open(path, session.token.as_deref(), SMALL_REPLY_BYTES)?;
                    channel.send(stream, &request.encode_to_vec(), true)?;
                    streams.push(stream);
                }
                for stream in streams {
                    answers.push(answer(channel.finish(stream), expected)?);
                }
                session.channel = Some(channel);
                Ok(())
            })?;
            if answered.is_none() {
                answers.push(Answer::TooLarge);
            }
        }
        Ok(answers)
    }

    /// Opens a stream on a connection of its own, and sends its first request. Also returns the stream's id.
    pub(in crate::cli::transfer) fn open_stream(
        &mut self,
        path: &str,
        request: &impl Message,
        bytes_max: usize,
    ) -> Result<(Channel, u32), CallError> {
        let mut channel = self.take_channel()?;
        let stream = channel.open(path, self.token.as_deref(), bytes_max)?;
        channel.send(stream, &request.encode_to_vec(), false)?;
        Ok((channel, stream))
    }

    /// Whether the server has enabled authentication. A client certificate needs no token, so this tries to log in.
    pub(in crate::cli::transfer) fn has_authentication(&mut self) -> Result<bool, Stop> {
        let answered = self.repeat(|session| {
            if session.token.is_some() {
                return Ok(true);
            }
            match session.attempt(AUTHENTICATE, &AuthenticateRequest::default(), SMALL_REPLY_BYTES) {
                Err(CallError::Status(code, message)) if code != UNAVAILABLE => {
                    Ok(!message.contains(NO_AUTHENTICATION))
                }
                other => other.map(|_| true),
            }
        })?;
        Ok(answered.unwrap_or(true))
    }

    /// Returns `None` if a reply is too long.
    fn repeat<T>(&mut self, mut attempt: impl FnMut(&mut Session) -> Result<T, CallError>) -> Result<Option<T>, Stop> {
        let started = Instant::now();
        loop {
            let stop = match self.log_in().and_then(|()| attempt(self)) {
                Ok(reply) => return Ok(Some(reply)),
                Err(CallError::TooLarge) => return Ok(None),
                Err(CallError::Io(error)) if !self.has_answered => return Err(self.source.unreachable(&error)),
                Err(CallError::Io(error)) => self.source.lost(&error),
                Err(CallError::Status(code, message)) => {
                    let text = format!("{} refused: {message}", self.role());
                    // etcd gives the same code to different errors, so only their texts tell them apart.
                    let has = |part| message.contains(part);
                    if self.token.is_some() && (has("invalid auth token") || has("revision of auth store is old")) {
                        self.must_log_in = true;
                        Stop::denied(text)
                    } else if matches!(code, UNAVAILABLE | DEADLINE_EXCEEDED)
                        || has("future revision")
                        || has("too many requests")
                    {
                        Stop::unavailable(text)
                    } else if has("compacted") {
                        return Err(Stop::failed(format!(
                            "{text}; pause what compacts it, such as the Kubernetes API servers"
                        )));
                    } else if has("user name is empty") {
                        let flag = self.role().flag();
                        return Err(Stop::denied(format!("{text}; log in with {flag}-user, or with {flag}-cert")));
                    } else if has("authentication failed") {
                        if self.source.passwords.len() <= 1 {
                            return Err(Stop::denied(text));
                        }
                        self.source.passwords.remove(0);
                        continue;
                    } else if code == PERMISSION_DENIED {
                        return Err(Stop::denied(format!(
                            "{text}; --prefix limits the copy to keys that the user may read"
                        )));
                    } else {
                        return Err(Stop::failed(text));
                    }
                }
            };
            if started.elapsed() > self.patience {
                return Err(stop);
            }
            thread::sleep(RETRY_PAUSE);
            if let Some(located) = self.locate.as_ref().and_then(|locate| locate()) {
                self.source.address = located.address;
                self.channel = None;
            }
        }
    }

    fn log_in(&mut self) -> Result<(), CallError> {
        if self.must_log_in {
            self.token = None;
            let request = AuthenticateRequest {
                name: self.source.user.clone().unwrap_or_default(),
                password: self.source.passwords.first().cloned().unwrap_or_default(),
            };
            match self.attempt(AUTHENTICATE, &request, SMALL_REPLY_BYTES).and_then(|reply| decode(&reply)) {
                Ok(AuthenticateResponse { token }) => self.token = Some(token),
                Err(CallError::Status(_, message)) if message.contains(NO_AUTHENTICATION) => {}
                Err(error) => return Err(error),
            }
            self.must_log_in = false;
        }
        Ok(())
    }

    fn take_channel(&mut self) -> Result<Channel, CallError> {
        match self.channel.take() {
            Some(channel) => Ok(channel),
            None => Ok(Channel::new(self.source.connect()?, &self.source.address, self.source.tls.is_some())),
        }
    }

    fn attempt(&mut self, path: &str, request: &impl Message, bytes_max: usize) -> Result<Vec<u8>, CallError> {
        let mut channel = self.take_channel()?;
        let reply = channel.call(path, self.token.as_deref(), &request.encode_to_vec(), bytes_max);
        self.has_answered |= !matches!(reply, Err(CallError::Io(_)));
        if matches!(reply, Ok(_) | Err(CallError::Status(..))) {
            self.channel = Some(channel);
        }
        reply
    }
}
