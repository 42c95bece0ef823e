//! Calls to an etcd that is copied. They only read, so they are repeated after a lost connection, an election or an
//! expired token.

use super::grpc::{CallError, Channel};
use super::messages::{AuthenticateRequest, AuthenticateResponse};
use crate::cli::transfer::socket::invalid;
use crate::cli::transfer::source::Source;
use crate::cli::transfer::stop::Stop;
use prost::Message;
use std::thread;
use std::time::{Duration, Instant};

/// No other reply than a page comes near this.
pub(super) const SMALL_REPLY_BYTES: usize = 1 << 20;
/// How long a call is repeated, in multiples of `--timeout`.
const RETRY_TIMEOUTS: u32 = 6;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

// The status codes of gRPC.
const DEADLINE_EXCEEDED: u32 = 4;
const PERMISSION_DENIED: u32 = 7;
const UNAVAILABLE: u32 = 14;

pub(super) struct Session<'a> {
    source: &'a Source,
    channel: Option<Channel>,
    token: Option<String>,
    must_log_in: bool,
    /// The forms of the password that the source has not refused.
    passwords: &'a [Vec<u8>],
    /// Until the server has answered once, a failure to connect is taken for a wrong address or certificate.
    has_answered: bool,
}

impl<'a> Session<'a> {
    pub(super) fn new(source: &'a Source) -> Session<'a> {
        Session {
            source,
            channel: None,
            token: None,
            must_log_in: source.user.is_some(),
            passwords: &source.passwords,
            has_answered: false,
        }
    }

    /// Makes a call. Returns `None` if its reply is longer than `bytes_max`.
    pub(super) fn call<R: Message + Default>(
        &mut self,
        path: &str,
        request: &impl Message,
        bytes_max: usize,
    ) -> Result<Option<R>, Stop> {
        let started = Instant::now();
        loop {
            let stop = match self.log_in().and_then(|()| self.attempt(path, request, bytes_max)) {
                Ok(reply) => return Ok(Some(reply)),
                Err(CallError::TooLarge) => return Ok(None),
                Err(CallError::Io(error)) if !self.has_answered => return Err(self.source.unreachable(&error)),
                Err(CallError::Io(error)) => self.source.lost(&error),
                Err(CallError::Status(code, message)) => {
                    let text = format!("the source refused: {message}");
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
                        return Err(Stop::denied(format!("{text}; log in with --from-user, or with --from-cert")));
                    } else if has("authentication failed") {
                        if self.passwords.len() <= 1 {
                            return Err(Stop::denied(text));
                        }
                        self.passwords = &self.passwords[1..];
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
            if started.elapsed() > self.source.timeout.saturating_mul(RETRY_TIMEOUTS) {
                return Err(stop);
            }
            thread::sleep(RETRY_PAUSE);
        }
    }

    fn log_in(&mut self) -> Result<(), CallError> {
        if self.must_log_in {
            self.token = None;
            let request = AuthenticateRequest {
                name: self.source.user.clone().unwrap_or_default(),
                password: self.passwords.first().cloned().unwrap_or_default(),
            };
            match self.attempt("/etcdserverpb.Auth/Authenticate", &request, SMALL_REPLY_BYTES) {
                Ok(AuthenticateResponse { token }) => self.token = Some(token),
                Err(CallError::Status(_, message)) if message.contains("authentication is not enabled") => {}
                Err(error) => return Err(error),
            }
            self.must_log_in = false;
        }
        Ok(())
    }

    fn attempt<R: Message + Default>(
        &mut self,
        path: &str,
        request: &impl Message,
        bytes_max: usize,
    ) -> Result<R, CallError> {
        let mut channel = match self.channel.take() {
            Some(channel) => channel,
            None => Channel::new(self.source.connect()?, &self.source.address, self.source.tls.is_some()),
        };
        let reply = channel.call(path, self.token.as_deref(), &request.encode_to_vec(), bytes_max);
        self.has_answered |= !matches!(reply, Err(CallError::Io(_)));
        if matches!(reply, Ok(_) | Err(CallError::Status(..))) {
            self.channel = Some(channel);
        }
        R::decode(&reply?[..]).map_err(|error| invalid(error.to_string()).into())
    }
}
