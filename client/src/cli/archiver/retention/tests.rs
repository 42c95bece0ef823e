use super::*;
use std::fs::File;
use std::time::SystemTime;

const DAY: Duration = Duration::from_secs(86_400);

#[test]
fn all_of_the_retained_time_and_two_bases_stay() {
    let dir = tempfile::tempdir().expect("a scratch directory");
    let list = || Series::list(dir.path()).expect("it is readable");
    for (base, days) in [(10, 10), (20, 8), (30, 6), (40, 4)] {
        let file = File::create(list().base_path(base)).expect("it is writable");
        file.set_modified(SystemTime::now() - days * DAY).expect("it is ours");
        File::create(list().changes_path(&(base - 4..=base + 5))).expect("it is writable");
    }
    for (days, first, files) in [(11, 10, 4), (7, 20, 3), (1, 30, 2)] {
        delete_expired(&mut list(), days * DAY).expect("it is writable");
        let entries = first..=45;
        assert_eq!((list().restorable(None), list().changes.len()), (vec![entries], files));
    }
    assert!(is_base_due(&list(), 3 * DAY) && !is_base_due(&list(), 5 * DAY));
    let large = File::create(list().changes_path(&(46..=50))).expect("it is writable");
    large.set_len(CHANGE_BYTES_MIN + 1).expect("the file is sparse");
    assert!(is_base_due(&list(), 5 * DAY));
}
