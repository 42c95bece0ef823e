//! Replaces the groups and counters of streams. Redis announces neither XREADGROUP, XACK, XCLAIM and XSETID, nor any
//! change of a group.
//!
//! The move warns of two kinds of pending entries. It leaves out those that were deleted from their stream, and gives
//! those that `XNACK` has released to a consumer with an empty name.

use super::link::Link;
use super::writer::Writer;
use crate::cli::transfer::moving::scope::Database;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::redis::pieces::stream_state;
use crate::cli::transfer::redis::server::ReadError;
use crate::cli::transfer::resp::Reply;
use crate::cli::transfer::stop::Stop;

/// XINFO STREAM returns two entries, which may be large. So only this many streams share a round trip.
const STREAMS_PER_TRIP: usize = 64;

pub(super) fn copy_groups(
    source: &mut Link,
    writer: &mut Writer,
    database: Database,
    streams: &[&Bytes],
) -> Result<(), Stop> {
    writer.select(database.target)?;
    for streams in streams.chunks(STREAMS_PER_TRIP) {
        let originals = source.call_each(database.source, &[b"XINFO", b"STREAM"], streams)?;
        let copies = writer.link.call_each(database.target, &[b"XINFO", b"STREAM"], streams)?;
        let old_groups = writer.link.call_each(database.target, &[b"XINFO", b"GROUPS"], streams)?;
        for (((key, original), copy), old_groups) in streams.iter().zip(originals).zip(copies).zip(old_groups) {
            if original.error().or(copy.error()).or(old_groups.error()).is_some() {
                writer.doubtful.insert(key.to_vec());
            } else if !is_same_without_groups(original, copy) {
                replace_groups(source, writer, database, key, old_groups)?;
            }
        }
    }
    writer.flush()
}

/// Whether two replies to XINFO STREAM show the same counters, and no groups.
fn is_same_without_groups(mut original: Reply, mut copy: Reply) -> bool {
    let has_groups = original.take("groups").int() != Some(0) || copy.take("groups").int() != Some(0);
    let counters = ["last-generated-id", "max-deleted-entry-id", "entries-added"];
    !has_groups && counters.into_iter().all(|name| original.take(name) == copy.take(name))
}

fn replace_groups(
    source: &mut Link,
    writer: &mut Writer,
    database: Database,
    key: &[u8],
    old_groups: Reply,
) -> Result<(), Stop> {
    for mut group in old_groups.array().unwrap_or_default() {
        let name = group.take("name").bytes().unwrap_or_default();
        writer.destroy_group(key, &name)?;
    }
    source.once(|server| {
        server.select(database.source)?;
        let mut is_first = true;
        match stream_state(server, key, |elements| writer.add_to_stream(key, elements, std::mem::take(&mut is_first))) {
            Ok(()) => {}
            Err(ReadError::Stop(stop)) => return Err(stop),
            Err(ReadError::Changed(_) | ReadError::Unreadable(_)) => {
                writer.doubtful.insert(key.to_vec());
            }
        }
        Ok(())
    })
}
