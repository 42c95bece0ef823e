//! The fuzz target of the admin port; see `tests/fuzz/internal.rs`.

use crate::admin::browse::text::{escape, unescape};
use crate::admin::health::ReadyOptions;
use crate::admin::http::read_head;
use std::io::Read;

/// The input is an HTTP request, and also a key for the data browser.
pub(crate) fn requests(input: &[u8]) -> bool {
    assert_eq!(unescape(&escape(input)).0, input);
    let (first, second) = input.split_at(input.len() / 2);
    let Some(Ok(request)) = read_head(&mut first.chain(second)) else { return false };
    for name in request.query.names().take(8) {
        for value in request.query.values(name) {
            assert!(unescape(value).0.len() <= value.len());
        }
    }
    ReadyOptions::parse(&request.query).is_ok()
}
