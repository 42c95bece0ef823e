use super::{ARGUMENTS, explain, explain_argument};
use crate::config::flag_groups::server_command;

fn error_for(arguments: &[&str]) -> String {
    let parsed = server_command().try_get_matches_from(["apexkv"].iter().chain(arguments));
    explain_argument(parsed.expect_err("no argument of ApexKV")).to_string()
}

#[test]
fn each_usual_argument_of_redis_and_etcd_gets_a_remedy_with_flags_that_exist() {
    let command = server_command();
    for (names, remedy) in ARGUMENTS {
        for name in names.split(' ') {
            let error = error_for(&[name, "hunter2"]);
            assert!(error.contains(remedy) && !error.contains("hunter2"), "{error}");
        }
        for flag in remedy.split("`--").skip(1).filter_map(|rest| rest.split([' ', '`']).next()) {
            assert!(command.get_arguments().any(|known| known.get_long() == Some(flag)), "--{flag}");
        }
    }
    assert!(error_for(&["--port=6379"]).contains("--listen-redis"));
    assert!(error_for(&["/etc/redis/redis.conf"]).contains("--config FILE"));
    assert!(error_for(&["--notify-keyspace-events", "KEA"]).contains("apexkv-client config notify-keyspace-events"));
    assert!(error_for(&["--peer", "a:1"]).contains("--peers"));
}

#[test]
fn the_files_of_redis_and_etcd_are_named_with_their_page() {
    let files = [
        ("# Production\r\n\r\nbind 127.0.0.1\r\n", "moving-from-redis.md"),
        ("loglevel notice\nAppendOnly\tyes\n", "moving-from-redis.md"),
        ("name: a\nlisten-client-urls: http://localhost:2379\n", "moving-from-etcd.md"),
        ("ETCD_NAME=a\nETCD_INITIAL_CLUSTER=\"a=http://a:2380\"\n", "moving-from-etcd.md"),
    ];
    for (text, page) in files {
        assert!(explain(text).is_some_and(|message| message.contains(page)), "{text}");
    }
}

#[test]
fn a_mistake_in_a_file_of_apexkv_keeps_its_own_error() {
    for text in ["port = 9001", "port=9001", "data-dir /var/lib/apexkv", "# save this file\nid = "] {
        assert_eq!(explain(text), None, "{text}");
    }
}
