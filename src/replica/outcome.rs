//! The outcomes of client requests: whether a request took effect, and what the connection's thread needs to build the
//! response.

use crate::raft::NodeId;
use crate::replica::slot::Slot;
use crate::storage::index::state::Located;
use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

const READ_ONLY: &str = "this cluster is read-only, because its data has moved or is moving to another server; write \
                         there, or run `apexkv-client move unfence`";

/// The outcome of a transaction, with the states of its keys.
#[derive(Clone, Debug)]
pub struct Transacted {
    /// The new version, or else the index of the first failed condition and the version of its key.
    pub result: std::result::Result<u64, (u16, u64)>,
    /// The locations of the values, in the order of `TransactionReads`: `before` and `after`, or `otherwise`.
    pub found: Vec<Option<Located>>,
}

/// The reply to one request.
#[derive(Debug)]
pub struct Reply<C> {
    /// The connection.
    pub client: C,
    /// The request's number on the connection.
    pub slot: Slot,
    /// Its outcome.
    pub outcome: Outcome,
}

/// The outcome of a write, a lookup, a barrier or an early read.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// The write took effect with this version.
    Written {
        /// The log index of the write.
        version: u64,
    },
    /// The write had no effect, because the condition of an operation failed.
    Refused {
        /// The index of the first such operation in the record.
        operation: u16,
        /// The version of its key; 0 if it is absent.
        current: u64,
    },
    /// A computed value was written. Only the executor returns this.
    Computed {
        /// The log index of the write.
        version: u64,
        /// The result of the command.
        number: u64,
    },
    /// The value cannot be computed, and the request had no effect. Only the executor returns this.
    Impossible(ComputeError),
    /// The result of a procedure that the executor ran.
    Told(Arc<Value>),
    /// The entry of a transaction was applied.
    Transacted(Box<Transacted>),
    /// The key of a lookup is absent.
    NotFound,
    /// The location of the value, which the connection's thread reads.
    Found(Located),
    /// The reads after a barrier may be looked up now, or the response to an early read may be sent.
    Proceed,
    /// This node is not the leader, and the request had no effect.
    NotLeader {
        /// The leader, if this node knows one.
        leader: Option<NodeId>,
    },
    /// The write may have taken effect or may still do so; the text tells the client why.
    Unknown(&'static str),
    /// The request had no effect and may succeed later.
    Busy(Busy),
}

impl Outcome {
    /// Returns the values that were looked up.
    pub(crate) fn values(&self) -> impl Iterator<Item = &Located> {
        let single = if let Outcome::Found(value) = self { Some(value) } else { None };
        let several = if let Outcome::Transacted(done) = self { &done.found[..] } else { &[] };
        single.into_iter().chain(several.iter().flatten())
    }

    /// Returns the reason for a failure, for the slow request log.
    pub(crate) fn failure(&self) -> Option<&'static str> {
        match self {
            Outcome::Unknown(text) | Outcome::Busy(Busy { text: Text::Fixed(text), .. }) => Some(text),
            Outcome::Busy(_) => Some("this node was busy"),
            Outcome::NotLeader { .. } => Some("this node does not lead"),
            Outcome::Impossible(_) => Some("the value could not be computed"),
            _ => None,
        }
    }
}

/// Why a request had no effect, and may succeed later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Busy {
    /// The machine-readable cause.
    pub cause: Cause,
    /// The message for users.
    pub text: Text,
}

/// The causes of a [`Busy`] reply that some protocols distinguish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The node is overloaded, or the request timed out.
    Load,
    /// The leader cannot accept the request yet, or any more.
    Leader,
    /// The index of keys has reached its limit.
    Index,
    /// The disk is full.
    Disk,
    /// Too few nodes can write.
    Majority,
}

impl Busy {
    /// Creates a `Busy` with a static message.
    pub fn new(cause: Cause, text: &'static str) -> Busy {
        Busy { cause, text: text.into() }
    }

    /// The refusal of a read-only cluster. [`Cause`] is public and gets no new variant. As on a full disk, the executor
    /// runs each refused command again alone, so that those that change nothing succeed.
    pub(crate) fn read_only() -> Busy {
        Busy::new(Cause::Disk, READ_ONLY)
    }
}

impl From<&'static str> for Busy {
    fn from(text: &'static str) -> Busy {
        Busy::new(Cause::Load, text)
    }
}

impl Deref for Busy {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

/// The result of a procedure that the executor ran, in the types of the Redis protocol.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A null.
    Null,
    /// A null array.
    NoList,
    /// A simple string, such as `OK`.
    Text(Cow<'static, str>),
    /// An error, which begins with its code.
    Error(String),
    /// An integer.
    Number(i64),
    /// A floating-point number.
    Double(f64),
    /// A boolean.
    Truth(bool),
    /// A bulk string.
    Bytes(Vec<u8>),
    /// An array.
    List(Vec<Value>),
    /// A map.
    Map(Vec<(Value, Value)>),
    /// A reply that is already encoded.
    Encoded(Vec<u8>),
    /// A result, and the Pub/Sub messages to publish with it.
    Publishing(Box<Value>, Vec<Message>),
}

/// A channel, and a message for it.
pub type Message = (Vec<u8>, Vec<u8>);

impl Value {
    /// Approximate memory use in bytes.
    pub fn bytes(&self) -> usize {
        let contents = match self {
            Value::Text(text) => text.len(),
            Value::Error(text) => text.len(),
            Value::Bytes(bytes) | Value::Encoded(bytes) => bytes.len(),
            Value::List(values) => values.iter().map(Value::bytes).sum(),
            Value::Publishing(value, messages) => {
                value.bytes() + messages.iter().map(|(channel, message)| channel.len() + message.len()).sum::<usize>()
            }
            Value::Map(pairs) => pairs.iter().map(|(name, value)| name.bytes() + value.bytes()).sum(),
            _ => 0,
        };
        size_of::<Value>() + contents
    }
}

/// Why a value cannot be computed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ComputeError {
    /// The current value is not a 64-bit integer.
    Number,
    /// The sum of these numbers overflows 64 bits.
    Sum(i64, i64),
    /// The value would be too long: its length in bytes, and the limit.
    Length(usize, usize),
    /// This node cannot read the current value. The text is for the user.
    Unread(Arc<str>),
    /// The client lacks the permission.
    Denied,
}

impl fmt::Display for ComputeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ComputeError::Number => {
                f.write_str("the value is not a whole number in decimal digits, or needs more than 64 bits")
            }
            ComputeError::Sum(one, other) => write!(f, "{one} and {other} have a sum of more than 64 bits"),
            ComputeError::Length(bytes, limit) => {
                write!(f, "the value would have {bytes} bytes, and this server takes {limit} (--max-value-bytes)")
            }
            ComputeError::Unread(text) => f.write_str(text),
            ComputeError::Denied => f.write_str("this user has no permission to access one of the keys"),
        }
    }
}

/// A message for clients. Clones share one allocation, so that thousands of refusals cost no extra memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Text {
    /// A static message.
    Fixed(&'static str),
    /// A formatted message.
    Shared(Arc<str>),
}

impl Deref for Text {
    type Target = str;

    fn deref(&self) -> &str {
        match self {
            Text::Fixed(text) => text,
            Text::Shared(text) => text,
        }
    }
}

impl From<&'static str> for Text {
    fn from(text: &'static str) -> Text {
        Text::Fixed(text)
    }
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::ComputeError as Impossible;
