//! The fuzz targets of Lua; see `tests/fuzz/internal.rs`.

use crate::commands::lua::engine::{Invocation, LuaEngine, ScriptStop, run};
use crate::commands::lua::host::FixedHost;
use crate::commands::lua::watchdog::HookSchedule;
use crate::keyspace::args::Args;
use crate::keyspace::cpu_budget::CpuBudget;
use crate::service::replies::reply::Reply;
use crate::service::scripts::script_cache::Script;
use std::sync::Arc;
use std::time::Duration;

/// Each passes a format or a pattern, `f`, and the data, `s`, to one parser.
const CALLS: [&str; 8] = [
    "cjson.encode(cjson.decode(s))",
    "cmsgpack.pack(cmsgpack.unpack(s))",
    "struct.pack(f, struct.unpack(f, s))",
    "struct.size(f)",
    "s:find(f)",
    "s:gsub(f, s:sub(1, 8))",
    "for _ in s:gmatch(f) do end",
    "f:format(s, #s, -1e308, s)",
];

fn succeeds(arguments: &[&[u8]], run: impl FnOnce(Invocation<'_>) -> Result<Reply<'static>, ScriptStop>) -> bool {
    let command = |args: Args<'_>| Ok(Reply::Array(args.from(0).map(Reply::bytes).collect()));
    let host = &mut FixedHost { memory: 4 << 20, command };
    let budget = CpuBudget::new(Duration::from_millis(if cfg!(test) { 1_000 } else { 100 }));
    let result = run(Invocation { keys: &[], arguments, budget, must_stop: &Arc::default(), host });
    !matches!(result, Err(_) | Ok(Reply::Error(_)))
}

/// The input is the choice of a call, the length of the format, the format, and the data.
pub(crate) fn libraries(input: &[u8]) -> bool {
    let [choice, length, rest @ ..] = input else { return false };
    let Some((format, data)) = rest.split_at_checked(usize::from(*length)) else { return false };
    let text = format!("local f, s = ARGV[1], ARGV[2] {}", CALLS[usize::from(*choice) % CALLS.len()]);
    succeeds(&[format, data], |call| run(&Script::new(text.as_bytes()), call))
}

/// The input is a script. Its length decides how often the hook collects garbage.
pub(crate) fn scripts(input: &[u8]) -> bool {
    let script = Script::new(input);
    let schedule = HookSchedule { instructions: 1 + (input.len() % 8) as i32, forced_collections: 50 };
    let engine = LuaEngine::new(schedule).expect("Lua starts");
    script.only_reads().is_ok() && succeeds(&[], |call| engine.run(&script, call))
}
