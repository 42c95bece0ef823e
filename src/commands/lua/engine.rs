//! Runs scripts in a Lua 5.1 sandbox. A script reaches keys only through the function that it is given, and has no
//! other access to the process. All scripts share a read-only environment, built by `prelude.lua`. A script is stopped
//! if it exceeds its time or memory limit.

use crate::commands::lua::call::{self, Commands};
use crate::commands::lua::convert::ResultReader;
use crate::commands::lua::frame::{LIBRARY_NAME, Library, PRELUDE_NAME, SCRIPT_NAME, script_line};
use crate::commands::lua::host::ScriptHost;
use crate::commands::lua::instances::{InstanceKey, Instances};
use crate::commands::lua::library::{self, Lrand48, message};
use crate::commands::lua::memory::{self, NO_MEMORY, collect_garbage};
use crate::commands::lua::push::string_list;
use crate::commands::lua::watchdog::{HookSchedule, Watchdog};
use crate::commands::lua::{bit, cjson, cmsgpack, string, structs};
use crate::keyspace::cpu_budget::CpuBudget;
use crate::keyspace::txn::Stop;
use crate::runtime::allocator::release_free_memory;
use crate::runtime::memory::scaled;
use crate::service::fault::Fault;
use crate::service::limits::CACHED_SCRIPTS_MAX;
use crate::service::replies::reply::Reply;
use crate::service::scripts::script_cache::Script;
use mlua::chunk::ChunkMode;
use mlua::{Error, Function, Lua, LuaOptions, RegistryKey, StdLib, Table, Value as LuaValue};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// When the compiled scripts take more memory than this, all are dropped. The instances of libraries have the same
/// limit.
const COMPILED_BYTES_MAX: usize = 32 << 20;
/// By how much the heap may grow between two runs: the compiled scripts, and far more than compiling one takes.
const IDLE_BYTES_MAX: usize = 3 * COMPILED_BYTES_MAX;
/// If more memory than this is in use after a script, garbage is collected immediately.
const KEPT_MAX: usize = 4 << 20;
/// The memory of a script that has used more than this goes back to the operating system.
const RESIDENT_BYTES_MAX: u64 = 128 << 20;

thread_local! {
    /// The interpreter of this thread. Usually, only the executor's thread has one.
    static ENGINE: RefCell<Option<LuaEngine>> = const { RefCell::new(None) };
}

/// The inputs of one script run.
pub(crate) struct Invocation<'a> {
    /// The table `KEYS`.
    pub(crate) keys: &'a [&'a [u8]],
    /// The table `ARGV`.
    pub(crate) arguments: &'a [&'a [u8]],
    pub(crate) budget: CpuBudget,
    /// Another thread sets it to end the script.
    pub(crate) must_stop: &'a Arc<AtomicBool>,
    pub(crate) host: &'a mut dyn ScriptHost,
}

/// Why a script has no result. The caller must discard all its effects.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ScriptStop {
    Command(Stop),
    /// Its budget is used up, or [`Invocation::must_stop`] was set.
    Time,
    Memory,
}

/// Runs a script. A script error is returned as a reply.
pub(crate) fn run(script: &Script, call: Invocation<'_>) -> Result<Reply<'static>, ScriptStop> {
    with_engine(|engine| engine.run(script, call))
}

/// Runs the body of a library, and keeps its callbacks as `instance` if that is given. The reply is an error, or a list
/// with the name, the flags and the optional description of each function.
pub(crate) fn run_library(
    source: &Script,
    instance: Option<&InstanceKey>,
    call: Invocation<'_>,
) -> Result<Reply<'static>, ScriptStop> {
    with_engine(|engine| engine.run_library(source, instance, call))
}

/// Whether an instance is cached. Any run may drop it.
pub(crate) fn has_instance(instance: &InstanceKey) -> bool {
    with_engine(|engine| engine.instances.contains(instance))
}

/// Like [`run`], for a function of a cached instance.
pub(crate) fn call_function(
    instance: &InstanceKey,
    name: &str,
    call: Invocation<'_>,
) -> Result<Reply<'static>, ScriptStop> {
    with_engine(|engine| engine.call_function(instance, name, call))
}

/// Compiles a script. The error is for the client, and begins with its code.
pub(crate) fn check(script: &Script) -> Result<(), String> {
    with_engine(|engine| {
        engine.load(script)?;
        Ok(())
    })
}

fn with_engine<T>(act: impl FnOnce(&LuaEngine) -> T) -> T {
    ENGINE.with_borrow_mut(|engine| {
        let engine =
            engine.get_or_insert_with(|| LuaEngine::new(HookSchedule::default()).expect("Lua starts with its prelude"));
        let result = act(engine);
        engine.heap_share.set(engine.lua.used_memory());
        result
    })
}

pub(super) struct LuaEngine {
    lua: Lua,
    /// The functions that `prelude.lua` returns.
    run: Function,
    run_library: Function,
    run_function: Function,
    clean_up: Function,
    resp3: Rc<Cell<bool>>,
    watchdog: Rc<Watchdog>,
    random: Rc<Lrand48>,
    json_settings: Rc<RefCell<cjson::Settings>>,
    /// The compiled scripts by SHA-1, and their approximate memory usage. They are in the registry, because `mlua` has
    /// only 8,000 references, and a library function needs one for each argument.
    compiled: RefCell<HashMap<String, RegistryKey>>,
    compiled_bytes: Cell<usize>,
    instances: Instances,
    heap_share: memory::HeapShare,
}

impl LuaEngine {
    pub(super) fn new(schedule: HookSchedule) -> mlua::Result<LuaEngine> {
        let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE | StdLib::MATH, LuaOptions::new())?;
        // CVE-2025-49844: Lua 5.1 may free the chunk name while it compiles. Strings are interned, so these registry
        // keys keep the names alive.
        for name in [&format!("@{SCRIPT_NAME}"), &format!("@{LIBRARY_NAME}"), PRELUDE_NAME] {
            lua.set_named_registry_value(name, true)?;
        }
        // Lua creates this message after it has left a protected call, where a failed allocation would be fatal.
        lua.set_named_registry_value("error in error handling", true)?;
        library::forget_thrown(&lua)?;
        let watchdog = Rc::new(Watchdog::new(schedule));
        let random = Rc::default();
        let resp3 = Rc::default();
        let json_settings = Rc::default();
        let build = |define: &dyn Fn(&Library<'_>) -> mlua::Result<()>| -> mlua::Result<Table> {
            let library = Library::new(&lua, &watchdog)?;
            define(&library)?;
            Ok(library.table)
        };
        let native = build(&|native| {
            library::define(native, &random, &resp3)?;
            call::define(&lua, &native.table)?;
            native.define("next_match", string::next_match)
        })?;
        native.raw_set("string", build(&string::define)?)?;
        native.raw_set("bit", build(&bit::define)?)?;
        native.raw_set("cjson", build(&|library| cjson::define(library, &json_settings))?)?;
        native.raw_set("cmsgpack", build(&cmsgpack::define)?)?;
        native.raw_set("struct", build(&structs::define)?)?;
        native.raw_set("explain", lua.create_function(explain)?)?;
        let (run, run_library, run_function, clean_up) =
            lua.load(include_str!("prelude.lua")).set_name(PRELUDE_NAME).call(native)?;
        lua.set_memory_limit(IDLE_BYTES_MAX)?;
        Ok(LuaEngine {
            lua,
            run,
            run_library,
            run_function,
            clean_up,
            resp3,
            watchdog,
            random,
            json_settings,
            compiled: RefCell::default(),
            compiled_bytes: Cell::new(0),
            instances: Instances::default(),
            heap_share: memory::HeapShare::default(),
        })
    }

    fn load(&self, script: &Script) -> Result<Function, String> {
        let mut compiled = self.compiled.borrow_mut();
        if let Some(key) = compiled.get(&script.sha) {
            return self.lua.registry_value(key).map_err(|error| not_compiled(&error));
        }
        if self.compiled_bytes.get() > cache_bytes_max() || compiled.len() >= CACHED_SCRIPTS_MAX {
            compiled.clear();
            self.lua.expire_registry_values();
            self.compiled_bytes.set(0);
            collect_garbage(&self.lua);
        }
        // Pause the collector to measure the memory of the compiled script.
        self.lua.gc_stop();
        let before = self.lua.used_memory();
        let function = self.compile(script, SCRIPT_NAME);
        let bytes = self.lua.used_memory().saturating_sub(before);
        self.lua.gc_restart();
        if function.is_err() {
            // Otherwise a series of syntax errors would never let the collector run.
            collect_garbage(&self.lua);
        }
        let function = function.map_err(|error| not_compiled(&error))?;
        let key = self.lua.create_registry_value(function.clone()).map_err(|error| not_compiled(&error))?;
        compiled.insert(script.sha.clone(), key);
        self.compiled_bytes.set(self.compiled_bytes.get() + bytes);
        Ok(function)
    }

    fn release_memory(&self) {
        // Each collection only halves Lua's table of strings and its buffer for concatenation.
        loop {
            let before = self.lua.used_memory();
            collect_garbage(&self.lua);
            if before.saturating_sub(self.lua.used_memory()) < KEPT_MAX {
                break;
            }
        }
        release_free_memory();
    }

    fn compile(&self, script: &Script, name: &str) -> mlua::Result<Function> {
        let mut text = script.text.clone();
        if text.starts_with(b"#!") {
            // Blank the shebang line instead of removing it, so that line numbers in messages stay correct.
            let line_end = memchr::memchr(b'\n', &text).unwrap_or(text.len());
            text[..line_end].fill(b' ');
        }
        // Never accept bytecode: Lua does not verify it, and crafted bytecode can corrupt memory.
        self.lua.load(text).set_name(format!("@{name}")).set_mode(ChunkMode::Text).into_function()
    }

    pub(super) fn run(&self, script: &Script, call: Invocation<'_>) -> Result<Reply<'static>, ScriptStop> {
        let function = match self.load(script) {
            Ok(function) => function,
            Err(text) => return Ok(Fault::coded(text).into()),
        };
        let Invocation { keys, arguments, .. } = call;
        let outcome = self.supervise(call, || self.call(&self.run, function, keys, arguments))?;
        Ok(outcome.unwrap_or_else(|mut error| {
            if !script.text.trim_ascii_end().contains(&b'\n') {
                error.line = error.line.max(1);
            }
            error.reply(SCRIPT_NAME, &script.sha)
        }))
    }

    fn run_library(
        &self,
        source: &Script,
        instance: Option<&InstanceKey>,
        call: Invocation<'_>,
    ) -> Result<Reply<'static>, ScriptStop> {
        let body = match self.compile(source, LIBRARY_NAME) {
            Ok(body) => body,
            Err(error) => return Ok(Fault::from(format!("Error compiling function: {}", message(&error))).into()),
        };
        let mut kept = None;
        let outcome = self.supervise(call, || {
            let (done, value, callbacks): (bool, LuaValue, Table) = self.run_library.call(body)?;
            let reply = ResultReader::read(&self.lua, &self.watchdog, &value, false)?;
            if done {
                kept = instance.zip(Some(callbacks));
            }
            Ok((done, reply))
        })?;
        if let Some((instance, callbacks)) = kept {
            self.instances.insert(&self.lua, instance, callbacks).map_err(|_| ScriptStop::Memory)?;
        }
        Ok(outcome.unwrap_or_else(|error| Fault::from(format!("Error registering functions: {}", error.text)).into()))
    }

    fn call_function(
        &self,
        instance: &InstanceKey,
        name: &str,
        call: Invocation<'_>,
    ) -> Result<Reply<'static>, ScriptStop> {
        let Some(callback) = self.instances.callback(&self.lua, instance, name) else {
            return Ok(Fault::from("the library no longer registers this function; load the library again").into());
        };
        let Invocation { keys, arguments, .. } = call;
        let outcome = self.supervise(call, || self.call(&self.run_function, callback, keys, arguments));
        if matches!(outcome, Err(ScriptStop::Memory)) {
            // The memory may be in the library's variables, where it would fail every later script.
            self.drop_instances();
        }
        Ok(outcome?.unwrap_or_else(|error| error.reply(LIBRARY_NAME, name)))
    }

    /// Returns the memory that outlives a run, and does not count as the run's own.
    fn cached_bytes(&self) -> usize {
        self.compiled_bytes.get() + self.instances.bytes.get()
    }

    /// Must follow a full collection between two runs.
    fn measure_instances(&self) {
        if self.instances.is_empty() {
            return;
        }
        let bytes = self.lua.used_memory().saturating_sub(self.compiled_bytes.get());
        self.instances.bytes.set(bytes);
        if bytes > cache_bytes_max() {
            self.drop_instances();
        }
    }

    fn drop_instances(&self) {
        self.instances.clear(&self.lua);
        self.release_memory();
    }

    /// Holds `work` to the limits of `call`, and serves its commands. `work` returns whether the Lua code has
    /// succeeded, and its result or error.
    fn supervise(
        &self,
        call: Invocation<'_>,
        work: impl FnOnce() -> mlua::Result<(bool, Reply<'static>)>,
    ) -> Result<Result<Reply<'static>, UncaughtError>, ScriptStop> {
        self.random.reseed();
        self.json_settings.take();
        self.resp3.set(false);
        let LuaEngine { lua, watchdog, resp3, .. } = self;
        let mut commands = Commands { lua, watchdog, resp3, host: call.host, halt: None, reply: Reply::Nil };
        self.watchdog.start(call.budget, call.must_stop, self.cached_bytes());
        memory::forget_allocations();
        let result = commands.serve(work);
        drop(commands.reply);
        let was_refused_memory = memory::has_refused();
        memory::forget_allocations();
        // The script may have had no memory left. Ignore errors: this interpreter has a limit already.
        let _ = self.lua.set_memory_limit(self.lua.used_memory() + IDLE_BYTES_MAX);
        self.clean_up.call::<()>(()).expect("it has memory, and no time limit");
        // Ignore errors: nothing is allocated.
        let _ = library::forget_thrown(&self.lua);
        // Lua's collector would wait until memory usage has doubled.
        if self.lua.used_memory() > KEPT_MAX + 2 * self.compiled_bytes.get() + self.instances.bytes.get() {
            collect_garbage(&self.lua);
            self.measure_instances();
        }
        if was_refused_memory || self.watchdog.peak_bytes() as u64 > scaled(RESIDENT_BYTES_MAX) {
            self.release_memory();
        }
        if let Some(halt) = commands.halt {
            return Err(ScriptStop::Command(halt));
        }
        if self.watchdog.has_fired() {
            return Err(ScriptStop::Time);
        }
        if was_refused_memory {
            return Err(ScriptStop::Memory);
        }
        match result {
            Ok((true, value)) => Ok(Ok(value)),
            Ok((false, error)) if lacks_memory(&error) => Err(ScriptStop::Memory),
            Ok((false, error)) => Ok(Err(UncaughtError::new(error))),
            Err(Error::MemoryError(_)) => Err(ScriptStop::Memory),
            Err(error) => Ok(Err(UncaughtError::new(Reply::bytes(message(&error))))),
        }
    }

    /// Runs a script or a callback with a `runner` of the prelude. Returns whether it succeeded, and its result or
    /// error.
    fn call(
        &self,
        runner: &Function,
        function: Function,
        keys: &[&[u8]],
        arguments: &[&[u8]],
    ) -> mlua::Result<(bool, Reply<'static>)> {
        let keys = string_list(&self.lua, &self.watchdog, keys)?;
        let arguments = string_list(&self.lua, &self.watchdog, arguments)?;
        let (done, value): (bool, LuaValue) = runner.call((function, keys, arguments))?;
        Ok((done, ResultReader::read(&self.lua, &self.watchdog, &value, self.resp3.get())?))
    }
}

fn cache_bytes_max() -> usize {
    COMPILED_BYTES_MAX.min(scaled(RESIDENT_BYTES_MAX) as usize)
}

fn not_compiled(error: &Error) -> String {
    format!("ERR Error compiling script (new function): {}", message(error))
}

/// Whether a script failed for lack of memory. Inside Lua, only the text of the error tells. `explain` wraps text and
/// line in a list only if it can still allocate.
fn lacks_memory(explained: &Reply<'_>) -> bool {
    let text = if let Reply::Array(list) = explained { list.first() } else { Some(explained) };
    matches!(text, Some(Reply::Bytes(text)) if text.ends_with(NO_MEMORY.as_bytes()))
}

struct UncaughtError {
    text: String,
    /// 0 after a tail call to a function of the prelude, which leaves nothing of the caller on the stack.
    line: i64,
}

impl UncaughtError {
    /// Takes the list of text and line that `explain` returned.
    fn new(explained: Reply<'_>) -> UncaughtError {
        let (text, line) = match explained {
            Reply::Array(list) => match &list[..] {
                [Reply::Bytes(text), Reply::Int(line)] => (String::from_utf8_lossy(text).into_owned(), *line),
                _ => (format!("{list:?}"), 0),
            },
            // `explain` does not run when Lua is out of memory.
            Reply::Bytes(text) => (format!("ERR {}", String::from_utf8_lossy(&text)), 0),
            other => (format!("ERR {other:?}"), 0),
        };
        UncaughtError { text, line }
    }

    /// `chunk` is Lua's name for the code, and `script` the client's: a SHA-1, or the name of a function.
    fn reply(self, chunk: &str, script: &str) -> Reply<'static> {
        let UncaughtError { text, line } = self;
        let line_suffix = if line > 0 { format!(":{line}") } else { String::new() };
        let text = match without_prelude_position(&text) {
            // Lua names the caller of a library function, unless `table.sort` fails to compare.
            Some(rest) if line_suffix.is_empty() || rest.starts_with("attempt to compare") => format!("ERR {rest}"),
            Some(rest) => format!("ERR {chunk}{line_suffix}: {rest}"),
            None => text,
        };
        Fault::coded(format!("{text} script: {script}, on @{chunk}{line_suffix}.")).into()
    }
}

/// Strips the position from an error that was raised in the prelude. Returns `None` for other errors. Lua records the
/// position only in the text.
fn without_prelude_position(text: &str) -> Option<&str> {
    let after_name = text.strip_prefix("ERR ")?.strip_prefix(&PRELUDE_NAME[1..])?;
    let (_line, rest) = after_name.split_once(": ")?;
    Some(rest)
}

/// The error handler of a script. Returns a list of the text for the client and the line in the script.
fn explain(lua: &Lua, error: LuaValue) -> mlua::Result<LuaValue> {
    let text = match library::caught(lua, error)? {
        LuaValue::Table(table) => match lua.coerce_string(table.raw_get("err")?)? {
            Some(text) => library::error_text(&text),
            None => "ERR the script has thrown a table without the field err".to_owned(),
        },
        LuaValue::String(text) => format!("ERR {}", library::error_text(&text)),
        LuaValue::LightUserData(_) => "ERR userdata: (nil)".to_owned(),
        other => format!("ERR {}", other.to_string()?),
    };
    // Each tail call is a level, so there may be millions.
    let line = (0..1_000).map_while(|level| script_line(lua, level)).flatten().next().map_or(0, |(_, line)| line);
    let explained = lua.create_table()?;
    explained.raw_set(1, text.replace(['\r', '\n'], " "))?;
    explained.raw_set(2, line)?;
    Ok(LuaValue::Table(explained))
}
