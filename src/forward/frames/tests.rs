use super::*;
use crate::runtime::fixture;
use crate::service::replies::format::{ReplyEnvelope, ReplySummary};
use apexkv_client::protocol::Status;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

#[test]
fn a_chunk_is_read_whole_or_not_yet_and_no_flipped_bit_passes() {
    let header = ChunkHeader { kind: FrameKind::EndMarker, lane: 7, frame_bytes: 9 };
    let mut bytes = Vec::new();
    header.write(&[b"ab", b"c"], &mut bytes);
    assert_eq!(ChunkHeader::read(&bytes).expect("valid"), Some((header, &b"abc"[..])));
    assert!((0..bytes.len()).all(|cut| matches!(ChunkHeader::read(&bytes[..cut]), Ok(None))));
    for bit in 0..8 * bytes.len() {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        assert!(!matches!(ChunkHeader::read(&flipped), Ok(Some(_))), "bit {bit}");
    }
}

#[test]
fn an_identity_travels_without_its_secret_and_no_certificate_makes_root() {
    let header = BatchHeader {
        client_ms: None,
        client: 1,
        term: 2,
        timeout_ms: 3,
        context: 4,
        has_scripts: true,
        follows_gap: false,
        is_ordered: false,
        is_call: true,
        first: Some(RequestId { source: 5, number: 6 }),
    };
    let user = |secret: &[u8]| ClientIdentity::LoggedIn {
        name: "ann".to_owned(),
        secret: secret.to_vec(),
        hash: Hash::of(b"secret"),
    };
    let certified = |name: &str| ClientIdentity::Certified(name.to_owned());
    for (sent, expected) in [
        (user(b"secret"), user(b"")),
        (certified("ann"), certified("ann")),
        (certified("root"), ClientIdentity::Anonymous),
    ] {
        let mut bytes = Vec::new();
        header.write(&sent, &mut bytes);
        assert!(BatchHeader::read(&mut Fields::new(&bytes)).is_ok_and(|read| read == (header, expected)));
    }
}

#[test]
fn this_release_sends_the_chunks_and_headers_of_0_2_0() {
    use FrameKind::*;
    let kinds = [
        Ping, Batch, Credit, Cancel, Interest, Sync, Replies, Rejected, Evicted, Synced, Message, Lost, EndMarker,
        EtcdUrl,
    ];
    let written = |write: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = Vec::new();
        write(&mut bytes);
        bytes
    };
    let mut frames =
        kinds.map(|kind| written(&|out| ChunkHeader { kind, lane: 7, frame_bytes: 9 }.write(&[b"abc"], out))).to_vec();
    let user = ClientIdentity::LoggedIn { name: "ann".to_owned(), secret: Vec::new(), hash: Hash::of(b"secret") };
    for (flag, identity) in
        [ClientIdentity::Anonymous, ClientIdentity::Certified("ann".to_owned()), user].iter().enumerate()
    {
        let [has_scripts, follows_gap, is_call] = [0, 1, 2].map(|other| other == flag);
        let header = BatchHeader {
            client_ms: None,
            client: 1,
            term: 2,
            timeout_ms: 3,
            context: 4,
            has_scripts,
            follows_gap,
            is_ordered: false,
            is_call,
            first: None,
        };
        frames.push(written(&|out| header.write(identity, out)));
    }
    let mut envelope = vec![0; ReplyEnvelope::BYTES];
    ReplyEnvelope { summary: ReplySummary { status: Status::NotFound, index: 5 }, length: 6 }.write(&mut envelope);
    frames.push(envelope);
    fixture::assert_released_frames("0.2.0/link_frames", &frames);
}

#[test]
fn this_release_sends_the_chunks_and_headers_of_0_3_0() {
    let mut frames = Vec::new();
    for (kind, lane) in [
        (FrameKind::Fence, 7),
        (FrameKind::ReadRequest, READS_LANE),
        (FrameKind::ReadPoint, READS_LANE),
        (FrameKind::Ping, PROGRESS_LANE),
    ] {
        let mut bytes = Vec::new();
        ChunkHeader { kind, lane, frame_bytes: 9 }.write(&[b"abc"], &mut bytes);
        frames.push(bytes);
    }
    let numbered = BatchHeader {
        client_ms: None,
        client: 1,
        term: 2,
        timeout_ms: 3,
        context: 4,
        has_scripts: false,
        follows_gap: false,
        is_ordered: false,
        is_call: true,
        first: Some(RequestId { source: 5, number: 6 }),
    };
    let mut bytes = Vec::new();
    numbered.write(&ClientIdentity::Anonymous, &mut bytes);
    frames.push(bytes);
    fixture::assert_released_frames("0.3.0/link_frames", &frames);
}

#[test]
fn this_release_sends_the_chunks_and_headers_of_0_4_0() {
    let mut frames = Vec::new();
    for kind in [FrameKind::LabelRequest, FrameKind::Label] {
        let mut bytes = Vec::new();
        ChunkHeader { kind, lane: 7, frame_bytes: 9 }.write(&[b"abc"], &mut bytes);
        frames.push(bytes);
    }
    let first = Some(RequestId { source: 5, number: 6 });
    let with_deadline = BatchHeader { client_ms: Some(7), is_call: true, first, ..BatchHeader::default() };
    let mut bytes = Vec::new();
    with_deadline.write(&ClientIdentity::Anonymous, &mut bytes);
    frames.push(bytes);
    fixture::assert_released_frames("0.4.0/link_frames", &frames);
}

#[test]
fn this_release_sends_and_understands_the_ordered_batches_of_0_5_0() {
    let first = Some(RequestId { source: 5, number: 6 });
    let ordered = BatchHeader {
        client: 1,
        term: 2,
        timeout_ms: 3,
        context: 4,
        is_ordered: true,
        first,
        ..BatchHeader::default()
    };
    let mut bytes = Vec::new();
    ordered.write(&ClientIdentity::Anonymous, &mut bytes);
    assert!(BatchHeader::read(&mut Fields::new(&bytes)).is_ok_and(|read| read == (ordered, ClientIdentity::Anonymous)));
    fixture::assert_released_frames("0.5.0/link_frames", &[bytes]);
}

/// The CRC is corrected after each change, so that the later checks are reached.
#[test]
fn changed_and_truncated_chunks_are_read_or_refused() {
    let mut random = ChaCha8Rng::seed_from_u64(fixture::seed());
    let mut read = 0;
    let mut refused = 0;
    let batch = BatchHeader {
        client_ms: Some(7),
        client: 1,
        term: 2,
        timeout_ms: 3,
        context: 4,
        has_scripts: false,
        follows_gap: true,
        is_ordered: false,
        is_call: false,
        first: Some(RequestId { source: 5, number: 6 }),
    };
    let user = ClientIdentity::LoggedIn { name: "ann".to_owned(), secret: Vec::new(), hash: Hash::of(b"secret") };
    let identities = [ClientIdentity::Anonymous, ClientIdentity::Certified("ann".to_owned()), user];
    for identity in identities.iter().cycle().take(fixture::rounds(20_000, 200_000) as usize) {
        let mut payload = Vec::new();
        let mut bytes = Vec::new();
        batch.write(identity, &mut payload);
        if random.random_bool(0.3) {
            payload.truncate(random.random_range(0..payload.len()));
        }
        ChunkHeader { kind: FrameKind::Batch, lane: 1, frame_bytes: payload.len() }.write(&[&payload], &mut bytes);
        for _ in 0..1 << random.random_range(0..6) {
            let at = random.random_range(0..bytes.len());
            bytes[at] = if random.random() { random.random() } else { random.random_range(0..3) };
        }
        let crc = crc(&bytes);
        LE::write_u32(&mut bytes[HEADER_BYTES - 4..], crc);
        let Ok(Some((header, chunk))) = ChunkHeader::read(&bytes) else { continue };
        let mut again = Vec::new();
        header.write(&[chunk], &mut again);
        assert!(bytes.starts_with(&again) && header.frame_bytes <= FRAME_BYTES_MAX, "{header:?} from {bytes:?}");
        match BatchHeader::read(&mut Fields::new(chunk)) {
            Ok(_) => read += 1,
            Err(_) => refused += 1,
        }
    }
    assert!(read > 100 && refused > 100, "{read} batch headers were read, and {refused} refused");
}

#[test]
fn a_call_gets_the_grace_only_up_to_a_client_deadline_that_its_node_has_sent() {
    let arrived = Instant::now();
    for (client_ms, seconds) in [(None, 5), (Some(2_000), 2), (Some(9_000), 9), (Some(u32::MAX), 65)] {
        let mut bytes = Vec::new();
        BatchHeader { timeout_ms: 5_000, client_ms, ..BatchHeader::default() }
            .write(&ClientIdentity::Anonymous, &mut bytes);
        let (header, _) = BatchHeader::read(&mut Fields::new(&bytes)).expect("valid");
        assert_eq!(header.call_deadline(arrived).end(Duration::from_secs(60)) - arrived, Duration::from_secs(seconds));
    }
}
