use super::*;
use crate::runtime::mailbox::{RecvTimeoutError, bounded};

#[test]
fn a_restart_is_postponed_until_the_settings_are_valid() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("x.toml");
    let write = |text: &str| std::fs::write(&path, text).expect("the scratch directory is writable");
    write("id = \"localhost:1\"\n");
    let settings = Settings::read(vec!["apexkv".into(), "--config".into(), path.clone().into()]).expect("a good file");
    for (wrong, is_fixed) in [("slow = \"1\"", true), ("listen = \"0.0.0.0\"", true), ("slow = \"1\"", false)] {
        write(&format!("id = \"localhost:1\"\n{wrong}\n"));
        let stop = Arc::new(AtomicBool::new(false));
        let (ready, begins) = bounded::<()>(1);
        let settings = settings.clone();
        let stopped = Arc::clone(&stop);
        let waiting = std::thread::spawn(move || {
            await_settings(&settings, "localhost:1", &stopped);
            drop(ready);
        });
        assert_eq!(
            begins.recv_timeout(Duration::from_millis(100)),
            Err(RecvTimeoutError::Timeout),
            "the restart would fail"
        );
        if is_fixed {
            write("id = \"localhost:1\"\nslow = \"1s\"\n")
        } else {
            stop.store(true, Ordering::SeqCst)
        }
        assert_eq!(
            begins.recv_timeout(Duration::from_secs(60)),
            Err(RecvTimeoutError::Disconnected),
            "fixed: {is_fixed}"
        );
        waiting.join().expect("no panic");
    }
}
