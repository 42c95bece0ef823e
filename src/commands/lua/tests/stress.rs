//! Scripts under stress of the collector and of the memory limit. A damaged heap may go unnoticed here, so
//! `make sanitize` and `make sanitize-quick` run these tests too.

use super::*;
use crate::commands::lua::engine::LuaEngine;
use crate::commands::lua::watchdog::HookSchedule;
use crate::keyspace::txn::Stop;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const UNSTRESSED: HookSchedule = HookSchedule { instructions: i32::MAX, forced_collections: 0 };
const ALWAYS_COLLECTS: HookSchedule = HookSchedule { instructions: 1, forced_collections: u32::MAX };

/// Computes the memory limit from the bytes in use. `redis.call` returns its arguments.
struct EchoHost<F>(F);

impl<F: FnMut(usize) -> usize> ScriptHost for EchoHost<F> {
    fn command(&mut self, args: Args<'_>) -> Result<Reply<'static>, Stop> {
        Ok(Reply::Array(args.from(0).map(Reply::bytes).collect()))
    }

    fn memory_limit(&mut self, used: usize) -> usize {
        (self.0)(used)
    }
}

fn engine(schedule: HookSchedule) -> LuaEngine {
    LuaEngine::new(schedule).expect("Lua starts")
}

fn evaluate(engine: &LuaEngine, text: &str, limit: impl FnMut(usize) -> usize) -> Result<i64, ScriptStop> {
    let host = &mut EchoHost(limit);
    let call =
        Invocation { keys: &[], arguments: &[], budget: CpuBudget::new(AMPLE), must_stop: &Arc::default(), host };
    match engine.run(&Script::new(text.as_bytes()), call)? {
        Reply::Int(number) => Ok(number),
        other => panic!("{other:?} is no number:\n{text}"),
    }
}

#[test]
fn a_generated_script_gives_its_unstressed_result_or_the_memory_error() {
    let random = &mut ChaCha8Rng::seed_from_u64(apexkv_kit::seed());
    let unstressed = engine(UNSTRESSED);
    for _ in 0..apexkv_kit::setting("APEXKV_SCRIPTS").unwrap_or(apexkv_kit::rounds(100, 5_000)) {
        let text = generator::script(random);
        let expected = Ok(evaluate(&unstressed, &text, |_| MEMORY).expect("the script is within the limits"));
        let longest_interval = 1 << random.random_range(0..7);
        let schedule = HookSchedule {
            instructions: random.random_range(1..=longest_interval),
            forced_collections: if random.random_ratio(3, 4) { 500 } else { 0 },
        };
        let stressed = engine(schedule);
        let most_spare_bytes = 1 << random.random_range(8..20);
        let limited = evaluate(&stressed, &text, |used| used - 64 + random.random_range(0..most_spare_bytes));
        assert!(limited == expected || limited == Err(ScriptStop::Memory), "{limited:?} with {schedule:?}:\n{text}");
        // The interpreter must be intact after a memory error.
        assert_eq!(evaluate(&stressed, &text, |_| MEMORY), expected, "with {schedule:?}:\n{text}");
    }
}

#[test]
fn a_collection_after_a_call_with_open_results_keeps_all_registers() {
    let numbers: Vec<_> = (1..=240).map(|number| number.to_string()).collect();
    let text = format!("local n = string.len(string.rep('x', 5)) return n + math.max({})", numbers.join(", "));
    assert_eq!(evaluate(&engine(ALWAYS_COLLECTS), &text, |_| MEMORY), Ok(245));
}

/// Each caught error of a library leaves garbage with a finalizer.
#[test]
fn finalizers_raise_no_error_at_the_limit_of_nested_calls() {
    let text = "local levels = 4
        local function dive()
            pcall(dive)
            levels = levels - 1
            for _ = 1, levels > 0 and 1000 or 0 do pcall(cjson.decode, '[[], [], x') end
        end
        dive()
        return #cjson.decode('[1, 2]')";
    assert_eq!(evaluate(&engine(UNSTRESSED), text, |_| MEMORY), Ok(2));
}

#[test]
fn a_collection_needs_no_room_on_the_stack() {
    let text = "local function more(...) return 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, ... end
        return select('#', more(more(unpack({}, 1, 7990))))";
    assert_eq!(evaluate(&engine(ALWAYS_COLLECTS), text, |_| MEMORY), Ok(8_010));
}

#[test]
fn a_stack_that_cannot_grow_gives_the_memory_error() {
    let text = "return select('#', pcall(unpack, {}, 1, 7000))";
    assert_eq!(evaluate(&engine(UNSTRESSED), text, |used| used + (32 << 10)), Err(ScriptStop::Memory));
}

#[test]
fn the_memory_limit_rises_and_falls_in_a_script_without_commands() {
    let engine = engine(HookSchedule { instructions: 256, forced_collections: 0 });
    let text = "local t = {} for at = 1, 2000 do t[at] = ('x'):rep(1000) .. at end return #t";
    let falling = |used| if used < 1 << 20 { MEMORY } else { 1 << 20 };
    assert_eq!(evaluate(&engine, text, falling), Err(ScriptStop::Memory));
    assert_eq!(evaluate(&engine, text, |used| used + (256 << 10)), Ok(2_000));
    // The garbage of earlier scripts exceeds this limit.
    assert_eq!(evaluate(&engine, "return #{1}", |_| 512 << 10), Ok(1));
}
