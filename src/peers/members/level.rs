//! Keeps nodes out of a cluster whose feature level they do not support. An older release checks the level only in log
//! entries, so it would accept a snapshot that it cannot interpret.

use crate::peers::wire::handshake::Hello;

/// Checks that the sender of `hello` supports the cluster's `level`. The error is text for both sides.
pub(crate) fn check_level(hello: &Hello, level: u32) -> Result<(), String> {
    if hello.level() >= level {
        return Ok(());
    }
    Err(format!(
        "the cluster is at feature level {level}, and the release of {} supports only level {}: restart that node with \
         a newer release",
        hello.id.escape_debug(),
        hello.level()
    ))
}
