use super::{Refusal, Situation};

#[test]
fn only_the_marker_of_the_same_source_overrides_the_signs_of_a_finished_move() {
    let rehearsed =
        Situation { may_replace: true, source_has_keys: true, target_has_keys: true, ..Situation::default() };
    assert_eq!(rehearsed.refusal(), None);
    let signs = [
        (Situation { source_is_fenced: true, ..rehearsed }, Refusal::FencedSource),
        (Situation { cut_over_file_exists: true, ..rehearsed }, Refusal::FileExists),
        (Situation { source_has_keys: false, ..rehearsed }, Refusal::EmptySource),
    ];
    for (situation, refusal) in signs {
        let marked = Situation { target_has_marker: true, ..situation };
        assert_eq!(marked.refusal(), Some(refusal));
        assert_eq!(Situation { is_resumed: true, ..marked }.refusal(), None);
        assert_eq!(Situation { is_resumed: true, may_replace: false, ..marked }.refusal(), Some(Refusal::Unfinished));
    }
}

#[test]
fn an_etcd_that_has_lost_its_disks_does_not_empty_the_copy() {
    let resumed = Situation {
        may_replace: true,
        target_has_keys: true,
        target_has_marker: true,
        is_resumed: true,
        ..Situation::default()
    };
    assert_eq!(Situation { source_may_reuse_identity: true, ..resumed }.refusal(), Some(Refusal::EmptySource));
}
