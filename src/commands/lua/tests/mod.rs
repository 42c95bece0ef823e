//! The bounds of the libraries. Their results are compared with those of Redis in `tests/client_port/lua-7.2.txt`.

mod generator;
mod stress;

use super::*;
use crate::keyspace::args::Args;
use crate::keyspace::cpu_budget::CpuBudget;
use crate::service::limits::CACHED_SCRIPTS_MAX;
use crate::service::replies::reply::Reply;
use crate::service::scripts::script_cache::Script;
use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

/// For scripts that must end by themselves.
const AMPLE: Duration = Duration::from_secs(60);
const MEMORY: usize = 64 << 20;
/// Defines `s` as 8 MiB of `a`.
const LONG: &str = "local s = ('a'):rep(2^23)";

/// `redis.call` returns the number of its arguments.
fn run_for(limit: Duration, text: &str) -> Result<Reply<'static>, ScriptStop> {
    let host = &mut FixedHost { memory: MEMORY, command: |args: Args<'_>| Ok(Reply::count(args.len())) };
    let budget = CpuBudget::new(limit);
    let call = Invocation { keys: &[], arguments: &[], budget, must_stop: &Arc::default(), host };
    run(&Script::new(text.as_bytes()), call)
}

fn assert_returns(text: &str, number: i64) {
    let reply = run_for(AMPLE, text);
    assert!(matches!(reply, Ok(Reply::Int(found)) if found == number), "{text}: {reply:?}");
}

fn assert_fails(text: &str, reason: &str) {
    let reply = run_for(AMPLE, text);
    assert!(matches!(&reply, Ok(Reply::Error(fault)) if fault.text.contains(reason)), "{text}: {reply:?}");
}

/// Also checks that the script cannot catch the error, and that the next script runs.
fn assert_aborts(limit: Duration, text: &str, reason: &ScriptStop) {
    for text in [text, &format!("pcall(function() {text} end) return 1")] {
        let reply = run_for(limit, text);
        assert!(matches!(&reply, Err(stop) if stop == reason), "{text}: {reply:?}");
        assert_returns("return #cjson.encode(('a'):rep(2^20))", (1 << 20) + 2);
    }
}

fn assert_times_out(text: &str) {
    assert_aborts(Duration::from_millis(20), text, &ScriptStop::Time);
}

#[test]
fn a_pattern_that_backtracks_for_years_is_stopped() {
    for call in ["find(s, p)", "match(s, p)", "gmatch(s, p)()", "gsub(s, p, '')"] {
        for pattern in ["('a*'):rep(20) .. 'b'", "('a-'):rep(20) .. 'b'", "('a?'):rep(100) .. 'b'"] {
            assert_times_out(&format!("local s, p = ('a'):rep(100), {pattern} string.{call}"));
        }
    }
}

#[test]
fn a_pattern_that_is_quadratic_in_a_long_subject_is_stopped() {
    for call in ["find('.*b')", "find('%bab')", "find('(.-)%1b')", "gsub('(b?)', ('%1'):rep(1e5))"] {
        assert_times_out(&format!("local s = ('a'):rep(2^20) s:{call}"));
    }
}

#[test]
fn harmless_searches_in_long_subjects_are_not_refused() {
    assert_returns("return #(('a'):rep(2^20) .. ':id'):match('.*:(.*)')", 2);
    assert_returns("return #(('a'):rep(2^18) .. '  '):match('^%s*(.-)%s*$')", 1 << 18);
    assert_returns("return ('a'):rep(2^20):find(('a'):rep(2^19) .. 'b', 1, true) or 0", 0);
}

#[test]
fn a_long_pattern_needs_no_stack_and_a_longer_one_is_refused() {
    assert_returns("return #('a'):rep(2^14):match(('a?'):rep(2^14))", 1 << 14);
    assert_fails("return ('a'):match(('a'):rep(2^15 + 1))", "the pattern has 32769 bytes; the limit is 32768");
}

#[test]
fn an_exponential_table_is_stopped() {
    let table = "local t = {} for _ = 1, 100 do t = {t, t, t, t, t, t, t, t} end";
    assert_times_out(&format!("{table} cjson.encode(t)"));
    assert_times_out(&format!("{table} cmsgpack.pack(t)"));
    assert_times_out("cjson.encode_sparse_array(false, 0) cjson.encode({[2^31 - 1] = 1})");
}

#[test]
fn a_result_that_repeats_a_table_of_empty_slots_is_stopped() {
    let text = "local function times(value) local list = {} for at = 1, 500 do list[at] = value end return list end \
                return times(times({map = {unpack({}, 1, 7000)}}))";
    let stopped = run_for(Duration::from_millis(100), text);
    assert_matches!(stopped, Err(ScriptStop::Time));
}

#[test]
fn a_shift_that_rebuilds_the_table_for_each_hole_is_stopped() {
    // The list has a length of two million, and its hash part has two free slots.
    let list = "local t = {1, 1, 1, 1, 1, nil, nil, 1} for k = 0, 18 do t[9 * 2^k] = 1 end for i = 1, 2^12 - 21 do \
                t[-i] = 1 end";
    for call in ["insert(t, 1, 1)", "insert(t, '1.5', 1)", "remove(t, 1)", "remove(t, 2^32 + 1)"] {
        assert_aborts(Duration::from_millis(100), &format!("{list} table.{call}"), &ScriptStop::Time);
    }
}

#[test]
fn a_list_with_holes_is_shifted_like_any_other() {
    let digits = "local n = 0 for at = 1, 10 do n = 10 * n + (t[at] or 0) end return n";
    for (list, inserted, removed) in [
        ("1, 2, 3, 4, 5, 6, 7, 8", 1_923_456_780, 1_345_678_002),
        ("1, 2, 3, nil, 5, 6, 7, 8", 1_923_056_780, 1_305_678_002),
    ] {
        assert_returns(&format!("local t = {{{list}}} table.insert(t, 2, 9) {digits}"), inserted);
        assert_returns(&format!("local t = {{{list}}} t[10] = table.remove(t, 2) {digits}"), removed);
    }
}

#[test]
fn every_byte_of_a_string_counts_for_its_hash() {
    // Keys with equal hashes would be listed in the same order, whichever byte tells them apart.
    let orders = "local seen, count = {}, 0
        for at = 0, length - 1 do
            local keys, order = {}, ''
            local before, after = ('x'):rep(at), ('x'):rep(length - 1 - at)
            for byte = 1, 200 do keys[before .. string.char(byte) .. after] = byte end
            for _, byte in pairs(keys) do order = order .. string.char(byte) end
            count, seen[order] = count + (seen[order] and 0 or 1), true
        end
        return count";
    for length in [40, 259] {
        assert_returns(&format!("local length = {length} {orders}"), length);
    }
}

#[test]
fn every_part_of_a_result_counts_against_the_memory_limit() {
    for part in ["s", "{ok = s}", "{err = s}"] {
        let text = format!("{LONG} local r = {{}} for i = 1, 100 do r[i] = {part} end return r");
        assert!(matches!(run_for(AMPLE, &text), Err(ScriptStop::Memory)), "{part}");
    }
    let list = run_for(AMPLE, "local r = {} for i = 1, 300000 do r[i] = i end return r");
    assert_matches!(list, Ok(Reply::Array(items)) if items.len() == 300_000);
}

#[test]
fn a_long_error_text_is_cut() {
    for end in ["return {err = s}", "error(s, 0)", "error({err = s})"] {
        let reply = run_for(AMPLE, &format!("local s = ('\\255'):rep(2^22) {end}"));
        assert!(matches!(reply, Ok(Reply::Error(fault)) if fault.text.len() < 1 << 22), "{end}");
    }
}

#[test]
fn a_chain_of_tail_calls_ends_before_a_traceback_would_overflow() {
    let chain = "local function f(n) if n == 0 then return 1 end return f(n - 1) end";
    assert_returns(&format!("{chain} return f(2^20)"), 1);
    assert_aborts(AMPLE, &format!("{chain} f(2^23)"), &ScriptStop::Time);
}

/// The large table keeps the collector idle, and the weak one shows whether it has run.
#[test]
fn caught_errors_with_long_tracebacks_are_collected() {
    let name = "n".repeat(20_000);
    for call in ["pcall(fail)", "pcall(string.gsub, 'a', 'a', fail)"] {
        let text = format!(
            "local large = {{}} for at = 1, 1e6 do large[at] = at end \
             local function fail() local function {name}() bit.band() end {name}() end \
             collectgarbage() local weak = setmetatable({{}}, {{__mode = 'v'}}) weak[1] = {{}} \
             for _ = 1, 250 do {call} end return #weak"
        );
        assert_returns(&text, 0);
    }
}

#[test]
fn a_result_beyond_the_memory_limit_is_not_built() {
    let calls = [
        "s:rep(2^31)",
        "while true do s = s .. s end",
        "redis.call('get', unpack(t))",
        "s:rep(math.huge)",
        "cmsgpack.pack(unpack(t))",
        "struct.pack(('s'):rep(#t), unpack(t))",
        "('b'):rep(5000):gsub('b', s)",
        "('b'):rep(5000):gsub('b', {b = s})",
        "('b'):gsub('b', function() return s:rep(100) end)",
        // No single one of these buffers is too large.
        "local function f() return ('bc'):gsub('.', function(c) return c == 'b' and s or f() end) end f()",
    ];
    for call in calls {
        assert_aborts(
            AMPLE,
            &format!("{LONG} local t = {{}} for i = 1, 5000 do t[i] = s end {call}"),
            &ScriptStop::Memory,
        );
    }
}

#[test]
fn a_script_that_has_used_up_its_memory_cannot_go_on() {
    let text = "local t, k, pcall, sub = {}, 0, pcall, string.sub for i = 1, 20000 do t[i] = false end
        local function add(n) k = k + 1 t[k] = sub(s, 1, n) .. k end
        local n = 2 ^ 20 while n >= 1 do while pcall(add, n) do end n = n / 2 end
        while true do pcall(function() while true do end end) end";
    assert_aborts(AMPLE, &format!("{LONG} {text}"), &ScriptStop::Memory);
}

#[test]
fn garbage_does_not_count_against_the_memory_limit() {
    assert_returns("local s, n = ('a'):rep(2^22), 0 for i = 1, 40 do n = #(s .. i) end return n", (1 << 22) + 2);
}

#[test]
fn nesting_is_limited_whatever_the_settings_say() {
    let nested = |depth| {
        format!(
            "cjson.encode_max_depth(1e9) cjson.decode_max_depth(1e9) local n, t = {depth}, 1 for _ = 1, n do t = {{a = \
             t}} end"
        )
    };
    let deepest = nested(1_000);
    let deeper = nested(1_001);
    assert_returns(&format!("{deepest} return #cjson.encode(cjson.decode(cjson.encode(t)))"), 6_001);
    assert_returns(&format!(r"{deepest} return #cmsgpack.unpack(('\145'):rep(n) .. '\1')"), 1);
    assert_fails(&format!("{deeper} cjson.encode(t)"), "excessive nesting (1001)");
    assert_fails(&format!("{deeper} cjson.decode(('['):rep(1e6))"), "too many nested data structures (1001)");
    assert_fails(r"cmsgpack.unpack(('\145'):rep(1e6))", "nested more than 1000 deep");
}

#[test]
fn recursion_through_gsub_ends_before_the_stack_does() {
    let deepest = "local t = {} for _ = 2, 1000 do t = {t} end";
    let script = format!(
        "{deepest} local function f(n) if n > 40 then cjson.encode(t) end string.gsub('a', 'a', function() f(n + 1) \
         end) end f(1)"
    );
    assert_fails(&script, "stack overflow");
}

#[test]
fn lengths_in_the_input_reserve_nothing() {
    for marker in [0xdb, 0xdd, 0xdf] {
        assert_fails(&format!(r"cmsgpack.unpack('\{marker}\255\255\255\255\1\1')"), "Missing bytes in input.");
    }
    assert_fails("struct.pack('c2147483647', 'a')", "string too short");
    assert_fails("struct.pack('c2147483648', 'a')", "integral size overflow");
    assert_fails("struct.pack('i2147483647', 1)", "larger than limit of 32");
    for call in ["'c2147483647', 'a'", "'dc0', struct.pack('d', 1e300)", "'!8d', 'a', -1", "'b', 'a', 1e300"] {
        assert_fails(&format!("struct.unpack({call})"), "data string too short");
    }
    assert_returns("return struct.size(('c2147483647'):rep(1000))", 2_147_483_647_000);
    assert_returns("return #struct.pack('!1073741824 b i32', 1, 1)", 64);
}

#[test]
fn thousands_of_values_pass_and_more_are_refused() {
    assert_returns(r"return select('#', cmsgpack.unpack(('\161a'):rep(7900)))", 7_900);
    assert_fails(r"cmsgpack.unpack(('\161a'):rep(1e6))", "too many return values");
    assert_fails("struct.unpack(('c'):rep(1e6), ('a'):rep(1e6))", "too many results");
    assert_returns("local t = {} for i = 1, 10000 do t[i] = ('a'):gmatch('.') end return #t", 10_000);
}

/// `mlua` reads arguments by negative indices. From -10,000 on, those name the registry and the real globals.
#[test]
fn no_number_of_arguments_reveals_the_registry() {
    let grow = "local function grow(n, ...) if n == 0 then return ... end return grow(n - 1, 1, ...) end";
    assert_fails(&format!("{grow} return bit.tobit(grow(2100, unpack({{}}, 1, 7900)))"), "too many arguments");
}

/// BullMQ passes 7,000 values at a time.
#[test]
fn a_full_script_cache_leaves_room_for_the_arguments_of_a_command() {
    for number in 1..CACHED_SCRIPTS_MAX {
        check(&Script::new(format!("return {number}").as_bytes())).expect("it compiles");
    }
    assert_returns("local t = {} for i = 1, 7900 do t[i] = 'key' .. i end return redis.call('del', unpack(t))", 7_901);
}

#[test]
fn a_script_leaves_nothing_in_the_libraries() {
    let attempts = [
        "cjson.encode_number_precision(1) cjson.decode_max_depth(1) cjson.encode_max_depth(1) error('after the \
         change')",
        "cjson.encode = nil",
        "rawset(cmsgpack, 'pack', 1)",
        "local _, copy = pairs(bit) copy.band = nil",
        "local _, copy = pairs(_G) copy.struct = nil",
        "local t = {('a'):rep(2^24), ('c'):rep(22 * 2^20)} pcall(string.gsub, 'a', 'a', function() error(t) end)",
    ];
    let probe = "local large = #('b'):rep(30 * 2^20) / (30 * 2^20)
        return #cjson.encode(cjson.decode('[[1.25]]')) + #cmsgpack.pack(1) + bit.band(1) + struct.size('b') + large";
    for attempt in attempts {
        run_for(AMPLE, attempt).expect("it is within the limits");
        assert_returns(probe, 12);
    }
}
