use super::*;

#[test]
fn a_revoked_permission_is_gone_however_it_was_granted() {
    let permissions =
        |all: &[&str]| -> Vec<Grant> { all.iter().map(|text| parse_permission(text).expect("valid")).collect() };
    // Another client may have stored two grants for the same prefix.
    let stored = permissions(&["read-write:a/", "write:a/", r"read:b\", "write:c*"]);
    let mut user = User { secrets: Vec::new(), grants: stored, admin: false, disabled: false };
    for (revoked, left) in [
        ("write:a/", &["read:a/", r"read:b\", "write:c*"][..]),
        (r"read:b\\", &["read:a/", "write:c*"]),
        ("write:c*", &["read:a/"]),
    ] {
        assert!(revoke_grant(&mut user, &parse_permission(revoked).expect("valid")).is_ok(), "{revoked}");
        assert_eq!(user.grants, permissions(left), "without {revoked}");
    }
    assert!(revoke_grant(&mut user, &parse_permission("write:a/").expect("valid")).is_err(), "it is gone already");
    add_grant(&mut user, &parse_permission("write:a/").expect("valid"));
    assert_eq!(user.grants, permissions(&["read-write:a/"]));
}
