//! The fuzz target for the frames between a proxy and a node.

use super::resumable::Resumable;
use crate::connection::attachment::cursor::Cursor;
use crate::connection::attachment::frames::{
    FrameKind, Greeting, HEADER_BYTES, OPENING, Report, SMALL_PAYLOAD_BYTES, read_frame,
};

/// Gives each frame to the side that receives its kind. A batch stands for input of the application, and a status
/// request for a broken attachment. Returns whether all frames were accepted.
pub(crate) fn frames(mut input: &[u8]) -> bool {
    let mut connection = Resumable::new(1);
    while let Ok(Some((kind, payload))) = read_frame(input) {
        let out = &mut Vec::new();
        let is_accepted = match kind {
            FrameKind::Report => Report::read(payload).is_ok(),
            FrameKind::Greeting => is_greeting(payload),
            FrameKind::StatusRequest => attach_again(&mut connection),
            FrameKind::Batch => {
                connection.input.tail().extend_from_slice(payload);
                true
            }
            FrameKind::HangUp => {
                connection.has_hung_up = true;
                true
            }
            _ => connection.receive(kind, payload, out).is_ok(),
        };
        if !is_accepted || connection.pass_input(1, out).is_err() {
            return false;
        }
        connection.note_delivered(connection.released().len() / 2);
        input = &input[HEADER_BYTES + payload.len()..];
    }
    input.is_empty()
}

fn is_greeting(payload: &[u8]) -> bool {
    let Ok(cursor) = Greeting::read(payload).and_then(|greeting| Cursor::decode(&greeting.cursor)) else {
        return false;
    };
    assert_eq!(Cursor::decode(&cursor.encode()).ok(), Some(cursor));
    true
}

/// Whatever a leader has sent, the next leader must be able to read the greeting.
fn attach_again(connection: &mut Resumable) -> bool {
    let mut out = Vec::new();
    if connection.detach().and_then(|()| connection.attach(1, 1, "proxy", &mut out)).is_err() {
        return false;
    }
    let payload = &out[OPENING.len() + HEADER_BYTES..];
    assert!(payload.len() <= SMALL_PAYLOAD_BYTES && Greeting::read(payload).is_ok());
    true
}
