//! The fuzz target `client_responses`, for the payloads that the library decodes; see `tests/fuzz`.

use crate::protocol::Status;
use crate::user::User;
use crate::watch::wire::Position;
use crate::{archive, backup, transaction, update};

/// The input is the choice of a decoder, a status, and a payload. Returns whether the payload was accepted.
pub fn responses(input: &[u8]) -> bool {
    let [choice, second, payload @ ..] = input else { return false };
    let status = Status::from_byte(*second);
    match choice % 6 {
        0 => transaction::decode_transacted(status, payload).is_ok(),
        1 => update::decode_computed(status, payload).is_ok(),
        2 => backup::decode_opened(status, payload).is_ok(),
        3 => archive::requests::decode(status, payload).is_ok(),
        4 => user(payload),
        _ => watch(*second, payload),
    }
}

fn user(record: &[u8]) -> bool {
    let Some(user) = User::decode(record) else { return false };
    let encoded = user.encode();
    assert_eq!(User::decode(&encoded).map(|again| again.encode()), Some(encoded));
    true
}

/// A byte before each response gives its length.
fn watch(flags: u8, mut responses: &[u8]) -> bool {
    let mut position = Position::new(b"", flags, 0);
    while let Some(length) = responses.split_off_first() {
        let Some(response) = responses.split_off(..usize::from(*length)) else { return false };
        if position.advance(response).is_err() {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests;
