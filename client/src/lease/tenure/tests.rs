use super::*;

fn at(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn holding(key: &[u8], version: u64) -> Tenure {
    let mut tenure = Tenure::new(at(30), at(100));
    assert!(tenure.claim(key));
    tenure.expect(key, Some(version));
    tenure
}

#[test]
fn the_ttl_counts_from_when_the_renewal_was_sent() {
    let mut tenure = Tenure::new(at(30), at(100));
    assert_eq!((tenure.renew_at(), tenure.remaining(at(105))), (at(110), at(25)));
    tenure.confirm(at(110), &[], &[], at(120));
    assert_eq!((tenure.renew_at(), tenure.remaining(at(120))), (at(120), at(20)));
    assert_eq!((tenure.remaining(at(136)), tenure.remaining(at(137))), (at(4), Duration::ZERO));
}

#[test]
fn a_late_renewal_does_not_bring_a_lease_back() {
    let mut tenure = Tenure::new(at(30), at(100));
    tenure.confirm(at(126), &[], &[], at(127));
    assert_eq!(tenure.loss(at(127)), Some(&Loss::NotRenewed));
}

#[test]
fn a_changed_key_loses_the_lease_unless_the_holder_changed_it_during_the_read() {
    for (version, loss) in
        [(7, None), (0, Some(Loss::KeyChanged(b"k".to_vec()))), (8, Some(Loss::KeyChanged(b"k".to_vec())))]
    {
        let mut tenure = holding(b"k", 7);
        tenure.confirm(at(110), &tenure.checks(), &[version], at(111));
        assert_eq!(tenure.loss(at(111)), loss.as_ref());
    }
    let mut tenure = holding(b"k", 7);
    let checks = tenure.checks();
    tenure.unclaim(b"k");
    assert!(tenure.claim(b"k"));
    assert!(!tenure.claim(b"k"));
    tenure.expect(b"k", Some(9));
    tenure.confirm(at(110), &checks, &[0], at(111));
    assert_eq!(tenure.remaining(at(111)), at(29));
}

#[test]
fn a_released_key_is_checked_only_if_a_lost_request_may_bring_it_back() {
    let mut tenure = holding(b"k", 7);
    tenure.unclaim(b"k");
    assert_eq!(tenure.checks(), []);

    let mut tenure = holding(b"k", 7);
    tenure.doubt(b"k");
    tenure.unclaim(b"k");
    tenure.confirm(at(110), &tenure.checks(), &[0], at(111));
    assert_eq!(tenure.loss(at(111)), None);
    tenure.confirm(at(120), &tenure.checks(), &[12], at(121));
    assert_eq!(tenure.loss(at(121)), Some(&Loss::KeyChanged(b"k".to_vec())));
}
