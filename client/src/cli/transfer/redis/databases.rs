//! Finds the databases of a source. Redis refuses SELECT beyond its last one, managed services may refuse it always,
//! and Kvrocks accepts any number and ignores it.

use super::cursor::scan_page;
use super::info::Info;
use super::server::{Server, refused};
use crate::cli::transfer::loader::Loader;
use crate::cli::transfer::record::DATABASES;
use crate::cli::transfer::stop::Stop;

/// A server that accepts this number does not check it.
const IMPOSSIBLE: u32 = i32::MAX as u32;
/// How many databases are tried if INFO does not list them.
const TRIED_MAX: u32 = 1 << 16;

/// A database that may have keys.
pub(super) struct SourceDatabase {
    pub(super) number: u32,
    /// An estimate; 0 if there is none.
    pub(super) keys: u64,
}

/// Returns the databases to copy: the one that the URL has `named`, or all.
pub(super) fn find(
    server: &mut Server<'_>,
    named: Option<u32>,
    info: &Info,
    loader: &Loader<'_>,
) -> Result<Vec<SourceDatabase>, Stop> {
    let numbers = match named {
        Some(number) => vec![number],
        None => numbers(server, info, loader)?,
    };
    let mut databases = Vec::new();
    for number in numbers {
        server.select(number)?;
        let keys = server.call(&[b"DBSIZE"])?.int().unwrap_or(0).unsigned_abs();
        // Kvrocks reports 0 until it is told to count.
        if keys > 0 || !is_empty(server)? {
            databases.push(SourceDatabase { number, keys });
        }
    }
    Ok(databases)
}

fn is_empty(server: &mut Server<'_>) -> Result<bool, Stop> {
    let page = scan_page(server.require(&[b"SCAN", b"0"])?);
    Ok(page.is_some_and(|(cursor, keys)| cursor == b"0" && keys.is_empty()))
}

fn numbers(server: &mut Server<'_>, info: &Info, loader: &Loader<'_>) -> Result<Vec<u32>, Stop> {
    let listed = info.databases();
    let mut numbers = listed.clone().unwrap_or_default();
    numbers.push(0);
    if let Some(beyond_the_last) = server.try_select(IMPOSSIBLE)? {
        let end = if listed.is_some() { u32::from(DATABASES) } else { TRIED_MAX };
        for number in 1..end {
            let Some(error) = server.try_select(number)? else {
                numbers.push(number);
                continue;
            };
            let lacks_keys = match &listed {
                Some(listed) => listed.iter().any(|other| *other >= number),
                None => !error.starts_with("ERR"),
            };
            if lacks_keys {
                let stop = refused(server.role(), b"SELECT", &error);
                let message = format!("{}; to copy only one database, name it in the URL", stop.message);
                return Err(Stop { message, ..stop });
            }
            if listed.is_none() && (number == 1 || error != beyond_the_last) {
                loader.warn(&format!("no database from {number} on is copied: the source refused SELECT: {error}"));
            }
            break;
        }
    }
    numbers.sort_unstable();
    numbers.dedup();
    Ok(numbers)
}
