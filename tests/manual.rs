//! Runs `manual.py` on the binaries of this build.

use std::path::Path;
use std::process::Command;

#[test]
fn the_commands_of_the_readme_and_of_getting_started_work() {
    let binaries = Path::new(env!("CARGO_BIN_EXE_apexkv")).parent().expect("a binary is in a folder");
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/manual.py");
    let run = Command::new("python3")
        .arg("-B")
        .arg(script)
        .arg(binaries)
        .output()
        .expect("this test needs python3 on the PATH");
    let (passed, errors) = (String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
    assert!(run.status.success(), "{passed}{errors}");
    assert!(passed.lines().count() > 20, "too few examples were found:\n{passed}");
}
