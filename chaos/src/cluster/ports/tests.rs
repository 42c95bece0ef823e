use super::super::members::members;
use super::*;
use std::net::TcpListener;
use std::path::Path;

#[test]
fn a_busy_port_of_any_kind_is_named_with_its_node() {
    let (ports, _claims) = find_free(2).expect("free ports");
    let members = members("localhost", &ports, Path::new("data"));
    assert!(check_free(&members, "choose others").is_ok());
    let mut busy = Vec::new();
    // The first busy port is named.
    for (port, purpose) in Vec::from_iter(members[1].ports()).into_iter().rev() {
        busy.push(TcpListener::bind(("127.0.0.1", port)).expect("it is claimed"));
        let text = check_free(&members, "choose others with --base-port").expect_err("it is taken").to_string();
        for expected in [&format!("port {port}, the {purpose} port"), &members[1].id(), "in use", "--base-port"] {
            assert!(text.contains(expected), "{expected} is missing in: {text}");
        }
    }
}

#[test]
fn free_ports_do_not_collide_with_each_other() {
    let (ports, _claims) = find_free(9).expect("free ports");
    let mut all: Vec<u16> =
        ports.iter().flat_map(|port| [*port, port + CLIENT_PORT_OFFSET, port + ADMIN_PORT_OFFSET]).collect();
    all.sort_unstable();
    all.dedup();
    assert_eq!(all.len(), 27);
    assert!(all.into_iter().all(|port| claim(port).is_err()), "another cluster could take a port");
}
