use super::{FenceUse, FoundMarker, Overlap, Refusal, Situation, Survey};

fn marker(overlap: Overlap) -> FoundMarker {
    FoundMarker { database: 0, key: Vec::new(), source: "run".to_owned(), overlap, fence: FenceUse::Never }
}

fn survey(source_keys: u64, target_keys: u64, overlap: Overlap) -> Survey {
    Survey {
        source_identity: "run".to_owned(),
        source_keys,
        target_keys,
        target_markers: vec![marker(overlap)],
        ..Survey::default()
    }
}

fn replacing(survey: &Survey) -> Situation<'_> {
    Situation {
        survey,
        may_replace: true,
        fences: true,
        cut_over_file_exists: false,
        source_is_fenced: false,
        owes_fence: false,
        is_resumed: false,
    }
}

#[test]
fn only_the_marker_of_the_same_source_overrides_the_signs_of_a_finished_move_or_of_lost_data() {
    let [whole, shrunk, empty] = [100, 1, 0].map(|keys| survey(keys, 100, Overlap::Within));
    assert_eq!(replacing(&whole).refusal(), None);
    let signs = [
        (Situation { source_is_fenced: true, ..replacing(&whole) }, Refusal::FencedSource),
        (Situation { cut_over_file_exists: true, ..replacing(&whole) }, Refusal::FileExists),
        (replacing(&empty), Refusal::EmptySource),
        (replacing(&shrunk), Refusal::ShrunkSource(&shrunk.target_markers[0])),
    ];
    for (situation, refusal) in signs {
        assert_eq!(situation.refusal(), Some(refusal));
        let situation = Situation { owes_fence: situation.source_is_fenced, ..situation };
        assert_eq!(Situation { is_resumed: true, ..situation }.refusal(), None);
        assert_eq!(
            Situation { is_resumed: true, may_replace: false, ..situation }.refusal(),
            Some(Refusal::Unfinished)
        );
    }
}

#[test]
fn a_resumed_move_trusts_neither_an_identity_that_outlasts_the_data_nor_an_old_promise() {
    let wiped = Survey { may_reuse_identity: true, ..survey(0, 100, Overlap::Within) };
    assert_eq!(Situation { is_resumed: true, ..replacing(&wiped) }.refusal(), Some(Refusal::EmptySource));
    let whole = survey(100, 100, Overlap::Within);
    let unfenced = Situation { is_resumed: true, fences: false, cut_over_file_exists: true, ..replacing(&whole) };
    assert_eq!(unfenced.refusal(), Some(Refusal::FileExists));
}

#[test]
fn a_move_may_fence_unless_a_move_of_other_keys_does() {
    let mut beside = survey(100, 0, Overlap::None);
    assert_eq!(replacing(&beside).refusal(), None);
    beside.target_markers[0].fence = FenceUse::Planned;
    assert_eq!(replacing(&beside).refusal(), Some(Refusal::SharedFence(&beside.target_markers[0])));
}
