use super::*;
use crate::protocols::etcd::transport::fixture::frames::*;
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

#[path = "../../../../tests/fuzz/random.rs"]
mod random;

thread_local! {
    /// The bytes that this thread has allocated and not freed, and their maximum. Other tests run beside these in the
    /// same process.
    static ALLOCATED: Cell<(isize, isize)> = const { Cell::new((0, 0)) };
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

fn count(change: isize) {
    let (bytes, peak) = ALLOCATED.get();
    ALLOCATED.set((bytes.wrapping_add(change), peak.max(bytes.wrapping_add(change))));
}

// SAFETY: each method passes its arguments on to the system's allocator.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, start: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size as isize - layout.size() as isize);
        unsafe { System.realloc(start, layout, size) }
    }

    unsafe fn dealloc(&self, start: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        unsafe { System.dealloc(start, layout) }
    }
}

fn bounded(limit: usize, work: &dyn Fn()) {
    ALLOCATED.set((0, 0));
    work();
    let (_, peak) = ALLOCATED.get();
    assert!(peak as usize <= limit, "{peak} bytes were allocated at the peak; the limit is {limit}");
}

/// Checks that the corpus has these valid inputs, replays all of it, and runs random inputs.
fn check(target: &'static str, valid: &[(&str, Vec<u8>)], cases: u32) {
    for (name, bytes) in valid {
        random::check_kept(target, name, bytes);
    }
    for (_, input) in &random::inputs(target) {
        run(target, input, bounded);
    }
    random::check(target, apexkv_kit::rounds(cases, 30 * cases), &|input| run(target, input, bounded));
}

#[test]
fn any_frames_keep_the_contract_and_the_valid_inputs_are_kept() {
    const PUT: &str = "/etcdserverpb.KV/Put";
    let calls = [
        opening()[PREFACE.len()..].to_vec(),
        unary(1, PUT, b"\x0a\x01a"),
        headers(3, "/etcdserverpb.Watch/Watch", &[("token", "t"), ("grpc-timeout", "5S")]),
        frame(DATA, 0, 3, &[prefixed(b"one"), prefixed(b"two")].concat()),
        frame(PING, 0, 0, b"12345678"),
        frame(HEADERS, 0, 5, &header_block("/v3/kv/range", &[])),
        frame(CONTINUATION, END_HEADERS, 5, &[literal("hasleader", "true", true), vec![0x80 | 62]].concat()),
        frame(DATA, END_STREAM, 5, b"{}"),
        // An initial window of three bytes.
        frame(SETTINGS, 0, 0, &[0, 4, 0, 0, 0, 3]),
        unary(7, PUT, b"a longer message"),
        window_update(7, 4),
        unary(9, "/grpc.health.v1.Health/Check", b""),
        frame(PRIORITY, 0, 3, &[0; 5]),
        reset(3),
        frame(GOAWAY, 0, 0, &[0; 8]),
    ];
    let input = |piece: u8, switches: u8| [&[piece, switches][..], &calls.concat()].concat();
    let valid = [
        ("sound-echoed", input(0, 0b010_0001)),
        ("sound-slow", input(40, 0b110_0001)),
        ("sound-held", input(9, 0b001_1000)),
    ];
    check("etcd_frames", &valid, 2_000);
}

#[test]
fn any_http_gives_the_same_requests_however_it_arrives_and_the_valid_inputs_are_kept() {
    let post =
        |path: &str, body: &str| format!("POST /v3/{path} HTTP/1.1\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let chunked =
        "POST /v3/watch HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n3;a\r\n{}{\r\n1\r\n}\r\n0\r\nA: b\r\n\r\n";
    let plain = [
        &post("kv/put", r#"{"key":"YQ==","\"}":[{}]}"#),
        chunked,
        "GET /health HTTP/1.1\r\n\r\n",
        &post("kv/range", ""),
    ]
    .concat();
    let expecting = "POST /v3/lease/keepalive HTTP/1.1\r\nExpect: 100-continue\r\nGrpc-Timeout: 1S\r\nContent-Length: \
                     8\r\n\r\n{\"ID\":1}";
    let input = |text: &str| [b"\x03", text.as_bytes()].concat();
    check("etcd_gateway", &[("sound-requests", input(&plain)), ("sound-expect", input(expecting))], 2_000);
}

#[test]
fn any_message_is_executed_or_refused_and_the_valid_inputs_are_kept() {
    let range = r#"{"key":"AA==","range_end":"AA==","limit":2,"revision":4,"sort_order":2,"sort_target":4,"min_mod_revision":1}"#;
    let txn = format!(
        r#"{{"compare":[{{"key":"YQ==","range_end":"eg==","target":"VERSION","result":"GREATER","version":0}}],"success":[
        {{"request_put":{{"key":"YQ==","ignore_value":true,"prev_kv":true}}}},
        {{"request_txn":{{"success":[{{"request_range":{range}}}]}}}}],
        "failure":[{{"request_delete_range":{{"key":"Yg=="}}}}]}}"#
    );
    let requests = [
        (Method::Put, r#"{"key":"YQ==","value":"MQ==","lease":1}"#),
        (Method::Put, r#"{"key":"Yg==","value":"Mg=="}"#),
        (Method::Txn, &txn),
        (Method::Range, range),
        (Method::DeleteRange, r#"{"key":"YQ==","range_end":"eg==","prev_kv":true}"#),
        (Method::Compact, r#"{"revision":3}"#),
        (Method::Watch, r#"{"create_request":{"key":"YQ==","start_revision":2,"filters":["NOPUT"]}}"#),
        (Method::Authenticate, r#"{"name":"a","password":"b"}"#),
    ];
    let mut node = Node::on(fixture::open_with(1 << 20));
    let mut json = Vec::new();
    let mut protobuf = Vec::new();
    for (method, text) in requests {
        let encoded = request_from_json(method, text.as_bytes()).expect("valid JSON");
        assert_eq!(node.execute(method, &encoded).is_ok(), (method as usize) < Method::Watch as usize, "{method:?}");
        for (input, choice, bytes) in
            [(&mut json, method as u8 | 0x80, text.as_bytes()), (&mut protobuf, method as u8, &encoded)]
        {
            input.extend([&[choice][..], &(bytes.len() as u16).to_le_bytes(), bytes].concat());
        }
    }
    check("etcd_messages", &[("sound-json", json), ("sound-protobuf", protobuf), ("sound-watches", watches())], 200);
}

/// Returns an input of `etcd_messages` whose watches get old and new events, progress and a compaction.
fn watches() -> Vec<u8> {
    let requests = [
        (Method::Put, r#"{"key":"YQ==","value":"MQ=="}"#),
        (
            Method::Watch,
            r#"{"create_request":{"key":"AA==","range_end":"AA==","start_revision":1,"prev_kv":true,"fragment":true}}"#,
        ),
        (Method::Watch, r#"{"create_request":{"key":"YQ==","start_revision":5,"progress_notify":true,"watch_id":7}}"#),
        (Method::Put, r#"{"key":"Yg==","value":"Mg=="}"#),
        (Method::Watch, r#"{"progress_request":{}}"#),
        (Method::DeleteRange, r#"{"key":"YQ==","range_end":"eg=="}"#),
        (Method::Compact, r#"{"revision":5}"#),
        (Method::Watch, r#"{"create_request":{"key":"Yg==","start_revision":2,"filters":["NODELETE"]}}"#),
        (Method::Watch, r#"{"cancel_request":{"watch_id":7}}"#),
    ];
    let mut node = Node::on(fixture::open_with(1 << 20));
    let mut stream = CheckedStream::new(&node.values);
    let mut input = Vec::new();
    let mut events = 0;
    for (method, text) in requests {
        let encoded = request_from_json(method, text.as_bytes()).expect("valid JSON");
        assert_eq!(node.execute(method, &encoded).is_ok(), method != Method::Watch);
        let replies = stream.turn((method == Method::Watch).then_some(&encoded[..]));
        events +=
            replies.iter().map(|reply| decode::<WatchResponse>(reply).expect("a reply").events.len()).sum::<usize>();
        input.extend([&[method as u8][..], &(encoded.len() as u16).to_le_bytes(), &encoded].concat());
    }
    assert_eq!(events, 5);
    input
}
