use super::*;

fn id(term: u64, index: u64) -> EntryId {
    EntryId { term, index }
}

#[test]
fn known_entries_bound_the_terms_of_the_holes() {
    let mut terms = KnownTerms::default();
    for known in [id(2, 3), id(2, 7), id(5, 12), id(5, 10), id(3, 8)] {
        assert!(terms.note(known), "{known}");
    }
    assert_eq!(
        (terms.next_term(1), terms.next_term(5), terms.next_term(8), terms.next_term(9)),
        (Some(2), Some(2), Some(3), Some(5))
    );
    assert_eq!((terms.next_term(12), terms.next_term(13)), (Some(5), None));
    assert_eq!((terms.proofs(4, 9), terms.proofs(4, 2), terms.proofs(9, 2)), (vec![2, 3, 5], vec![2, 5], vec![5]));
    assert_eq!((terms.bounds(1), terms.bounds(5), terms.bounds(9), terms.bounds(11)), ((1, 2), (2, 2), (3, 5), (5, 5)));
    assert_eq!((terms.last_of(2), terms.last_of(4), terms.last_of(5)), (7, 0, 12));
    assert_eq!(
        (terms.bound_of(2, 20), terms.bound_of(3, 20), terms.bound_of(4, 20), terms.bound_of(5, 20)),
        (7, 9, 9, 20)
    );
    assert_eq!((terms.bound_of(1, 20), terms.bound_of(6, 20), terms.bound_of(6, 12)), (2, 20, 0));
    assert_eq!(terms.newest(), id(5, 12));
}

#[test]
fn a_contradictory_entry_is_rejected_and_changes_nothing() {
    let mut terms = KnownTerms::default();
    assert!(terms.note(id(2, 3)) && terms.note(id(4, 9)));
    let before = terms.clone();
    for wrong in [id(4, 3), id(3, 3), id(3, 9), id(2, 9), id(1, 3), id(5, 8), id(0, 1), id(1, 4)] {
        assert!(!terms.note(wrong), "{wrong}");
    }
    assert_eq!(terms, before);
}
