//! One client connection: its thread receives bytes, has a protocol decode them, and dispatches or forwards the
//! requests.
//!
//! | file | contents |
//! |---|---|
//! | `socket`, `tls`, `input` | the socket, its TLS session, and the receive buffer |
//! | `handle` | the connection as other threads see it: where its replies go, and how long it has been idle |
//! | `dispatched` | copies of the requests in flight on this node, for the next leader |
//! | `protocol` | what a protocol implements |
//! | `client` | runs requests on this node or at the leader, in their order |
//! | `frame_clock` | how long an incomplete request may take |
//! | `dismissal` | when a draining node closes the connection |
//! | `spare_slot` | lets only an admin stay beyond the limit on connections |
//! | `receive` | the thread's loop |
//! | `attachment/`, `proxy_input` | a connection that comes through `apexkv proxy` |

pub(crate) mod attachment;
pub(crate) mod client;
mod dismissal;
mod dispatched;
mod frame_clock;
pub(crate) mod handle;
pub(crate) mod input;
pub(crate) mod protocol;
pub(crate) mod proxy_input;
pub(crate) mod receive;
pub(crate) mod socket;
pub(crate) mod spare_slot;
pub(crate) mod tls;
