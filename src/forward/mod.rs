//! Forwarding: a follower has the leader run the requests of clients that do not follow redirects. Each node keeps one
//! multiplexed link to the peer port of every other voter, so forwarding works wherever Raft works, and the link to a
//! new leader is already open.
//!
//! * A **batch** carries requests of one client in that client's protocol, with its identity and the term. The leader
//!   runs it through the same dispatcher as local requests, only in that term, and never forwards it again.
//! * A client has at most one batch in flight, and switches between local and forwarded requests only with nothing in
//!   flight.
//! * The leader marks the requests that it did **not execute**, and these are resent until they time out.
//! * From feature level 3 on, a batch with writes is **numbered**, and this node's own log shows what became of it if
//!   its replies are lost. Otherwise such a write gets UNKNOWN, and only the reads after the last one are resent.
//! * A **call** is a batch of one request that is not ordered with any other.
//! * Flow control is per batch, so a client that does not read its replies blocks no other client.
//!
//! | file | contents |
//! |---|---|
//! | `frames`, `outbox`, `link` | the wire format, the fair send queue, and the two threads of a link |
//! | `outbound`, `batch` | the client's node: its link to a voter, and a batch in flight |
//! | `outcomes`, `inquiry` | what the log shows of numbered requests, and a batch that waits for that |
//! | `log_search` | finds the replies and messages that proxied connections have missed |
//! | `verdict` | whether a request without a reply is resent |
//! | `inbound` | the leader: a link from another node, whose batches run on a thread pool |
//! | `call` | both ends of a single call, for protocols whose threads never wait |
//! | `read_point` | both ends of the request that lets a follower answer reads itself |
//! | `forwarder` | all links of a node, and the route to the leader |
//!
//! Followers answer most reads. The leader still gets:
//!
//! * writes, scripts, transactions, and the reads in a pipeline with one of these;
//! * `SCAN`, `KEYS`, `TTL`, `XINFO`, `XPENDING` and their like, and Redis replies above 64 KiB;
//! * reads of hashes whose fields have TTLs;
//! * all reads of native clients;
//! * the reads that arrive at a node that lags by more than 20 ms.

pub(crate) mod batch;
pub(crate) mod call;
pub(crate) mod forwarder;
mod frames;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
pub(crate) mod inbound;
mod inquiry;
mod link;
pub(crate) mod log_search;
pub(crate) mod outbound;
mod outbox;
pub(crate) mod outcomes;
pub(crate) mod read_point;
pub(crate) mod verdict;
