use super::*;
use clap::Parser;

fn find(arguments: &[&str]) -> Result<std::result::Result<String, String>> {
    super::find(&Flags::try_parse_from([&["apexkv"], arguments].concat()).expect("valid"))
}

#[test]
fn the_only_entry_of_peers_on_this_machine_is_the_node_itself() {
    let found = |peers: &str| find(&["--peers", peers]).expect("no contradiction").map_err(|_| ());
    assert_eq!(found("198.51.100.1:8001,127.0.0.1:8002,198.51.100.3:8001"), Ok("127.0.0.1:8002".to_owned()));
    assert_eq!(found("no-such-host.invalid:8001,127.0.0.1:8002"), Ok("127.0.0.1:8002".to_owned()));
    assert_eq!(found("no-such-host.invalid:8001,198.51.100.3:8002"), Err(()));
    let refused = |peers: &str| find(&["--peers", peers]).expect_err("no answer").to_string();
    assert!(
        refused("198.51.100.1:8001,198.51.100.2:8001")
            .contains("no entry of --peers (198.51.100.1:8001, 198.51.100.2:8001)")
    );
    assert!(
        refused("127.0.0.1:8001,198.51.100.1:8001,127.0.0.1:8002")
            .contains("127.0.0.1:8001, 127.0.0.1:8002 are all on this machine")
    );
    let given = find(&["--peers", "127.0.0.1:8001", "--id", "a:1"]).expect("given");
    assert_eq!(given, Ok("a:1".to_owned()));
}

#[test]
fn a_node_that_no_other_machine_can_reach_is_told_why() {
    let warned = |own: &[&str], members: &[&str]| {
        let parse = |addresses: &[&str]| -> Vec<IpAddr> {
            addresses.iter().map(|one| one.parse().expect("an address")).collect()
        };
        unreachable("n1:8001", &parse(own), &parse(members))
    };
    let warning = warned(&["127.0.1.1"], &["127.0.1.1", "10.0.0.2"]).expect("no other node can connect");
    assert!(warning.starts_with("n1 resolves to 127.0.1.1 here, where no other node can connect"), "{warning}");
    assert_eq!(warned(&["127.0.0.1", "::1"], &["127.0.0.1", "127.0.0.1"]), None);
    assert_eq!(warned(&["10.0.0.1"], &["10.0.0.1", "10.0.0.2"]), None);
    assert_eq!(warned(&["127.0.0.1", "10.0.0.1"], &["10.0.0.1", "10.0.0.2"]), None);
    assert_eq!(warned(&[], &["10.0.0.2"]), None);
}
