//! How much memory and disk space the clients may use.
//!
//! | file | contents |
//! |---|---|
//! | `memory`, `input_budget`, `excess` | the node's memory for requests and replies |
//! | `message_holders` | which subscriber is closed when unread messages take too much memory |
//! | `export_slots` | who may open an export |
//! | `space`, `senders` | how full the disks are, and which clients are a queue's workers |

pub(crate) mod excess;
pub(crate) mod export_slots;
pub(crate) mod input_budget;
pub(crate) mod memory;
pub(crate) mod message_holders;
pub(crate) mod senders;
pub(crate) mod space;
