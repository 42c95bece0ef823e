//! Connections through `apexkv proxy`.
//!
//! | file | contents |
//! |---|---|
//! | `process`, `tap` | a running proxy; a relay before the nodes that breaks attachments at chosen frames |
//! | `breaks` | the output stays the same wherever an attachment breaks |
//! | `failovers` | leaders that die, freeze or stop |
//! | `limits` | when a connection is closed; logins and rights |

mod breaks;
mod failovers;
mod limits;
mod process;
mod tap;
