use super::*;

/// Later releases read the mark, so it must never change.
#[test]
fn a_mark_holds_for_one_level() {
    let random = 0x0123_4567_89ab_cdef_0123_4567_89ab_cdef;
    let id = marked(random, 2);
    assert_eq!(id, 0x0123_4567_89ab_cdef_0123_4567_02c6_cfa2);
    assert_eq!([id, marked(random, 3), random].map(marked_level), [Some(2), Some(3), None]);
}
