use super::*;

#[test]
fn a_key_is_shown_up_to_its_first_separator() {
    let keys: [(&[u8], &str); 6] = [
        (b"user:alice", "user:…"),
        (b"app/users/secret", "app/…"),
        (b"plain", "plain"),
        (b"", "several keys"),
        (b"a key of more than 12 bytes", "a key of mor…"),
        (b"line\n\xff/", "line\\n\u{fffd}/…"),
    ];
    for (key, shown) in keys {
        assert_eq!(KeyPrefix::of(key).to_string(), shown);
    }
}

#[test]
fn a_slow_write_tells_where_its_time_went() {
    let log = SlowLog::new();
    let arrived = Instant::now();
    let after = |milliseconds| arrived + Duration::from_millis(milliseconds);
    // The write waited in the inbox while the previous iteration was appended.
    log.add(WriteTimings { last: 5, count: 5, logged: after(1), ..round(&after) });
    log.add(round(&after));
    let write = SlowRequest {
        kind: SlowRequestKind::Write { bytes: 300 },
        key: KeyPrefix::of(b"app/x"),
        arrived,
        failure: None,
        version: Some(7),
    };
    log.note(None, "", write, Duration::from_millis(1250));
    log.note(
        None,
        "",
        SlowRequest { kind: SlowRequestKind::Reads { count: 3 }, version: None, ..write },
        Duration::from_millis(1100),
    );
    log.note(
        None,
        "",
        SlowRequest { failure: Some("no majority"), version: None, ..write },
        Duration::from_millis(5000),
    );
    let lines: Vec<String> = log.recent.lock().requests.iter().map(SlowEntry::to_string).collect();
    assert_eq!(
        lines,
        [
            "slow write of 300 bytes to app/…: 1250 ms: inbox 2, own disk 1208, majority 20, apply 5, answer 15",
            "slow read of 3 keys, the first one app/…: 1100 ms, waiting for the values, for earlier writes of the same \
             connection, or for a majority",
            "slow write of 300 bytes to app/…: 5000 ms; the reply was: no majority",
        ]
    );
    let listed: Value = serde_json::from_str(&log.json()).expect("JSON");
    assert_eq!((&listed[2]["own_disk_ms"], &listed[0]["failure"]), (&json!(1208), &json!("no majority")), "{listed}");
}

/// A client of another node, with the id of the request for its label.
struct ForwardedClient(u64);

impl SlowClient for ForwardedClient {
    fn identify(&self, _: u64) -> (u64, ClientLabel) {
        (self.0, ClientLabel::default())
    }
}

#[test]
fn a_label_names_the_requests_of_its_batch_whenever_it_arrives() {
    let kind = SlowRequestKind::Reads { count: 1 };
    let read = SlowRequest { kind, key: KeyPrefix::of(b"k"), arrived: Instant::now(), failure: None, version: None };
    for arrival in 0..3 {
        let log = SlowLog::new();
        for (step, batch) in [1, 2, 1].into_iter().enumerate() {
            log.note(Some(&ForwardedClient(batch)), "get", read, Duration::ZERO);
            if step == arrival {
                log.name_client(1, ClientLabel { address: String::new(), name: "worker".to_owned() });
            }
        }
        let names: Vec<String> = log.recent().into_iter().map(|entry| entry.client.name).collect();
        assert_eq!(names, ["worker", "", "worker"], "after step {arrival}");
    }
}

fn round(after: &impl Fn(u64) -> Instant) -> WriteTimings {
    WriteTimings {
        last: 8,
        count: 3,
        logged: after(2),
        durable: after(1210),
        committed: after(1230),
        applied: after(1235),
    }
}
