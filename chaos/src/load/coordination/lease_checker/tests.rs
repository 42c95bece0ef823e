use super::*;

const ALL: &[bool] = &[true, true, false];
const NONE: &[bool] = &[false; 3];

/// Returns a lease of one second, and its clock in milliseconds. Keys 0 and 1 were acknowledged; the outcome of key 2
/// is unknown.
fn lease() -> (LeaseChecker, impl Fn(u64) -> Instant) {
    let sent = Instant::now();
    let mut checker = LeaseChecker::new(sent, Duration::from_secs(1));
    assert_eq!([0, 1].map(|number| checker.attached(number)), [Ok(()), Ok(())]);
    (checker, move |milliseconds| sent + Duration::from_millis(milliseconds))
}

fn violation(text: &str) -> Result<(), String> {
    Err(text.to_owned())
}

#[test]
fn a_lease_may_expire_from_its_ttl_on() {
    let (mut checker, at) = lease();
    assert_eq!(
        (checker.read(ALL, at(999)), checker.read(&[true; 3], at(2_000)), checker.has_keys()),
        (Ok(()), Ok(()), true)
    );
    assert_eq!((checker.read(NONE, at(2_001)), checker.has_keys()), (Ok(()), false));
    let (mut checker, at) = lease();
    assert_eq!((checker.gone(at(1_000)), checker.read(NONE, at(1_000))), (Ok(()), Ok(())));
}

#[test]
fn an_early_expiry_is_found() {
    let (mut checker, at) = lease();
    assert_eq!(checker.gone(at(999)), violation("it expired at least 1ms too early"));
    assert_eq!(checker.read(NONE, at(900)), violation("it expired at least 100ms too early"));
    let (mut checker, at) = lease();
    assert_eq!(checker.renewed(at(500)), Ok(()));
    assert_eq!(checker.read(NONE, at(1_200)), violation("it expired at least 300ms too early"), "the renewal is lost");
}

#[test]
fn a_revocation_may_take_effect_without_a_response() {
    let (mut checker, at) = lease();
    checker.revoking();
    assert_eq!((checker.read(ALL, at(1)), checker.read(NONE, at(2)), checker.gone(at(3))), (Ok(()), Ok(()), Ok(())));
}

#[test]
fn nothing_outlives_an_acknowledged_revocation() {
    let (mut checker, at) = lease();
    checker.revoking();
    checker.revoked();
    assert_eq!(checker.read(NONE, at(1)), Ok(()));
    assert_eq!(checker.read(ALL, at(2)), violation("a key exists after an acknowledged revocation"));
    assert_eq!(
        checker.read(&[false, false, true], at(3)),
        violation("a key exists after an acknowledged revocation"),
        "a late write"
    );
    assert_eq!(checker.attached(2), violation("a key was attached after an acknowledged revocation"));
    assert_eq!(checker.renewed(at(4)), violation("a renewal succeeded after an acknowledged revocation"));
}

#[test]
fn keys_vanish_together_and_after_their_lease() {
    let (mut checker, at) = lease();
    assert_eq!(
        checker.read(&[false, true, false], at(1_500)),
        violation("some of its keys were deleted before the others")
    );
    assert_eq!(checker.renewed(at(1_600)), violation("a renewal succeeded after its expiry"));
}

#[test]
fn a_lease_that_never_expires_is_found() {
    let (mut checker, at) = lease();
    for _ in 0..OVERDUE_READS_MAX {
        assert_eq!(checker.read(ALL, at(60_000)), Ok(()));
    }
    assert_eq!(
        (checker.read(ALL, at(61_000)), checker.has_keys()),
        (violation("its keys still exist 60s after its TTL"), false)
    );
}
