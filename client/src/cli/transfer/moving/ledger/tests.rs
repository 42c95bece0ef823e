use super::{Claim, Entry, Expiry, Intent, Ledger, Stamp};

const KNOWN: Stamp = Stamp { version: 5, digest: 1 };

/// Returns what becomes of a store and of a deletion.
fn verdicts(entry: Option<(Claim, Expiry)>, found: Option<Stamp>) -> [&'static str; 2] {
    [Intent::Store, Intent::Delete].map(|intent| {
        let mut ledger = Ledger::default();
        ledger.enter(1, b"key", Claim::Written, KNOWN, Expiry::Fields);
        if let Some((claim, expiry)) = entry {
            ledger.enter(0, b"key", claim, KNOWN, expiry);
        }
        match ledger.admit(0, b"key", found, intent) {
            Ok(true) => "write",
            Ok(false) if ledger.count(Claim::Kept) == 1 => "keep",
            Ok(false) => "needless",
            Err(_) => "conflict",
        }
    })
}

#[test]
fn only_keys_that_are_as_the_run_has_left_them_are_changed() {
    for entry in [None, Some((Claim::Kept, Expiry::Never))] {
        assert_eq!(verdicts(entry, None), ["write", "needless"]);
        assert_eq!(verdicts(entry, Some(KNOWN)), ["conflict", "keep"]);
    }
    for (claim, if_changed, if_gone) in [(Claim::Written, "conflict", "conflict"), (Claim::Saved, "keep", "needless")] {
        assert_eq!(verdicts(Some((claim, Expiry::Never)), Some(Stamp { version: 4, ..KNOWN })), ["write", "write"]);
        assert_eq!(verdicts(Some((claim, Expiry::Never)), None), ["conflict", if_gone]);
        assert_eq!(verdicts(Some((claim, Expiry::Key)), None), ["write", "needless"]);
        for changed in [Stamp { version: 6, ..KNOWN }, Stamp { digest: 2, ..KNOWN }] {
            assert_eq!(verdicts(Some((claim, Expiry::Key)), Some(changed)), ["conflict", if_changed]);
            assert_eq!(verdicts(Some((claim, Expiry::Fields)), Some(changed)), ["write", "write"]);
        }
    }
}

#[test]
fn an_entry_has_no_padding() {
    assert_eq!(size_of::<Entry>(), 14);
}
