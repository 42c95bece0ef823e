use super::*;
use crate::storage::files::identity::InitialMember;

#[test]
fn a_manifest_reads_back() {
    let extent = Extent { first: 10, last: 20, end: 6000 };
    let listed = |id, state| ManifestEntry { id, node: 7, length: 1 << 20, state };
    let bootstrap = BootstrapRecord { cluster: 1, members: vec![InitialMember { id: "a:1".to_owned(), uuid: 5 }] };
    let mut manifest = Manifest {
        base: EntryId { term: 1, index: 2 },
        base_hash: StateHash::from_number(9),
        base_membership: None,
        seen: Some(MembershipEntry { id: EntryId { term: 3, index: 4 }, ..MembershipEntry::founded(&bootstrap) }),
        applied: 3,
        last_id: 4,
        hints_required_through: 0,
        floor: EntryId { term: 7, index: 8 },
        distrusted: true,
        segments: vec![
            listed(1, FileState::Sealed(Extent { first: 3, last: 9, end: 5000 })),
            ManifestEntry { id: 2, node: 0, length: 0, state: FileState::Dropped },
            listed(3, FileState::Open),
        ],
    };
    manifest.segments.push(listed(4, FileState::Hinted(extent)));
    let payload = manifest.encode();
    assert_eq!(Manifest::decode(&payload).expect("just encoded"), manifest);
    let of_version = |version: u32| [&version.to_le_bytes(), &payload[4..]].concat();
    for (version, remedy) in [(VERSION - 1, "write them to a new cluster"), (VERSION_MAX + 1, "start a newer apexkv")] {
        let refused = Manifest::decode(&of_version(version)).expect_err("another format").to_string();
        assert!(refused.contains(remedy), "{refused}");
    }
    let data = listed(4, FileState::Data(extent));
    let golden = "0500000001000000010000000000000002000000000000000300000000000000040000000000000000000000070000000000000008000000000000000900000000000000010000000001030000000000000004000000000000002e000100000001000000010001000000010000000000050000000000000000000000000000000300613a310300613a3104000000050000000700000000000000000000000000000000001000000000000a0000000000000014000000000000007017000000000000";
    let bytes = Manifest { segments: vec![data], ..manifest }.encode();
    assert_eq!(bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>(), golden);
    for length in 0..payload.len() {
        assert!(Manifest::decode(&payload[..length]).is_err(), "truncated to {length}");
    }
}

#[test]
fn a_full_manifest_can_still_list_a_snapshot_of_the_same_size() {
    let mut manifest = Manifest::default();
    while manifest.can_list_segment(1) {
        let id = manifest.segments.len() as u32 + 1;
        manifest.segments.push(ManifestEntry { id, node: 7, length: 1 << 20, state: FileState::Open });
        manifest.last_id = id;
    }
    let files = manifest.segments.len();
    assert!(!manifest.fits(files, 1), "the snapshot does not fit until the current files are dropped");
    for listed in &mut manifest.segments {
        listed.state = FileState::Dropped;
    }
    assert!(manifest.fits(files, 1));
    let payload = manifest.encode();
    assert!(payload.len() + files * ENTRY_BYTES <= CAPACITY);
    assert_eq!(Manifest::decode(&payload).expect("just encoded").segments.len(), files);
}

/// An older release would otherwise open a directory whose upgrade entry is in a hinted segment, or has left the log.
#[test]
fn a_manifest_that_has_seen_a_higher_level_has_a_newer_version() {
    let bootstrap = BootstrapRecord { cluster: 1, members: vec![InitialMember { id: "a:1".to_owned(), uuid: 5 }] };
    let mut upgraded = MembershipEntry::founded(&bootstrap);
    assert_eq!(upgraded.membership.level, 1, "only an entry or a restore raises the level");
    for (level, version) in [(2, 6), (3, 7), (4, 8)] {
        std::sync::Arc::make_mut(&mut upgraded.membership).level = level;
        for (base_membership, seen) in [(Some(upgraded.clone()), None), (None, Some(upgraded.clone()))] {
            let manifest = Manifest { base_membership, seen, ..Manifest::default() };
            assert_eq!(manifest.encode()[..4], [version, 0, 0, 0]);
            assert_eq!(Manifest::decode(&manifest.encode()).expect("just encoded"), manifest);
        }
    }
}
