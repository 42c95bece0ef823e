//! Lenient parsing of user input, shared by the three ApexKV binaries. Each common variant of an input (quotes, CRLF, a
//! byte order mark, a URL) either works like the canonical form or fails with a message that names the cause. Input
//! that is valid as written keeps its meaning, with a warning if it is probably unintended.
//!
//! | file | reads |
//! |---|---|
//! | `address` | `host:port`, also as a URL |
//! | `path` | paths with `~`, or with quotes and whitespace from an env file |
//! | `quantity` | durations and sizes, however large |
//! | `secret` | secrets with a byte order mark, quotes or whitespace |
//! | `text` | text files, environment variables, and the `M` that means months |
//! | `file_kind`, `recipe` | files of other programs: what they are, and the commands that bring them in |
//! | `command_line` | applies all this to a command line of `clap`; needs the cargo feature `clap` |

mod address;
#[cfg(feature = "clap")]
mod command_line;
#[cfg(feature = "clap")]
mod file_kind;
mod path;
#[cfg(feature = "clap")]
mod quantity;
#[cfg(feature = "clap")]
mod recipe;
#[cfg(feature = "users")]
mod secret;
mod text;

pub use address::address;
#[cfg(feature = "clap")]
pub use command_line::{name_variable, parse};
pub use path::{path, path_warning};
#[cfg(feature = "clap")]
pub use quantity::{binary_size, decimal_size, duration};
#[cfg(feature = "clap")]
pub use recipe::{FileReader, ForeignFile};
#[cfg(feature = "users")]
pub use secret::{clean_secret, login_secret, secret_forms, secret_variable, secret_warning};
pub use text::{decode, duration_warning, misspelt_variables, variable};
