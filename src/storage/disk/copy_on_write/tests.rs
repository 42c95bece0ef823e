use super::*;

#[test]
fn a_warning_names_the_file_system_and_the_remedy_where_copy_on_write_stays() {
    let path = Path::new("/data");
    let ext4 = 0xef53;
    assert_eq!(turn_off_or_warn(ext4, path, || panic!("only btrfs has the attribute")), Ok(()));
    assert_eq!(turn_off_or_warn(BTRFS, path, || Ok(())), Ok(()));
    for (file_system, name, remedy) in [
        (BTRFS, "btrfs", "chattr -c +C /data"),
        (0x2fc1_2fc1, "ZFS", "reservation"),
        (0xca45_1a4e, "bcachefs", "nocow"),
    ] {
        let warning = turn_off_or_warn(file_system, path, || Err(io::ErrorKind::InvalidInput.into()))
            .expect_err("copy-on-write stays on");
        assert!(warning.contains(&format!("/data is on {name}")) && warning.contains(remedy), "{warning}");
    }
}
