//! The build script. It sets `cfg(debug_build)`, under which tests can inject faults through the environment.
//!
//! `cfg(debug_assertions)` would not do: the tests are built without them; see the profile in Cargo.toml.

fn main() {
    println!("cargo::rerun-if-changed=src/build.rs");
    println!("cargo::rustc-check-cfg=cfg(debug_build)");
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "debug") {
        println!("cargo::rustc-cfg=debug_build");
    }
}
