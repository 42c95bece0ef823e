use super::*;

#[test]
fn a_secret_travels_only_where_no_other_machine_can_read_it() {
    let near = IpAddr::from([127, 0, 0, 1]);
    let far = IpAddr::from([10, 0, 0, 1]);
    let cases =
        [(near, false, false, true), (far, false, false, false), (far, true, false, true), (far, false, true, true)];
    for (address, encrypted, insecure, may) in cases {
        let caller = Caller::new(Arc::new(Users::new(None, insecure)), SocketAddr::new(address, 0));
        if encrypted {
            caller.encrypt(None, false);
        }
        let taken = caller.candidate("user", b"secret").is_ok();
        assert_eq!(
            (taken, caller.principal().trusts(address, encrypted)),
            (may, may),
            "{address} {encrypted} {insecure}"
        );
    }
}

#[test]
fn an_emptied_node_awaits_its_users_only_in_a_cluster_with_logins() {
    for bits in 0..8 {
        let (has_root, has_lost_files, has_users) = (bits & 1 != 0, bits & 2 != 0, bits & 4 != 0);
        let mut users = Users::new(has_root.then(|| apexkv_client::user::Hash::of(b"secret")), false);
        users.attach(Arc::default());
        users.has_lost_files = has_lost_files.into();
        users.is_login_required_elsewhere = has_users.into();
        assert_eq!(users.awaits_records(), has_lost_files && (has_root || has_users), "case {bits}");
        assert_eq!(users.is_wrongly_open(), users.awaits_records() && !users.require_login(), "case {bits}");
    }
}
