//! Property tests shared by the families of frames.

/// Generates the tests that every family of frames must pass. The enclosing module must have `encode`, `decode` and a
/// proptest strategy `message`.
macro_rules! test_frames {
    ($message:ty, $kinds:expr) => {
        fn read_back(bytes: &[u8]) -> Result<Option<$message>> {
            frame::read(&mut &bytes[..])?.map(decode).transpose()
        }

        fn bytes_of(message: &$message) -> Vec<u8> {
            let mut out = Vec::new();
            encode(&mut out, message).expect("within the limits");
            out
        }

        proptest! {
            #[test]
            fn every_frame_round_trips(message in message()) {
                prop_assert_eq!(read_back(&bytes_of(&message)).expect("a good frame"), Some(message));
            }

            #[test]
            fn a_truncated_frame_is_refused(message in message(), cut in 1..40_usize) {
                let bytes = bytes_of(&message);
                prop_assert!(read_back(&bytes[..bytes.len() - cut.min(bytes.len() - 1)]).is_err());
            }

            #[test]
            fn arbitrary_fields_never_panic(
                kind in $kinds,
                fields in proptest::collection::vec(any::<u8>(), 0..80),
                more in any::<bool>(),
            ) {
                let head = [&[kind][..], &fields].concat();
                let _ = decode(Frame { head, records: vec![0; usize::from(more)] });
            }
        }
    };
}
pub(super) use test_frames;
