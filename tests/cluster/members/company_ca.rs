//! Clusters whose CA also certifies other services. A certificate without a node URI gets neither data nor membership
//! unless an admin adds it, but nodes with such certificates still work.

use super::changes::{lose_disk, members, number_of, order, wait_replaced};
use super::successors::{lose_site_and_recover, start_with_key, wait_problem};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, wait_for};
use apexkv::net::sockets::Timing;
use apexkv::net::stream::Stream;
use apexkv::net::tls::{Mode, Tls as NodeTls};
use apexkv::peers::exchange::{HandshakeError, greet, receive};
use apexkv::peers::wire::handshake::{Hello, LinkClass, bare_hello};
use apexkv::peers::wire::proof::{ProofPurpose, prove};
use apexkv::raft::NodeId;
use apexkv::storage::files::identity::Identity;
use apexkv_client::MemberRequest;
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use apexkv_client::tls::{Tls, client_config};
use apexkv_client::user::User;
use apexkv_kit::redis::{Redis, Reply, open_socket};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, SanType};
use rustix::process::Signal;
use rustls::{ClientConnection, StreamOwned};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

const ROOT_SECRET: &str = "a secret that is long enough for root";

/// A CA that issues certificates for the host of all nodes, into folders below `scratch`.
struct Company {
    issuer: CertifiedIssuer<'static, KeyPair>,
    scratch: PathBuf,
}

impl Company {
    fn new(cluster: &Cluster) -> Company {
        Company::until(cluster, 4096)
    }

    /// The CA expires when this year begins.
    fn until(cluster: &Cluster, year: i32) -> Company {
        let mut params = CertificateParams::default();
        params.not_after = rcgen::date_time_ymd(year, 1, 1);
        params.distinguished_name.push(DnType::CommonName, "company");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().expect("a key")).expect("a CA");
        Company { issuer, scratch: cluster.scratch().to_owned() }
    }

    /// Writes the folder `name`, with a new key each time.
    fn issue(&self, name: &str, uri: Option<String>) -> PathBuf {
        let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).expect("an address");
        params.subject_alt_names.extend(uri.map(|uri| SanType::URI(uri.try_into().expect("ASCII"))));
        let (key, folder) = (KeyPair::generate().expect("a key"), self.scratch.join(name));
        let certificate = params.signed_by(&key, &self.issuer).expect("a certificate");
        std::fs::create_dir_all(&folder).expect("the scratch directory is writable");
        let files = [("ca.crt", self.issuer.pem()), ("tls.crt", certificate.pem()), ("tls.key", key.serialize_pem())];
        for (file, text) in files.into_iter().chain([("root.secret", ROOT_SECRET.to_owned())]) {
            apexkv_client::backup_file::replace_file(&folder.join(file), &text)
                .expect("the scratch directory is writable");
        }
        folder
    }

    /// Gives a node a new certificate, with or without its URI.
    fn certify(&self, node: &mut Node, has_uri: bool) {
        let folder = self.issue(&node.id, has_uri.then(|| format!("apexkv://node/{}", node.id)));
        node.environment = vec![("APEXKV_TLS_DIR".to_owned(), folder.clone().into())];
        node.tls = Some(Tls::from_dir(&folder).expect("the CA is there"));
        node.root = Some(ROOT_SECRET.into());
    }
}

/// A running cluster that replaces silent members soon.
fn started(count: usize, has_uris: bool) -> (Cluster, Company) {
    let mut cluster = Cluster::new(count).with_flags(&["--replace-after", "1s"]);
    let company = Company::new(&cluster);
    cluster.nodes.iter_mut().for_each(|node| company.certify(node, has_uris));
    cluster.start_all();
    (cluster, company)
}

/// Waits until the leader lists the node's join request, and returns its description.
fn wait_join_request(cluster: &Cluster, leader: usize, node: usize) -> String {
    wait_for("the leader lists the join request", TIMEOUT, || {
        let status = cluster.nodes[leader].status()?;
        let request =
            members(&status, &cluster.nodes[node].id).into_iter().find(|member| member["state"] == "applicant")?;
        request["reason"].as_str().map(str::to_owned)
    })
}

/// Starts a node that has its URI and joins automatically, and waits until it has caught up. By then the leader has
/// considered and skipped all earlier join requests.
fn join_with_uri(cluster: &mut Cluster, company: &Company) {
    let number = cluster.add_node();
    let node = &mut cluster.nodes[number];
    company.certify(node, true);
    node.flags.push("--join=learner".to_owned());
    node.start();
    node.wait_logged("ready id=");
    assert_eq!(node.count_logged("lacks the URI"), 0);
}

#[test]
fn a_certificate_without_the_uri_joins_only_by_an_order() {
    let (mut cluster, company) = started(1, true);
    let other = cluster.add_node();
    let id = cluster.nodes[other].id.clone();
    company.certify(&mut cluster.nodes[other], false);
    cluster.nodes[other].flags.push("--join=learner".to_owned());
    cluster.nodes[other].start();
    cluster.nodes[other].wait_logged(&format!("tls.crt lacks the URI apexkv://node/{id}"));
    cluster.nodes[other].wait_logged(&format!("so an admin must approve it: apexkv-client member add {id} --learner"));
    let mut doctor = Command::new(&cluster.nodes[other].binary);
    doctor
        .arg("doctor")
        .args(cluster.nodes[other].arguments())
        .env_clear()
        .envs(cluster.nodes[other].environment.clone());
    let report = String::from_utf8(doctor.output().expect("the binary can be started").stdout).expect("text");
    assert!(report.lines().any(|line| line.starts_with("[!] TLS: ") && line.contains("lacks the URI")), "{report}");
    wait_join_request(&cluster, 0, other);
    join_with_uri(&mut cluster, &company);
    assert_eq!(wait_join_request(&cluster, 0, other), format!("asks to join: apexkv-client member add {id}"));
    order(&cluster, &MemberRequest::Add { id, learner: true }).expect("an admin may add it");
    cluster.nodes[other].wait_logged("ready id=");
}

#[test]
fn a_node_without_tls_joins_only_by_an_order_where_plain_connections_are_allowed() {
    let mut cluster = Cluster::new(1).with_flags(&["--replace-after", "1s"]);
    let (company, plain) = (Company::new(&cluster), cluster.add_node());
    company.certify(&mut cluster.nodes[0], true);
    cluster.nodes[0].flags.extend(["--tls-mode".to_owned(), "allow".to_owned()]);
    cluster.nodes[plain].flags.push("--join=learner".to_owned());
    cluster.nodes.iter_mut().for_each(Node::start);
    wait_join_request(&cluster, 0, plain);
    join_with_uri(&mut cluster, &company);
    assert!(wait_join_request(&cluster, 0, plain).starts_with("asks to join"));
}

#[test]
fn a_certificate_without_the_uri_replaces_a_dead_member_only_by_an_order() {
    let (mut cluster, company) = started(3, false);
    // The restriction also holds when a node leads for the second time.
    let (leader, _) = cluster.wait_leader();
    let dead = (leader + 1) % 3;
    let number = number_of(&cluster, dead);
    for next in [number, number_of(&cluster, leader)] {
        order(&cluster, &MemberRequest::Transfer(next)).expect("all nodes live");
    }
    lose_disk(&mut cluster.nodes[dead]);
    cluster.nodes[dead].start();
    cluster.nodes[dead].wait_logged("so an admin must approve it: apexkv-client member replace");
    wait_for("the old disk is overdue", TIMEOUT, || {
        wait_join_request(&cluster, leader, dead).contains("member replace").then_some(())
    });
    join_with_uri(&mut cluster, &company);
    assert!(wait_join_request(&cluster, leader, dead).contains("member replace"));
    order(&cluster, &MemberRequest::Replace { number, id: String::new() }).expect("an admin may replace it");
    wait_replaced(&cluster, dead, number);
}

/// Sends a command with the certificate of a folder.
fn redis(node: &Node, folder: &Path, command: &str) -> Reply {
    let (authorities, own) =
        (CaBundle::read(folder).expect("a CA"), CertificateAndKey::read(folder).expect("a certificate"));
    let config = Arc::new(client_config(&authorities, Some(&own)).expect("valid files"));
    let session = ClientConnection::new(config, "127.0.0.1".try_into().expect("an address")).expect("valid settings");
    let socket = open_socket(&node.client_address).expect("the node listens");
    Redis::over(StreamOwned::new(session, socket)).run(command)
}

#[test]
fn members_without_the_uri_act_for_users_and_other_services_on_their_host_do_not() {
    let (mut cluster, company) = started(3, false);
    cluster.client(TIMEOUT).put_user("shop", 0, &User { admin: true, ..User::default() }).expect("root may");
    let (shop, web) = (company.issue("shop", Some("apexkv://user/shop".to_owned())), company.issue("web", None));
    for is_renewed in [false, true] {
        for node in &mut cluster.nodes {
            if is_renewed {
                company.certify(node, false);
                node.signal(Signal::HUP);
                node.wait_logged("new files of --tls-dir");
            }
            wait_for("the user is served", TIMEOUT, || (redis(node, &shop, "SET k v") == Reply::ok()).then_some(()));
            let refusal = redis(node, &web, "APEXKV RELAY 2 shop");
            assert!(
                matches!(&refusal, Reply::Error(text) if text.contains("only a node speaks for other clients")),
                "{refusal:?}"
            );
        }
    }
}

/// Greets the peer port of `node` with the certificate of a folder.
fn greet_with(folder: &Path, node: &Node, hello: Hello) -> Result<Hello, HandshakeError> {
    let tls = NodeTls::open(folder, &hello.id, Mode::Require, &Arc::default()).expect("valid files");
    let stream = wait_for("the node listens", TIMEOUT, || {
        Stream::dial(&node.id, &node.id, Some(&tls), &Timing::default(), |_| Ok(())).ok()
    });
    greet(&stream, hello, &node.id, TIMEOUT)
}

fn refusal(answer: Result<Hello, HandshakeError>) -> String {
    match answer {
        Err(HandshakeError::Refused(rejection)) => rejection.text,
        other => panic!("not refused: {other:?}"),
    }
}

/// The uuid of a node is the secret by which members recognise each other.
#[test]
fn during_bootstrap_another_service_on_the_host_of_a_peer_learns_no_uuid() {
    let mut cluster = Cluster::new(2);
    let company = Company::new(&cluster);
    cluster.nodes.iter_mut().for_each(|node| company.certify(node, false));
    cluster.nodes[0].start();
    let ids = cluster.nodes.iter().map(|node| node.id.clone()).collect();
    let hello = bare_hello(&cluster.nodes[1].id, "", Identity { uuid: 7, boot: 1, nonce: 1 }, ids, LinkClass::Founding);
    let refused = refusal(greet_with(&company.issue("web", None), &cluster.nodes[0], hello));
    assert!(refused.contains("has not seen this certificate"), "{refused}");
    cluster.nodes[1].start();
    cluster.wait_leader();
}

/// Listens at the address of a dead member with the certificate of a folder. Returns the hello of the next member that
/// completes the TLS handshake, if it sends one.
fn overhear(folder: &Path, dead: &str) -> Option<Hello> {
    let listener = wait_for("the port is free", TIMEOUT, || TcpListener::bind(dead).ok());
    let tls = NodeTls::open(folder, dead, Mode::Require, &Arc::default()).expect("valid files");
    wait_for("a member dials", TIMEOUT, || {
        let stream = Stream::new(listener.accept().ok()?.0, Some(Arc::clone(&tls)));
        let mut heard = None;
        let _ = receive(&stream, &Timing::default(), |hello| {
            heard = Some(hello.clone());
            Ok(Err(String::new().into()))
        });
        let (_, is_encrypted) = stream.user();
        is_encrypted.then_some(heard)
    })
}

fn has_uri_note(node: &Node) -> bool {
    (1..=2).any(|member| node.data.join(format!("member-{member}.uri")).exists())
}

#[test]
fn a_member_that_has_shown_its_uri_needs_it_until_an_admin_allows_otherwise() {
    let (mut cluster, company) = started(2, false);
    let id = cluster.nodes[1].id.clone();
    company.certify(&mut cluster.nodes[1], true);
    cluster.nodes[1].signal(Signal::HUP);
    wait_for("the URI is noted", TIMEOUT, || has_uri_note(&cluster.nodes[0]).then_some(()));
    let remedy = format!("--tls-allow-without-uri {id}");
    company.certify(&mut cluster.nodes[1], false);
    cluster.nodes[1].signal(Signal::HUP);
    cluster.nodes[1].wait_logged("other nodes would refuse it: the certificate of");
    cluster.nodes[1].kill();
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    assert_eq!(overhear(&company.issue("web", None), &id), None, "a hello reveals the node's uuid");
    cluster.nodes[1].start();
    cluster.nodes[1].wait_logged("it refuses this node: the certificate of");
    cluster.nodes[0].wait_logged(&remedy);

    cluster.nodes[0].kill();
    cluster.nodes[0].flags.push(remedy.replace(' ', "="));
    cluster.nodes[0].start();
    cluster.wait_leader();
    wait_for("the URI is forgotten", TIMEOUT, || (!has_uri_note(&cluster.nodes[0])).then_some(()));
    cluster.nodes[0].kill();
    cluster.nodes[0].flags.pop();
    cluster.nodes[0].start();
    cluster.wait_leader();
}

#[test]
fn another_service_that_knows_a_uuid_cannot_pose_as_a_newer_member() {
    let (mut cluster, company) = started(2, true);
    cluster.nodes[1].kill();
    let web = company.issue("web", None);
    let dead = &cluster.nodes[1].id;
    let heard = wait_for("a hello", TIMEOUT, || overhear(&company.scratch.join(dead), dead));
    let own = Identity { uuid: heard.uuid, boot: 1, nonce: 1 };
    let as_itself =
        Hello { features: heard.features, ..bare_hello(&heard.id, "", own, Vec::new(), LinkClass::Founding) };
    let refused = refusal(greet_with(&web, &cluster.nodes[0], as_itself));
    assert!(refused.contains("lacks the URI"), "an invitation has all uuids: {refused}");
    let bare = bare_hello("127.0.0.1:1", "", Identity { uuid: 7, boot: 1, nonce: 1 }, Vec::new(), LinkClass::Repair);
    // Feature bits 4 and 8: it supports the cluster's level.
    let hello = Hello { cluster: heard.cluster, features: 4 | 8 | 64, number: NodeId(9), ..bare };
    let hello = Hello { proof: Some(prove(ProofPurpose::Introduction, heard.uuid, &hello)), ..hello };
    let refused = refusal(greet_with(&web, &cluster.nodes[0], hello.clone()));
    assert!(refused.contains("lacks the URI apexkv://node/127.0.0.1:1"), "{refused}");
    let node = company.issue("newer", Some("apexkv://node/127.0.0.1:1".to_owned()));
    greet_with(&node, &cluster.nodes[0], hello).expect("a node that was admitted meanwhile is welcome");
}

#[test]
fn a_node_with_an_expired_ca_serves_and_warns() {
    let mut cluster = Cluster::new(1);
    Company::until(&cluster, 2000).certify(&mut cluster.nodes[0], true);
    cluster.start_all();
    let node = &cluster.nodes[0];
    let status = node.wait_status("warns", |status| status.text("trouble").contains("its CA has expired"));
    assert_eq!(status.0["problems"][0]["severity"], "warning");
    assert_eq!(status.0["counters"]["certificate_end"], 946_684_800);
}

#[test]
fn a_successor_without_its_uri_stops_no_cluster_and_is_only_reported() {
    let mut cluster = Cluster::new(3);
    let company = Company::new(&cluster);
    cluster.nodes.iter_mut().for_each(|node| company.certify(node, false));
    start_with_key(&mut cluster);
    lose_site_and_recover(&mut cluster);
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    cluster.client_of(&[0, 1], TIMEOUT).set(b"old", b"").expect("the old cluster serves");
    for node in &cluster.nodes {
        wait_problem(node, "Another cluster serves");
    }
}
