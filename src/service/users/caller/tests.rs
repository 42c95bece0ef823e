use super::*;

#[test]
fn a_secret_travels_only_where_no_other_machine_can_read_it() {
    let near = IpAddr::from([127, 0, 0, 1]);
    let far = IpAddr::from([10, 0, 0, 1]);
    let cases =
        [(near, false, false, true), (far, false, false, false), (far, true, false, true), (far, false, true, true)];
    for (address, encrypted, insecure, may) in cases {
        let caller = Caller::new(Arc::new(Users::new(None, insecure)), address);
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
