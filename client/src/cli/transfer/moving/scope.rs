//! The keys that a move concerns: those with a prefix, in one database or in all.

use crate::cli::transfer::record::{Bytes, DATABASES};
use crate::cli::transfer::source::{Product, Source};
use crate::cli::transfer::stop::Stop;
use std::fmt;

/// The text of a scope with all databases begins like this.
pub(super) const ALL_DATABASES: &str = "*/";

/// The number of a database on each side.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Database {
    pub(super) source: u32,
    pub(super) target: u32,
}

#[derive(Clone)]
pub(super) struct Scope {
    pub(super) prefix: Bytes,
    /// `None` stands for all databases.
    pub(super) database: Option<Database>,
    /// Libraries of functions belong to no prefix and no database.
    pub(super) has_libraries: bool,
}

pub(super) fn beyond_last_database(number: u32) -> String {
    format!(
        "ApexKV has only the databases 0 to 15, and no database {number}: move one database at a time, and this one with \
         redis://HOST:PORT/{number} --into-db DB"
    )
}

impl Scope {
    /// Returns the scope of a move from `other` into the cluster.
    pub(super) fn new(prefix: &[u8], other: &Source, into_db: Option<u8>) -> Result<Scope, Stop> {
        let named = if other.product == Product::Etcd { Some(0) } else { other.database };
        let database = named.map(|source| Database { source, target: into_db.map_or(source, u32::from) });
        if let Some(database) = database.filter(|database| database.target >= DATABASES.into()) {
            return Err(Stop::failed(beyond_last_database(database.source)));
        }
        Ok(Scope { prefix: prefix.to_vec(), database, has_libraries: prefix.is_empty() && into_db.is_none() })
    }

    pub(super) fn reversed(self) -> Scope {
        let database = self.database.map(|Database { source, target }| Database { source: target, target: source });
        Scope { database, ..self }
    }

    pub(super) fn everything() -> Scope {
        Scope { prefix: Vec::new(), database: None, has_libraries: true }
    }

    /// The database of the marker.
    pub(super) fn first_database(&self) -> Database {
        self.database.unwrap_or_default()
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.database {
            Some(Database { source, target }) => write!(out, "{source}>{target}/{}", self.prefix.escape_ascii()),
            None => write!(out, "{ALL_DATABASES}{}", self.prefix.escape_ascii()),
        }
    }
}
