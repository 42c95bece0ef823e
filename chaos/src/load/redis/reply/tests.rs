use super::*;

#[test]
fn nested_replies_are_parsed_and_errors_classified() {
    let errors =
        [RedisReply::Unknown, RedisReply::Refused("NOLEADER wait".into()), RedisReply::Error("NOSCRIPT".into())];
    let expected = vec![
        RedisReply::Number(-7),
        RedisReply::Nil,
        RedisReply::Text("a\r\nb".into()),
        RedisReply::List(errors.to_vec()),
    ];
    assert_eq!(
        RedisReply::of("*4|:-7|$-1|$4|a|b|*3|-UNKNOWN maybe|-NOLEADER wait|-NOSCRIPT"),
        RedisReply::List(expected)
    );
}

#[test]
fn a_truncated_reply_differs_from_a_malformed_one() {
    let kind = |text: &str| RedisReply::read(&mut text.as_bytes()).expect_err("no reply").kind();
    for text in ["", "+OK", "$5\r\nab", "*2\r\n:1\r\n", "$9223372036854775807\r\n"] {
        assert_eq!(kind(text), ErrorKind::UnexpectedEof, "{text:?}");
    }
    for text in ["\r\n", "é\r\n", ":x\r\n", "$1\r\nabc", "*-2\r\n"] {
        assert_eq!(kind(text), ErrorKind::InvalidData, "{text:?}");
    }
}
