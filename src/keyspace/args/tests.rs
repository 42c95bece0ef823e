//! Tests of the reader of options.

use super::*;

#[test]
fn options_are_read_in_upper_case_and_values_as_they_are() {
    let args = Args::from_parts(&["SORT", "key", "alpha", "Store", "target"]);
    let mut rest = OptionReader::new(&args, 2);
    assert_eq!(rest.remaining(), 3);
    assert_eq!(rest.option().as_deref(), Some("ALPHA"));
    assert_eq!(rest.option().as_deref(), Some("STORE"));
    assert_eq!(rest.last_text(), "Store");
    assert_eq!(rest.position(), 4);
    assert_eq!(rest.peek(), Some(&b"target"[..]));
    assert_eq!(rest.value(), Ok(&b"target"[..]));
    assert_eq!(rest.option().as_deref(), None);
}

#[test]
fn a_missing_value_is_a_syntax_error() {
    let args = Args::from_parts(&["SORT", "key", "STORE"]);
    let mut rest = OptionReader::new(&args, 2);
    assert_eq!(rest.option().as_deref(), Some("STORE"));
    assert_eq!(rest.optional_value(), None);
    assert_eq!(rest.value(), Err(Fault::from(SYNTAX)));
    assert_eq!(rest.last_text(), "STORE");
}

#[test]
fn a_reader_may_start_after_the_last_argument() {
    let args = Args::from_parts(&["PING"]);
    let mut rest = OptionReader::new(&args, 3);
    assert_eq!(rest.remaining(), 0);
    assert_eq!(rest.option().as_deref(), None);
}

#[test]
fn an_argument_that_is_too_long_or_not_text_names_no_option() {
    let args = Args::from_parts(&[&[b'x'; KEYWORD_BYTES_MAX + 1][..], b"NX\xff", &[b'x'; KEYWORD_BYTES_MAX]]);
    let mut rest = OptionReader::new(&args, 0);
    assert_eq!(rest.option().as_deref(), Some(""));
    assert_eq!(rest.option().as_deref(), Some(""));
    assert_eq!(rest.option().as_deref(), Some(&*"X".repeat(KEYWORD_BYTES_MAX)));
}

#[test]
fn a_copy_allocates_no_more_than_is_counted() {
    for count in 1..100 {
        let copy = Args::from_parts(&vec![b"word"; count]).to_static();
        let spans = if copy.spans.spilled() { copy.spans.capacity() * size_of::<Range<u32>>() } else { 0 };
        assert_eq!(copy.heap_bytes(), copy.wire.len() + spans, "{count} arguments");
    }
}
