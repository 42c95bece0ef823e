use super::*;

#[test]
fn bytes_that_are_not_utf_8_get_another_name() {
    let mut result = object(true, "OK");
    put_bytes(&mut result, "key", b"k");
    put_bytes(&mut result, "value", b"\xff");
    assert_eq!(Value::Object(result).to_string(), r#"{"ok":true,"status":"OK","key":"k","value_base64":"/w=="}"#);
}
