//! Checks that the command line stays compatible with all releases.

#[path = "../../../tests/compatibility/interface.rs"]
mod interface;

use std::path::Path;

#[test]
fn the_released_command_line_is_kept() {
    let list = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/compatibility/interface/apexkv-chaos");
    interface::assert_kept(env!("CARGO_BIN_EXE_apexkv-chaos"), &list, |program| interface::command_line(program, &[]));
}
