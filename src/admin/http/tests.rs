use super::*;

fn parsed(head: &str) -> Option<std::result::Result<HttpRequest, &'static str>> {
    read_head(&mut head.as_bytes()).map(|request| request.map_err(|refusal| refusal.status))
}

#[test]
fn only_a_complete_head_of_a_get_or_head_is_a_request() {
    let request = |path: &str, query: &str, host: Option<&str>, wants_body| HttpRequest {
        path: path.to_owned(),
        query: Query::parse(query),
        host: host.map(str::to_owned),
        login: None,
        is_from_page: false,
        wants_body,
    };
    let whole = "GET /status?x=1&y HTTP/1.1\r\nAccept: */*\r\nhOST: n1:80\r\n\r\n";
    assert_eq!(parsed(whole), Some(Ok(request("/status", "x=1&y", Some("n1:80"), true))));
    assert_eq!(parsed("HEAD / HTTP/1.0\r\n\r\n"), Some(Ok(request("/", "", None, false))));
    assert_eq!(parsed("GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n"), Some(Ok(request("/", "", None, true))));
    assert_eq!(parsed(""), None);
    let login = |value: &str| {
        parsed(&format!("GET / HTTP/1.1\r\nAuthorization: {value}\r\n\r\n")).and_then(|request| request.ok()?.login)
    };
    assert_eq!(login("Basic bmFtZTpzZTpjcmV0"), Some(("name".to_owned(), b"se:cret".to_vec())));
    assert_eq!(
        [login("Bearer bmFtZTpz"), login("Basic bmFtZQ=="), login("Basic %"), login("Basic")],
        [None, None, None, None]
    );
    for length in 1..whole.len() {
        assert_eq!(parsed(&whole[..length]), Some(Err("400 Bad Request")), "truncated at {length}");
    }
    let headers = |count| format!("GET / HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(count));
    assert!(parsed(&headers(HEADERS_MAX)).is_some_and(|request| request.is_ok()));
    let refused = [
        (headers(HEADERS_MAX + 1), "431 Request Header Fields Too Large"),
        (format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(HEAD_BYTES_MAX)), "431 Request Header Fields Too Large"),
        ("POST /status HTTP/1.1\r\n\r\n".to_owned(), "405 Method Not Allowed"),
        ("\x16\x03\x01\x02\0\x01\0\x01\u{7f}\x03\x03".to_owned(), "400 Bad Request"),
        ("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_owned(), "400 Bad Request"),
    ];
    for (head, status) in refused {
        assert_eq!(parsed(&head), Some(Err(status)), "{head}");
    }
}
