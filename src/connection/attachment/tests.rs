//! The ids by which a leader finds the proxied requests that a released leader has logged.

use super::source_of;
use crate::runtime::fixture::assert_released_frames;
use crate::storage::files::origin::{ATTACHMENTS_MAX, COMMANDS_MAX, RequestId, fence_in, fence_record};

#[test]
fn this_release_writes_and_understands_the_proxied_request_ids_of_0_5_0() {
    let source = source_of(0x100f_0e0d_0c0b_0a09_0807_0605_0403_0201);
    let mut records = Vec::new();
    for (attachment, command) in [(1, 0), (2, 3), (ATTACHMENTS_MAX, COMMANDS_MAX)] {
        let first = RequestId::first_of_attachment(source, attachment);
        let id = RequestId { number: first.number + command, ..first };
        assert!(id.is_proxied());
        let record = fence_record(id, 5);
        assert_eq!(fence_in(&record), Some(id));
        records.push(record);
    }
    assert_released_frames("0.5.0/origins", &records);
}
