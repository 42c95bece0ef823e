//! The library `bit`, as in LuaBitOp: operations on signed 32-bit numbers.

use crate::commands::lua::frame::{Frame, Library, Results};
use mlua::Result;

pub(super) fn define(library: &Library<'_>) -> Result<()> {
    library.define("tobit", |frame| signed(frame, bits(frame, 1)?))?;
    library.define("bnot", |frame| signed(frame, !bits(frame, 1)?))?;
    library.define("band", |frame| fold(frame, |one, other| one & other))?;
    library.define("bor", |frame| fold(frame, |one, other| one | other))?;
    library.define("bxor", |frame| fold(frame, |one, other| one ^ other))?;
    library.define("lshift", |frame| shift(frame, u32::wrapping_shl))?;
    library.define("rshift", |frame| shift(frame, u32::wrapping_shr))?;
    library.define("arshift", |frame| shift(frame, |bits, count| (bits as i32).wrapping_shr(count) as u32))?;
    library.define("rol", |frame| shift(frame, u32::rotate_left))?;
    library.define("ror", |frame| shift(frame, u32::rotate_right))?;
    library.define("bswap", |frame| signed(frame, bits(frame, 1)?.swap_bytes()))?;
    library.define("tohex", tohex)
}

/// Returns the low 32 bits of an argument, rounded to the nearest even number. Adding 2^52 + 2^51 leaves them at the
/// end of the mantissa.
fn bits(frame: &Frame<'_>, position: usize) -> Result<u32> {
    Ok((frame.number(position)? + 6_755_399_441_055_744.0).to_bits() as u32)
}

fn signed(frame: &Frame<'_>, bits: u32) -> Results {
    frame.results(bits as i32)
}

/// Combines all arguments. Their order decides which of several bad ones is reported.
fn fold(frame: &Frame<'_>, combine: fn(u32, u32) -> u32) -> Results {
    let mut result = bits(frame, 1)?;
    for position in (2..=frame.args.len()).rev() {
        result = combine(result, bits(frame, position)?);
    }
    signed(frame, result)
}

fn shift(frame: &Frame<'_>, operation: fn(u32, u32) -> u32) -> Results {
    signed(frame, operation(bits(frame, 1)?, bits(frame, 2)?))
}

/// A negative number of digits asks for upper case.
fn tohex(frame: &Frame<'_>) -> Results {
    let number = bits(frame, 1)?;
    let digits = if frame.args.len() < 2 { 8 } else { bits(frame, 2)? as i32 };
    let text = if digits < 0 { format!("{number:08X}") } else { format!("{number:08x}") };
    frame.results(&text[8 - digits.unsigned_abs().min(8) as usize..])
}
