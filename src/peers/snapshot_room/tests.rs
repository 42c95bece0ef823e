use super::*;
use proptest::prelude::*;

fn room() -> impl Strategy<Value = SnapshotRoom> {
    (0..60_u64, 0..40_u64, 0..40_u64, 1..4_u64).prop_map(|(needed, free, own_files, segment)| SnapshotRoom {
        needed,
        free,
        own_files,
        segment,
        manifest: ManifestFit::Fits,
    })
}

fn files() -> impl Strategy<Value = OwnFiles> {
    proptest::sample::select(vec![OwnFiles::Empty, OwnFiles::Live, OwnFiles::Quarantined])
}

proptest! {
    #[test]
    fn files_are_dropped_only_if_that_is_safe_and_helps(room in room(), files in files(), is_checked: bool, is_whole: bool) {
        if decide(room, files, is_checked, || is_whole) == RoomDecision::DropFiles {
            prop_assert!(is_checked);
            prop_assert!(files == OwnFiles::Live || (files == OwnFiles::Quarantined && is_whole));
            let free = room.free + room.own_files - room.segment;
            let emptied = SnapshotRoom { free, own_files: room.segment, ..room };
            prop_assert_eq!(decide(emptied, OwnFiles::Empty, false, || false), RoomDecision::Receive);
        }
    }

    #[test]
    fn no_snapshot_is_checked_in_vain(room in room(), files in files(), is_whole: bool) {
        let asks = decide(room, files, false, || is_whole) == RoomDecision::CheckFirst;
        prop_assert_eq!(asks, decide(room, files, true, || is_whole) == RoomDecision::DropFiles);
    }

    #[test]
    fn freeing_the_missing_bytes_ends_a_refusal(room in room(), files in files()) {
        if let RoomDecision::Refuse(NoRoom::DiskTooSmall(missing)) = decide(room, files, true, || true) {
            let decision = decide(SnapshotRoom { free: room.free + missing, ..room }, files, true, || true);
            prop_assert!(matches!(decision, RoomDecision::Receive | RoomDecision::DropFiles));
        }
    }
}

#[test]
fn quarantined_files_make_room_in_the_manifest_only_beside_a_whole_majority() {
    let refusal = |is_quarantine_in_the_way| RoomDecision::Refuse(NoRoom::TooManyFiles { is_quarantine_in_the_way });
    for (manifest, with_majority, without) in [
        (ManifestFit::Fits, RoomDecision::Receive, RoomDecision::Receive),
        (ManifestFit::Crowded, RoomDecision::DropFiles, RoomDecision::Receive),
        (ManifestFit::OnlyWithoutQuarantine, RoomDecision::DropFiles, refusal(true)),
        (ManifestFit::Never, refusal(false), refusal(false)),
    ] {
        let room = SnapshotRoom { needed: 10, free: 100, own_files: 10, segment: 1, manifest };
        assert_eq!(decide(room, OwnFiles::Quarantined, true, || true), with_majority);
        assert_eq!(decide(room, OwnFiles::Quarantined, true, || false), without);
    }
}
