//! The commands `export` and `import`. A node writes the lines of an export. An import takes *records* from a file or a
//! server, and stores them with Redis commands, which are the only ones for collections and databases.
//!
//! | file | what it does |
//! |---|---|
//! | `arguments`, `source`, `role` | the flags; the URL, login and TLS files of a server; whether it is source or target |
//! | `export`, `import` | run the commands |
//! | `record`, `parts` | what an import stores: a key, or a part of one; cuts a collection into these |
//! | `file`, `format`, `json` | read a file: the order of its lines; the fields of one; its syntax |
//! | `redis`, `etcd` | read a running server |
//! | `sink` | takes the keys that are read from a Redis |
//! | `moving` | the command `move` |
//! | `loader`, `batch`, `target` | cut records into batches; turn them into commands; send these until they are acknowledged |
//! | `collection` | reads and prints one collection, for `get` |
//! | `resp`, `socket`, `pinning` | the Redis protocol; TCP and TLS; self-signed certificates |
//! | `stop`, `progress` | why an import ends early; the progress line |

mod arguments;
mod batch;
mod collection;
mod etcd;
mod export;
mod file;
mod format;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod import;
mod json;
mod loader;
mod moving;
mod parts;
mod pinning;
mod progress;
mod record;
mod redis;
mod resp;
mod role;
mod sink;
mod socket;
mod source;
mod stop;
mod target;

pub(crate) use arguments::{ExportArguments, ImportArguments};
pub(crate) use collection::Collection;
pub(crate) use export::export;
pub(crate) use import::import;
pub(crate) use moving::{MoveCommand, run_move};
pub(super) use resp::Reply;
pub(super) use target::call_leader;
