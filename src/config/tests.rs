//! Tests of how command lines are interpreted, and of why invalid ones are rejected.

use super::*;

fn config(arguments: &[&str]) -> std::result::Result<Config, String> {
    let flags = Flags::try_parse_from([&["apexkv"], arguments].concat()).map_err(|error| error.to_string())?;
    Config::new(flags).map_err(|error| error.to_string())
}

#[test]
fn the_documented_command_line_gives_the_documented_ports() {
    let documented = config(&["--id", "localhost:8001", "--peers", "localhost:8002,localhost:8003"]).expect("valid");
    assert_eq!(documented.listen_client, "localhost:9001");
    assert_eq!(documented.listen_admin, "localhost:10001");
    assert_eq!(documented.advertise_client, "localhost:9001");
    assert_eq!(documented.data_dir, PathBuf::from("data/localhost-8001"));
    assert_eq!(documented.members, ["localhost:8001", "localhost:8002", "localhost:8003"]);
    let sizes = |segment: u64, retained: u64, reserve: u64| Sizes {
        segment_bytes: segment << 20,
        retain_log_bytes: retained << 20,
        reserve_bytes: reserve << 20,
    };
    assert_eq!(documented.sizes(64 << 20), sizes(64, 256, 128));
    assert_eq!(documented.sizes(1 << 20), sizes(1, 4, 2));
    let given = config(&["--id", "a:8001", "--segment-bytes", "1GiB"]).expect("valid");
    assert_eq!(given.sizes(1 << 20), sizes(1024, 256, 2048));
}

#[test]
fn automatic_replacement_is_the_default_only_where_unknown_peers_cannot_join() {
    let after = |arguments: &[&str]| config(arguments).expect("valid").replace_after.map(|after| after.as_secs());
    for local in ["localhost:8001", "127.0.0.1:8001", "[::1]:8001"] {
        assert_eq!(after(&["--id", local]), Some(30));
    }
    assert_eq!(after(&["--id", "n1:8001"]), None);
    assert_eq!(after(&["--id", "n1:8001", "--tls-dir", "certs"]), Some(30));
    assert_eq!(after(&["--id", "n1:8001", "--tls-dir", "certs", "--tls-mode", "allow"]), None);
    assert_eq!(after(&["--id", "localhost:8001", "--listen", "0.0.0.0"]), None);
    assert_eq!(after(&["--id", "localhost:8001", "--listen-peer", "n1:8001"]), None);
    assert_eq!(after(&["--id", "n1:8001", "--replace-after", "5s"]), Some(5));
    assert_eq!(after(&["--id", "localhost:8001", "--replace-after", "0"]), None);
}

#[test]
fn one_list_of_nodes_fits_all_of_them() {
    let all = ["b:8001", "a:8001", "c:8001"];
    for id in all {
        let members = config(&["--id", id, "--peers", &all.join(",")]).expect("valid").members;
        assert_eq!(members, ["a:8001", "b:8001", "c:8001"]);
    }
}

#[test]
fn all_ports_listen_where_listen_says_unless_they_have_an_address_of_their_own() {
    let ports = |address: &str| {
        let config = config(&["--id", "a:8001", "--listen", address, "--listen-admin", "b:1"]).expect("valid");
        assert_eq!(config.advertise_client, "a:9001");
        [config.listen_peer, config.listen_client, config.listen_admin]
    };
    assert_eq!(ports("0.0.0.0"), ["0.0.0.0:8001", "0.0.0.0:9001", "b:1"]);
    assert_eq!(ports("::"), ["[::]:8001", "[::]:9001", "b:1"]);
    assert_eq!(ports("[::]"), ["[::]:8001", "[::]:9001", "b:1"]);
}

#[test]
fn every_wrong_flag_is_refused_with_its_name() {
    let wrong: &[(&[&str], &str)] = &[
        (&["--id", "localhost"], "--id"),
        (&["--id", "localhost:0"], "port 0"),
        (&["--id", "0.0.0.0:8001"], "--id NAME:8001 --listen 0.0.0.0"),
        (&["--id", "a:8001", "--peers", ""], "a cluster of one has no --peers"),
        (&["--id", "localhost:64000"], "65535"),
        (&["--peers", "a:8001"], "--id"),
        (&["--id", "a:8001", "--peers", "b:8001,c:65000"], "65535"),
        (&["--id", "a:8001", "--listen", "0.0.0.0:8001"], "without a port"),
        (&["--id", "a:8001", "--log-level", "loud"], "possible values: off, error"),
        (&["--id", "a:8001", "--peers", "b:1,b:1"], "twice"),
        (
            &["--id", "a:8001", "--peers", "b:1,c:1,d:1,e:1,f:1,g:1,h:1,i:1,j:1,k:1,l:1,m:1,n:1,o:1,p:1,q:1"],
            "17 nodes; name at most 16",
        ),
        (&["--id", "a:8001", "--peers", "a:9001"], "overlap"),
        (&["--id", "a:8001", "--peers", "a:8002,a:10002"], "overlap"),
        (&["--id", "a:8001", "--election-timeout", "150"], "unit"),
        (&["--id", "a:8001", "--election-timeout", "60ms"], "twice --heartbeat-interval"),
        (&["--id", "a:8001", "--segment-bytes", "1KiB"], "--segment-bytes"),
        (&["--id", "a:8001", "--reserve-bytes", "2TiB"], "--reserve-bytes"),
        (&["--id", "a:8001", "--max-value-bytes", "1GiB"], "--max-value-bytes"),
        (&["--id", "a:8001", "--dial", "b:1"], "--dial"),
        (&["--id", "a:8001", "--advertise-peer", "b"], "--advertise-peer"),
        (&["--id", "a:8001", "--listen-client", "a:8001"], "own port"),
        (&["--id", "a:8001", "--pears", "b:1"], "--pears"),
        (&["--id", "a:8001", "--tls-mode", "require"], "--tls-dir"),
    ];
    for (arguments, expected) in wrong {
        let message = config(arguments).expect_err("must be refused");
        assert!(message.contains(expected), "{arguments:?}: '{message}' does not name '{expected}'");
    }
}

#[test]
fn characters_that_do_not_belong_in_a_file_name_become_dashes() {
    assert_eq!(default_data_dir("[::1]:8001"), PathBuf::from("data/---1--8001"));
}

#[test]
fn addresses_may_be_urls_and_lists_may_have_blanks_and_a_trailing_comma() {
    let typed = config(&["--id", "http://a:8001/", "--peers", " b:8001, tcp://c:8001,", "--dial", "b:8001 = d:1,"])
        .expect("valid");
    assert_eq!((&*typed.id, typed.members.join(",")), ("a:8001", "a:8001,b:8001,c:8001".to_owned()));
    assert_eq!(typed.dial, BTreeMap::from([("b:8001".to_owned(), "d:1".to_owned())]));
    assert!(
        config(&["--id", "a:8001", "--peers", "https://b:8001"]).is_err_and(|reason| reason.contains("--tls-dir does"))
    );
}

#[test]
fn an_existing_data_directory_keeps_its_wildcard_id() {
    use crate::storage::disk::real::RealDisk;
    use crate::storage::recovery::directory::Directory;
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let arguments = ["--id", "0.0.0.0:8001", "--data-dir", scratch.path().to_str().expect("UTF-8")];
    assert!(config(&arguments).is_err_and(|reason| reason.contains("--listen 0.0.0.0")));
    Directory::open(std::sync::Arc::new(RealDisk::open(scratch.path()).expect("ours")), "0.0.0.0:8001").expect("empty");
    assert_eq!(config(&arguments).map(|config| config.listen_client).as_deref(), Ok("0.0.0.0:9001"));
}
