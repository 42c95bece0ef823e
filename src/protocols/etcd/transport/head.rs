//! The headers of a request. Only what matters is kept of each as it arrives, so that headers which take a byte on the
//! wire and kilobytes when decoded cost no memory. `:authority` and `Host` are ignored.

use super::routes::{Route, route};
use crate::protocols::etcd::call::Library;
use crate::protocols::etcd::status::{Code, Status};
use crate::service::limits::{ETCD_TOKEN_BYTES_MAX, HTTP_HEAD_BYTES_MAX};
use std::time::Duration;

/// What HTTP/2 adds to the length of each header.
const HEADER_OVERHEAD: usize = 32;
/// A longer `grpc-timeout` is shortened to this, so that adding it to the time cannot overflow.
const TIMEOUT_MAX: Duration = Duration::from_secs(1 << 30);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Verb {
    Get,
    Head,
    Post,
    #[default]
    Other,
}

#[derive(Default)]
pub(super) struct RequestHead {
    pub(super) verb: Verb,
    pub(super) route: Route,
    /// Whether it has gRPC's content type and came over HTTP/2.
    pub(super) is_grpc: bool,
    pub(super) content_length: Option<usize>,
    pub(super) timeout: Option<Duration>,
    pub(super) token: Option<Vec<u8>>,
    pub(super) requires_leader: bool,
    pub(super) library: Library,
    /// Why the request is refused, whatever its route.
    pub(super) refusal: Option<Status>,
    bytes: usize,
}

impl RequestHead {
    /// Adds a header, whose name is in lower case.
    pub(super) fn add(&mut self, name: &[u8], value: &[u8]) {
        self.bytes += name.len() + value.len() + HEADER_OVERHEAD;
        if self.bytes > HTTP_HEAD_BYTES_MAX {
            self.refusal.get_or_insert_with(head_too_large);
            return;
        }
        // The gateway's clients may put this before the names of gRPC's metadata.
        match name.trim_prefix(b"grpc-metadata-") {
            b":method" => {
                self.verb = match value {
                    b"POST" => Verb::Post,
                    b"GET" => Verb::Get,
                    b"HEAD" => Verb::Head,
                    _ => Verb::Other,
                };
            }
            b":path" => self.route = route(value),
            b"content-type" => {
                self.is_grpc = matches!(value.strip_prefix(b"application/grpc"), Some(b"" | b"+proto" | [b';', ..]))
            }
            b"content-length" => self.content_length = decimal(value),
            b"grpc-timeout" => {
                self.timeout = timeout(value);
                if self.timeout.is_none() {
                    self.refuse(
                        Code::InvalidArgument,
                        "invalid grpc-timeout: expected up to 8 digits and one of the units HMSmun",
                    );
                }
            }
            b"token" | b"authorization" if value.len() > ETCD_TOKEN_BYTES_MAX => {
                self.refusal.get_or_insert(Status::INVALID_TOKEN);
            }
            b"token" => self.token = Some(value.to_vec()),
            b"authorization" if self.token.is_none() => self.token = Some(value.trim_prefix(b"Bearer ").to_vec()),
            b"user-agent" => self.library = library(value),
            b"hasleader" => self.requires_leader = value == b"true",
            // Browsers send it with every POST. Without this check, any web page could write to a node on its visitor's
            // machine.
            b"origin" => {
                self.refuse(Code::PermissionDenied, "requests from web pages are refused: remove the Origin header")
            }
            _ => {}
        }
    }

    fn refuse(&mut self, code: Code, text: &'static str) {
        self.refusal.get_or_insert(Status::constant(code, text));
    }
}

pub(super) fn head_too_large() -> Status {
    Status::new(Code::InvalidArgument, format!("the headers of a request may have at most {HTTP_HEAD_BYTES_MAX} bytes"))
}

/// Applications may put their own name before that of the library.
fn library(user_agent: &[u8]) -> Library {
    match user_agent.rsplit(|byte| *byte == b' ').find_map(|word| word.strip_prefix(b"grpc-")) {
        Some(name) if name.starts_with(b"go/") => Library::Go,
        Some(_) => Library::Grpc,
        None => Library::Other,
    }
}

/// Parses digits, without a sign.
pub(super) fn decimal(text: &[u8]) -> Option<usize> {
    if text.is_empty() {
        return None;
    }
    let add =
        |number: usize, digit: &u8| number.checked_mul(10)?.checked_add(char::from(*digit).to_digit(10)? as usize);
    text.iter().try_fold(0, add)
}

fn timeout(text: &[u8]) -> Option<Duration> {
    let (unit, digits) = text.split_last().filter(|(_, digits)| digits.len() <= 8)?;
    let unit = match unit {
        b'H' => Duration::from_secs(3600),
        b'M' => Duration::from_secs(60),
        b'S' => Duration::from_secs(1),
        b'm' => Duration::from_millis(1),
        b'u' => Duration::from_micros(1),
        b'n' => Duration::from_nanos(1),
        _ => return None,
    };
    Some((unit * decimal(digits)? as u32).min(TIMEOUT_MAX))
}
