//! Lua scripts: `engine` runs them, `watchdog` enforces their limits, `call` runs their commands, `push` and `convert`
//! translate values, and `prelude.lua` is their sandbox. The other modules are the library functions that are written
//! in Rust, on top of `frame`.

mod bit;
mod call;
mod cjson;
mod cmsgpack;
mod convert;
mod engine;
mod frame;
mod library;
mod pattern;
mod push;
mod string;
mod structs;
mod watchdog;

pub(crate) use call::CallResult;
pub(crate) use engine::{Invocation, ScriptStop, check, run};

#[cfg(test)]
mod tests;
