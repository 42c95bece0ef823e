use super::*;

const fn disk(free: u64) -> DiskLevel {
    DiskLevel { free, headroom: 40 }
}

const AMPLE: Space = Space {
    own: disk(160),
    majority: disk(80),
    room: 80,
    is_count_tight: false,
    segment_bytes: 10,
    is_own_disk_full: false,
    merges_lack_room: false,
    is_obstructed: false,
    leads_full_voter: false,
    index_bytes: 50,
    index_limit: 100,
    is_eviction_on: false,
};

fn consequences(space: Space) -> String {
    let rules = space.rules();
    let answers = [
        ("accounting", rules.needs_accounting),
        ("only-removals", rules.accepts_only_removals),
        ("no-pieces", rules.forbids_new_pieces),
        ("no-producers", space.refuses_producers()),
        ("index-shares", space.rations_index()),
        ("disk-shares", space.rations_disks()),
        ("hold", space.holds_values_after_eviction()),
        ("small", space.needs_small_removals()),
        ("orphans", space.removes_small_orphans_first()),
        ("merge", space.is_tight()),
        ("log", space.shortens_log(false)),
        ("history", space.shortens_history(0)),
    ];
    let names: Vec<&str> = answers.into_iter().filter(|(_, holds)| *holds).map(|(name, _)| name).collect();
    names.join(" ")
}

#[test]
fn each_shortage_has_its_consequences() {
    let table = [
        (AMPLE, ""),
        (Space { own: disk(159), ..AMPLE }, "history"),
        (Space { own: disk(79), ..AMPLE }, "hold history"),
        (Space { own: disk(40), majority: disk(40), ..AMPLE }, "accounting hold history"),
        (Space { own: disk(39), is_count_tight: true, ..AMPLE }, "hold orphans merge log history"),
        (Space { majority: disk(79), ..AMPLE }, "accounting"),
        (Space { majority: disk(39), ..AMPLE }, "accounting no-producers disk-shares orphans"),
        (
            Space { own: disk(39), is_count_tight: true, majority: disk(39), ..AMPLE },
            "accounting no-producers disk-shares hold orphans merge log history",
        ),
        (Space { merges_lack_room: true, ..AMPLE }, "merge history"),
        (Space { is_own_disk_full: true, ..AMPLE }, "small orphans merge history"),
        (
            Space { is_own_disk_full: true, leads_full_voter: true, ..AMPLE },
            "accounting only-removals no-producers small orphans merge history",
        ),
        (Space { is_own_disk_full: true, own: disk(159), ..AMPLE }, "small orphans merge log history"),
        (Space { leads_full_voter: true, ..AMPLE }, ""),
        (Space { is_obstructed: true, ..AMPLE }, "small orphans"),
        (
            Space { is_obstructed: true, leads_full_voter: true, ..AMPLE },
            "accounting only-removals no-producers small orphans",
        ),
        (Space { index_bytes: 51, ..AMPLE }, "no-pieces"),
        (Space { index_bytes: 94, is_eviction_on: true, ..AMPLE }, ""),
        (Space { index_bytes: 95, ..AMPLE }, "accounting no-pieces"),
        (Space { index_bytes: 100, ..AMPLE }, "accounting no-pieces no-producers index-shares"),
    ];
    for (space, expected) in table {
        assert_eq!(consequences(space), expected, "{space:?}");
    }
}

#[test]
fn deletes_shorten_the_log_only_in_a_shortage() {
    assert!(!AMPLE.shortens_log(true));
    let without_headroom = Space { own: DiskLevel { free: 0, headroom: 0 }, is_own_disk_full: true, ..AMPLE };
    assert!(without_headroom.shortens_log(true) && !without_headroom.shortens_log(false));
}

#[test]
fn extra_log_goes_well_before_the_warning() {
    // Each case has the free space, the size of the disk and the size of this node's files, in MiB.
    for (sizes, expected) in [
        ([35_000, 100_000, 65_000], true),
        ([29_000, 100_000, 71_000], false),
        ([5_000, 100_000, 1_000], true),
        ([1_500, 100_000, 1_000], false),
        ([35_000, 0, 1_000], false),
    ] {
        let [free, size, files] = sizes.map(|mebibytes: u64| mebibytes << 20);
        assert_eq!(Space { own: disk(free), ..AMPLE }.has_disk_to_spare(size, files, 0), expected, "{sizes:?}");
    }
}
