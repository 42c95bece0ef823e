use super::*;
use crate::service::budgets::memory::Share;
use crate::service::replies::reply_queue::fixture::NoCluster;
use crate::service::session::SharedState;
use apexkv_client::protocol::{Extension, encode_extended_request, encode_request};
use proptest::prelude::*;

fn parsed(bytes: &[u8]) -> Parsed<'_> {
    let shared = &SharedState {
        limits: Limits { key_bytes_max: 16, value_bytes_max: 64, ..Limits::default() },
        ..SharedState::default()
    };
    let context = Context {
        shared,
        cluster: &NoCluster,
        metrics: &Default::default(),
        users: &Default::default(),
        caller: &Default::default(),
        session_memory: &Share::new(0, Arc::default()),
        is_remote: false,
        host: None,
        level: 2,
        values: None,
    };
    parse(bytes, &context)
}

/// Frames that are mostly valid, so that the test reaches all checks.
fn frame() -> impl Strategy<Value = Vec<u8>> {
    let parts = (
        0u8..0x14,
        prop::collection::vec(any::<u8>(), 0..20),
        prop::collection::vec(any::<u8>(), 0..80),
        any::<bool>(),
    );
    parts.prop_map(|(command, key, value, extended)| {
        let mut frame = Vec::new();
        if extended {
            encode_extended_request(&mut frame, Command::Ping, &key, &[&value], Extension::default());
        } else {
            encode_request(&mut frame, Command::Ping, &key, &[&value]);
            frame[0] = command;
        }
        frame
    })
}

proptest! {
    #[test]
    fn any_bytes_are_parsed_without_panic_or_large_allocations(input in prop::collection::vec(any::<u8>(), 0..200)) {
        if let Parsed::Incomplete { bytes, .. } = parsed(&input) {
            prop_assert!(bytes > input.len() && bytes <= EXTENDED_REQUEST_HEADER + 16 + 64 + 8);
        }
    }

    #[test]
    fn a_frame_parses_the_same_whatever_follows(frame in frame(), rest in prop::collection::vec(any::<u8>(), 0..50)) {
        let whole = parsed(&frame);
        prop_assert!(!matches!(whole, Parsed::Incomplete { .. }), "a whole frame was not enough");
        prop_assert_eq!(format!("{:?}", parsed(&[frame.as_slice(), &rest].concat())), format!("{whole:?}"));
        for cut in 0..frame.len() {
            match parsed(&frame[..cut]) {
                Parsed::Incomplete { bytes, .. } => prop_assert!(bytes > cut && bytes <= frame.len()),
                Parsed::Fatal(_) => prop_assert!(matches!(whole, Parsed::Fatal(_)), "fatal only after {cut} bytes"),
                other => prop_assert!(false, "a frame of {} bytes was {other:?} after {cut}", frame.len()),
            }
        }
    }
}
