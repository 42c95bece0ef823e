//! The library `cjson`, as in Lua CJSON 2.1.0. Strings are bytes, so neither direction checks UTF-8.

mod decode;
mod encode;
mod settings;

use crate::commands::lua::frame::{Frame, Library, Results};
use mlua::{Result, Value};
use std::cell::RefCell;
use std::rc::Rc;

pub(super) use settings::Settings;

/// A function of the library. None of them calls back into the script, so the settings are never borrowed twice.
type Method = fn(&Frame<'_>, &mut Settings) -> Results;

const METHODS: [(&str, Method); 9] = [
    ("encode", |frame, settings| frame.results(encode::encode(frame, settings, only_argument(frame)?)?)),
    ("decode", |frame, settings| {
        only_argument(frame)?;
        frame.results(decode::decode(frame, settings, &frame.string(1)?.as_bytes())?)
    }),
    ("encode_sparse_array", settings::encode_sparse_array),
    ("encode_max_depth", |frame, settings| settings::positive(frame, &mut settings.encode_max_depth, i32::MAX)),
    ("decode_max_depth", |frame, settings| settings::positive(frame, &mut settings.decode_max_depth, i32::MAX)),
    ("encode_number_precision", |frame, settings| settings::positive(frame, &mut settings.precision, 14)),
    ("encode_keep_buffer", |frame, settings| settings::switch(frame, &mut settings.keeps_buffer, false)),
    ("encode_invalid_numbers", |frame, settings| settings::switch(frame, &mut settings.encodes_invalid_numbers, true)),
    ("decode_invalid_numbers", |frame, settings| settings::switch(frame, &mut settings.decodes_invalid_numbers, false)),
];

pub(super) fn define(library: &Library<'_>, settings: &Rc<RefCell<Settings>>) -> Result<()> {
    for (name, method) in METHODS {
        let settings = Rc::clone(settings);
        library.define(name, move |frame| method(frame, &mut settings.borrow_mut()))?;
    }
    library.define("new", |frame| {
        let instance = Library::new(frame.lua, frame.watchdog)?;
        define(&instance, &Rc::default())?;
        frame.results(instance.table)
    })?;
    library.table.raw_set("null", Value::NULL)?;
    library.table.raw_set("_NAME", "cjson")?;
    library.table.raw_set("_VERSION", "2.1.0")
}

fn only_argument<'a>(frame: &Frame<'a>) -> Result<&'a Value> {
    if let [value] = frame.args { Ok(value) } else { Err(frame.bad_argument(1, "expected 1 argument")) }
}
