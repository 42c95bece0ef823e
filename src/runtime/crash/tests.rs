use super::*;
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;

/// Set for the copy of this test that crashes.
const CHILD: &str = "APEXKV_TEST_CRASHING_CHILD";

#[test]
fn a_crash_blames_the_work_in_progress_and_ends_the_process() {
    if std::env::var_os(CHILD).is_some() {
        set_dumpable_behavior(DumpableBehavior::NotDumpable).expect("no core file");
        install(|fingerprint| writeln!(std::io::stdout(), "blamed {fingerprint}").expect("the pipe"))
            .expect("the handler");
        blaming(&|| 1, || {
            blaming(&|| 2, || ());
            std::process::abort();
        });
    }
    let name = thread::current().name().expect("the name of the test").to_owned();
    let mut command = Command::new(std::env::current_exe().expect("its program"));
    let output = command.args([&name, "--exact", "--nocapture"]).env(CHILD, "1").output().expect("the child runs");
    assert_eq!(output.status.signal(), Some(libc::SIGABRT), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains("blamed 1"), "{output:?}");
}
