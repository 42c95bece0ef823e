//! The build script. It replaces some files of Lua; the files in `commands/lua/c` say why.
//!
//! It also sets `cfg(debug_build)`, under which tests can inject faults through the environment.
//! `cfg(debug_assertions)` would not do: the tests are built without them; see the profile in Cargo.toml.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

const WRAPPERS: &str = "src/commands/lua/c";
const C_STANDARD: &str = "-std=gnu23";

/// A change to one of Lua's files.
struct Patch {
    /// The name of Lua's file, without `.c`.
    original: &'static str,
    /// The file in [`WRAPPERS`] that includes the changed text.
    wrapper: &'static str,
    edits: Edits,
}

const PATCHES: [Patch; 4] = [
    Patch { original: "lstring", wrapper: "strings.c", edits: &[("(l>>5)+1", "begin_string(L, str, l, &h)")] },
    Patch {
        original: "ldo",
        wrapper: "hooks.c",
        edits: &[("L->ci->top = L->top + 20", "RAISE_FRAME_TOP(L->ci, L->top + 20)")],
    },
    Patch { original: "lmem", wrapper: "memory.c", edits: &[("(*g->frealloc)(g->ud,", "reallocate(L,")] },
    Patch {
        original: "lgc",
        wrapper: "collector.c",
        edits: &[
            ("luaS_resize(L, g->strt.size/2)", "shrink_string_table(L)"),
            ("if (g->tmudata) {", "if (g->tmudata && can_call_finalizer(L)) {"),
            ("luaD_call(L, L->top - 2, 0)", "call_finalizer(L)"),
        ],
    },
];

/// Pairs of preprocessed text, which must occur once, and its replacement.
type Edits = &'static [(&'static str, &'static str)];

/// The files of Lua whose results depend on the processor. Other processors must compute as x86-64 does, or a change
/// of leader would change the results of a script.
const ARITHMETIC: [(&str, Edits); 4] = [
    ("lapi", &[("(lua_Integer)(num)", "cast_to_signed(num)")]),
    (
        "lstrlib",
        &[
            ("(int)luaL_checknumber(L, arg)", "cast_to_int(luaL_checknumber(L, arg))"),
            ("(long)luaL_checknumber(L, arg)", "(long)cast_to_signed(luaL_checknumber(L, arg))"),
            ("(unsigned long)luaL_checknumber(L, arg)", "(unsigned long)cast_to_unsigned(luaL_checknumber(L, arg))"),
        ],
    ),
    // These two compute `%`, which a fused multiply-add would round differently.
    ("lcode", &[]),
    ("lvm", &[]),
];

fn main() -> Result<(), Box<dyn Error>> {
    if let Some(folder) = env::args_os().nth(1) {
        // This is the child of `preprocess_lua`.
        lua_src::Build::new().out_dir(folder).try_build(lua_src::Lua51)?;
        return Ok(());
    }
    println!("cargo::rerun-if-changed=src/build.rs");
    println!("cargo::rerun-if-changed={WRAPPERS}");
    // Cargo does not see the flag that `make build-guided` adds to rustc.
    println!("cargo::rerun-if-env-changed=APEXKV_PROFILE_FLAG");
    println!("cargo::rustc-check-cfg=cfg(debug_build)");
    if env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo::rustc-cfg=debug_build");
    }
    patch_lua()
}

/// Links the changed files ahead of Lua's library, from which the linker then does not take the originals. A `[patch]`
/// would be lost when the crate is published.
fn patch_lua() -> Result<(), Box<dyn Error>> {
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR is not set; build with cargo")?);
    let lua = out.join("lua");
    preprocess_lua(&lua)?;
    let mut build = cc::Build::new();
    if !build.is_flag_supported(C_STANDARD)? {
        let compiler = build.try_get_compiler()?.path().display().to_string();
        let variable = format!("CC_{}", env::var("TARGET")?.replace('-', "_"));
        return Err(
            format!("{compiler} does not know C23; name a newer compiler, such as GCC 16, in {variable}").into()
        );
    }
    build.flag(C_STANDARD);
    for Patch { original, wrapper, edits } in PATCHES {
        let text = edited_file(&lua, original, edits)?;
        fs::write(out.join(format!("{original}.i")), text)?;
        build.file(Path::new(WRAPPERS).join(wrapper));
    }
    if env::var("CARGO_CFG_TARGET_ARCH")? != "x86_64" {
        build.include(WRAPPERS).flag("-ffp-contract=off");
        for (original, edits) in ARITHMETIC {
            let text = edited_file(&lua, original, edits)?;
            let path = out.join(format!("{original}.c"));
            fs::write(&path, format!("#include \"casts.h\"\n{text}"))?;
            build.file(path);
        }
    }
    build.file(Path::new(WRAPPERS).join("mapping.c"));
    build.include(&out).warnings(false).link_lib_modifier("+whole-archive");
    Ok(build.try_compile("apexkv_lua")?)
}

/// Writes Lua's files, each with all its headers, into `folder`. The source crate only offers to compile its files, so
/// a child process has it do that with `-E`, which leaves their text in the object files.
fn preprocess_lua(folder: &Path) -> Result<(), Box<dyn Error>> {
    let flags = format!("{} -E", env::var("CFLAGS").unwrap_or_default());
    let status = Command::new(env::current_exe()?).arg(folder).env("CFLAGS", flags).stdout(Stdio::null()).status()?;
    if !status.success() {
        return Err("the C compiler could not preprocess Lua; check CC and CFLAGS".into());
    }
    Ok(())
}

fn edited_file(folder: &Path, name: &str, edits: Edits) -> Result<String, Box<dyn Error>> {
    let mut text = preprocessed_file(folder, name)?;
    for (old, new) in edits {
        if text.matches(old).count() != 1 {
            return Err(format!("the crate lua-src has an unknown {name}.c; build with --locked").into());
        }
        text = text.replace(old, new);
    }
    Ok(text)
}

fn preprocessed_file(folder: &Path, name: &str) -> Result<String, Box<dyn Error>> {
    for entry in fs::read_dir(folder.join("lib"))? {
        let path = entry?.path();
        if path.to_string_lossy().ends_with(&format!("{name}.o")) {
            return Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned());
        }
    }
    Err(format!("the crate lua-src has not compiled {name}.c; build with --locked").into())
}
