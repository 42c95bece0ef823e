//! Which Redis commands and clients cause this node's load.
//!
//! | file | contents |
//! |---|---|
//! | `command_stats`, `error_stats` | the sections of INFO with these names |
//! | `slow_commands`, `monitors` | SLOWLOG and MONITOR |
//! | `shown` | a command's arguments, shortened and without secrets |
//! | `sharded` | a counter for all threads |

pub(crate) mod command_stats;
pub(crate) mod error_stats;
pub(crate) mod monitors;
pub(crate) mod proxies;
pub(crate) mod sharded;
mod shown;
pub(crate) mod slow_commands;
