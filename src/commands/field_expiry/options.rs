//! The arguments of the commands that set TTLs of fields. Options may stand before or after the fields.

use crate::commands::expiry::{Condition, Expiry, NOW_MS_MAX, scaled};
use crate::commands::numbers::{integer, parse_integer};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::wrong_arity;
use crate::service::fault::Fault;
use std::ops::Range;

/// Redis's limit for the deadline of a field.
const UNIX_MS_MAX: i64 = (1 << 46) - 1;
const FIELDS_TWICE: &str = "FIELDS keyword specified multiple times";
const NO_FIELDS: &str = "missing FIELDS argument";

/// Parses a time in the form that the option EX, PX, EXAT or PXAT names.
pub(super) fn parse_time(args: &Args<'_>, option: &str, digits: &[u8]) -> Result<Expiry, Fault> {
    let unit_ms = if option.starts_with("EX") { 1000 } else { 1 };
    match integer(digits)? {
        ..0 => Err("invalid expire time, must be >= 0".into()),
        0 => Ok(Expiry::At(0)),
        _ if option.ends_with("AT") => scaled(args, digits, unit_ms, 1..=UNIX_MS_MAX).map(Expiry::At),
        _ => scaled(args, digits, unit_ms, 1..=UNIX_MS_MAX - NOW_MS_MAX).map(|ttl| Expiry::In(ttl as u64)),
    }
}

/// Reads a count, and so many groups of `width` arguments. Returns their positions.
fn read_fields(rest: &mut OptionReader<'_>, width: usize, bad_count: &'static str) -> Result<Range<usize>, Fault> {
    let count = parse_integer(rest.value()?).filter(|count| (1..=i32::MAX.into()).contains(count)).ok_or(bad_count)?;
    let start = rest.position();
    for _ in 0..count as usize * width {
        rest.optional_value().ok_or("wrong number of arguments")?;
    }
    Ok(start..rest.position())
}

fn unknown_argument(rest: &OptionReader<'_>) -> Fault {
    format!("unknown argument: {}", rest.last_text()).into()
}

/// Parses the arguments of HEXPIRE that follow the time. Returns the condition and the positions of the fields.
pub(super) fn parse_condition(args: &Args<'_>) -> Result<(Condition, Range<usize>), Fault> {
    let mut condition = Condition::default();
    let mut fields = None;
    let mut rest = OptionReader::new(args, 3);
    while let Some(option) = rest.option() {
        match &*option {
            "FIELDS" if fields.is_some() => return Err(FIELDS_TWICE.into()),
            "FIELDS" if rest.remaining() < 2 => {
                return Err("FIELDS requires at least numfields and one field argument".into());
            }
            "FIELDS" => fields = Some(read_fields(&mut rest, 1, "Parameter `numFields` should be greater than 0")?),
            "NX" => condition.nx = true,
            "XX" => condition.xx = true,
            "GT" => condition.gt = true,
            "LT" => condition.lt = true,
            _ => return Err(unknown_argument(&rest)),
        }
    }
    let fields = fields.ok_or(NO_FIELDS)?;
    let Condition { nx, xx, gt, lt } = condition;
    if [nx, xx, gt, lt].into_iter().filter(|is_given| *is_given).count() > 1 {
        return Err("Multiple condition flags specified".into());
    }
    Ok((condition, fields))
}

/// The arguments of HGETEX and HSETEX.
#[derive(Default)]
pub(super) struct AccessOptions {
    pub(super) expiry: Option<Expiry>,
    pub(super) must_exist: Option<bool>,
    /// The positions of the fields, and in HSETEX of their values.
    pub(super) fields: Range<usize>,
}

impl AccessOptions {
    pub(super) fn parse(args: &Args<'_>, is_hsetex: bool) -> Result<AccessOptions, Fault> {
        let (word, meaning) = if is_hsetex { ("KEEPTTL", Expiry::Keep) } else { ("PERSIST", Expiry::Never) };
        let width = if is_hsetex { 2 } else { 1 };
        let mut options = AccessOptions::default();
        let mut rest = OptionReader::new(args, 2);
        while let Some(option) = rest.option() {
            let has_time = matches!(&*option, "EX" | "PX" | "EXAT" | "PXAT");
            match &*option {
                "FIELDS" if !options.fields.is_empty() => return Err(FIELDS_TWICE.into()),
                "FIELDS" if rest.remaining() == 0 => return Err(wrong_arity(&args.text(0).to_lowercase())),
                "FIELDS" => options.fields = read_fields(&mut rest, width, "invalid number of fields")?,
                "FNX" | "FXX" if is_hsetex && options.must_exist.is_some() => {
                    return Err("Only one of FXX or FNX arguments can be specified".into());
                }
                "FNX" | "FXX" if is_hsetex => options.must_exist = Some(&*option == "FXX"),
                other if !has_time && other != word => return Err(unknown_argument(&rest)),
                _ if options.expiry.is_some() => {
                    return Err(format!("Only one of EX, PX, EXAT, PXAT or {word} arguments can be specified").into());
                }
                _ if has_time => {
                    let digits = rest.optional_value().ok_or("missing expire time")?;
                    options.expiry = Some(parse_time(args, &option, digits)?);
                }
                _ => options.expiry = Some(meaning),
            }
        }
        if options.fields.is_empty() { Err(NO_FIELDS.into()) } else { Ok(options) }
    }
}
