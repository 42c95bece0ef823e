use super::*;

fn log_with_terms(terms: &[u64]) -> LogTerms {
    let mut log = LogTerms::new(EntryId::default(), Config::default());
    for term in terms {
        log.push(*term);
    }
    log
}

#[test]
fn terms_are_found_at_every_index_and_nowhere_else() {
    let terms = [1, 1, 1, 4, 4, 5, 5, 6, 6, 6];
    let log = log_with_terms(&terms);
    for (at, term) in terms.iter().enumerate() {
        assert_eq!(log.term_of(at as u64 + 1), Some(*term));
    }
    assert_eq!(log.term_of(0), Some(0));
    assert_eq!(log.term_of(11), None);
}

#[test]
fn entries_have_the_terms_of_the_log() {
    let terms = [1, 1, 2, 5, 5, 5, 7];
    let log = log_with_terms(&terms);
    for first in 1..=7_u64 {
        for count in 0..=(8 - first) {
            let entries = log.entries(first, count);
            let flat: Vec<u64> = entries.runs.iter().flat_map(|run| vec![run.term; run.count as usize]).collect();
            assert_eq!(flat, terms[first as usize - 1..(first - 1 + count) as usize]);
        }
    }
}

#[test]
fn a_hint_never_has_a_greater_term_or_index_than_wanted() {
    let log = log_with_terms(&[1, 1, 2, 2, 4, 4]);
    let id = |term, index| EntryId { term, index };
    assert_eq!(log.hint(id(3, 6)), id(2, 4));
    assert_eq!(log.hint(id(4, 9)), id(4, 6));
    assert_eq!(log.hint(id(1, 5)), id(1, 2));
    assert_eq!(log.hint(id(0, 5)), id(0, 0));
}

#[test]
fn the_last_entry_of_a_term_is_found() {
    let mut log = LogTerms::new(EntryId { term: 2, index: 5 }, Config::default());
    assert_eq!([1, 2, 3].map(|term| log.last_of(term)), [0, 5, 0]);
    for (term, count) in [(2, 2), (4, 1), (7, 3)] {
        log.extend(term, count);
    }
    assert_eq!([1, 2, 3, 4, 5, 6, 7, 8].map(|term| log.last_of(term)), [0, 7, 0, 8, 0, 0, 11, 0]);
}

#[test]
fn truncation_reverts_configurations() {
    let mut log = log_with_terms(&[1, 1, 1]);
    let config = Config { voters: vec![crate::raft::NodeId(7)], learners: vec![] };
    log.push_config(2, config.clone());
    assert_eq!(log.config(), &config);
    log.truncate(2);
    assert_eq!(log.config(), &Config::default());
    assert_eq!(log.last(), EntryId { term: 1, index: 1 });
}

#[test]
fn compaction_keeps_terms_above_the_base() {
    let terms = [1, 1, 2, 2, 3];
    for to in 1..=5_u64 {
        let mut log = log_with_terms(&terms);
        log.compact(to);
        assert_eq!(log.base(), EntryId { term: terms[to as usize - 1], index: to });
        for index in to..=5 {
            assert_eq!(log.term_of(index), Some(terms[index as usize - 1]), "base {to} index {index}");
        }
        assert_eq!(log.term_of(to - 1), None);
        assert_eq!(log.push(9), EntryId { term: 9, index: 6 });
        assert_eq!(log.term_of(6), Some(9));
    }
}
