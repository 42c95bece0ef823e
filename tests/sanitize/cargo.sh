#!/bin/sh
# Runs cargo with AddressSanitizer for Rust and C, and with Lua's assertions: cargo.sh test|run ARGUMENTS
set -eu
here=$(cd "$(dirname "$0")" && pwd)

# Stable Rust ships the sanitizer, but accepts its flag only with this variable.
export RUSTC_BOOTSTRAP=1
export RUSTFLAGS="-Zsanitizer=address -Cforce-frame-pointers=yes ${RUSTFLAGS:-}"
export CC_SHELL_ESCAPED_FLAGS=1
export CFLAGS="-O1 -g1 -fsanitize=address -fno-omit-frame-pointer -include '$here/lua_assert.h' ${CFLAGS:-}"
# With an explicit target, build scripts and macros are built without the sanitizer.
CARGO_BUILD_TARGET=$(rustc --print host-tuple)
export CARGO_BUILD_TARGET CARGO_INCREMENTAL=0

# The server has its own handler for SIGBUS, and threads that outlive a test look like leaks.
export ASAN_OPTIONS="handle_sigill=1:handle_sigtrap=1:handle_sigbus=0:detect_leaks=0:allow_addr2line=1:${ASAN_OPTIONS:-}"
# The sanitizer's stack frames are far larger.
export RUST_MIN_STACK=33554432
exec "${CARGO:-cargo}" "$@"
