//! How much memory and disk space the clients may use.
//!
//! These budgets apply even while memory is free:
//!
//! | use | share of the machine's or cgroup's memory |
//! |---|---|
//! | the index (`--max-index-bytes`) | 60 % |
//! | one large command (`--command-memory`) | 1/8, at least 384 MiB |
//! | all clients' requests and replies | 1/4, at most 1 GiB |
//! | watches | 128 MiB, or less on a node with under 4 GiB |
//! | unread messages | 128 MiB, or less on a node with under 4 GiB |
//!
//! Queue workers may exceed the budget of the index by 5 %. `--command-memory` applies three times: to the running
//! command, to one etcd write, and to all large replies together.
//!
//! | file | contents |
//! |---|---|
//! | `memory`, `input_budget`, `excess` | the node's memory for requests and replies |
//! | `message_holders` | which subscriber is closed when unread messages take too much memory |
//! | `backup_slots`, `export_slots` | who may open a backup or an export |
//! | `space`, `senders` | how full the disks are, and which clients are a queue's workers |

pub(crate) mod backup_slots;
pub(crate) mod excess;
pub(crate) mod export_slots;
pub(crate) mod input_budget;
pub(crate) mod memory;
pub(crate) mod message_holders;
pub(crate) mod senders;
pub(crate) mod space;
