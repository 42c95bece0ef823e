use super::*;
use crate::forward::frames::HEADER_BYTES;

#[test]
fn waiting_frames_count_as_memory_and_only_an_incomplete_batch_is_withdrawn() {
    let (share, mut out) = (Share::new(CHUNK_BYTES, std::sync::Arc::default()), Vec::new());
    let outbox = Outbox::counted_in(share.clone());
    assert!(
        outbox.send(FrameKind::Batch, 1, &[&vec![0; 10 * CHUNK_BYTES]]) && outbox.send(FrameKind::Batch, 2, &[&vec![0; 2 * CHUNK_BYTES]])
    );
    assert!(outbox.take(&mut out, Duration::ZERO) && share.is_exhausted());
    assert_eq!([1, 2, 1].map(|lane| outbox.withdraw(lane)), [true, false, false]);
    assert!(!share.is_exhausted() && outbox.backlog(1) == 0);
}

#[test]
fn a_small_frame_overtakes_a_large_one_of_another_lane_but_not_of_its_own() {
    let (outbox, mut out, mut chunks) = (Outbox::default(), Vec::new(), Vec::new());
    assert!(outbox.send(FrameKind::Batch, 1, &[&vec![0; 10 * CHUNK_BYTES]]));
    assert!(outbox.send(FrameKind::Cancel, 1, &[]) && outbox.send(FrameKind::Batch, 2, &[b"small"]));
    while chunks.len() < 12 && outbox.take(&mut out, Duration::ZERO) {
        let mut rest = &out[..];
        while let Some((header, chunk)) = ChunkHeader::read(rest).expect("valid") {
            chunks.push((header.kind, header.lane));
            rest = &rest[HEADER_BYTES + chunk.len()..];
        }
    }
    assert_eq!(chunks, [&[(FrameKind::Batch, 2)][..], &[(FrameKind::Batch, 1); 10], &[(FrameKind::Cancel, 1)]].concat());
    outbox.close();
    assert!(!outbox.send(FrameKind::Batch, 3, &[]) && !outbox.take(&mut out, Duration::ZERO));
}
