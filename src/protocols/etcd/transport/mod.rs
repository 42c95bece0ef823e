//! Everything between the socket and the services: HTTP/2 and HTTP/1.1, and over them gRPC and the JSON gateway.
//!
//! | file | contents |
//! |---|---|
//! | `thread` | the connection's thread, and all its I/O |
//! | `server` | a connection without I/O: bytes and the time go in, bytes come out |
//! | `carrier`, `http1`, `http2` | the two versions of HTTP, which carry exchanges |
//! | `nghttp2` | the HTTP/2 library, with all `unsafe` code |
//! | `exchange` | one HTTP request and its response, whichever version carries them |
//! | `steering` | sends clients to other nodes while this one has no leader |
//! | `head`, `routes` | the request's headers, and what its path means |
//! | `requests`, `response` | the messages in the request's body, and the forms of the response |
//! | `calls`, `memory`, `wakeups` | the open calls of a connection, what they hold of the node's memory, and which of them have news |

mod calls;
mod carrier;
mod exchange;
#[cfg(any(test, fuzzing))]
#[cfg_attr(not(test), allow(dead_code, reason = "the fuzz targets use only a part of it"))]
pub(super) mod fixture;
mod head;
mod http1;
mod http2;
mod memory;
mod nghttp2;
mod requests;
mod response;
mod routes;
mod server;
mod steering;
mod thread;
mod wakeups;

pub(crate) use server::refusal;
pub(crate) use thread::serve;

#[cfg(test)]
mod tests;
