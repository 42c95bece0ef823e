use super::*;

#[test]
fn a_refused_increment_is_not_a_violation() {
    let mut ledger = BankLedger::default();
    for reply in [":7", "-OOM no memory", "-MISCONF no disk", "-NOLEADER", "-UNKNOWN it may be done", "-ERR no number"]
    {
        record_reply(&mut ledger, &RedisReply::of(reply));
    }
    assert_eq!((ledger.added, ledger.unknown, ledger.violations.len()), (1, 1, 1), "{:?}", ledger.violations);
}

#[test]
fn a_key_that_keys_does_not_find_counts_as_absent() {
    let read = |exec: &str| found(&RedisReply::of(exec));
    assert_eq!(read("*2|*0|+v"), Some(Answer::Absent), "GET alone has found it");
    assert_eq!(read("*2|*1|+name|+v"), Some(Answer::Found { version: None, value: b"v".to_vec() }));
    assert_eq!(read("*2|*1|+name|$-1"), Some(Answer::Absent), "it was removed between KEYS and GET");
    assert_eq!(read("-EXECABORT"), None);
}

#[test]
fn a_lost_or_doubled_increment_of_an_unshared_counter_is_a_violation() {
    let is_valid = |replies: &str| {
        let mut expected = 1..=1;
        replies.split(' ').all(|reply| check_increment(&mut expected, &RedisReply::of(reply)).is_ok())
    };
    for replies in [":1 :2", ":1 -OVERLOAD :2", "-UNKNOWN :2", "-UNKNOWN :1 :3"] {
        assert!(is_valid(replies), "{replies}");
    }
    for replies in [":1 :1", ":1 :3", "-OVERLOAD :2", "-UNKNOWN :3", "-UNKNOWN :2 :4", "+OK"] {
        assert!(!is_valid(replies), "{replies}");
    }
}
