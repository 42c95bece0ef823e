//! Reads the TTLs of the fields of hashes.

use super::server::{Server, ttl};
use crate::cli::transfer::record::Element;
use crate::cli::transfer::resp::{Reply, encode};
use crate::cli::transfer::stop::Stop;

/// A key, and some or all of its fields.
pub(super) type HashPiece<'a> = (&'a [u8], &'a mut Vec<Element>);

fn names(elements: &[Element]) -> impl Iterator<Item = &[u8]> {
    elements.iter().filter_map(|element| if let Element::Pair(name, _) = element { Some(&name[..]) } else { None })
}

/// Appends the TTLs to the fields, in one round trip, and drops the fields that have vanished since they were read.
/// Returns the error with which the server has refused that, if any.
pub(super) fn append(server: &mut Server<'_>, mut pieces: Vec<HashPiece<'_>>) -> Result<Option<String>, Stop> {
    pieces.retain(|(_, fields)| !fields.is_empty());
    if pieces.is_empty() || !server.serves_field_ttls {
        return Ok(None);
    }
    let mut commands = Vec::new();
    for (key, fields) in &pieces {
        let count = fields.len().to_string();
        let mut args = vec![b"HPTTL", *key, b"FIELDS", count.as_bytes()];
        args.extend(names(fields));
        encode(&mut commands, &args);
    }
    server.send(&commands)?;
    let mut refusal = None;
    for (_, fields) in pieces {
        let reply = server.receive()?;
        match reply.error() {
            Some(error) if error.contains("unknown command") => server.serves_field_ttls = false,
            Some(error) if !error.starts_with("WRONGTYPE") => refusal = Some(error.to_owned()),
            _ => apply(fields, reply),
        }
    }
    Ok(refusal)
}

/// Applies the reply to HPTTL. That reply has no times if the key is no longer a hash.
fn apply(fields: &mut Vec<Element>, reply: Reply) {
    let mut ttls = Vec::new();
    for (field, time) in std::mem::take(fields).into_iter().zip(reply.array().unwrap_or_default()) {
        let Some(ttl_ms) = ttl(&time) else { continue };
        if let (Element::Pair(name, _), Some(ttl_ms)) = (&field, ttl_ms) {
            ttls.push(Element::FieldTtl(name.clone(), ttl_ms));
        }
        fields.push(field);
    }
    fields.append(&mut ttls);
}

#[cfg(test)]
mod tests;
