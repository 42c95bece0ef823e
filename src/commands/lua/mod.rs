//! Lua scripts: `engine` runs them within their limits, `convert` translates values, and `library` and `prelude.lua` are their sandbox.

mod convert;
mod engine;
mod library;

pub(crate) use engine::{Invocation, check, run};
