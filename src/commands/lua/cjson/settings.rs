//! The settings of `cjson`. Each of their functions changes what it gets an argument for, and returns the current
//! values.

use crate::commands::lua::frame::{Frame, Results, until_nul};
use mlua::{Result, Value};

/// The settings of one instance of the library.
#[derive(Debug)]
pub(crate) struct Settings {
    /// Whether an excessively sparse array becomes an object, and not an error.
    pub(super) converts_sparse: Switch,
    /// An array is excessively sparse if its last index exceeds both this multiple of its values, and `sparse_safe`. 0
    /// allows all arrays.
    pub(super) sparse_ratio: usize,
    pub(super) sparse_safe: usize,
    pub(super) encode_max_depth: usize,
    pub(super) decode_max_depth: usize,
    /// Significant digits.
    pub(super) precision: usize,
    /// Has no effect.
    pub(super) keeps_buffer: Switch,
    /// For infinity and NaN.
    pub(super) encodes_invalid_numbers: Switch,
    /// For infinity, NaN, hexadecimal numbers, plus signs and leading zeros.
    pub(super) decodes_invalid_numbers: Switch,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            converts_sparse: Switch::Off,
            sparse_ratio: 2,
            sparse_safe: 10,
            encode_max_depth: 1_000,
            decode_max_depth: 1_000,
            precision: 14,
            keeps_buffer: Switch::On,
            encodes_invalid_numbers: Switch::Off,
            decodes_invalid_numbers: Switch::On,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Switch {
    Off,
    On,
    /// Invalid numbers are encoded as `null`.
    Null,
}

pub(super) fn encode_sparse_array(frame: &Frame<'_>, settings: &mut Settings) -> Results {
    at_most(frame, 3)?;
    let converts = update_switch(frame, &mut settings.converts_sparse, false)?;
    let ratio = update_number(frame, 2, &mut settings.sparse_ratio, 0, i32::MAX)?;
    let safe = update_number(frame, 3, &mut settings.sparse_safe, 0, i32::MAX)?;
    frame.results((converts, ratio, safe))
}

/// The function of a setting from 1 to `max`.
pub(super) fn positive(frame: &Frame<'_>, setting: &mut usize, max: i32) -> Results {
    at_most(frame, 1)?;
    frame.results(update_number(frame, 1, setting, 1, max)?)
}

/// The function of a setting that is on or off.
pub(super) fn switch(frame: &Frame<'_>, setting: &mut Switch, allows_null: bool) -> Results {
    at_most(frame, 1)?;
    frame.results(update_switch(frame, setting, allows_null)?)
}

fn at_most(frame: &Frame<'_>, count: usize) -> Result<()> {
    if frame.args.len() > count { Err(frame.bad_argument(count + 1, "found too many arguments")) } else { Ok(()) }
}

fn update_number(frame: &Frame<'_>, position: usize, setting: &mut usize, min: i32, max: i32) -> Result<usize> {
    if frame.optional(position).is_some() {
        let number = frame.int(position)?;
        if !(min..=max).contains(&number) {
            // Redis names the first argument, whichever it is.
            return Err(frame.bad_argument(1, format!("expected integer between {min} and {max}")));
        }
        *setting = number as usize;
    }
    Ok(*setting)
}

fn update_switch(frame: &Frame<'_>, setting: &mut Switch, allows_null: bool) -> Result<Value> {
    *setting = match frame.optional(1) {
        None => *setting,
        Some(Value::Boolean(true)) => Switch::On,
        Some(Value::Boolean(false)) => Switch::Off,
        Some(_) => match until_nul(&frame.string(1)?.as_bytes()) {
            b"on" => Switch::On,
            b"off" => Switch::Off,
            b"null" if allows_null => Switch::Null,
            other => {
                return Err(frame.bad_argument(1, format!("invalid option '{:.100}'", String::from_utf8_lossy(other))));
            }
        },
    };
    if *setting == Switch::Null { frame.new_string(b"null") } else { Ok(Value::Boolean(*setting == Switch::On)) }
}
