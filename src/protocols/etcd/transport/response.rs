//! The forms of responses, in gRPC and in the gateway. They are etcd's.

use super::requests::PREFIX_BYTES;
use crate::protocols::etcd::call::Method;
use crate::protocols::etcd::messages::JsonReply;
use crate::protocols::etcd::status::{Code, Status};
use serde_json::json;
use std::fmt::Write;

/// A longer text of a status is cut, so that trailers always fit into a frame.
const STATUS_TEXT_BYTES_MAX: usize = 1 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ResponseHead {
    pub(super) status: u16,
    pub(super) content_type: &'static str,
    /// The `Allow` header of status 405.
    pub(super) allow: Option<&'static str>,
}

impl ResponseHead {
    pub(super) const GRPC: ResponseHead = ResponseHead { status: 200, content_type: "application/grpc", allow: None };

    pub(super) fn json(status: u16) -> ResponseHead {
        ResponseHead { status, content_type: "application/json", allow: None }
    }

    pub(super) fn text(status: u16) -> ResponseHead {
        ResponseHead { status, content_type: "text/plain; charset=utf-8", allow: None }
    }
}

/// A part of a response's body, on its way to the client.
#[derive(Default)]
pub(super) struct Body {
    /// Kept apart, so that a message need not be moved for it.
    prefix: Option<[u8; PREFIX_BYTES]>,
    /// The current piece. Only a long reply in JSON has further ones.
    bytes: Vec<u8>,
    pieces: Option<Box<JsonReply>>,
    /// The offset of the current piece in the body.
    start: usize,
    length: usize,
    taken: usize,
}

impl Body {
    pub(super) fn new(bytes: impl Into<Vec<u8>>) -> Body {
        let bytes = bytes.into();
        Body { length: bytes.len(), bytes, ..Body::default() }
    }

    /// `following` more bytes of the message come later. Returns `None` if gRPC cannot express the length.
    #[expect(clippy::big_endian_bytes, reason = "gRPC's prefix")]
    pub(super) fn grpc(message: Vec<u8>, following: usize) -> Option<Body> {
        let [a, b, c, d] = u32::try_from(message.len() + following).ok()?.to_be_bytes();
        Some(Body {
            prefix: Some([0, a, b, c, d]),
            start: PREFIX_BYTES,
            length: PREFIX_BYTES + message.len(),
            ..Body::new(message)
        })
    }

    /// A reply in the gateway: the whole body, or one line of a stream. Its length is sent first, so a long one is
    /// translated twice.
    pub(super) fn json(method: Method, reply: Vec<u8>) -> Body {
        let mut pieces =
            JsonReply::new(method, reply, if method.is_streaming() { ["{\"result\":", "}\n"] } else { ["", ""] });
        let first = Body::new(pieces.next().unwrap_or_default());
        let length = first.length + pieces.clone().map(|piece| piece.len()).sum::<usize>();
        Body { pieces: (!pieces.is_done()).then(|| Box::new(pieces)), length, ..first }
    }

    /// An error in the gateway, for a call with one reply.
    pub(super) fn json_error(Status { code, message }: &Status) -> Body {
        Body::new(json!({"error": message, "message": message, "code": *code as u8}).to_string())
    }

    /// The last line of a stream in the gateway. etcd 3.6 names the code `code`, and its earlier releases `grpc_code`.
    pub(super) fn json_stream_error(Status { code, message }: &Status) -> Body {
        let number = *code as u8;
        let status = http_status(*code);
        let error = json!({
            "grpc_code": number,
            "http_code": status,
            "message": message,
            "http_status": reason(status),
            "code": number,
        });
        Body::new(format!("{}\n", json!({ "error": error })))
    }

    pub(super) fn len(&self) -> usize {
        self.length
    }

    pub(super) fn taken(&self) -> usize {
        self.taken
    }

    /// Returns the next at most `max` bytes, and whether they are the last.
    pub(super) fn take(&mut self, max: usize) -> (&[u8], bool) {
        if self.taken == self.start + self.bytes.len()
            && let Some(piece) = self.pieces.as_mut().and_then(|pieces| pieces.next())
        {
            self.start = self.taken;
            self.bytes = piece.into_bytes();
        }
        let prefix = self.prefix.as_ref().map_or(&[][..], |prefix| prefix);
        let rest =
            if self.taken < prefix.len() { &prefix[self.taken..] } else { &self.bytes[self.taken - self.start..] };
        let part = &rest[..rest.len().min(max)];
        self.taken += part.len();
        (part, self.taken == self.length)
    }
}

/// Returns the value of `grpc-message`: the text with percent signs for all but printable ASCII.
pub(super) fn grpc_message(status: &Status) -> String {
    let mut encoded = String::new();
    for byte in status.message[..status.message.floor_char_boundary(STATUS_TEXT_BYTES_MAX)].bytes() {
        match byte {
            b' '..=b'~' if byte != b'%' => encoded.push(byte.into()),
            _ => write!(encoded, "%{byte:02X}").expect("writing to a string cannot fail"),
        }
    }
    encoded
}

pub(super) fn http_status(code: Code) -> u16 {
    match code {
        Code::Ok => 200,
        Code::InvalidArgument | Code::OutOfRange => 400,
        Code::Unauthenticated => 401,
        Code::PermissionDenied => 403,
        Code::NotFound => 404,
        Code::Cancelled => 408,
        Code::FailedPrecondition => 412,
        Code::ResourceExhausted => 429,
        Code::Unimplemented => 501,
        Code::Unavailable => 503,
        Code::DeadlineExceeded => 504,
        Code::Unknown | Code::Internal | Code::DataLoss => 500,
    }
}

pub(super) fn reason(status: u16) -> &'static str {
    match status {
        200 => "OK",
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        408 => "Request Timeout",
        412 => "Precondition Failed",
        415 => "Unsupported Media Type",
        429 => "Too Many Requests",
        501 => "Not Implemented",
        503 => "Service Unavailable",
        504 => "Gateway Timeout",
        _ => "Internal Server Error",
    }
}
