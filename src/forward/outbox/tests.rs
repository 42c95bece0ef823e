use super::*;
use crate::forward::frames::HEADER_BYTES;
use std::io::Read;
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;

#[test]
fn waiting_frames_count_as_memory_and_only_an_incomplete_batch_is_withdrawn() {
    let memory = ClientMemory::new(2 * CHUNK_BYTES);
    let share = &memory.output;
    let outbox = Outbox::counted_in(&memory);
    assert!(outbox.send(FrameKind::Batch, 1, &[&vec![0; 10 * CHUNK_BYTES]]));
    assert!(outbox.send(FrameKind::Batch, 2, &[&vec![0; 2 * CHUNK_BYTES]]));
    assert!(outbox.take(&mut Vec::new(), Duration::ZERO));
    assert!(share.is_exhausted());
    assert_eq!([1, 2, 1].map(|lane| outbox.withdraw(lane)), [true, false, false]);
    assert!(!share.is_exhausted() && outbox.backlog(1) == 0);
}

#[test]
fn a_small_frame_overtakes_a_large_one_of_another_lane_but_not_of_its_own() {
    let outbox = Outbox::default();
    assert!(outbox.send(FrameKind::Batch, 1, &[&vec![0; 10 * CHUNK_BYTES]]));
    assert!(outbox.send(FrameKind::Cancel, 1, &[]));
    assert!(outbox.send(FrameKind::Batch, 2, &[b"small"]));
    let mut out = Vec::new();
    let mut chunks = Vec::new();
    while chunks.len() < 12 && outbox.take(&mut out, Duration::ZERO) {
        let mut rest = &out[..];
        while let Some((header, chunk)) = ChunkHeader::read(rest).expect("valid") {
            chunks.push((header.kind, header.lane));
            rest = &rest[HEADER_BYTES + chunk.len()..];
        }
    }
    assert_eq!(
        chunks,
        [&[(FrameKind::Batch, 2)][..], &[(FrameKind::Batch, 1); 10], &[(FrameKind::Cancel, 1)]].concat()
    );
    outbox.close();
    assert!(!outbox.send(FrameKind::Batch, 3, &[]));
    assert!(!outbox.take(&mut out, Duration::ZERO));
}

#[test]
fn a_link_that_exhausts_the_memory_for_messages_reports_each_gap_in_its_place() {
    use FrameKind::{EndMarker, Lost, Message, Synced};
    let memory = ClientMemory::new(16 * CHUNK_BYTES);
    let outbox = Outbox::counted_in(&memory);
    for kind in [Message, Message, Message, Synced, Message, EndMarker] {
        let bytes = if kind == Message { 2 * CHUNK_BYTES } else { 1 };
        assert!(outbox.send(kind, SUBSCRIPTIONS_LANE, &[&vec![0; bytes]]));
    }
    assert!(memory.message.is_exhausted() && !memory.output.is_above(usize::MAX));
    memory.make_room_for_message();
    let kinds: Vec<_> = outbox.state.lock().lanes[&SUBSCRIPTIONS_LANE].frames.iter().map(|(kind, _)| *kind).collect();
    assert_eq!(kinds, [Message, Lost, Synced, Lost, EndMarker]);
    assert!(outbox.take(&mut Vec::new(), Duration::ZERO));
    assert!(!memory.message.is_above(usize::MAX));
}

#[test]
fn the_writer_completes_a_frame_that_a_sender_has_written_in_part() {
    let (ours, mut theirs) = UnixStream::pair().expect("descriptors are free");
    socket2::SockRef::from(&ours).set_send_buffer_size(1).expect("the kernel takes its minimum");
    theirs.set_nonblocking(true).expect("the socket is open");
    let outbox = Outbox::default();
    outbox.open(&Arc::new(Stream::from(TcpStream::from(OwnedFd::from(ours)))));
    let long: Vec<u8> = (0..=250).cycle().take(CHUNK_BYTES).collect();
    assert!(outbox.send_at_once(FrameKind::ReadPoint, 1, &[&long]));
    let mut wire = Vec::new();
    theirs.read_to_end(&mut wire).expect_err("the socket stays open");
    assert!((1..CHUNK_BYTES).contains(&wire.len()) && !outbox.is_flushed());

    // The socket has room again, but no frame may cut in: neither before the writer takes the rest, nor while it writes.
    let mut taken = Vec::new();
    for payload in [b"second", b"third!"] {
        assert!(outbox.send_at_once(FrameKind::ReadPoint, 1, &[payload]));
        theirs.read(&mut [0]).expect_err("nothing is written");
        assert!(outbox.take(&mut taken, Duration::ZERO));
        wire.extend_from_slice(&taken);
    }
    let mut rest = &wire[..];
    let mut payloads = Vec::new();
    while let Some((header, chunk)) = ChunkHeader::read(rest).expect("each CRC matches") {
        payloads.extend((header.kind != FrameKind::Ping).then_some(chunk));
        rest = &rest[HEADER_BYTES + chunk.len()..];
    }
    assert!(rest.is_empty() && payloads == [&long[..], b"second", b"third!"]);
}
