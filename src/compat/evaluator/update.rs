//! The operations of UPDATE, as pure functions on a value.

use crate::replica::outcome::{ComputeError, Outcome, Value};
use crate::replica::time::LeaderTimeSample;
use std::borrow::Cow;
use std::sync::Arc;

/// A value and its expiry time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    /// The value.
    pub value: Vec<u8>,
    /// The leader time at which it expires; 0 without a TTL.
    pub life: u64,
}

/// A command that changes the value of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Update<'a> {
    /// Adds to a number in decimal digits. An absent key counts as 0.
    Add(i64),
    /// Appends to the value. An absent key counts as empty.
    Append(Cow<'a, [u8]>),
    /// Changes the TTL of the value.
    Live {
        /// The TTL in milliseconds; 0 for none.
        life: u64,
        /// The condition.
        when: When,
    },
    /// Sets the value and keeps its TTL.
    Set(Cow<'a, [u8]>),
    /// Removes the value, as if it were given an expiry time in the past.
    End(When),
}

/// The condition for setting a TTL. A value without a TTL counts as expiring last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// Unconditional.
    Always,
    /// The value has no TTL.
    Endless,
    /// The value has a TTL.
    Ending,
    /// The new expiry time is later than the current one.
    Later,
    /// The new expiry time is earlier than the current one.
    Earlier,
    /// The value has a TTL, and the new expiry time is earlier.
    EndingEarlier,
}

/// The result of a command. It is valid once the entry of its group has taken effect.
#[derive(Clone, Debug, PartialEq)]
pub enum Answer {
    /// The value was written or removed.
    Written,
    /// The value was written. The number is the sum or the new length.
    Number(u64),
    /// The key is absent.
    Absent,
    /// The condition does not hold. Has the version of the key, or `None` if that will be the version of the entry.
    Conflict(Option<u64>),
    /// The value cannot be computed.
    Impossible(ComputeError),
    /// The result of a procedure, and whether it has changed anything.
    Told(Arc<Value>, bool),
    /// A procedure has changed something, and must run again once that has taken effect.
    Again,
}

impl Answer {
    /// Whether the command has changed the value.
    pub fn changes(&self) -> bool {
        matches!(self, Answer::Written | Answer::Number(_) | Answer::Told(_, true) | Answer::Again)
    }

    /// Returns the outcome for the client, given that the entry took effect with this version.
    pub(crate) fn outcome(self, version: u64) -> Outcome {
        match self {
            Answer::Written => Outcome::Written { version },
            Answer::Number(number) => Outcome::Computed { version, number },
            Answer::Absent => Outcome::NotFound,
            Answer::Conflict(current) => Outcome::Refused { operation: 0, current: current.unwrap_or(version) },
            Answer::Impossible(why) => Outcome::Impossible(why),
            Answer::Told(value, _) => Outcome::Told(value),
            Answer::Again => panic!("a procedure that must run again has no result yet"),
        }
    }
}

impl Update<'_> {
    /// Converts to a command that owns its bytes.
    pub fn into_owned(self) -> Update<'static> {
        match self {
            Update::Add(by) => Update::Add(by),
            Update::Append(bytes) => Update::Append(bytes.into_owned().into()),
            Update::Live { life, when } => Update::Live { life, when },
            Update::Set(bytes) => Update::Set(bytes.into_owned().into()),
            Update::End(when) => Update::End(when),
        }
    }

    /// Applies the command to `state`. `current` is the version of the key, or `None` if this batch has changed it.
    pub(crate) fn run(
        &self,
        state: &mut Option<State>,
        current: Option<u64>,
        moment: &LeaderTimeSample,
        value_bytes_max: usize,
    ) -> Answer {
        let value = state.as_ref().map_or(&[][..], |state| &state.value[..]);
        let expires_at = state.as_ref().map_or(0, |state| state.life);
        let length = match self {
            Update::Append(bytes) => value.len() + bytes.len(),
            Update::Set(bytes) => bytes.len(),
            Update::Live { .. } => value.len(),
            Update::Add(_) | Update::End(_) => 0,
        };
        if length > value_bytes_max {
            return Answer::Impossible(ComputeError::Length(length, value_bytes_max));
        }
        let (value, expires_at, answer) = match self {
            Update::Add(by) => match added(value, state.is_some(), *by) {
                Ok(sum) => (sum.to_string().into_bytes(), expires_at, Answer::Number(sum as u64)),
                Err(why) => return Answer::Impossible(why),
            },
            Update::Append(bytes) => ([value, bytes].concat(), expires_at, Answer::Number(length as u64)),
            Update::Set(bytes) => (bytes.to_vec(), expires_at, Answer::Written),
            Update::Live { .. } | Update::End(_) if state.is_none() => return Answer::Absent,
            // Treat removal as expiry time 1, which is earlier than any real one.
            Update::End(when) if !when.holds(expires_at, 1) => return Answer::Conflict(current),
            Update::End(_) => {
                *state = None;
                return Answer::Written;
            }
            Update::Live { life: ttl, when } => {
                let new = if *ttl == 0 { 0 } else { moment.deadline(*ttl) };
                if !when.holds(expires_at, new) {
                    return Answer::Conflict(current);
                }
                (value.to_vec(), new, Answer::Written)
            }
        };
        *state = Some(State { value, life: expires_at });
        answer
    }
}

impl When {
    /// Whether the expiry time may change from `current` to `new`. 0 means no TTL.
    pub(crate) fn holds(self, current: u64, new: u64) -> bool {
        let or_never = |expires_at: u64| if expires_at == 0 { u64::MAX } else { expires_at };
        match self {
            When::Always => true,
            When::Endless => current == 0,
            When::Ending => current != 0,
            When::Later => or_never(new) > or_never(current),
            When::Earlier => or_never(new) < or_never(current),
            When::EndingEarlier => current != 0 && or_never(new) < or_never(current),
        }
    }
}

/// Parses `value` as an integer, or takes 0 if the key is absent, and adds `by`.
fn added(value: &[u8], exists: bool, by: i64) -> Result<i64, ComputeError> {
    let text = if exists { std::str::from_utf8(value).unwrap_or_default() } else { "0" };
    // Accept only the canonical form: no spaces, plus sign or leading zeros.
    let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
    let number = number.ok_or(ComputeError::Number)?;
    number.checked_add(by).ok_or(ComputeError::Sum(number, by))
}
