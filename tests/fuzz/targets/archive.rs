//! The change files of a continuous backup.

use super::memory::bounded;
use apexkv::storage::files::{data_file, record};
use apexkv_client::archive::{ChangeReader, Frame, file_header};

const CLUSTER: u128 = 1;

/// Sets the CRCs of all frames.
fn fix_checksums(file: &mut [u8]) {
    let mut rest = file.get_mut(32..).unwrap_or_default();
    while let Some((header, after)) = rest.split_first_chunk_mut::<72>() {
        let length = u32::from_le_bytes([header[52], header[53], header[54], header[55]]) as usize;
        let (records, next) = after.split_at_mut(length.min(after.len()));
        header[56..60].copy_from_slice(&crc32fast::hash(records).to_le_bytes());
        let crc = crc32fast::hash(&header[..68]);
        header[68..].copy_from_slice(&crc.to_le_bytes());
        rest = next;
    }
}

fn read(file: &[u8]) -> Vec<(Frame, Vec<u8>)> {
    let mut reader = ChangeReader::new(file, CLUSTER);
    std::iter::from_fn(|| reader.next_frame().ok()?.map(|(frame, records)| (frame, records.to_vec()))).collect()
}

pub(crate) fn file_of(frames: &[(Frame, Vec<u8>)]) -> Vec<u8> {
    let frames = frames.iter().flat_map(|(frame, records)| [&frame.header(records)[..], records].concat());
    file_header(CLUSTER).into_iter().chain(frames).collect()
}

pub(crate) fn change_files(input: &[u8]) {
    let Some((fixes, file)) = input.split_first() else { return };
    let mut file = file.to_vec();
    if fixes % 2 == 1 {
        fix_checksums(&mut file);
    }
    let frames = bounded((256 << 10) + 16 * file.len(), || read(&file));
    assert!(frames.is_sorted_by(|(one, _), (next, _)| one.last == next.previous && next.previous <= next.last));
    assert!(read(&file_of(&frames)) == frames);
    for (_, records) in &frames {
        let mut rest = &records[..];
        while let Ok((record, length)) = record::parse(rest) {
            assert!(data_file::only_operation(&record).is_none_or(|(key, _)| key.len() < length));
            rest = &rest[length..];
        }
    }
}
