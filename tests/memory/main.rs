//! Runs `audit.py` on the server of this build.

use std::path::Path;
use std::process::Command;

#[test]
fn every_command_of_every_protocol_stays_within_its_grant() {
    let binaries = Path::new(env!("CARGO_BIN_EXE_apexkv")).parent().expect("a binary is in a folder");
    let run = Command::new("python3")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env("PYTHONPATH", "tests/bench")
        .args(["-B", "tests/memory/audit.py", "--scratch-in", env!("CARGO_TARGET_TMPDIR"), "--new"])
        .arg(binaries)
        .output()
        .expect("this test needs python3 on the PATH");
    assert!(run.status.success(), "{}{}", String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
}
