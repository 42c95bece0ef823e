//! Watches and snapshots. [`crate::protocol::coordination`] specifies the wire format.
//!
//! | file | what it does |
//! |---|---|
//! | `wire` | decodes responses, and joins them into whole states and checked runs of events; pure |
//! | `stream` | keeps one watch open at some node |
//! | `mirror` | turns states and events into [`Changes`]; pure |
//! | `watcher` | [`Watch`], and the methods of the client |

mod mirror;
mod stream;
mod watcher;
pub(crate) mod wire;

pub use mirror::{Changes, Event, Snapshot};
pub(crate) use stream::Stream;
pub use watcher::{Watch, WatchOptions};
pub(crate) use wire::{STATE_ONCE, WatchItem, WatchMessage};
