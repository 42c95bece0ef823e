//! Archives: the directories of `apexkv-client backup --follow`.
//!
//! ```text
//! DIR/CLUSTER/INDEX.backup        a base: a backup of the state after this entry
//! DIR/CLUSTER/FIRST-LAST.changes  the effects of these entries; never changed
//! DIR/CLUSTER/open.tmp            the change file that is being written
//! DIR/CLUSTER/ID.id               empty; the cluster knows the archive by this number
//! ```
//!
//! The files of one cluster are a *series*. **A base at index B and all changes in (B, N] give the cluster's state
//! after entry N.**

mod frames;
pub(crate) mod requests;
mod series;

pub use frames::{ChangeReader, Damage, Frame, file_header};
pub use requests::Fetched;
pub use series::{OPEN_NAME, Series};

#[cfg(test)]
mod tests;
