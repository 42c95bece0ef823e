//! The types that all layers of the request path share. Nothing here knows a protocol or a command.
//!
//! | file | contents |
//! |---|---|
//! | `reply`, `fault` | the protocol-independent result of a request |
//! | `format` | reply encoding |
//! | `streamed`, `chunks`, `fields` | large replies, whose values stay in the store until the client reads them |
//! | `reply_queue`, `slots`, `flusher` | a client's replies in request order, and sending them |
//! | `unsent_messages`, `message_holders` | a subscriber's unread messages; who is closed when there are too many |
//! | `returned` | withholds the errors of requests that the next leader can run |
//! | `session`, `users/` | a client, and its permissions |
//! | `limits`, `memory`, `input_budget`, `excess` | every limit that a client can hit; the node's memory for clients |
//! | `long_work`, `running_script` | by how much long work puts deadlines off; stopping a script |
//! | `export_slots`, `archivers` | who may open an export; how far continuous backups have come |
//! | `space`, `senders` | how full the disks are; which clients are a queue's workers |
//! | `bans` | refuses the requests that have crashed another node |
//! | `standing` | whether clients should wait for a leader here, or try another node |
//! | `values`, `clock`, `cluster`, `topology`, `etcd_urls` | the store, the leader time and the cluster, as requests see them |
//! | `pubsub/`, `script_cache`, `cursors`, `glob`, `lookups` | state that is not in the log: subscriptions, scripts, SCAN cursors, hits |
//! | `tracking/`, `polls` | likewise: what clients have cached; when the consumers of streams last asked |

pub(crate) mod archivers;
pub(crate) mod bans;
pub(crate) mod chunks;
pub(crate) mod clock;
pub(crate) mod cluster;
pub(crate) mod cursors;
pub(crate) mod etcd_urls;
pub(crate) mod excess;
pub(crate) mod export_slots;
pub(crate) mod fault;
pub(crate) mod fields;
pub(crate) mod flusher;
pub(crate) mod format;
pub(crate) mod glob;
pub(crate) mod input_budget;
pub(crate) mod limits;
pub(crate) mod long_work;
pub(crate) mod lookups;
pub(crate) mod memory;
pub(crate) mod message_holders;
pub(crate) mod polls;
pub(crate) mod pubsub;
pub(crate) mod reply;
pub(crate) mod reply_queue;
mod returned;
pub(crate) mod running_script;
pub(crate) mod script_cache;
pub(crate) mod senders;
pub(crate) mod session;
pub(crate) mod slots;
pub(crate) mod space;
pub(crate) mod standing;
pub(crate) mod streamed;
pub(crate) mod topology;
pub(crate) mod tracking;
mod unsent_messages;
pub(crate) mod users;
pub(crate) mod values;
