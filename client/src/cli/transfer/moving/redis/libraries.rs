//! Copies the libraries of functions, whose changes no feed announces.

use super::link::Link;
use super::writer::Writer;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::resp::Reply;
use crate::cli::transfer::stop::Stop;
use std::collections::BTreeMap;

/// Returns the source code of each library, by name.
pub(super) fn list(link: &mut Link) -> Result<BTreeMap<Bytes, Bytes>, Stop> {
    let may_have_some = if link.is_apexkv {
        link.move_info()?.number("feature_level") >= Some(4)
    } else {
        link.info("memory")?.number("number_of_libraries") > Some(0)
    };
    if !may_have_some {
        return Ok(BTreeMap::new());
    }
    let libraries = link.require(&[b"FUNCTION", b"LIST", b"WITHCODE"])?.array().unwrap_or_default();
    let entry = |mut library: Reply| library.take("library_name").bytes().zip(library.take("library_code").bytes());
    Ok(libraries.into_iter().filter_map(entry).collect())
}

/// Loads the libraries that differ. If it `deletes_others`, the target keeps only those of the source.
pub(super) fn copy(source: &mut Link, writer: &mut Writer, deletes_others: bool) -> Result<(), Stop> {
    let originals = list(source)?;
    if originals.is_empty() && !deletes_others {
        return Ok(());
    }
    let copies = list(&mut writer.link)?;
    // All deletions come first, because a function may have moved to another library.
    for (name, code) in &copies {
        if originals.get(name).map_or(deletes_others, |original| original != code) {
            let reply = writer.run(&[b"FUNCTION", b"DELETE", name])?;
            check(name, reply)?;
        }
    }
    for (name, code) in originals.iter().filter(|(name, code)| copies.get(*name) != Some(code)) {
        let mut reply = None;
        while reply.is_none() {
            reply = writer.run(&[b"FUNCTION", b"LOAD", b"REPLACE", code])?;
        }
        check(name, reply)?;
    }
    Ok(())
}

fn check(name: &[u8], reply: Option<Reply>) -> Result<(), Stop> {
    let Some(Reply::Error(error)) = reply else { return Ok(()) };
    Err(Stop::from_reply(&format!("the target refused the library '{}'", name.escape_ascii()), &error))
}
