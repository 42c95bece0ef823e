//! The types that all layers of the request path share. Nothing here knows a protocol or a command.
//!
//! | file | contents |
//! |---|---|
//! | `reply`, `fault` | the protocol-independent result of a request |
//! | `format` | reply encoding; streaming of large replies |
//! | `reply_queue`, `slots`, `flusher` | a client's replies in request order, and sending them |
//! | `returned` | withholds the errors of requests that the next leader can run |
//! | `session`, `users/` | a client, and its permissions |
//! | `limits`, `memory`, `input_budget` | every limit that a client can hit; the node's memory for clients |
//! | `export_slots` | who may open an export |
//! | `standing` | whether clients should wait for a leader here, or try another node |
//! | `values`, `clock`, `cluster`, `topology`, `etcd_urls` | the store, the leader time and the cluster, as requests see them |
//! | `pubsub/`, `script_cache`, `cursors`, `glob`, `lookups` | state that is not in the log: subscriptions, scripts, SCAN cursors, hits |

pub(crate) mod clock;
pub(crate) mod cluster;
pub(crate) mod cursors;
pub(crate) mod etcd_urls;
pub(crate) mod export_slots;
pub(crate) mod fault;
pub(crate) mod flusher;
pub(crate) mod format;
pub(crate) mod glob;
pub(crate) mod input_budget;
pub(crate) mod limits;
pub(crate) mod lookups;
pub(crate) mod memory;
pub(crate) mod pubsub;
pub(crate) mod reply;
pub(crate) mod reply_queue;
mod returned;
pub(crate) mod script_cache;
pub(crate) mod session;
pub(crate) mod slots;
pub(crate) mod standing;
pub(crate) mod topology;
pub(crate) mod users;
pub(crate) mod values;
