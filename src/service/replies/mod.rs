//! The way of a reply, from a command's result to the client's socket.
//!
//! | file | contents |
//! |---|---|
//! | `reply`, `packed`, `format` | the protocol-independent result of a request, and its encoding |
//! | `values`, `streamed`, `chunks`, `fields` | large replies, whose values stay in the store until the client reads them |
//! | `reply_queue`, `slots`, `flusher` | a client's replies in request order, and the threads that send them |
//! | `returned` | withholds the errors of requests that the next leader can run |
//! | `unsent_messages` | a subscriber's unread messages |

pub(crate) mod chunks;
pub(crate) mod fields;
pub(crate) mod flusher;
pub(crate) mod format;
pub(crate) mod packed;
pub(crate) mod reply;
pub(crate) mod reply_queue;
mod returned;
pub(crate) mod slots;
pub(crate) mod streamed;
pub(super) mod unsent_messages;
pub(crate) mod values;
