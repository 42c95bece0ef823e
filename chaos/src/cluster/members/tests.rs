use super::*;

#[test]
fn members_list_each_other_but_not_themselves() {
    let members = members("localhost", &[8001, 8002, 8003], Path::new("data"));
    assert_eq!(members[1].id(), "localhost:8002");
    assert_eq!(members[1].client(), "localhost:9002");
    assert_eq!(members[1].ports(), [(8002, "peer"), (9002, "client"), (10002, "admin")]);
    let with_etcd = NodeConfig { serves_etcd: true, ..members[1].clone() };
    assert_eq!(with_etcd.ports()[3..], [(11002, "etcd")]);
    assert!(with_etcd.command_line(Path::new("apexkv")).ends_with(" --listen-etcd localhost:11002"));
    let line = members[1].command_line(Path::new("/bin/apexkv"));
    assert_eq!(
        line,
        "/bin/apexkv --id localhost:8002 --peers localhost:8001,localhost:8003 --data-dir data/localhost-8002"
    );
}

#[test]
fn dial_addresses_are_on_the_command_line() {
    let mut members = members("localhost", &[8001, 8002], Path::new("data"));
    members[0].dial = vec![(members[1].id(), SocketAddr::from(([127, 0, 0, 1], 7)))];
    assert!(members[0].command_line(Path::new("apexkv")).ends_with(" --dial localhost:8002=127.0.0.1:7"));
}

#[test]
fn a_cluster_of_one_has_no_peers_flag() {
    let members = members("localhost", &[8001], Path::new("data"));
    assert_eq!(members[0].arguments(), ["--id", "localhost:8001", "--data-dir", "data/localhost-8001"]);
}

#[test]
fn a_missing_binary_is_named_with_the_remedy() {
    let error = server_binary(Some(Path::new("/nonexistent/apexkv"))).expect_err("it is not there");
    assert!(error.to_string().contains("/nonexistent/apexkv") && error.to_string().contains("make build"), "{error}");
    assert_eq!(error.exit_code(), 2);
    assert!(server_binary(Some(Path::new("/tmp"))).is_err(), "a directory is not a binary");
}
