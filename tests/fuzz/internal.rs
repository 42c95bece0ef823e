//! The fuzz targets that need private items of the server, and so are compiled into its library. Each returns whether
//! its input was accepted, and none may panic. Those of the etcd port are in `src/protocols/etcd/fuzzing`.
//!
//! | target | input |
//! |---|---|
//! | `admin_requests` | an HTTP request to the admin port, with its query and login |
//! | `backups` | a backup file, which is restored and exported |
//! | `certificates` | a certificate or a key, in PEM or DER |
//! | `forward_frames` | the frames of a forwarding link, in either direction |
//! | `forwarded_requests` | the Redis requests of a forwarded batch |
//! | `lua_libraries` | JSON, MessagePack, a format of `struct` or `string.format`, or a pattern |
//! | `lua_scripts` | a script, which runs under stress of the collector |
//! | `peer_extensions` | a frame about read leases or a node's statistics; the value of an origin |
//! | `proxy_frames`, `proxy_preambles` | the frames between a proxy and a node, with their cursors; the state in them |
//! | `restore_payloads` | the value in a payload of RESTORE |
//! | `settings` | a settings file |
//! | `times` | a point in time, as people type it |

#[allow(dead_code, reason = "the other targets use the rest")]
#[path = "targets/checksums.rs"]
mod checksums;

use crate::commands::{dump, lua};
use crate::net::tls::ca::CertificateAuthority;
use crate::net::tls::names;
use crate::peers::wire::frame::Frame;
use crate::peers::wire::{cursor, node_stats, read_lease};
use crate::protocols::resp::decode_forwarded;
use crate::service::session::SharedState;
use crate::storage::files::origin::OriginValue;
use crate::{admin, config, forward, tools};
use apexkv_client::backup::{HEADER_BYTES, Trailer};
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use rustls::pki_types::CertificateDer;

type Target = (&'static str, fn(&[u8]) -> bool);

pub(crate) const TARGETS: [Target; 13] = [
    ("admin_requests", admin::fuzzing::requests),
    ("backups", backups),
    ("certificates", certificates),
    ("forward_frames", |input| forward::fuzzing::frames(input, decode_forwarded)),
    ("forwarded_requests", forwarded_requests),
    ("lua_libraries", lua::fuzzing::libraries),
    ("lua_scripts", lua::fuzzing::scripts),
    ("peer_extensions", peer_extensions),
    ("proxy_frames", tools::proxy::fuzzing::frames),
    ("proxy_preambles", crate::protocols::resp::proxied::fuzz_preamble),
    ("restore_payloads", dump::fuzzing::payloads),
    ("settings", config::sources::fuzzing::settings),
    ("times", tools::fuzzing::times),
];

/// Sets the checksums of a backup's header and records, and appends the trailer.
fn complete_backup(file: &mut Vec<u8>) {
    let Some((header, records)) = file.split_first_chunk_mut::<HEADER_BYTES>() else { return };
    let (fields, crc) = header.split_at_mut(HEADER_BYTES - 4);
    crc.copy_from_slice(&crc32fast::hash(fields).to_le_bytes());
    checksums::records(records);
    let mut trailer = Trailer::behind(header);
    let mut rest = &*records;
    while rest.len() >= checksums::RECORD_HEADER
        && let Some(record) = rest.split_off(..checksums::RECORD_HEADER + checksums::u32_at(rest, 0) as usize)
    {
        trailer.add(1, record);
    }
    file.truncate(HEADER_BYTES + trailer.record_bytes as usize);
    file.extend(trailer.encode());
}

/// The first byte says whether the file is to be completed.
fn backups(input: &[u8]) -> bool {
    let [completes, file @ ..] = input else { return false };
    let mut file = file.to_vec();
    if completes % 2 == 1 {
        complete_backup(&mut file);
    }
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("backup");
    std::fs::write(&path, file).expect("the scratch directory is writable");
    let Ok(export) = tools::fuzzing::export_backup(&path, &scratch.path().join("data")) else { return false };
    for line in str::from_utf8(&export).expect("an export is text").lines() {
        serde_json::from_str::<&serde_json::value::RawValue>(line).expect(line);
    }
    true
}

fn certificates(input: &[u8]) -> bool {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    for name in ["ca.pem", "node.pem", "node.key"] {
        std::fs::write(scratch.path().join(name), input).expect("the scratch directory is writable");
    }
    let certificate = CertificateDer::from(input);
    let accepted = [
        CaBundle::read(scratch.path()).is_ok_and(|bundle| bundle.roots().is_ok()),
        CertificateAndKey::read(scratch.path()).is_ok(),
        CertificateAuthority::of_key(&String::from_utf8_lossy(input)).is_ok(),
        names::check(Some(&certificate), "localhost:8001").is_ok(),
        names::user_of(&certificate).is_some(),
        names::common_name(&certificate).is_some(),
        !names::hosts_of(&certificate).is_empty(),
    ];
    accepted.contains(&true)
}

fn forwarded_requests(input: &[u8]) -> bool {
    decode_forwarded(input, 2, &SharedState::default()).iter().any(|request| request.call().is_some())
}

fn peer_extensions(input: &[u8]) -> bool {
    let frame = Frame { head: input.to_vec(), records: Vec::new() };
    let accepted = [
        matches!(cursor::decode(&frame), Ok(Some(_))),
        matches!(read_lease::decode(&frame), Ok(Some(_))),
        node_stats::extras(&frame).is_some(),
        OriginValue::parse(1, input).is_some(),
    ];
    accepted.contains(&true)
}

#[test]
fn each_target_accepts_its_sound_inputs_and_survives_damaged_ones() {
    for target in TARGETS {
        apexkv_kit::corpus::check(target);
    }
}
