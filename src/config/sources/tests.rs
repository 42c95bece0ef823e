use super::*;
use crate::config::flag_groups::redis::RedisRole;

#[test]
fn a_wrong_file_is_refused_with_line_setting_and_remedy() {
    let wrong = [
        ("id = \"a:1\"\npears = [\"b:1\"]", 2, "there is no setting `pears`; did you mean `peers`?"),
        ("data_dir = \"x\"", 1, "did you mean `data-dir`?"),
        ("\nid\u{a0}= \"a:1\"", 2, "a typographic space or quote (U+00A0)"),
        ("id = “a:1”", 1, "a typographic space or quote (U+201C)"),
        ("browse = on\nPop_Redelivery yes", 2, "run `apexkv-client config pop-redelivery VALUE`"),
        ("read-leases = true", 1, "run `apexkv-client read-leases on`"),
        ("data-dir = off", 1, "a setting looks like this"),
        ("config = \"x\"", 1, "there is no setting `config`"),
        ("[server]\nid = \"a:1\"", 1, "remove [server]"),
        ("\npeers = [a:1, b:1]", 2, "a list like this: peers = ["),
        ("id = localhost:8001", 1, "data-dir = \"/var/lib/apexkv\""),
        ("id = \"a:1\"\nid = \"b:1\"", 2, "this setting appears in the file twice"),
        ("--Data_Dir = \"x\"", 1, "did you mean `data-dir`?"),
        ("id = [\"a:1\"]", 1, "id takes a quoted string, not a value of type array"),
        ("request-timeout = 5", 1, "invalid value '5' for request-timeout: '5' has no unit; write 5ms or 5s"),
        ("max-connections = \"many\"", 1, "invalid value 'many' for max-connections"),
        ("log-level = \"loud\"", 1, "invalid value 'loud' for log-level [possible values: off, error"),
        ("segment-bytes = \"big\"", 1, "'big' is not a size such as 64MiB"),
    ];
    for (text, line, expected) in wrong {
        let error = ConfigFile::parse(Path::new("x.toml"), text).expect_err("must be refused").to_string();
        assert!(error.starts_with(&format!("x.toml line {line}: ")) && error.contains(expected), "{text:?}: {error}");
    }
}

#[test]
fn the_redis_role_comes_from_flag_or_file_also_for_a_command_of_the_public_flags() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("x.toml");
    std::fs::write(&path, "redis-role = \"master\"\n").expect("the scratch directory is writable");
    let file = path.to_str().expect("a path in UTF-8");
    let read = |args: &[&str]| {
        let arguments = ["apexkv"].iter().chain(args).map(OsString::from).collect();
        Settings::read_with(&<Flags as clap::CommandFactory>::command(), arguments).expect("valid")
    };
    assert!(!read(&[]).is_given("redis-role"));
    assert!(read(&["--redis-role", "raft"]).is_given("redis-role"));
    assert!(read(&["--config", file]).is_given("redis-role"));
    assert_eq!(read(&[]).groups().redis.redis_role, RedisRole::Raft);
    assert_eq!(read(&["--redis-role", "master"]).groups().redis.redis_role, RedisRole::Master);
    assert_eq!(read(&["--config", file]).groups().redis.redis_role, RedisRole::Master);
    assert_eq!(read(&["--config", file, "--redis-role", "raft"]).groups().redis.redis_role, RedisRole::Raft);
    assert_eq!(read(&[]).differences(&read(&["--config", file])), ["redis-role"]);

    for node in [["--id", "a:1"], ["--data-dir", "x"]] {
        let sentinel = [&node[..], &["--listen-sentinel", "a:26379"]].concat();
        read(&sentinel).check().expect("the default role suits Sentinel");
        let error =
            read(&[&sentinel[..], &["--config", file]].concat()).check().expect_err("a contradiction").to_string();
        assert!(
            error.starts_with(&format!("{file} line 1: --redis-role master cannot be combined with --listen-sentinel")),
            "{error}"
        );
    }
}

#[test]
fn the_admin_port_advertises_only_an_address_that_leads_to_it() {
    for (args, expected) in [
        ("localhost:1", Some("localhost:2001")),
        ("a:1 --listen-admin 10.0.0.1:7", Some("10.0.0.1:7")),
        ("a:1 --listen-admin [::]:7 --advertise-client b:5", Some("b:7")),
        ("a:1 --listen 0.0.0.0", Some("a:2001")),
        ("a:1 --listen-admin 127.0.0.1:7", None),
        ("a:1 --listen-admin 127.0.0.1:7 --advertise-admin proxy:80", Some("proxy:80")),
    ] {
        let settings =
            Settings::read(format!("apexkv --id {args}").split(' ').map(OsString::from).collect()).expect("valid");
        assert_eq!(settings.groups().access.admin_address(&settings.own().expect(args)).as_deref(), expected, "{args}");
    }
}

#[test]
fn the_browser_is_off_unless_the_flag_or_the_file_turns_it_on() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("x.toml");
    for (line, flags, expected) in
        [("", &[][..], false), ("", &["--browse"], true), ("browse = true", &[], true), ("browse = false", &[], false)]
    {
        std::fs::write(&path, line).expect("the scratch directory is writable");
        let arguments =
            ["apexkv", "--config", path.to_str().expect("a path in UTF-8")].into_iter().chain(flags.iter().copied());
        assert_eq!(
            Settings::read(arguments.map(OsString::from).collect()).expect("valid").groups().access.browse,
            expected,
            "{line} {flags:?}"
        );
    }
}

#[test]
fn the_etcd_port_is_checked_like_the_others_and_advertises_a_reachable_address() {
    let read = |args: &str| {
        Settings::read(format!("apexkv --id {args}").split(' ').map(OsString::from).collect()).expect("valid")
    };
    let url =
        |args: &str| read(args).own().map(|config| read(args).etcd(&config).map(|etcd| etcd.url(&config))).expect(args);
    assert_eq!(url("a:1"), None);
    for (args, expected) in [
        ("a:1 --listen-etcd 0.0.0.0:2379", "http://a:2379"),
        ("a:1 --listen-etcd [::]:2379 --advertise-client b:5 --tls-dir x", "https://b:2379"),
        ("a:1 --listen-etcd [::1]:2379", "http://[::1]:2379"),
        ("a:1 --listen-etcd a:2379 --advertise-etcd c:80", "http://c:80"),
    ] {
        assert_eq!(url(args).as_deref(), Some(expected));
    }
    for (args, expected) in [
        ("a:1 --advertise-etcd a:2", "--advertise-etcd needs --listen-etcd"),
        ("a:1 --listen-etcd a:0", "--listen-etcd a:0: port 0"),
        ("a:1 --listen-etcd a:1001", "--listen-client and --listen-etcd are both a:1001"),
        (
            "127.0.0.1:1 --listen-etcd 0.0.0.0:2379",
            "other machines can reach 0.0.0.0:2379, so this node needs TLS and users",
        ),
        ("127.0.0.1:1 --listen-etcd 0.0.0.0:1001 --insecure", "both need 127.0.0.1:1001"),
    ] {
        let error = crate::config::preflight::check(&read(args)).expect_err(args).to_string();
        assert!(error.contains(expected), "{args}: {error}");
    }
}

#[test]
fn the_history_takes_its_size_from_the_flag_unless_the_unit_seems_to_be_missing() {
    let read = |size: &str| {
        Settings::read(["apexkv", "--id", "a:1", "--history-bytes", size].map(OsString::from).to_vec()).expect("a size")
    };
    assert_eq!(read("2MiB").groups().history_bytes(), 2 << 20);
    let error = read("64").check().expect_err("too small").to_string();
    assert!(error.starts_with("--history-bytes 64 is too small") && error.contains("64MiB"), "{error}");
}

#[test]
fn a_file_is_read_again_only_as_a_whole() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("x.toml");
    let write = |text: &str| std::fs::write(&path, text).expect("the scratch directory is writable");
    write("id = \"a:1\"\n");
    let arguments = ["apexkv".into(), "--config".into(), path.clone().into_os_string()];
    let settings = Settings::read(arguments.to_vec()).expect("a good file");
    write("id = \"a:1\"\nlog-level = \"debug\"\nheartbeat-interval = \"9s\"\n");
    let error = settings.read_again().expect_err("the file contradicts itself").to_string();
    assert!(error.contains("must be at least twice --heartbeat-interval"), "{error}");
    write("id = \"a:1\"\nlog-level = \"debug\"\n");
    assert_eq!(settings.differences(&settings.read_again().expect("a good file")), ["log-level"]);
}

#[test]
fn only_a_node_without_any_sign_of_a_deployment_runs_as_a_trial() {
    let read = |flag: &str| {
        Settings::read(["apexkv", flag].map(OsString::from).into()).and_then(Settings::or_trial).expect("valid flags")
    };
    let trial = read("--listen-etcd=localhost:2379");
    assert!(trial.is_trial && trial.groups().access.browse);
    assert_eq!(trial.own().expect("a whole configuration").data_dir, Path::new("data/single"));
    assert!(!read("--listen-admin=0.0.0.0:10001").groups().access.browse);
    for flag in [
        "--peers=",
        "--data-dir=d",
        "--config=/dev/null",
        "--join",
        "--tls-dir=tls",
        "--listen=::",
        "--insecure",
        "--check-config",
    ] {
        assert_eq!(read(flag).flags().id, None, "{flag}");
    }
}

#[test]
fn each_flag_has_a_group_in_the_help() {
    for arg in server_command().get_arguments() {
        assert!(arg.get_help_heading().is_some(), "{}", name(arg));
    }
}

#[test]
fn the_short_help_fits_a_screen_and_the_long_help_has_every_flag() {
    let mut command = server_command().term_width(100);
    let short = command.render_help().to_string();
    assert!(short.lines().count() <= 40 && short.contains("--peers <"), "{short}");
    let long = command.render_long_help().to_string();
    for arg in server_command().get_arguments() {
        assert!(long.contains(&format!("--{}", name(arg))), "{}", name(arg));
    }
}

#[test]
fn every_switch_in_the_file_takes_the_same_words() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("x.toml");
    let command = server_command();
    let switches: Vec<&Arg> = settings(&command).filter(|arg| !arg.get_action().takes_values()).collect();
    assert!(switches.len() >= 3);
    let words = [("yes", true), ("on", true), ("True", true), ("NO", false), ("off", false), ("false", false)];
    for (word, expected) in words {
        for value in [format!("{word:?}"), word.to_owned(), format!("{word} # a comment")] {
            let lines: Vec<String> = switches.iter().map(|arg| format!("{} = {value}", name(arg))).collect();
            std::fs::write(&path, lines.join("\r\n")).expect("the scratch directory is writable");
            let read = Settings::read(vec!["apexkv".into(), "--config".into(), path.clone().into()]).expect("valid");
            for arg in &switches {
                assert_eq!(read.matches.get_flag(arg.get_id().as_str()), expected, "{} = {value}", name(arg));
            }
        }
    }
}
