use super::*;

fn access(grants: &[&str], database: Option<u8>) -> Access {
    let grant = |text: &&str| text.split_once(':').and_then(|(may, prefix)| Grant::named(may, prefix.as_bytes()));
    let user = User { grants: grants.iter().filter_map(grant).collect(), ..User::default() };
    let account = Account::new(user, database).expect("the database exists");
    Access::of_account(&account, |user| UserRecord { key: (*b"user").into(), version: 1, users: 1, user: Some(user) })
}

#[test]
fn the_grants_of_a_confined_user_hold_only_where_its_database_is_named() {
    for home in 0..16 {
        let confined = access(&["read-write:"], Some(home));
        assert!(confined.include(Need::User) && !confined.include(Need::Read(b"key")));
        for database in 0..16 {
            assert_eq!(confined.in_database(database).include(Need::Write(b"key")), database == home);
        }
    }
}

#[test]
fn only_a_loss_of_rights_counts_as_less() {
    let before = access(&["read-write:a/", "read:b/"], None);
    assert!(!access(&["read-write:"], None).is_less_than(&before));
    assert!(!access(&["read:", "write:a/"], None).is_less_than(&before));
    assert!(!before.is_less_than(&Permissions::Open.into()));
    for less in [access(&["read-write:a/"], None), access(&["read:"], None), access(&["read-write:"], Some(0))] {
        assert!(less.is_less_than(&before), "{less:?}");
    }
    assert!(Access::from(Permissions::Stranger).is_less_than(&Permissions::Root.into()));
}
