//! The undo file: an export of the target's scope, which `--replace` writes before its first change.
//!
//! | file | what it does |
//! |---|---|
//! | `saver` | takes the target's keys, and enters them into the file and the ledger |
//! | `file`, `line` | where the file is, and how large it may get; the JSON of a record |
//! | `recipe`, `restore.sh` | the commands that bring the keys back |

mod file;
mod line;
mod recipe;
mod saver;

pub(super) use recipe::{Recipe, is_being_undone};
pub(super) use saver::{PageSaver, Undo};
