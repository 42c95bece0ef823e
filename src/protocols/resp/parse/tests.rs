use super::*;
use std::assert_matches;

const LIMIT: usize = 100;

fn whole(bytes: &[u8]) -> Split<'_> {
    split(bytes, &mut ParseProgress::default(), LIMIT)
}

#[test]
fn a_request_split_anywhere_is_the_same_request() {
    let requests = [
        &b"*1\r\n$4\r\nPING\r\n"[..],
        b"*3\r\n$3\r\nSET\r\n$0\r\n\r\n$12\r\na\r\n$3\r\n*1\r\nb\r\n",
        b"*0\r\n",
        b"*-1\r\n",
        b"\r\n",
        b"get \"a b\"\r\n",
        b"PING\n",
    ];
    for request in requests {
        let expected = whole(request);
        let mut progress = ParseProgress::default();
        assert!(!matches!(expected, Split::Incomplete(_) | Split::Fault(_)), "{expected:?}");
        for cut in 0..request.len() {
            for progress in [&mut ParseProgress::default(), &mut progress] {
                let partly = split(&request[..cut], progress, LIMIT);
                assert!(matches!(partly, Split::Incomplete(bytes) if bytes > cut), "{partly:?} after {cut} bytes");
            }
        }
        let longer = [request, b"*1\r\n"].concat();
        assert_eq!(split(&longer, &mut progress, LIMIT), expected);
        assert_eq!(whole(&longer), expected);
    }
}

#[test]
fn arguments_borrow_the_received_bytes() {
    let bytes = b"*2\r\n$3\r\nGET\r\n$4\r\na\r\nb\r\n*1";
    let Split::Args(args, length) = whole(bytes) else { panic!("a complete request") };
    assert_eq!(args.from(0).collect::<Vec<_>>(), [&b"GET"[..], b"a\r\nb"]);
    assert!(std::ptr::eq(args.wire(), &bytes[..bytes.len() - 2]) && length == bytes.len() - 2);
}

#[test]
fn an_array_of_many_arguments_is_read_once() {
    let count = 50_000;
    let mut bytes = format!("*{count}\r\n").into_bytes();
    bytes.extend(b"$1\r\nx\r\n".repeat(count));
    let mut progress = ParseProgress::default();
    // Byte by byte: if each call started from the beginning, this would take hours.
    for end in 0..bytes.len() {
        assert_matches!(split(&bytes[..end], &mut progress, LIMIT), Split::Incomplete(_));
    }
    assert_matches!(split(&bytes, &mut progress, LIMIT), Split::Args(args, _) if args.len() == count);
}

#[test]
fn protocol_errors_have_the_texts_of_redis() {
    let long = "x".repeat(LINE_BYTES_MAX);
    let cases = [
        ("*x\r\n".to_owned(), "invalid multibulk length"),
        ("*2147483648\r\n".to_owned(), "invalid multibulk length"),
        ("*2097153\r\n".to_owned(), "invalid multibulk length: a request has at most 2097152 arguments; split it"),
        ("*1\r\n:1\r\n".to_owned(), "expected '$', got ':'"),
        ("*1\r\n$+1\r\n".to_owned(), "invalid bulk length"),
        ("*1\r\n$-1\r\n".to_owned(), "invalid bulk length"),
        (
            "*1\r\n$101\r\n".to_owned(),
            "invalid bulk length: 101 bytes are over this server's limit of 100 (--max-value-bytes)",
        ),
        (
            format!("get {}\n", &long[..101]),
            "invalid bulk length: 101 bytes are over this server's limit of 100 (--max-value-bytes)",
        ),
        (format!("*{long}"), "too big mbulk count string"),
        (format!("*1\r\n${long}"), "too big bulk count string"),
        (long.clone(), "too big inline request"),
        ("get \"a\r\n".to_owned(), "unbalanced quotes in request"),
        ("get 'a'b\r\n".to_owned(), "unbalanced quotes in request"),
    ];
    for (bytes, fault) in cases {
        assert_eq!(whole(bytes.as_bytes()), Split::Fault(fault.into()));
    }
}

#[test]
fn inline_commands_have_quotes_and_escapes() {
    let Split::Args(args, length) = whole(b" set  'it\\'s' \"\\x41\\n\\q\" ab\"c d\"\t\r\nPING\r\n") else {
        panic!("a complete line")
    };
    let array = b"*4\r\n$3\r\nset\r\n$4\r\nit's\r\n$3\r\nA\nq\r\n$5\r\nabc d\r\n";
    assert_eq!((length, Split::Args(args, array.len())), (35, whole(array)));
}

#[test]
fn a_built_request_equals_the_parsed_one() {
    let parts: Vec<Vec<u8>> = (0..=LIMIT).map(|length| vec![b'x'; length]).collect();
    let args = request_of(parts.iter().map(Vec::as_slice));
    assert!(args.from(0).eq(&parts));
    assert_eq!(whole(args.wire()), Split::Args(args.clone(), args.wire().len()));
}

#[test]
fn a_request_may_fill_a_log_entry() {
    let announce = |mib: usize| format!("*2\r\n$1\r\nk\r\n${}\r\n", mib << 20).into_bytes();
    assert_matches!(split(&announce(79), &mut ParseProgress::default(), usize::MAX), Split::Incomplete(_));
    let refusal = Split::Fault("a request has at most 80 MiB; split it".into());
    assert_eq!(split(&announce(80), &mut ParseProgress::default(), usize::MAX), refusal);
}
