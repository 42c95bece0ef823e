use super::explain;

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
