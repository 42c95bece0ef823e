//! The flags of `export` and `import`, and those that `move` shares.

use crate::cli::cluster::ConnectionOptions;
use clap::{Args, ValueHint};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

const SOURCE: &str = "Copying from a server";
const LOGIN: &str = "Logging in to Redis or etcd";

#[derive(Debug, Args)]
pub(crate) struct ExportArguments {
    /// Only export keys with this prefix
    #[arg(default_value = "", hide_default_value = true)]
    pub(super) prefix: OsString,
}

#[derive(Debug, Args)]
pub(crate) struct ImportArguments {
    /// The file of JSON lines; - reads standard input
    #[arg(required_unless_present = "from", conflicts_with = "from", value_hint = ValueHint::FilePath)]
    pub(super) file: Option<PathBuf>,
    /// Only import keys with this prefix
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(super) prefix: OsString,
    // No value parser, because clap would print the password with the error.
    /// redis://HOST:PORT for all databases, redis://HOST:PORT/DB for one, or etcd://HOST:PORT. With TLS: rediss:// and
    /// etcds://. USER:PASSWORD@ may come before the host, but other users of this machine can see it there
    #[arg(long, value_name = "URL", help_heading = SOURCE)]
    pub(super) from: Option<String>,
    /// Log in to the source as this user
    #[arg(long, value_name = "NAME", conflicts_with = "file", help_heading = SOURCE)]
    pub(super) from_user: Option<String>,
    /// File with the password for the source; or put the password itself in APEXKV_FROM_PASSWORD
    #[arg(long, value_name = "FILE", conflicts_with = "file", help_heading = SOURCE)]
    pub(super) from_password_file: Option<PathBuf>,
    /// The CA that has signed the source's certificate [default: the CAs of this system]
    #[arg(long, value_name = "FILE", conflicts_with = "file", help_heading = SOURCE)]
    pub(super) from_cacert: Option<PathBuf>,
    /// The client certificate for the source
    #[arg(long, value_name = "FILE", conflicts_with = "file", help_heading = SOURCE)]
    pub(super) from_cert: Option<PathBuf>,
    /// The key of that certificate [default: in the certificate's file]
    #[arg(long, value_name = "FILE", conflicts_with = "file", requires = "from_cert", help_heading = SOURCE)]
    pub(super) from_key: Option<PathBuf>,
    /// Store the keys in this database, 0 to 15. For Redis, the URL must name one [default: the same as in the source]
    #[arg(
        long,
        value_name = "DB",
        conflicts_with = "file",
        value_parser = clap::value_parser!(u8).range(..16),
        help_heading = SOURCE
    )]
    pub(super) into_db: Option<u8>,
    /// Accept a node of a Redis Cluster, which has only its own share of the keys; run the import for each master
    #[arg(long, conflicts_with = "file", help_heading = SOURCE)]
    pub(super) one_shard: bool,
    /// Go on if a Redis evicts keys during the import, as a full cache does; the copy may lack them
    #[arg(long, conflicts_with = "file", help_heading = SOURCE)]
    pub(super) allow_evictions: bool,
}

// How to log in to a Redis or an etcd. Not a doc comment, because clap would use that as a help text.
#[derive(Debug, Default, Args)]
pub(crate) struct LoginArguments {
    /// Log in to the other server as this user
    #[arg(long, visible_alias = "to-user", value_name = "NAME", help_heading = LOGIN)]
    pub(super) from_user: Option<String>,
    /// File with the password for the other server; or put the password itself in APEXKV_FROM_PASSWORD
    #[arg(long, visible_alias = "to-password-file", value_name = "FILE", help_heading = LOGIN)]
    pub(super) from_password_file: Option<PathBuf>,
    /// The CA that has signed the other server's certificate [default: the CAs of this system]
    #[arg(long, visible_alias = "to-cacert", value_name = "FILE", help_heading = LOGIN)]
    pub(super) from_cacert: Option<PathBuf>,
    /// The client certificate for the other server
    #[arg(long, visible_alias = "to-cert", value_name = "FILE", help_heading = LOGIN)]
    pub(super) from_cert: Option<PathBuf>,
    /// The key of that certificate [default: in the certificate's file]
    #[arg(long, visible_alias = "to-key", value_name = "FILE", requires = "from_cert", help_heading = LOGIN)]
    pub(super) from_key: Option<PathBuf>,
}

impl ImportArguments {
    pub(super) fn login(&self) -> LoginArguments {
        LoginArguments {
            from_user: self.from_user.clone(),
            from_password_file: self.from_password_file.clone(),
            from_cacert: self.from_cacert.clone(),
            from_cert: self.from_cert.clone(),
            from_key: self.from_key.clone(),
        }
    }

    pub(crate) fn reads_standard_input(&self) -> bool {
        self.file.as_deref() == Some(Path::new("-"))
    }
}

/// Returns the start of a command that reaches the same cluster as the running command.
pub(super) fn program_and_connection_flags() -> Vec<OsString> {
    let connection = <ConnectionOptions as clap::Args>::augment_args(clap::Command::new(""));
    let mut given = std::env::args_os();
    let mut words = Vec::from_iter(given.next());
    while let Some(word) = given.next() {
        let text = word.to_string_lossy();
        let name = text.strip_prefix("--").and_then(|flag| flag.split('=').next());
        let Some(flag) = connection.get_arguments().find(|flag| flag.get_long() == name) else { continue };
        let value = if flag.get_action().takes_values() && !text.contains('=') { given.next() } else { None };
        words.push(word);
        words.extend(value);
    }
    words
}
