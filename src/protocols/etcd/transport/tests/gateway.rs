//! The JSON gateway over HTTP/1.1. The expected statuses and bodies are those of etcd.

use super::*;

/// A PutResponse at revision 7, as protobuf and as JSON.
const REPLY: &[u8] = b"\x0a\x02\x18\x07";
const JSON: &str = r#"{"header":{"revision":"7"}}"#;

fn connect() -> MemoryConnection {
    MemoryConnection::new(&plenty(), Arc::default())
}

fn post(path: &str, headers: &str, body: &str) -> String {
    format!("POST {path} HTTP/1.1\r\nHost: a\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
}

/// Returns the output without the `Date` headers.
fn output(connection: &mut MemoryConnection) -> String {
    let text = String::from_utf8(connection.read()).expect("text");
    text.split_inclusive("\r\n").filter(|line| !line.starts_with("Date: ")).collect()
}

fn exchange(connection: &mut MemoryConnection, request: &str) -> String {
    connection.send(request.as_bytes());
    output(connection)
}

fn whole(status: &str, body: &str) -> String {
    format!("HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

fn chunk(text: &str) -> String {
    format!("{:x}\r\n{text}\r\n", text.len())
}

#[test]
fn pipelined_requests_are_answered_in_order_however_their_bytes_arrive() {
    let chunked = "POST /v3beta/kv/put?x HTTP/1.1\r\ntransfer-encoding: Chunked\r\n\r\n\
        5;x=y\r\n{\"key\r\n11\r\n\":\"Yg==\",\"}\\\"\":1}\r\n0\r\nA: b\r\n\r\n";
    let requests =
        [&post("/v3/kv/put", "", "{\"key\":\"YQ==\"} ignored"), chunked, "POST /v3/kv/put HTTP/1.1\r\n\r\n"].concat();
    for piece in [1, 5, usize::MAX] {
        let mut connection = connect();
        for part in requests.as_bytes().chunks(piece) {
            connection.send(part);
        }
        for (number, request) in [&b"\x0a\x01a"[..], b"\x0a\x01b", b""].into_iter().enumerate() {
            assert_eq!(connection.requests()[number..], [(Method::Put, request.to_vec())]);
            connection.call(number).reply(REPLY);
            connection.wake();
            assert_eq!(output(&mut connection), whole("200 OK", JSON));
        }
        assert!(!connection.is_closed() && connection.server.idle_since().is_some());
    }
}

#[test]
fn errors_have_the_statuses_of_etcd() {
    let mut connection = connect();
    for (status, expected) in [
        (Status::LEASE_NOT_FOUND, "404 Not Found"),
        (Status::COMPACTED, "400 Bad Request"),
        (Status::LEASE_EXISTS, "412 Precondition Failed"),
        (Status::NO_SPACE, "429 Too Many Requests"),
        (Status::INVALID_TOKEN, "401 Unauthorized"),
        (Status::PERMISSION_DENIED, "403 Forbidden"),
        (Status::NO_LEADER, "503 Service Unavailable"),
    ] {
        let body = format!(r#"{{"error":"{0}","message":"{0}","code":{1}}}"#, status.message, status.code as u8);
        connection.script().refusal = Some(status);
        assert_eq!(exchange(&mut connection, &post("/v3/kv/put", "", "{}")), whole(expected, &body));
    }
}

#[test]
fn requests_that_reach_no_call_leave_the_connection_open() {
    let mut connection = connect();
    for (request, status, text) in [
        ("GET /version HTTP/1.1\r\n\r\n", 200, r#"{"etcdserver":"3"}"#),
        ("GET /health?serializable=true HTTP/1.1\r\n\r\n", 200, r#"{"health":"true","reason":""}"#),
        ("HEAD /readyz HTTP/1.1\r\n\r\n", 200, "Content-Length: 0\r\n"),
        ("GET /v3/kv/range HTTP/1.1\r\n\r\n", 405, "Allow: POST\r\n"),
        (&post("/version", "", ""), 405, "Allow: GET"),
        (&post("/v3alpha/kv/range", "", "{}"), 404, "/v3/"),
        (&post("/v3/auth/user/add", "", "{}"), 501, "apexkv-client user"),
        (&post("/v3/kv/range", "", "{\"key\":"), 400, "not valid JSON"),
        (&post("/v3/kv/put", "Origin: https://a.example\r\n", "{}"), 403, "Origin"),
        (&post(PUT, "Content-Type: application/grpc\r\n", ""), 415, "HTTP/2"),
    ] {
        let response = exchange(&mut connection, request);
        assert!(
            response.starts_with(&format!("HTTP/1.1 {status} ")) && response.contains(text),
            "{request}: {response}"
        );
    }
    connection.script().sickness = Some("no leader".to_owned());
    let sick = whole("503 Service Unavailable", r#"{"health":"false","reason":"no leader"}"#);
    assert_eq!(exchange(&mut connection, "GET /health HTTP/1.1\r\n\r\n"), sick);
    assert!(
        exchange(&mut connection, "GET /livez HTTP/1.1\r\n\r\n").starts_with("HTTP/1.1 200 ")
            && connection.requests().is_empty()
    );
}

#[test]
fn malformed_http_closes_the_connection() {
    let chunked = "POST /v3/kv/put HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
    for request in [
        "*1\r\n$4\r\nPING\r\n",
        &post("/v3/kv/put", "Content-Length: 2\r\n", "{}"),
        &post("/v3/kv/put", "Transfer-Encoding: chunked\r\n", "{}"),
        "POST /v3/kv/put HTTP/1.1\r\nContent-Length: +2\r\n\r\n{}",
        "POST /v3/kv/put HTTP/1.1\r\nTransfer-Encoding: gzip\r\n\r\n",
        &format!("{chunked}\r\n"),
        &format!("{chunked}1\r\n{{xx"),
        &format!("{chunked}1;{}", "x".repeat(20_000)),
        &format!("GET /version HTTP/1.1\r\nA: {}", "b".repeat(20_000)),
    ] {
        let mut connection = connect();
        let response = exchange(&mut connection, request);
        assert!(
            response.starts_with("HTTP/1.1 400 ") && response.contains("Connection: close\r\n"),
            "{request:.80}: {response}"
        );
        assert!(connection.is_closed() && connection.requests().is_empty());
    }
}

#[test]
fn a_stream_has_one_line_per_chunk_and_takes_requests_while_it_replies() {
    let mut connection = connect();
    let head = "POST /v3/watch HTTP/1.1\r\nTransfer-Encoding: chunked\r\nAuthorization: t\r\nGrpc-Metadata-hasleader: \
                true\r\n\r\n";
    connection.send(format!("{head}{}", chunk("{} {\"progress_request\":{}}\n{")).as_bytes());
    assert!(connection.requests().len() == 2 && connection.call(0).head.requires_leader);
    assert_eq!(connection.call(0).head.token.as_deref(), Some(&b"t"[..]));
    connection.call(0).reply(REPLY);
    connection.call(0).reply(REPLY);
    connection.wake();
    let lines = chunk(&format!("{{\"result\":{JSON}}}\n")).repeat(2);
    assert_eq!(
        output(&mut connection),
        format!("HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n{lines}")
    );
    connection.send(format!("{}0\r\n\r\n", chunk("}")).as_bytes());
    connection.pass(Duration::from_secs(3600));
    assert!(
        connection.requests().len() == 3 && connection.call(0).has_all_requests && output(&mut connection).is_empty()
    );
    connection.call(0).steps.push_back(Step::End(Status::NO_LEADER));
    connection.wake();
    let error = r#"{"grpc_code":14,"http_code":503,"message":"etcdserver: no leader","http_status":"Service Unavailable","code":14}"#;
    assert_eq!(output(&mut connection), chunk(&format!("{{\"error\":{error}}}\n")) + "0\r\n\r\n");
    connection.script().echoes = true;
    assert!(
        exchange(&mut connection, &post("/v3/lease/keepalive", "", "{}"))
            .ends_with("\r\n\r\ne\r\n{\"result\":{}}\n\r\n0\r\n\r\n")
    );
}

#[test]
fn a_client_of_http_1_0_gets_no_chunks_and_no_second_request() {
    let mut connection = connect();
    connection.script().echoes = true;
    let response = exchange(&mut connection, "POST /v3/lease/keepalive HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}");
    assert!(response.ends_with("Connection: close\r\n\r\n{\"result\":{}}\n") && connection.is_closed(), "{response}");
}

#[test]
fn a_client_that_expects_100_continue_sends_only_a_body_that_is_wanted() {
    let head =
        |length: usize| format!("POST /v3/kv/put HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: {length}\r\n\r\n");
    let mut connection = connect();
    connection.script().echoes = true;
    assert_eq!(exchange(&mut connection, &head(2)), "HTTP/1.1 100 Continue\r\n\r\n");
    assert_eq!(exchange(&mut connection, "{}"), whole("200 OK", "{}"));
    let response = exchange(&mut connection, &head(1 << 30));
    assert!(
        response.starts_with("HTTP/1.1 400 ") && response.contains("request is too large") && connection.is_closed(),
        "{response}"
    );
}

#[test]
fn a_large_body_is_read_only_once_it_has_its_memory() {
    let memory = ClientMemory::new(4 << 20);
    let request = post("/v3/kv/put", "", &format!("{{\"value\":\"{}\"}}", "AAAA".repeat(200_000)));
    let mut connection = MemoryConnection::new(&memory, Arc::default());
    assert!(memory.input.try_reserve(1 << 20));
    let sent = connection.send(request.as_bytes());
    assert!(sent < 128 << 10, "{sent} bytes were buffered");
    memory.input.release(1 << 20);
    connection.pass(10 * INSTANT);
    connection.send(&request.as_bytes()[sent..]);
    assert!(connection.requests()[0].1.len() == 600_004 && !is_released(&memory));
    connection.call(0).reply([&b"\x12\xe4\xa7\x12\x2a\xe0\xa7\x12"[..], &[0; 300_000]].concat());
    connection.wake();
    assert!(connection.unread.len() < 100_000 && memory.output.is_above(4), "the reply is charged while it is sent");
    assert!(
        output(&mut connection)
            == whole("200 OK", &format!("{{\"prev_kv\":{{\"value\":\"{}\"}}}}", "AAAA".repeat(100_000)))
    );
    assert!(is_released(&memory));
}

#[test]
fn a_slow_request_ends_in_time() {
    let frame_time = Limits::default().frame_time;
    for start in ["POST /v3/kv/put HTTP/1.1\r\nA: ", "POST /v3/kv/put HTTP/1.1\r\nContent-Length: 99\r\n\r\n"] {
        let mut connection = connect();
        connection.send(start.as_bytes());
        for _ in 0..10 {
            assert_eq!(exchange(&mut connection, " "), "");
            connection.pass(frame_time / 10);
        }
        assert!(output(&mut connection).starts_with("HTTP/1.1 504 "));
        connection.pass(frame_time);
        assert!(connection.is_closed());
    }
}

#[test]
fn a_client_that_has_closed_its_side_gets_its_replies_but_no_watch() {
    let mut connection = connect();
    connection.send([post("/v3/kv/put", "", "{}"), post("/v3/watch", "", "{}")].concat().as_bytes());
    connection.stop();
    assert!(!connection.is_closed());
    connection.call(0).reply(REPLY);
    connection.wake();
    let response = output(&mut connection);
    assert!(
        response.starts_with(&whole("200 OK", JSON)) && response.contains("etcdserver: server stopped"),
        "{response}"
    );
    assert!(connection.is_closed() && connection.call(1).is_dropped);
}
