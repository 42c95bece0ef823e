//! The build script. It replaces the part of Lua that creates strings; `commands/lua/strings.c` says why.
//!
//! It also sets `cfg(debug_build)`, under which tests can inject faults through the environment.
//! `cfg(debug_assertions)` would not do: the tests are built without them; see the profile in Cargo.toml.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

const STRINGS: &str = "src/commands/lua/strings.c";
/// The distance between the bytes that Lua hashes, and the call that takes its place.
const STEP: &str = "(l>>5)+1";
const NEW_STEP: &str = "begin_string(L, str, l, &h)";

fn main() -> Result<(), Box<dyn Error>> {
    if let Some(folder) = env::args_os().nth(1) {
        // This is the child of `preprocessed_lstring`.
        lua_src::Build::new().out_dir(folder).try_build(lua_src::Lua51)?;
        return Ok(());
    }
    println!("cargo::rerun-if-changed=src/build.rs");
    println!("cargo::rerun-if-changed={STRINGS}");
    println!("cargo::rustc-check-cfg=cfg(debug_build)");
    if env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo::rustc-cfg=debug_build");
    }
    replace_lua_strings()
}

/// Links a changed `lstring.c` ahead of Lua's library, from which the linker then does not take the original. A
/// `[patch]` would be lost when the crate is published.
fn replace_lua_strings() -> Result<(), Box<dyn Error>> {
    let out = PathBuf::from(env::var_os("OUT_DIR").ok_or("OUT_DIR is not set; build with cargo")?);
    let original = preprocessed_lstring(&out.join("lua"))?;
    if original.matches(STEP).count() != 1 {
        return Err("the crate lua-src has an unknown lstring.c; build with --locked".into());
    }
    fs::write(out.join("lstring.i"), original.replace(STEP, NEW_STEP))?;
    let mut build = cc::Build::new();
    build.file(STRINGS).include(&out).warnings(false).link_lib_modifier("+whole-archive");
    Ok(build.try_compile("apexkv_lua_strings")?)
}

/// Returns Lua's `lstring.c` with all its headers. The source crate only offers to compile its files, so a child
/// process has it do that with `-E`, which leaves their text in the object files.
fn preprocessed_lstring(folder: &Path) -> Result<String, Box<dyn Error>> {
    let flags = format!("{} -E", env::var("CFLAGS").unwrap_or_default());
    let status = Command::new(env::current_exe()?).arg(folder).env("CFLAGS", flags).stdout(Stdio::null()).status()?;
    if !status.success() {
        return Err("the C compiler could not preprocess Lua; check CC and CFLAGS".into());
    }
    for entry in fs::read_dir(folder.join("lib"))? {
        let path = entry?.path();
        if path.to_string_lossy().ends_with("lstring.o") {
            return Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned());
        }
    }
    Err("the crate lua-src has not compiled lstring.c; build with --locked".into())
}
