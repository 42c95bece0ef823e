//! Lua scripts: `engine` runs them for a `host`, `watchdog` and `memory` enforce their limits, `call` runs their
//! commands, `push` and `convert` translate values, and `prelude.lua` is their sandbox. `c/` has our changes to Lua
//! itself. `instances` caches the libraries of FUNCTION LOAD. The other modules are the library functions that
//! are written in Rust, on top of `frame`.

mod bit;
mod call;
mod cjson;
mod cmsgpack;
mod convert;
mod engine;
mod frame;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod host;
mod instances;
mod library;
mod memory;
mod pattern;
mod push;
mod string;
mod structs;
mod watchdog;

pub(crate) use engine::{Invocation, ScriptStop, call_function, check, has_instance, run, run_library};
pub(crate) use host::{FixedHost, ScriptHost};
pub(crate) use instances::InstanceKey;
pub(crate) use memory::heap_bytes;

#[cfg(test)]
mod tests;
