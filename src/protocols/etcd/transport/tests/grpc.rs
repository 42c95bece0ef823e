//! gRPC as its clients use it.

use super::client::WINDOW;
use super::*;
use crate::protocols::etcd::call::ReplyMessage;
use crate::runtime::metrics::MetricValue;
use crate::service::replies::chunks::fixture::scripted;

#[test]
fn calls_are_answered_in_any_order_however_their_bytes_arrive() {
    for piece in [1, 7, usize::MAX] {
        let mut client = Http2Client::new();
        let bytes =
            [unary(1, PUT, b"first"), unary(3, "/etcdserverpb.KV/Range", b""), unary(5, PUT, b"third")].concat();
        for part in bytes.chunks(piece) {
            client.send(part);
        }
        assert_eq!(
            client.requests(),
            [(Method::Put, b"first".to_vec()), (Method::Range, Vec::new()), (Method::Put, b"third".to_vec())]
        );
        client.call(2).steps.push_back(Step::End(Status::new(Code::NotFound, "100 % größer\n")));
        client.call(1).reply("");
        client.wake();
        assert_eq!((client.code(1), client.code(3), &client.seen(3).body), (None, Some(0), &prefixed(b"")));
        assert_eq!(client.status(5), Some((5, "100 %25 gr%C3%B6%C3%9Fer%0A".to_owned())));
        client.call(0).reply("done");
        client.wake();
        assert_eq!((client.code(1), &client.seen(1).body), (Some(0), &prefixed(b"done")));
        assert!(client.script().calls.iter().all(|call| call.is_dropped) && client.server.idle_since().is_some());
    }
}

#[test]
fn each_method_has_its_path() {
    let mut client = Http2Client::new();
    for (number, method) in Method::ALL.into_iter().enumerate() {
        let services = [
            ("etcdserverpb.KV", 5),
            ("etcdserverpb.Watch", 6),
            ("etcdserverpb.Lease", 11),
            ("etcdserverpb.Cluster", 12),
            ("etcdserverpb.Maintenance", 14),
            ("etcdserverpb.Auth", 15),
            ("etcdserverpb.Maintenance", 18),
            ("v3lockpb.Lock", 20),
            ("v3electionpb.Election", 25),
            ("etcdserverpb.Maintenance", 26),
        ];
        let (service, _) = services.into_iter().find(|(_, end)| number < *end).expect("each method has a service");
        client.open(&format!("/{service}/{method:?}"), &[]);
        assert_eq!((client.call(number).head.method, method as usize), (method, number));
    }
}

#[test]
fn other_methods_name_what_to_use_instead() {
    let mut client = Http2Client::new();
    for (path, remedy) in [
        ("/etcdserverpb.Cluster/MemberAdd", "apexkv-client member"),
        ("/etcdserverpb.Auth/RoleList", "apexkv-client user"),
        ("/etcdserverpb.Maintenance/Hash", "HashKV"),
        ("/grpc.health.v1.Health/Watch", "unknown method"),
    ] {
        let id = client.unary(path, b"");
        assert!(
            client.status(id).is_some_and(|(code, text)| code == 12 && text.contains(remedy)),
            "{path}: {:?}",
            client.status(id)
        );
    }
    assert!(client.script().calls.is_empty());
}

#[test]
fn the_health_check_follows_the_service() {
    let mut client = Http2Client::new();
    for (sickness, serving) in [(None, 1), (Some("no leader".to_owned()), 2)] {
        client.script().sickness = sickness;
        let id = client.unary("/grpc.health.v1.Health/Check", b"");
        assert_eq!((client.code(id), &client.seen(id).body), (Some(0), &prefixed(&[8, serving])));
    }
}

#[test]
fn the_malformed_authority_of_the_go_client_3_5_0_is_accepted() {
    let mut client = Http2Client::echoed();
    let id = client.open(PUT, &[(":authority", "#initially=[127.0.0.1:2379;127.0.0.1:2380]")]);
    client.upload(id, &prefixed(b"put"));
    assert_eq!(client.code(id), Some(0));
}

#[test]
fn metadata_reaches_the_service() {
    let mut client = Http2Client::new();
    client.open(PUT, &[("token", "t"), ("authorization", "a"), ("hasleader", "true"), ("grpc-timeout", "1500m")]);
    client.open(PUT, &[("authorization", "Bearer a"), ("grpc-timeout", "99999999H")]);
    client.open(PUT, &[]);
    let script = client.script();
    let heads: Vec<_> = script
        .calls
        .iter()
        .map(|call| (call.head.token.as_deref(), call.head.requires_leader, call.head.deadline))
        .collect();
    let [soon, late] = [Duration::from_millis(1500), Duration::from_secs(1 << 30)].map(|time| Some(client.now + time));
    assert_eq!(heads, [(Some(&b"t"[..]), true, soon), (Some(b"a"), false, late), (None, false, None)]);
}

#[test]
fn malformed_requests_end_only_their_stream() {
    let mut client = Http2Client::echoed();
    for (body, code) in [
        (&b""[..], 13),
        (b"\0\0\0", 13),
        (b"\0\0\0\0\x05abc", 13),
        (b"\x01\0\0\0\x01a", 12),
        (b"\0\xff\xff\xff\xff", 3),
    ] {
        let id = client.open(PUT, &[]);
        client.send(&frame(DATA, if code == 13 { END_STREAM } else { 0 }, id, body));
        assert_eq!(client.code(id), Some(code), "{body:?}");
    }
    for (header, code) in
        [(("grpc-timeout", "5"), 3), (("origin", "https://a.example"), 7), (("token", &"t".repeat(5000)), 16)]
    {
        let id = client.open(PUT, &[header]);
        assert_eq!(client.code(id), Some(code));
    }
    for (header, status) in [((":method", "GET"), "405"), (("content-type", "application/grpc-web"), "415")] {
        let id = client.open(PUT, &[header]);
        assert_eq!(client.seen(id).fields[":status"], status);
    }
    assert!(client.requests().is_empty());
    let id = client.unary(PUT, b"put");
    assert_eq!(client.code(id), Some(0));
}

/// Any status but the service's own would tell the client that its write had no effect.
#[test]
fn nothing_but_the_service_ends_a_unary_call_that_has_its_request() {
    let mut client = Http2Client::new();
    let id = client.open(PUT, &[("grpc-timeout", "1S")]);
    client.upload(id, &[prefixed(b"put"), prefixed(b"again"), vec![0xff; 200_000]].concat());
    client.pass(Duration::from_secs(60));
    client.stop();
    client.wake();
    assert_eq!((client.code(id), client.seen(id).reset, client.requests().len()), (None, None, 1));
    client.call(0).steps.push_back(Step::End(Status::TIMED_OUT));
    client.wake();
    client.assert_status(id, &Status::TIMED_OUT);
}

#[test]
fn a_stream_carries_messages_both_ways_until_its_deadline() {
    let mut client = Http2Client::echoed();
    let id = client.open(WATCH, &[("grpc-timeout", "1H")]);
    let messages = [prefixed(b"a"), prefixed(b""), prefixed(&[7; 999])].concat();
    client.upload(id, &messages);
    assert_eq!(client.seen(id).body, messages);
    client.pass(Duration::from_secs(3599));
    assert_eq!((client.code(id), client.server.idle_since()), (None, None), "a quiet watch is neither late nor idle");
    client.pass(Duration::from_secs(1));
    assert_eq!((client.code(id), client.call(0).is_dropped), (Some(4), true));
}

#[test]
fn a_call_is_polled_at_the_time_that_it_asks_for_and_not_for_the_sake_of_others() {
    let mut client = Http2Client::new();
    let id = client.open(WATCH, &[]);
    client.call(0).steps.push_back(Step::Pending(Some(client.now + INSTANT)));
    client.call(0).reply("late");
    client.wake();
    let polls = client.call(0).polls;
    let other = client.unary(PUT, b"put");
    client.call(1).steps.push_back(Step::Pending(Some(client.now + INSTANT / 2)));
    client.wake_one(1);
    client.call(1).reply("done");
    client.pass(INSTANT / 2);
    assert_eq!((client.code(other), client.call(0).polls), (Some(0), polls));
    client.pass(INSTANT / 2);
    assert_eq!(client.seen(id).body, prefixed(b"late"));
}

#[test]
fn a_stream_whose_call_is_full_gets_no_window_and_holds_up_no_other() {
    let mut client = Http2Client::new();
    let id = client.open(WATCH, &[]);
    let messages = prefixed(&[1; 995]).repeat(300);
    client.call(0).is_full = true;
    assert!(!client.upload(id, &messages));
    assert_eq!(client.uploaded(id), WINDOW);
    let other = client.open(PUT, &[]);
    assert!(client.upload(other, &prefixed(&[2; 300_000])));
    assert_eq!(client.requests().len(), 1);
    client.pass(Duration::from_secs(60));
    client.call(0).is_full = false;
    client.wake();
    assert!(client.upload(id, &messages));
    assert!(client.call(0).requests == vec![[1; 995]; 300]);
}

#[test]
fn replies_are_taken_from_a_call_only_while_its_stream_has_window() {
    let mut client = Http2Client::new();
    let id = client.open(WATCH, &[]);
    for number in 0..100 {
        client.call(0).reply([number; 9_995]);
    }
    client.wake();
    assert_eq!((client.seen(id).body.len(), client.call(0).steps.len()), (WINDOW, 100 - 7));
    client.send(&window_update(id, 1 << 20));
    assert!(client.seen(id).body == (0..100).flat_map(|number| prefixed(&[number; 9_995])).collect::<Vec<_>>());
}

#[test]
fn a_long_reply_does_not_hold_up_a_later_short_one() {
    let mut client = Http2Client::new();
    let long = client.unary(PUT, b"");
    let short = client.id();
    client.send(&window_update(long, 1 << 30));
    client.call(0).reply(vec![1; 1 << 20]);
    client.wake();
    client.script().echoes = true;
    client.send(&unary(short, PUT, b"short"));
    assert!(client.unread.len() < 100_000, "output is produced only as fast as it is sent");
    assert_eq!((client.seen(long).body.len(), &client.ended[..]), ((1 << 20) + 5, &[short, long][..]));
}

#[test]
fn pings_are_answered_and_do_not_keep_a_connection_from_being_idle() {
    let mut client = Http2Client::new();
    let since = client.server.idle_since();
    for _ in 0..2_000 {
        client.pass(Duration::from_secs(1));
        client.send(&frame(PING, 0, 0, b"12345678"));
        client.listen();
    }
    assert!(since.is_some() && (client.pongs, client.server.idle_since(), client.goaway) == (2_000, since, None));
}

#[test]
fn a_client_that_is_refused_before_its_messages_arrive_keeps_its_connection() {
    let mut client = Http2Client::new();
    client.script().refusal = Some(Status::INVALID_TOKEN);
    for _ in 0..2_000 {
        let id = client.open(PUT, &[]);
        client.assert_status(id, &Status::INVALID_TOKEN);
        client.send(&frame(DATA, END_STREAM, id, &prefixed(b"put")));
    }
    let never_ended = client.open(WATCH, &[]);
    client.pass(Limits::default().linger_time);
    assert_eq!(
        (client.seen(never_ended).reset, client.goaway, client.server.idle_since().is_some()),
        (Some(0), None, true)
    );
}

#[test]
fn a_stop_answers_the_submitted_calls_and_ends_all_others() {
    for is_asked_by_the_service in [false, true] {
        let mut client = Http2Client::new();
        let watch = client.open(WATCH, &[]);
        let partial = client.open(PUT, &[]);
        let submitted = client.unary(PUT, b"put");
        client.script().must_close = is_asked_by_the_service;
        if is_asked_by_the_service {
            client.wake()
        } else {
            client.stop()
        }
        assert_eq!([watch, partial, submitted].map(|id| client.code(id)), [Some(14), Some(14), None]);
        assert_eq!((client.goaway, client.is_closed()), (Some((submitted, 0)), false));
        client.call(2).reply("done");
        client.wake();
        assert_eq!((client.code(submitted), client.is_closed()), (Some(0), true));
    }
}

#[test]
fn a_drain_ends_watches_and_serves_the_calls_that_cross_its_goaway() {
    let mut client = Http2Client::new();
    let watch = client.open(WATCH, &[]);
    client.drain();
    assert_eq!(client.code(watch), Some(14));
    assert_eq!(client.goaway, Some((0x7fff_ffff, 0)));
    let crossing = client.unary(PUT, b"put");
    client.call(1).reply("done");
    client.wake();
    assert_eq!((client.code(crossing), client.is_closed()), (Some(0), false));
}

/// The GOAWAY waits behind the unread output, so the library still accepts the late stream.
#[test]
fn during_a_stop_a_reply_gets_its_window_and_no_further_call_is_served() {
    let mut client = Http2Client::new();
    let reply = vec![7; 400_000];
    let id = client.unary(PUT, b"");
    client.send(&window_update(id, 100_000));
    client.call(0).reply(reply.clone());
    client.wake();
    client.stop();
    let late = client.unary(PUT, b"late");
    assert_eq!((client.code(id), client.goaway, client.is_closed()), (None, Some((id, 0)), false));
    client.send(&window_update(id, 1 << 20));
    assert!(client.code(id) == Some(0) && client.seen(id).body == prefixed(&reply) && client.is_closed());
    assert_eq!((client.code(late), client.requests().len()), (None, 1));
}

#[test]
fn the_gateway_is_also_served_over_http2() {
    let mut client = Http2Client::new();
    let id = client.open("/v3/kv/put", &[("content-type", "application/json")]);
    client.upload(id, br#"{"key":"YQ=="}"#);
    client.call(0).reply(*b"\x0a\x02\x18\x07");
    client.wake();
    let seen = client.seen(id);
    assert!(
        seen.has_ended && seen.fields[":status"] == "200" && seen.body == br#"{"header":{"revision":"7"}}"#,
        "{seen:?}"
    );
    assert_eq!(seen.fields["content-length"], seen.body.len().to_string());
}

#[test]
fn each_call_is_counted_once_with_its_code() {
    let mut client = Http2Client::echoed();
    let watch = client.open(WATCH, &[]);
    client.open(WATCH, &[]);
    client.unary(PUT, b"");
    client.open(PUT, &[("grpc-timeout", "?")]);
    client.unary("/etcdserverpb.Auth/UserAdd", b"");
    client.send(&reset(watch));
    let mut counted = Vec::new();
    client.metrics.each(&mut |name, _, value| match value {
        MetricValue::Total(1) | MetricValue::Level(1) => counted.push(name.replace('"', "")),
        MetricValue::Times(times) => assert_eq!(times.count(), u64::from(name.contains("Put"))),
        value => assert!(matches!(value, MetricValue::Total(0) | MetricValue::Level(0)), "{name}"),
    });
    let calls = ["Put,code=OK", "Put,code=InvalidArgument", "Watch,code=Canceled", "other,code=Unimplemented"];
    assert!(
        counted[0] == "etcd_streams"
            && counted[1..] == calls.map(|labels| format!("etcd_calls_total{{method={labels}}}")),
        "{counted:?}"
    );
}

#[test]
fn a_call_that_is_cancelled_at_its_deadline_counts_as_timed_out() {
    for (timeout, code) in [("50m", "DeadlineExceeded"), ("1H", "Canceled")] {
        let mut client = Http2Client::new();
        let put = client.open(PUT, &[("grpc-timeout", timeout)]);
        client.send(&reset(put));
        client.metrics.each(&mut |name, _, value| assert_eq!(value == MetricValue::Total(1), name.contains(code)));
    }
}

#[test]
fn denials_are_counted_whatever_their_code() {
    let mut client = Http2Client::new();
    let denials = [Status::PERMISSION_DENIED, Status::INVALID_TOKEN, Status::USER_EMPTY, Status::WRONG_SECRET];
    for status in denials.iter().chain([&Status::EMPTY_KEY]) {
        client.script().refusal = Some(status.clone());
        client.unary(PUT, b"");
    }
    assert_eq!(client.script().denials, denials.len());
}

#[test]
fn a_reply_in_chunks_is_one_message_and_one_that_fails_is_reset() {
    let mut client = Http2Client::new();
    let [whole, broken] = [(); 2].map(|()| client.unary(PUT, b""));
    for (number, chunks) in [["a", "bc", "d"], ["a", "", "d"]].iter().enumerate() {
        let message = ReplyMessage { bytes: Vec::new(), rest: Some(scripted(chunks)), reservation: None };
        client.call(number).steps.push_back(Step::Message(message));
    }
    client.wake();
    assert_eq!((client.code(whole), &client.seen(whole).body), (Some(0), &prefixed(b"abcd")));
    assert!(client.seen(broken).reset.is_some() && client.code(broken).is_none());
}
