//! Settings from all sources: their precedence, one config file for all nodes, and a file that changes while a node
//! runs.

use crate::harness::Cluster;
use crate::harness::files::set_mode;
use crate::harness::node::TIMEOUT;
use rustix::process::Signal;
use std::path::Path;
use std::process::{Command, Output};

/// Runs `--check-config` with these flags and this environment.
fn check(flags: &[&str], environment: &[(String, &str)]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
    // Some tests name other machines.
    command.env_clear().env("APEXKV_INSECURE", "true").envs(environment.iter().map(|(name, value)| (name, value)));
    command.args(flags).arg("--check-config").output().expect("the server binary can be started")
}

fn listed(flags: &[&str], environment: &[(String, &str)]) -> Vec<String> {
    let output = check(flags, environment);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).expect("text");
    text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}

#[test]
fn a_flag_wins_over_the_environment_over_the_file_over_the_default() {
    // One row per kind of value: name, default line, and the values from file, environment and flag, each as given and
    // as printed.
    type Given<'a> = (&'a str, &'a str);
    let table: [(&str, &str, Given<'_>, Given<'_>, Given<'_>); 9] = [
        ("id", "id = \"a:1\" # flag", ("\"b:2\"", "\"b:2\""), ("c:3", "\"c:3\""), ("a:1", "\"a:1\"")),
        ("data-dir", "data-dir = \"data/a-1\" # default", ("\"x\"", "\"x\""), ("y", "\"y\""), ("z", "\"z\"")),
        (
            "peers",
            "# peers # not set",
            ("[\"d:1\", \"e:1\"]", "[\"d:1\",\"e:1\"]"),
            ("f:1,g:1", "[\"f:1\",\"g:1\"]"),
            ("h:1", "[\"h:1\"]"),
        ),
        ("max-connections", "max-connections = 10000 # default", ("7", "7"), ("8", "8"), ("9", "9")),
        (
            "max-value-bytes",
            "max-value-bytes = \"64MiB\" # default",
            ("1_024", "1024"),
            ("2MiB", "\"2MiB\""),
            ("3MB", "\"3MB\""),
        ),
        (
            "segment-bytes",
            "# segment-bytes # default: 64MiB, less with a small disk or little memory",
            ("\"2MiB\"", "\"2MiB\""),
            ("4MiB", "\"4MiB\""),
            ("8MiB", "\"8MiB\""),
        ),
        (
            "redis-role",
            "redis-role = \"raft\" # default",
            ("\"master\"", "\"master\""),
            ("raft", "\"raft\""),
            ("master", "\"master\""),
        ),
        (
            "request-timeout",
            "request-timeout = \"5s\" # default",
            ("\"1s\"", "\"1s\""),
            ("2s", "\"2s\""),
            ("3s", "\"3s\""),
        ),
        (
            "log-level",
            "log-level = \"info\" # default",
            ("\"warn\"", "\"warn\""),
            ("error", "\"error\""),
            ("debug", "\"debug\""),
        ),
    ];
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("apexkv.toml");
    std::fs::write(&path, table.map(|(name, _, file, _, _)| format!("{name} = {}\n", file.0)).concat())
        .expect("writable");
    let config = ["--config", path.to_str().expect("UTF-8")];
    let variable = |name: &str| format!("APEXKV_{}", name.replace('-', "_").to_uppercase());
    let environment = table.map(|(name, _, _, environment, _)| (variable(name), environment.0));
    let flags = table.map(|(name, _, _, _, flag)| format!("--{name}={}", flag.0));
    let flags = flags.iter().map(String::as_str).chain(config).collect::<Vec<_>>();

    let (default, file) = (listed(&["--id", "a:1"], &[]), listed(&config, &[]));
    let (environment, flag) = (listed(&config, &environment), listed(&flags, &environment));
    for (name, text, in_file, in_environment, as_flag) in table {
        let expected = [
            (&default, text.to_owned()),
            (&file, format!("{name} = {} # file", in_file.1)),
            (&environment, format!("{name} = {} # environment", in_environment.1)),
            (&flag, format!("{name} = {} # flag", as_flag.1)),
        ];
        for (lines, line) in expected {
            assert!(lines.contains(&line), "no line {line:?} in {lines:#?}");
        }
    }
    // The printed list is itself a valid config file.
    std::fs::write(&path, flag.join("\n")).expect("writable");
    let values = |lines: &[String]| {
        lines.iter().filter_map(|line| Some(line.split_once(" # ")?.0.to_owned())).collect::<Vec<_>>()
    };
    assert_eq!(values(&listed(&config, &[])), values(&flag));
}

#[test]
fn a_wrong_setting_is_refused_with_its_location() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("apexkv.toml");
    let refused = |text: &str, expected: &str| {
        std::fs::write(&path, text).expect("writable");
        let output = check(&["--config", path.to_str().expect("UTF-8")], &[]);
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(said.contains(expected), "'{expected}' is not in: {said}");
    };
    refused(
        "id = \"a:1\"\npears = [\"b:1\"]\n",
        "apexkv.toml line 2: there is no setting `pears`; did you mean `peers`?",
    );
    refused(
        "id = \"a:1\"\nelection-timeout = \"60ms\"\n",
        "apexkv.toml line 2: --election-timeout 60ms must be at least twice",
    );
    std::fs::remove_file(&path).expect("it was written");
    let output = check(&["--config", path.to_str().expect("UTF-8")], &[]);
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("apexkv.toml: No such file"));
}

fn write(path: &Path, settings: &str) {
    std::fs::write(path, settings).expect("the scratch directory is writable");
}

#[test]
fn one_file_bootstraps_a_cluster_and_later_starts_need_no_id() {
    let mut cluster = Cluster::with_default_timeouts(3);
    let path = cluster.scratch().join("apexkv.toml");
    let all: Vec<String> = cluster.nodes.iter().map(|node| format!("\"{}\"", node.id)).collect();
    write(
        &path,
        &format!(
            "# All nodes of the cluster.\npeers = [{}]\nlisten = \"0.0.0.0\"\ninsecure = true\nsegment-bytes = \
             \"1MiB\"\n",
            all.join(", ")
        ),
    );
    for node in &mut cluster.nodes {
        node.peers.clear();
        node.flags = vec!["--config".to_owned(), path.display().to_string()];
    }
    cluster.start_all();
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
    cluster.stop_all();
    cluster.nodes.iter_mut().for_each(|node| node.omits_id = true);
    cluster.start_all();
    assert_eq!(cluster.client(TIMEOUT).get(b"key").expect("the cluster works"), Some(b"value".to_vec()));
}

#[test]
fn sighup_applies_a_good_file_and_nothing_of_a_bad_one() {
    let mut cluster = Cluster::new(1);
    let path = cluster.scratch().join("apexkv.toml");
    write(&path, "log-level = \"info\"\n");
    let node = &mut cluster.nodes[0];
    node.flags.extend(["--config".to_owned(), path.display().to_string()]);
    node.start();
    node.wait_logged("ready id=");
    write(&path, "log-level = \"debug\"\nslow = \"2s\"\nheartbeat-interval = \"40ms\"\n");
    node.signal(Signal::HUP);
    node.wait_logged("log-level is debug now; slow is 2s now");
    node.wait_logged("heartbeat-interval changed: takes effect after a restart");

    write(&path, "log-level = \"info\"\nheartbeat-interval = \"40\"\n");
    node.signal(Signal::HUP);
    node.wait_logged("apexkv.toml line 2: invalid value '40' for heartbeat-interval: '40' has no unit");
    // This value is valid by itself, but contradicts another setting.
    write(&path, "log-level = \"info\"\nheartbeat-interval = \"9s\"\n");
    node.signal(Signal::HUP);
    node.wait_logged("must be at least twice --heartbeat-interval");
    write(&path, "log-level = \"debug\"\nslow = \"none\"\nrequest-timeout = \"1s\"\n");
    node.signal(Signal::HUP);
    node.wait_logged("request-timeout changed");
    assert_eq!(node.count_logged("log-level is"), 1, "a bad file changed the level: {}", node.output());
    node.stop();
}

#[test]
fn check_config_refuses_what_a_start_refuses_and_changes_nothing() {
    let mut cluster = Cluster::started(1);
    let scratch = cluster.scratch().to_path_buf();
    let checked = |arguments: Vec<std::ffi::OsString>| {
        let output =
            Command::new(env!("CARGO_BIN_EXE_apexkv")).env_clear().args(arguments).arg("--check-config").output();
        let output = output.expect("the server binary can be started");
        (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
    };
    assert_eq!(
        checked(cluster.nodes[0].arguments()),
        (Some(0), String::new()),
        "the running node uses its ports and its directory"
    );
    cluster.stop_all();
    let other = format!("127.0.0.1:{}", cluster.spare_port(0));
    let node = &mut cluster.nodes[0];
    let (id, used, path) = (node.id.clone(), node.data.clone(), |name: &str| scratch.join(name).display().to_string());
    write(&scratch.join("short"), "secret\n");
    std::fs::create_dir(scratch.join("public")).expect("the scratch directory is writable");
    set_mode(&scratch.join("public"), 0o777);
    let all = format!("0.0.0.0:{}", id.rsplit(':').next().expect("a port"));
    let cases: [(&str, String, &[&str], &str); 9] = [
        (&id, path("new0"), &["--tls-dir", &path("missing")], "ca.pem"),
        (&id, path("new1"), &["--root-secret-file", &path("missing")], "No such file"),
        (&id, path("new2"), &["--root-secret-file", &path("short")], "this one 6"),
        (&id, path("new3"), &["--listen", "0.0.0.0"], "--insecure"),
        (&id, path("new4"), &["--insecure", "--listen-client", "192.0.2.1:1"], "not an address of this machine"),
        (&id, path("new5"), &["--insecure", "--listen-client", &all], "--listen-client"),
        (&id, path("short"), &[], "is not a directory"),
        (&id, path("public"), &[], "writable by all"),
        (&other, used.display().to_string(), &[], "belongs to"),
    ];
    for (id, data, flags, cause) in cases {
        (node.id, node.data, node.flags) =
            (id.to_owned(), data.into(), flags.iter().map(|flag| (*flag).to_owned()).collect());
        let existed = node.data.exists();
        let (code, said) = checked(node.arguments());
        assert_eq!(node.data.exists(), existed, "{flags:?}");
        let (start_code, start_said) = node.start_expecting_exit();
        assert!(
            code == start_code && said.contains(cause) && start_said.contains(cause),
            "{code:?}: {said}\n{start_code:?}: {start_said}"
        );
    }
}

#[test]
fn an_empty_switch_in_the_environment_overrides_the_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("apexkv.toml");
    std::fs::write(&file, "insecure = true\n").expect("the folder is writable");
    let arguments = ["--id", "localhost:2001", "--listen", "0.0.0.0", "--config", file.to_str().expect("a plain name")];
    assert_eq!(check(&arguments, &[]).status.code(), Some(0));
    assert_eq!(check(&arguments, &[("APEXKV_INSECURE".to_owned(), "")]).status.code(), Some(2));
}

#[test]
fn variables_may_come_from_a_file_with_line_ends_and_quotes_or_be_empty() {
    let variables = |all: &[(&str, &'static str)]| {
        all.iter().map(|(name, value)| (format!("APEXKV_{name}"), *value)).collect::<Vec<_>>()
    };
    let clean = [
        ("ID", "localhost:2001"),
        ("PEERS", "localhost:2,localhost:3"),
        ("INSECURE", "false"),
        ("SLOW", "0"),
        ("DATA_DIR", "kv"),
    ];
    let typed = [
        ("ID", "http://localhost:2001\r"),
        ("PEERS", "\"localhost:2, localhost:3,\"\r"),
        ("INSECURE", "false\r"),
        ("SLOW", "0 "),
        ("DATA_DIR", "'kv'\r"),
        ("LISTEN_REDIS", ""),
        ("JOIN", "\r"),
    ];
    assert_eq!(listed(&[], &variables(&typed)), listed(&[], &variables(&clean)));
    for (name, value, code, cause) in [
        ("PEERS", "", 2, "APEXKV_PEERS is set, but empty"),
        ("TLS_DIR", "", 2, "APEXKV_TLS_DIR is set, but empty"),
        ("PEERS", ",", 2, "a cluster of one has no --peers"),
        ("PEERS", "localhost:2,", 0, "is a node missing?"),
        ("DATA_DIR", "\r", 2, "APEXKV_DATA_DIR is set, but empty"),
        ("DATA_DIR", "$HOME/kv", 0, "$HOME is not expanded"),
        ("LISTEN", "0.0.0.0\r", 0, "other machines can reach 0.0.0.0:2001"),
        ("REPLACE_AFTER", "5M", 0, "--replace-after: the M in 5M means months"),
        ("REQUEST_TIMEOUT", "5M", 2, "the M in 5M means months"),
        ("PEER", "localhost:2", 0, "did you mean APEXKV_PEERS?"),
    ] {
        let output = check(&["--id", "localhost:2001"], &variables(&[(name, value)]));
        assert!(
            output.status.code() == Some(code) && String::from_utf8_lossy(&output.stderr).contains(cause),
            "{name}: {output:?}"
        );
    }
    let (client, kubernetes) =
        (["ENDPOINTS", "USER", "SECRET", "SECRET_FILE", "TIMEOUT", "OUTPUT"], ["PORT", "SERVICE_HOST", "SERVICE_PORT"]);
    let foreign: Vec<_> = client.into_iter().chain(kubernetes).map(|name| (name, "1")).collect();
    let output = check(&["--id", "localhost:2001"], &variables(&foreign));
    assert!(output.status.success() && output.stderr.is_empty(), "these are not misspelt: {output:?}");
}

#[test]
fn a_file_from_windows_is_read_and_a_tilde_is_the_home_directory_unless_such_a_folder_exists() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let text = "\u{feff}id = \"localhost:2001\"\r\ndata-dir = \"~/kv\"\r\nlog-format = \"TEXT\"\r\n";
    let data_dir = |bytes: &[u8]| {
        std::fs::write(scratch.path().join("apexkv.toml"), bytes).expect("writable");
        let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
        command
            .env_clear()
            .env("HOME", scratch.path())
            .current_dir(scratch.path())
            .args(["--config=~/apexkv.toml", "--check-config"]);
        let output = command.output().expect("the server binary can be started");
        let (list, said) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        let path = list.lines().find_map(|line| line.strip_prefix("data-dir = \"")?.split('"').next());
        (path.unwrap_or_else(|| panic!("{said}")).to_owned(), said.contains("not in the home directory"))
    };
    let expanded = (scratch.path().join("kv").display().to_string(), false);
    assert_eq!(data_dir(text.as_bytes()), expanded);
    assert_eq!(data_dir(&text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()), expanded);
    std::fs::create_dir_all(scratch.path().join("~/kv")).expect("writable");
    assert_eq!(data_dir(text.as_bytes()), ("~/kv".to_owned(), true));
}

#[test]
fn a_root_secret_with_a_byte_order_mark_is_named_and_works_with_and_without_it() {
    let mut cluster = Cluster::new(1);
    let (path, secret) = (cluster.scratch().join("root.secret"), "\u{feff}0123456789abcdef0123456789abcdef");
    write(&path, &format!("{secret}\r\n"));
    let node = &mut cluster.nodes[0];
    node.flags.extend(["--root-secret-file".to_owned(), path.display().to_string()]);
    node.root = Some(secret.into());
    node.start();
    node.wait_logged("begins with a byte order mark");
    node.client(TIMEOUT).set(b"key", b"value").expect("root logs in");
    node.root = Some(secret.trim_start_matches('\u{feff}').into());
    node.client(TIMEOUT).set(b"key", b"value").expect("root logs in without the mark");
    node.root = Some(secret[4..].into());
    node.client(TIMEOUT).set(b"key", b"value").expect_err("a part of the secret is not the secret");
}

#[test]
fn tools_read_paths_and_variables_as_the_server_does() {
    let home = tempfile::tempdir().expect("a scratch directory");
    let run = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
        command.env_clear().env("HOME", home.path()).env("APEXKV_OUTPUT", "json\r").current_dir(home.path());
        command.args(arguments).output().expect("the server binary can be started")
    };
    let output = run(&["certs", "--dir=~/certs", "nodes", "a:1,b:1"]);
    assert!(home.path().join("certs/b-1/node.pem").exists() && !home.path().join("~").exists(), "{output:?}");
    let output = run(&["dump", "~/missing"]);
    let said = String::from_utf8_lossy(&[&output.stdout[..], &output.stderr].concat()).into_owned();
    assert!(
        output.status.code() == Some(7) && said.contains(&home.path().join("missing").display().to_string()),
        "{output:?}"
    );
}

#[test]
fn a_client_port_among_the_peers_is_named() {
    let mut cluster = Cluster::started(1);
    let added = cluster.add_node();
    cluster.nodes[added].peers = vec![cluster.nodes[0].client_address.clone()];
    cluster.nodes[added].start();
    cluster.nodes[added].wait_logged("--peers takes the --id of each node, not its client port");
}

#[test]
fn the_redis_role_is_documented_and_master_is_refused_with_sentinel() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let print = |args: &[&str]| {
        let output = Command::new(env!("CARGO_BIN_EXE_apexkv"))
            .env_clear()
            .args(args)
            .output()
            .expect("the binary can be started");
        String::from_utf8(output.stdout).expect("text")
    };
    for args in [&["--help"][..], &["doctor", "--help"], &["restore", "--help"], &["completions", "bash"]] {
        assert!(print(args).contains("--redis-role"), "{args:?}");
    }
    assert!(print(&["deploy", "config"]).contains("\n#redis-role = \"master\"\n"));
    print(&["man", scratch.path().to_str().expect("a path in UTF-8")]);
    assert!(
        std::fs::read_to_string(scratch.path().join("apexkv.1")).expect("a man page").contains("APEXKV_REDIS_ROLE")
    );

    let output = check(&["--id", "a:1", "--listen-sentinel", "a:26379"], &[("APEXKV_REDIS_ROLE".to_owned(), "master")]);
    let said = String::from_utf8_lossy(&output.stderr);
    let cause = "APEXKV_REDIS_ROLE in the environment: --redis-role master cannot be combined with --listen-sentinel";
    assert!(
        output.status.code() == Some(2) && said.contains(cause) && said.contains("remove one of the two"),
        "{said}"
    );
}

#[test]
fn a_node_whose_variables_name_no_id_does_not_start_as_a_trial() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    for (name, value) in [("APEXKV_ID", ""), ("APEXKV_PEER", "a:8001"), ("APEXKV_JOIN", "\"learner\"\r")] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
        // With these flags, a trial would fail for another reason.
        command.args(["--listen-peer=localhost:1", "--listen-client=localhost:1"]);
        let output = command.env_clear().env(name, value).current_dir(&scratch).output().expect("it can be started");
        assert!(String::from_utf8_lossy(&output.stderr).contains("needs an id"), "{name}: {output:?}");
    }
}
