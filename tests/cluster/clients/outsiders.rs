//! Tests with foreign code on both ports: an independent Python client (`tests/python`) checks the wire protocol byte
//! by byte, and processes that are not members, or only claim to be, connect to the peer port.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::tool::tool;
use crate::harness::{Cluster, wait_for};
use apexkv::net::sockets::Timing;
use apexkv::peers::exchange::{HandshakeError, greet, receive};
use apexkv::peers::wire::handshake::{Hello, LinkClass, bare_hello};
use apexkv::peers::wire::proof::{ProofPurpose, prove};
use apexkv::raft::{EntryId, NodeId};
use apexkv::storage::recovery::directory::Identity;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::thread;

#[test]
fn the_wire_protocol_holds_byte_by_byte_for_a_client_in_python() {
    // The timeout is long so that the leader does not step down while the script pauses both followers.
    let mut cluster = Cluster::new(3).with_flags(&["--election-timeout", "2s"]);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    let (leader, follower) = (&cluster.nodes[leader], &cluster.nodes[(leader + 1) % 3]);
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/python/conformance.py");
    let run = Command::new("python3")
        .arg("-B")
        .arg(script)
        .args([&leader.client_address, &follower.client_address])
        .arg(&leader.data)
        .output();
    let run = run.unwrap_or_else(|error| panic!("this test needs python3 on the PATH: {error}"));
    let (stdout, stderr) = (String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success(), "{}\n{stdout}{stderr}", run.status);
    assert_eq!(stdout.lines().filter(|line| line.starts_with("ok ")).count(), stdout.lines().count(), "{stdout}");
}

/// Returns the uuid of a stopped node's directory, as 32 hexadecimal digits.
fn uuid_of(node: &Node) -> String {
    let checked: serde_json::Value =
        serde_json::from_str(&tool(&["check", "-o", "json"], &node.data).out).expect("an intact directory");
    checked["uuid"].as_str().expect("the directory is a member's").to_owned()
}

/// Returns the uuids of all nodes, stopping each in turn to read it.
fn uuids_of(cluster: &mut Cluster) -> Vec<u128> {
    let uuid = |node: &mut Node| {
        node.stop();
        let uuid = u128::from_str_radix(&uuid_of(node), 16).expect("32 digits");
        node.start();
        uuid
    };
    cluster.nodes.iter_mut().map(uuid).collect()
}

/// Sends a handshake to `node` as the newest start of the member `id`. `known` is the sender's guess at the uuid of
/// `node`. The sender answers the probes of `node` on `listener`, which must not block.
fn impersonate(
    cluster: &Cluster,
    node: &Node,
    id: &str,
    uuid: u128,
    known: u128,
    link: LinkClass,
    listener: Option<&TcpListener>,
) -> Result<Hello, HandshakeError> {
    let (_, status) = cluster.wait_leader();
    let mut members: Vec<String> = cluster.nodes.iter().map(|node| node.id.clone()).collect();
    members.sort();
    let number = members.iter().position(|member| member == id).map_or(0, |rank| rank as u32 + 1);
    let bare = bare_hello(id, "", Identity { uuid, boot: 1 << 20, nonce: 7 }, members, link);
    let cluster_id = u128::from_str_radix(status.text("cluster_id"), 16).expect("32 digits");
    let last = EntryId { term: status.number("term"), index: 1 << 40 };
    // Feature bits 4, 8 and 64: it supports the cluster's level.
    let member = Hello {
        cluster: cluster_id,
        features: 4 | 8 | 64,
        number: NodeId(number),
        term: last.term,
        last,
        ..bare.clone()
    };
    let proof = Some(prove(ProofPurpose::Introduction, known, &member));
    let hello = if link == LinkClass::Founding { bare } else { Hello { proof, ..member } };
    let stream = TcpStream::connect(&node.id).expect("the node listens").into();
    let target = &node.id;
    thread::scope(|scope| {
        let greeting = scope.spawn(|| greet(&stream, hello.clone(), target, TIMEOUT));
        wait_for("the node replies", TIMEOUT, || {
            while let Some(Ok((socket, _))) = listener.map(TcpListener::accept) {
                // The dialer may have given up.
                let _ = receive(&socket.into(), &Timing::default(), |probe| match probe.link {
                    LinkClass::Repair if probe.id == *target => Ok(Ok(Hello { link: probe.link, ..hello.clone() })),
                    _ => Ok(Err(String::new().into())),
                });
            }
            greeting.is_finished().then_some(())
        });
        greeting.join().expect("no panic")
    })
}

#[test]
fn unknown_peers_learn_no_uuid_and_a_member_locked_out_by_an_impostor_returns() {
    let mut cluster = Cluster::steady(3);
    let uuids = uuids_of(&mut cluster);
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
    let mut disclosed = String::new();
    for id in ["unknown:1", &cluster.nodes[0].id, &cluster.nodes[1].id] {
        for link in [LinkClass::Founding, LinkClass::Control, LinkClass::Snapshot, LinkClass::Repair] {
            match impersonate(&cluster, &cluster.nodes[0], id, 1, 1, link, None) {
                Err(HandshakeError::Refused(rejection)) => disclosed.push_str(&format!("{rejection:?}")),
                other => panic!("{id} on a {link:?} link: {other:?}"),
            }
        }
    }

    cluster.nodes[2].stop();
    for deceived in 0..2 {
        let pose = |known, listener| {
            impersonate(
                &cluster,
                &cluster.nodes[deceived],
                &cluster.nodes[2].id,
                uuids[2],
                known,
                LinkClass::Control,
                listener,
            )
        };
        let refused = pose(1, None);
        assert!(
            matches!(
                &refused,
                Err(HandshakeError::Refused(why)) if why.text.contains("another disk runs at this address")
            ),
            "{refused:?}"
        );
        let elsewhere = pose(uuids[deceived], None);
        assert!(matches!(elsewhere, Err(HandshakeError::Refused(_))), "{elsewhere:?}");
        let listener = wait_for("the port is free", TIMEOUT, || TcpListener::bind(&cluster.nodes[2].id).ok());
        listener.set_nonblocking(true).expect("the socket is open");
        let welcome = pose(uuids[deceived], Some(&listener));
        assert!(welcome.is_ok(), "two uuids and the address are all that a member needs: {welcome:?}");
    }
    cluster.nodes[2].start();
    cluster.nodes[2].wait_logged("runs on an old copy of its data directory");
    for deceived in 0..2 {
        cluster.nodes[deceived].stop();
        let data = cluster.nodes[deceived].data.to_str().expect("a path in UTF-8").to_owned();
        let unknown = tool(&["forget", &data], Path::new("unknown:1"));
        assert!(unknown.code == Some(2) && unknown.err.contains(&cluster.nodes[2].id), "{}", unknown.err);
        let forgot = tool(&["forget", &data], Path::new(&cluster.nodes[2].id));
        assert!(
            forgot.code == Some(0) && forgot.out.contains("forgot start 1048576") && forgot.out.lines().count() == 1,
            "{}",
            forgot.err
        );
        cluster.nodes[deceived].start();
    }
    let (leader, status) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    disclosed.push_str(&status.0.to_string());

    cluster.stop_all();
    cluster.nodes.iter().for_each(|node| disclosed.push_str(&node.all_output()));
    for node in &cluster.nodes {
        let uuid = uuid_of(node);
        assert!(!disclosed.contains(&uuid[8..]), "the uuid {uuid} of {} was disclosed:\n{disclosed}", node.id);
    }
}
