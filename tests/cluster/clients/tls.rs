//! Clusters with TLS: certificates from `apexkv certs`, nodes that present the wrong one, reloading without a restart,
//! and moving a running cluster from plaintext to TLS.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::tool::tool;
use crate::harness::{Cluster, wait_for};
use apexkv_client::Error;
use apexkv_client::tls::Tls;
use apexkv_client::user::{User, read_secret};
use rustix::process::Signal;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Creates certificates for all nodes, and returns their directory.
fn certify(cluster: &Cluster) -> PathBuf {
    certify_in(cluster, "certs")
}

fn certify_in(cluster: &Cluster, name: &str) -> PathBuf {
    let folder = cluster.scratch().join(name);
    let ids: Vec<&str> = cluster.nodes.iter().map(|node| node.id.as_str()).collect();
    let made = tool(&[&["certs", "nodes"], &ids[..], &["--dir"]].concat(), &folder);
    assert_eq!(made.code, Some(0), "{}", made.err);
    folder
}

fn folder_of(folder: &Path, node: &Node) -> String {
    folder.join(node.id.replace(':', "-")).display().to_string()
}

/// Configures the node to use TLS from its next start.
fn enable_tls(node: &mut Node, folder: &Path, mode: &str) {
    node.flags.extend(["--tls-dir".to_owned(), folder_of(folder, node), "--tls-mode".to_owned(), mode.to_owned()]);
    node.tls = Some(Tls::from_dir(folder).expect("the CA is there"));
    node.root = Some(read_secret(&folder.join("root.secret")).expect("it was made with the CA"));
}

/// Gives unauthenticated clients all permissions.
fn allow_unauthenticated(cluster: &Cluster) {
    let everything = User { admin: true, ..User::default() };
    cluster.client(TIMEOUT).put_user("default", 0, &everything).expect("the cluster serves");
}

fn copy(from: &str, to: &str) {
    for file in ["node.key", "node.pem"] {
        std::fs::copy(Path::new(from).join(file), Path::new(to).join(file)).expect("the folders are there");
    }
}

#[test]
fn a_cluster_with_tls_serves_and_survives_its_leader_and_python_agrees() {
    let mut cluster = Cluster::new(3);
    let folder = certify(&cluster);
    cluster.nodes.iter_mut().for_each(|node| enable_tls(node, &folder, "require"));
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let mut client = cluster.client(TIMEOUT);
    client.set(b"before", &[1; 1 << 20]).expect("the cluster serves");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/python/tls.py");
    let (address, port) =
        (&cluster.nodes[leader].client_address, cluster.nodes[leader].id.rsplit_once(':').expect("a port").1);
    let admin = format!("127.0.0.1:{}", port.parse::<u16>().expect("a number") + 2000);
    let run = Command::new("python3")
        .arg("-B")
        .arg(script)
        .args([folder.join("ca.pem"), folder.join("root.secret")])
        .args([address, &admin])
        .output();
    let run = run.unwrap_or_else(|error| panic!("this test needs python3 on the PATH: {error}"));
    assert!(run.status.success(), "{}{}", String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    for port in ["client", "admin"] {
        let start = format!("{port} port: the TLS handshake with 127.0.0.1:");
        let is_cause = |line: &str| line.contains(&start) && line.contains("no cipher suite in common");
        wait_for(&start, TIMEOUT, || cluster.nodes[leader].output().lines().any(is_cause).then_some(()));
    }
    cluster.nodes[leader].kill();
    client.set(b"after", b"2").expect("the others go on");
    cluster.nodes[leader].start();
    cluster.wait_caught_up((leader + 1) % 3);
    assert!(client.get(b"before").expect("the cluster serves") == Some(vec![1; 1 << 20]));
}

#[test]
fn a_node_never_uses_the_certificate_of_another_one() {
    let mut cluster = Cluster::new(3);
    let folder = certify(&cluster);
    cluster.nodes.iter_mut().for_each(|node| enable_tls(node, &folder, "require"));
    let (own, other) = (folder_of(&folder, &cluster.nodes[2]), folder_of(&folder, &cluster.nodes[1]));
    cluster.start_all();
    copy(&other, &own);
    cluster.nodes[2].signal(Signal::HUP);
    cluster.nodes[2].wait_logged("the old files stay in use");
    cluster.wait_caught_up(0);
    cluster.nodes[2].stop();
    let (code, said) = cluster.nodes[2].start_expecting_exit();
    let reason = format!("shows a certificate of apexkv://node/{}", cluster.nodes[1].id);
    assert!(code == Some(2) && said.contains(&reason), "{code:?} {said}");
    // Running the same command again fixes it.
    certify(&cluster);
    cluster.nodes[2].start();
    cluster.nodes[0].signal(Signal::HUP);
    cluster.nodes[0].wait_logged("new files of --tls-dir");
    cluster.wait_caught_up(0);
}

#[test]
fn the_ca_of_a_running_cluster_can_be_replaced() {
    let mut cluster = Cluster::new(3);
    let (old, new) = (certify(&cluster), certify_in(&cluster, "new"));
    cluster.nodes.iter_mut().for_each(|node| enable_tls(node, &old, "require"));
    cluster.start_all();
    let read = |folder: &Path| std::fs::read_to_string(folder.join("ca.pem")).expect("the CA is there");
    let both = read(&new) + &read(&old);
    std::fs::write(new.join("ca.pem"), &both).expect("the scratch directory is writable");
    for node in &mut cluster.nodes {
        std::fs::write(Path::new(&folder_of(&old, node)).join("ca.pem"), &both)
            .expect("the scratch directory is writable");
        node.signal(Signal::HUP);
        node.wait_logged("new files of --tls-dir");
        node.tls = Some(Tls::from_dir(&new).expect("both CAs are there"));
    }
    certify_in(&cluster, "new");
    for number in 0..3 {
        let node = &mut cluster.nodes[number];
        assert_eq!(read(Path::new(&folder_of(&new, node))), both);
        copy(&folder_of(&new, node), &folder_of(&old, node));
        // After the restart all its links use the new certificate, while the links among the others do not.
        node.stop();
        node.start();
        cluster.wait_leader();
        cluster.wait_caught_up((number + 1) % 3);
    }
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster serves");
}

#[test]
fn the_log_says_why_a_link_is_plain_although_both_sides_speak_tls() {
    let mut cluster = Cluster::new(3);
    let (folder, foreign) = (certify(&cluster), certify_in(&cluster, "foreign"));
    for (number, node) in cluster.nodes.iter_mut().enumerate() {
        enable_tls(node, if number == 2 { &foreign } else { &folder }, "allow");
    }
    cluster.start_all();
    cluster.wait_caught_up(0);
    cluster.nodes[2]
        .wait_logged(&format!("no TLS with {}: the other side's certificate is refused", cluster.nodes[0].id));
    cluster.nodes[0]
        .wait_logged(&format!("no TLS with {}: the other side's certificate is refused", cluster.nodes[2].id));
}

#[test]
fn a_running_cluster_moves_to_tls_without_a_stop() {
    let mut cluster = Cluster::started(3);
    let folder = certify(&cluster);
    allow_unauthenticated(&cluster);
    let over = AtomicBool::new(false);
    // This client uses plaintext for as long as that is allowed.
    let mut plain = cluster.client(TIMEOUT);
    std::thread::scope(|scope| {
        let writing = scope.spawn(|| {
            let mut written = 0_u64;
            while !over.load(Ordering::SeqCst) {
                match plain.set(b"counter", &written.to_le_bytes()) {
                    // The node may have stopped before it could answer.
                    Ok(_) | Err(Error::Unknown { .. }) => written += 1,
                    Err(error) => panic!("{error}"),
                }
            }
            written
        });
        for node in &mut cluster.nodes {
            node.stop();
            enable_tls(node, &folder, "allow");
            node.start();
            node.wait_ready();
        }
        over.store(true, Ordering::SeqCst);
        assert!(writing.join().expect("no write fails") > 0);
    });
    let version = cluster.client(TIMEOUT).set(b"encrypted", b"").expect("TLS is possible now");
    assert!(version > 0);
    for node in &mut cluster.nodes {
        node.stop();
        let flags = &mut node.flags;
        let mode = flags.iter().position(|flag| flag == "allow").expect("it was allowed");
        flags[mode] = "require".to_owned();
        node.start();
        wait_for("it follows or leads again", TIMEOUT, || {
            let status = node.status()?;
            (!status.text("leader").is_empty()).then_some(())
        });
    }
    cluster.client(TIMEOUT).set(b"strict", b"").expect("TLS is required now");
    cluster.nodes.iter_mut().for_each(|node| (node.tls, node.root) = (None, None));
    wait_for("a refusal that says `TLS only`", TIMEOUT, || {
        let refusal =
            cluster.client(Duration::from_secs(1)).set(b"plain", b"").expect_err("plain connections are over");
        refusal.to_string().contains("TLS only").then_some(())
    });
}

#[test]
fn the_same_command_renews_certificates_and_keeps_the_ca() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let certs = |arguments: &[&str]| tool(&[&["certs"], arguments, &["--dir"]].concat(), scratch.path());
    let read = |name: &str| {
        std::fs::read_to_string(scratch.path().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    };
    let state = || {
        ["ca.key", "ca.pem", "a.example-8001/ca.pem", "a.example-8001/node.pem", "a.example-8001/node.key"].map(read)
    };
    let made = certs(&["nodes", "a.example:8001"]);
    assert_eq!(made.code, Some(0), "{}", made.err);
    assert!(
        made.out.contains("the new CA") && made.out.contains("a.example-8001: copy it to a.example:8001"),
        "{}",
        made.out
    );
    let before = state();
    // There may be more certificates than a cluster can have members, because some are created in advance.
    let ids: Vec<String> = (0..20).map(|number| format!("n{number}.example:8001")).collect();
    let all: Vec<&str> = ["nodes", "a.example:8001"].into_iter().chain(ids.iter().map(String::as_str)).collect();
    let made = certs(&all);
    assert!(made.code == Some(0) && !made.out.contains("the new CA"), "{}{}", made.out, made.err);
    let after = state();
    assert_eq!(before[..3], after[..3]);
    assert!(before[3] != after[3] && before[4] != after[4]);
    let mode =
        |name: &str| scratch.path().join(name).metadata().expect("the file is there").permissions().mode() & 0o777;
    assert_eq!(
        ["ca.key", "root.secret", "a.example-8001/node.key", "a.example-8001/root.secret"].map(mode),
        [0o600; 4]
    );
    assert_eq!(["ca.pem", "a.example-8001/ca.pem"].map(mode), [0o644; 2]);
    for wrong in [&["nodes", "a.example"][..], &["nodes"], &["nodes", "a.example:8001", "--also", "balancer:9001"]] {
        assert_eq!(certs(wrong).code, Some(2), "{wrong:?}");
    }
}

/// The arguments of each `apexkv` command in the advice of `certs`.
fn start_commands(advice: &str) -> Vec<Vec<&str>> {
    advice
        .lines()
        .filter_map(|line| line.strip_prefix("  apexkv "))
        .map(|command| command.split(' ').collect())
        .collect()
}

#[test]
fn the_advice_for_new_members_joins_them_to_the_running_cluster() {
    let mut cluster = Cluster::new(3);
    let folder = cluster.scratch().join("certs");
    let ids: Vec<String> = cluster.nodes.iter().map(|node| node.id.clone()).collect();
    for numbers in [&[0][..], &[1, 2]] {
        let named: Vec<&str> = numbers.iter().map(|number| ids[*number].as_str()).collect();
        let advice = tool(&[&["certs", "nodes"], &named[..], &["--dir"]].concat(), &folder).out;
        assert_eq!(advice.contains(&format!("member add {}", named.join(" "))), numbers.len() == 2, "{advice}");
        let commands = start_commands(&advice);
        assert_eq!(commands.len(), numbers.len(), "{advice}");
        for (number, command) in numbers.iter().zip(commands) {
            let node = &mut cluster.nodes[*number];
            assert_eq!(command, ["--id", &node.id, "--peers", &ids[0], "--tls-dir", &folder_of(&folder, node)]);
            node.peers = vec![command[3].to_owned()];
            enable_tls(node, &folder, "require");
            node.start();
            node.wait_logged(if *number == 0 { "ready id=" } else { "apexkv-client member add" });
        }
    }
}

#[test]
fn the_advice_suits_a_first_call_a_renewal_and_a_folder_without_its_nodes() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let certs = |arguments: &[&str]| tool(&[&["certs"], arguments, &["--dir"]].concat(), scratch.path());
    assert!(certs(&["user", "shop"]).out.contains("user add shop --no-secret"));
    let first = certs(&["nodes", "a:1", "[::1]:2", "--also", "balancer", "--also", "10.0.0.9"]).out;
    let flags: Vec<String> = start_commands(&first).iter().map(|command| command[..4].join(" ")).collect();
    assert_eq!(flags, ["--id a:1 --peers 'a:1,[::1]:2'", "--id '[::1]:2' --peers 'a:1,[::1]:2'"]);
    let renewal = certs(&["nodes", "a:1", "[::1]:2", "--also", "balancer"]).out;
    assert!(renewal.contains("renewed for a:1, [::1]:2") && !renewal.contains("--peers"), "{renewal}");
    assert_eq!(renewal.matches("run this again with --also 10.0.0.9\n").count(), 2, "{renewal}");
    for folder in ["a-1", "---1--2"] {
        std::fs::remove_dir_all(scratch.path().join(folder)).expect("it was made");
    }
    assert_eq!(start_commands(&certs(&["nodes", "d:1"]).out)[0][..4], ["--id", "d:1", "--peers", "MEMBER"]);
    // A key that does not belong to ca.pem would sign certificates that no node accepts.
    std::fs::copy(scratch.path().join("shop/user.key"), scratch.path().join("ca.key")).expect("both are there");
    let refused = certs(&["nodes", "e:1"]);
    assert!(
        refused.code == Some(2) && refused.err.contains("ca.key: it is not the key of the CA"),
        "{}",
        refused.output()
    );
    assert_eq!(certs(&["user", ".."]).code, Some(2));
}
