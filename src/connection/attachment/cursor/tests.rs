//! The cursors that a proxy carries from a released leader to the next leader.

use super::*;
use crate::runtime::fixture::assert_released_frames;

#[test]
fn this_release_sends_and_understands_the_proxy_cursors_of_0_5_0() {
    let mut frames = Vec::new();
    for flag in 0..3 {
        let [is_user, is_aborted, is_tied_to_node] = [0, 1, 2].map(|other| other == flag);
        let cursor = Cursor {
            first: 2,
            answered: 3,
            delivered: 4,
            deadline: 5,
            last_ids: "6-7 8-9".to_owned(),
            is_user,
            is_aborted,
            is_tied_to_node,
        };
        let frame = cursor.encode();
        assert_eq!(Cursor::decode(&frame).expect("a valid cursor"), cursor);
        frames.push(frame);
    }
    assert_released_frames("0.5.0/proxy_cursors", &frames);
}
