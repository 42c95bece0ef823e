//! `--setup-dir`: a single node that creates and renews its own certificates, as in a container without settings.

use crate::comparison::client::{client, client_of, output_of};
use crate::harness::node::TIMEOUT;
use crate::harness::tool::ToolResult;
use crate::harness::{Cluster, wait_for};
use apexkv::net::tls::ca::CertificateAuthority;
use rustix::process::Signal;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

const DAY: Duration = Duration::from_secs(24 * 3600);
const NODE_CERTIFICATE: &str = "localhost-8001/node.pem";

/// A node with the variables of the image, but on free ports.
struct Container(Cluster);

impl Container {
    fn new() -> Container {
        let mut cluster = Cluster::new(1);
        let setup_dir = cluster.scratch().join("setup");
        let spare = cluster.spare_port(0);
        let node = &mut cluster.nodes[0];
        node.omits_id = true;
        node.peers.clear();
        node.environment.push(("APEXKV_SETUP_DIR".to_owned(), setup_dir.into()));
        node.flags.extend([
            format!("--listen-peer={}", node.id),
            format!("--listen-client={}", node.client_address),
            format!("--advertise-client={}", node.client_address),
            format!("--listen-admin=127.0.0.1:{spare}"),
            format!("--listen-redis=127.0.0.2:{spare}"),
        ]);
        Container(cluster)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.scratch().join("setup").join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    /// Starts or restarts the node with additional flags, and returns its log.
    fn run(&mut self, flags: &[&str]) -> String {
        let node = &mut self.0.nodes[0];
        if node.is_running() {
            node.stop();
        }
        let usual = node.flags.clone();
        node.flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
        node.start();
        node.flags = usual;
        node.wait_logged("ready id=");
        node.output()
    }

    /// Runs the client like `docker exec`.
    fn exec(&self, arguments: &[&str]) -> ToolResult {
        output_of(client(&self.0, arguments).env("APEXKV_SETUP_DIR", self.path("")))
    }

    #[track_caller]
    fn succeed(&self, arguments: &[&str]) -> String {
        let result = self.exec(arguments);
        assert_eq!(result.code, Some(0), "{}", result.err);
        result.out
    }

    /// The server's binary with the variables of the image, for commands that serve no port.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
        command.env_clear().current_dir(self.0.scratch()).args(arguments);
        command.env("APEXKV_SETUP_DIR", self.path("")).env("APEXKV_DATA_DIR", &self.0.nodes[0].data);
        command.env("APEXKV_LISTEN", "::");
        command
    }

    /// Whether the node would set itself up with these flags.
    fn would_set_up(&self, flags: &[&str]) -> bool {
        output_of(self.command(flags).arg("--check-config")).out.contains(":6379\"")
    }

    fn replace_certificate(&self, expires_at: SystemTime) {
        let ca = CertificateAuthority::of_key(&self.read("ca.key")).expect("a key");
        let signed = ca.sign_node("localhost:8001", &[], expires_at).expect("a certificate");
        fs::write(self.path("localhost-8001/node.key"), signed.key).expect("a writable directory");
        fs::write(self.path(NODE_CERTIFICATE), signed.certificate).expect("a writable directory");
    }
}

#[test]
fn the_node_requires_a_login_and_keeps_it_through_changes_of_mode() {
    let mut container = Container::new();
    container.run(&[]);
    container.0.nodes[0].wait_logged("docker cp NAME:");
    container.succeed(&["set", "key", "value"]);
    assert_eq!(container.exec(&["--tls-dir=setup/connect", "get", "key"]).code, Some(5));
    let login = ["connect/ca.pem", "connect/root.secret"].map(|name| container.read(name));
    for flags in [&["--insecure"][..], &[], &["--id=localhost:8001"], &[]] {
        container.run(flags);
        container.succeed(&["ping"]);
        assert_eq!(container.succeed(&["get", "key"]), "value");
    }
    assert_eq!(["connect/ca.pem", "connect/root.secret"].map(|name| container.read(name)), login);
    assert!(!container.0.nodes[0].all_output().contains(login[1].trim()));

    container.succeed(&["user", "add", "shop", "--secret-to=shop.secret"]);
    assert_eq!(container.exec(&["--user=shop", "--secret-file=shop.secret", "get", "key"]).code, Some(5));
    container.run(&["--insecure"]);
    container.succeed(&["ping"]);
    assert_eq!(container.exec(&["get", "key"]).code, Some(5), "users still need their login");
}

#[test]
fn the_operator_may_choose_the_secret_and_further_names() {
    let mut container = Container::new();
    container.run(&[]);
    let secret = container.0.scratch().join("own.secret");
    fs::write(&secret, "s".repeat(32)).expect("a writable directory");
    container.run(&["--setup-also=kv,127.0.0.2", &format!("--root-secret-file={}", secret.display())]);
    container.succeed(&["ping"]);
    let endpoint = format!("127.0.0.2:{}", container.0.spare_port(0));
    let arguments = ["--tls-dir=setup/connect", "--user=root", "--secret-file=own.secret", "check"];
    let result = output_of(&mut client_of(&container.0, &endpoint, &arguments));
    assert_eq!(result.code, Some(0), "{}", result.err);
    assert!(!container.path("connect/root.secret").exists());
}

#[test]
fn checking_the_settings_creates_nothing() {
    let container = Container::new();
    let result = output_of(&mut container.command(&["--check-config"]));
    assert!(result.code == Some(0) && result.out.contains("listen-redis = \"[::]:6379\""), "{}", result.output());
    assert!(!container.path("").exists() && !container.0.nodes[0].data.exists());
}

#[test]
fn any_sign_of_a_deployment_prevents_the_setup() {
    let mut container = Container::new();
    fs::write(container.0.scratch().join("file"), "id = \"localhost:8001\"").expect("a writable directory");
    for flag in ["--id=localhost:8001", "--peers=localhost:8001", "--join", "--tls-dir=tls", "--config=file"] {
        assert!(!container.would_set_up(&[flag]), "{flag}");
    }
    for (name, value) in [("APEXKV_ID", ""), ("APEXKV_JOIN", ""), ("APEXKV_PEER", "a:1"), ("APEXKV_SETUP_DIR", "")] {
        let result = output_of(container.command(&["--check-config"]).env(name, value));
        assert!(result.err.contains("needs an id"), "{name}: {}", result.output());
    }
    container.run(&[&format!("--id={}", container.0.nodes[0].id)]);
    assert!(!container.would_set_up(&[]) && !container.path("").exists());
}

#[test]
fn an_older_volume_is_set_up_only_if_its_node_would_not_start_otherwise() {
    let mut container = Container::new();
    container.run(&["--id=localhost:8001"]);
    assert!(!container.would_set_up(&["--insecure"]));
    assert!(!container.would_set_up(&["--listen=127.0.0.1"]));
    assert!(container.would_set_up(&[]));
}

#[test]
fn a_plain_node_keeps_the_redis_port_after_a_restart_and_a_restore() {
    let mut container = Container::new();
    container.run(&["--insecure"]);
    assert!(container.would_set_up(&["--insecure"]));
    container.succeed(&["set", "key", "value"]);
    container.succeed(&["backup", "backup"]);
    container.0.stop_all();
    fs::remove_dir(container.path("")).expect("a plain node writes no files there");
    fs::remove_dir_all(&container.0.nodes[0].data).expect("it exists");
    let restored = output_of(&mut container.command(&["restore", "--", "backup"]));
    assert_eq!(restored.code, Some(0), "{}", restored.err);
    assert!(container.would_set_up(&["--insecure"]));
    container.run(&[]);
    assert_eq!(container.succeed(&["get", "key"]), "value");
}

#[test]
fn a_start_repairs_interrupted_writes_and_an_expired_certificate() {
    let mut container = Container::new();
    container.run(&[]);
    let ca = container.read("ca.pem");
    // A crash before the CA's key has got its name.
    fs::rename(container.path("ca.key"), container.path("ca.key.next")).expect("it exists");
    fs::remove_dir_all(container.path("localhost-8001")).expect("it exists");
    container.run(&[]);
    // A crash between the node's key and its certificate.
    let certificate = container.read(NODE_CERTIFICATE);
    container.replace_certificate(SystemTime::now() + DAY);
    fs::write(container.path(NODE_CERTIFICATE), certificate).expect("a writable directory");
    container.run(&[]);
    container.replace_certificate(SystemTime::now() - DAY);
    container.run(&[]);
    container.succeed(&["check"]);
    assert_eq!(container.read("ca.pem"), ca);

    fs::remove_file(container.path("ca.key")).expect("it exists");
    assert!(container.run(&[]).contains("not renewed"));
    assert_eq!(container.read("connect/ca.pem"), ca, "a CA whose key was taken away is not replaced");
}

#[test]
fn a_failed_renewal_keeps_the_old_certificate_and_is_repeated() {
    let mut container = Container::new();
    container.run(&[]);
    // A directory in the place of a temporary file fails the write of the certificate, or of the key.
    for obstacle in ["localhost-8001/node.pem.new", "localhost-8001/node.new"] {
        fs::create_dir(container.path(obstacle)).expect("a writable directory");
        container.replace_certificate(SystemTime::now() + 80 * DAY);
        assert!(container.run(&[]).contains("not renewed"));
        container.succeed(&["check"]);
        fs::remove_dir(container.path(obstacle)).expect("it exists");
        container.0.nodes[0].signal(Signal::HUP);
        container.0.nodes[0].wait_logged("new connections use the new files");
        container.succeed(&["check"]);
    }
}

#[test]
fn the_certs_tool_keeps_renewing_but_creates_no_ca() {
    let container = Container::new();
    let arguments = ["certs", "nodes", "localhost:8001", "--dir=setup", "--keep-renewing"];
    assert_eq!(output_of(&mut container.command(&arguments)).code, Some(2));
    assert_eq!(output_of(&mut container.command(&arguments[..4])).code, Some(0));
    container.replace_certificate(SystemTime::now() + 80 * DAY);
    let old = container.read(NODE_CERTIFICATE);
    let mut tool = container.command(&arguments).stdout(Stdio::null()).spawn().expect("it starts");
    let path = container.path(NODE_CERTIFICATE);
    let renewed = std::panic::catch_unwind(|| {
        wait_for("a new certificate", TIMEOUT, || fs::read_to_string(&path).ok().filter(|text| *text != old))
    });
    tool.kill().expect("the process is ours");
    tool.wait().expect("a child can be waited for");
    assert!(renewed.is_ok());
}
