//! Lua scripts: `engine` runs them, `watchdog` enforces their limits, `convert` and `lists` translate values, and
//! `prelude.lua` is their sandbox. The other modules are the library functions that are written in Rust, on top of
//! `frame`.

mod bit;
mod cjson;
mod cmsgpack;
mod convert;
mod engine;
mod frame;
mod library;
mod lists;
mod pattern;
mod string;
mod structs;
mod watchdog;

pub(crate) use engine::{CallResult, Invocation, ScriptStop, check, run};

#[cfg(test)]
mod tests;
