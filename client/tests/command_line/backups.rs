//! The `backup` command: a backup file is either complete or absent.

use crate::fake::{Act, FakeNode, dead_endpoint, response};
use crate::program::{code, command, objects, run, run_to_timeout};
use apexkv_client::backup::{Header, level_record};
use apexkv_client::backup_file::BackupFile;
use apexkv_client::protocol::{BACKUP_OPEN, BACKUP_RECORD, Status};
use serde_json::json;
use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The response that opens a backup of cluster 1, term 2, index 3.
fn backup_opened(id: u64) -> Act {
    let numbers = [id, 1, 0, 2, 3, 100];
    Act::Send(response(Status::Ok, &numbers.map(u64::to_le_bytes).concat()))
}

fn backup_part(position: u64, records: &[u8]) -> Act {
    let more = u8::from(!records.is_empty());
    Act::Send(response(
        Status::Ok,
        &[&[more][..], &position.to_le_bytes(), &u32::from(more).to_le_bytes(), records].concat(),
    ))
}

#[test]
fn an_interrupted_backup_restarts_and_is_renamed_when_complete() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("backup");
    let path = file.to_str().expect("a plain name");
    let temporary = dir.path().join("backup.tmp");
    let node = FakeNode::start(|_, before| match before {
        0 => backup_opened(7),
        1 => backup_part(1, b"lost"),
        2 => Act::Close,
        3 => backup_opened(8),
        4 => backup_part(1, b"kept"),
        _ => backup_part(2, b""),
    });
    let output = run(&node.endpoint, &["-o", "json", "backup", path]);
    assert_eq!(code(&output), 0, "{}", String::from_utf8_lossy(&output.stderr));
    assert!(String::from_utf8_lossy(&output.stderr).contains("restarting"));
    let cluster = format!("{:032x}", 1);
    let sha256 = "a5e416bf7606ef07ff3052f4c850e11bf8129d9396dc408772d8614ec9663a1d";
    let expected = json!({"ok": true, "status": "OK", "file": path, "bytes": 80, "records": 1, "cluster_id": cluster, "term": 2, "index": 3,
        "sha256": sha256});
    assert_eq!(objects(&output), [expected]);
    let written = std::fs::read(&file).expect("it was written");
    assert_eq!((&written[..8], &written[48..52], &written[52..60]), (&b"ApexKVbk"[..], &b"kept"[..], &b"ApexKVbe"[..]));
    assert!(!temporary.exists());
    let frames = node.frames();
    assert_eq!(frames[0], b"\x09\0\0\0\0\x01\0\0\0\0");
    assert_eq!(frames[5], b"\x09\0\0\0\0\x11\0\0\0\x01\x08\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0");

    let refused = run(&node.endpoint, &["backup", path]);
    assert_eq!(code(&refused), 2);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--force"));
    assert_eq!(std::fs::read(&file).expect("it stays"), written);
    let corrupt = FakeNode::start(|_, before| match before {
        0 => backup_opened(7),
        _ => Act::Send(response(Status::Error, b"00000001.log is corrupt at offset 4096")),
    });
    let failed = run(&corrupt.endpoint, &["backup", path, "--force"]);
    assert_eq!((code(&failed), temporary.exists()), (1, false));
    assert_eq!(std::fs::read(&file).expect("it stays"), written, "a failed backup does not replace the old file");
    let again = FakeNode::start(|_, before| if before == 0 { backup_opened(7) } else { backup_part(1, b"") });
    assert_eq!(code(&run(&again.endpoint, &["backup", path, "--force"])), 0);
    assert_eq!(std::fs::read(&file).expect("it was replaced").len(), 76);
}

#[test]
fn a_backup_replaces_an_existing_temporary_file_and_has_mode_0600() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("backup");
    let temporary = dir.path().join("backup.tmp");
    let victim = dir.path().join("victim");
    let back_up = || {
        let node = FakeNode::start(|_, before| if before == 0 { backup_opened(7) } else { backup_part(1, b"") });
        assert_eq!(code(&run(&node.endpoint, &["backup", "--force", file.to_str().expect("a plain name")])), 0);
        let metadata = file.symlink_metadata().expect("it was written");
        assert_eq!((metadata.is_file(), metadata.permissions().mode() & 0o777), (true, 0o600));
    };
    std::fs::write(&temporary, "").expect("written");
    std::fs::set_permissions(&temporary, PermissionsExt::from_mode(0o666)).expect("it is ours");
    back_up();
    std::fs::write(&victim, "precious").expect("written");
    std::os::unix::fs::symlink(&victim, &temporary).expect("linked");
    back_up();
    assert_eq!(std::fs::read(&victim).expect("it stays"), b"precious");
}

#[test]
fn a_failed_backup_leaves_no_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("backup");
    let path = file.to_str().expect("a plain name");
    let always_broken = FakeNode::start(|_, before| if before % 2 == 0 { backup_opened(7) } else { Act::Close });
    assert_eq!(code(&run_to_timeout(&always_broken.endpoint, &["backup", path])), 4);
    let malformed = FakeNode::start(|_, before| if before % 2 == 0 { backup_opened(7) } else { backup_part(5, b"x") });
    assert_eq!(code(&run_to_timeout(&malformed.endpoint, &["backup", path])), 4);
    assert_eq!(code(&run_to_timeout(&dead_endpoint(), &["backup", path])), 4);
    assert_eq!(code(&run(&dead_endpoint(), &["backup", "/dev/null"])), 2);
    let node = FakeNode::start(|_, _| backup_opened(7));
    assert_eq!(
        code(&run(&node.endpoint, &["backup", dir.path().join("missing/backup").to_str().expect("a plain name")])),
        7
    );
    assert_eq!(std::fs::read_dir(dir.path()).expect("ours").count(), 0, "no file is left");
}

#[test]
fn a_second_backup_to_one_name_is_refused_while_the_first_is_written() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = dir.path().join("backup");
    let begin = || BackupFile::create(&path, true, &Header { cluster: 1, term: 1, index: 1 });
    let first = begin().expect("created");
    let refused = begin().expect_err("the first is under way").to_string();
    assert!(refused.contains("backup.tmp: another process is writing this file"), "{refused}");
    let written = first.finish().expect("kept");
    assert_eq!(std::fs::metadata(&path).expect("it is there").len(), written.bytes);
    begin().expect("the first has ended").finish().expect("kept");
    assert_eq!(std::fs::read_dir(dir.path()).expect("ours").count(), 1, "no other file is left");
}

#[test]
fn a_backup_to_standard_output_has_the_bytes_of_the_file_and_its_summary_on_standard_error() {
    let node = || {
        FakeNode::start(|_, before| match before {
            0 | 2 => backup_opened(7),
            1 => Act::Close,
            3 => backup_part(1, b"kept"),
            _ => backup_part(2, b""),
        })
    };
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("backup");
    let summary = run(&node().endpoint, &["backup", file.to_str().expect("a plain name")]).stdout;
    let written = std::fs::read(&file).expect("it was written");
    for name in ["-", "/dev/stdout"] {
        let output = run(&node().endpoint, &["backup", name]);
        assert_eq!(
            (code(&output), &output.stdout),
            (0, &written),
            "it restarts if nothing was written yet: {output:?}"
        );
        assert!(summary.starts_with(b"the state") && output.stderr.ends_with(&summary), "{output:?}");
    }
    let output = run(&node().endpoint, &["-o", "json", "backup", "-"]);
    assert!(
        output.stdout == written && String::from_utf8_lossy(&output.stderr).contains(r#""file":"-","bytes":80"#),
        "{output:?}"
    );
}

#[test]
fn a_backup_interrupted_after_partial_output_fails_without_a_restart() {
    let node = || {
        FakeNode::start(|_, before| match before % 3 {
            0 => backup_opened(7),
            1 => backup_part(1, b"lost"),
            _ => Act::Close,
        })
    };
    for format in ["text", "json"] {
        let output = run(&node().endpoint, &["-o", format, "backup", "-"]);
        assert_eq!((code(&output), &output.stdout[48..]), (4, &b"lost"[..]), "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("the output is incomplete"), "{output:?}");
    }
    let node = node();
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let output = command(&node.endpoint).args(["backup", "-"]).stdout(writer).output().expect("the binary starts");
    assert!(
        code(&output) != 0 && String::from_utf8_lossy(&output.stderr).contains("the output is incomplete"),
        "{output:?}"
    );
}

#[test]
fn a_backup_does_not_go_to_a_terminal() {
    let node = FakeNode::start(|_, _| backup_opened(7));
    let terminal = File::options().read(true).write(true).open("/dev/ptmx").expect("a new pseudo-terminal");
    let output = command(&node.endpoint).args(["backup", "-"]).stdout(terminal).output().expect("the binary starts");
    assert!(code(&output) == 2 && String::from_utf8_lossy(&output.stderr).contains("is a terminal"), "{output:?}");
    assert!(node.frames().is_empty());
}

/// A node of a cluster at level 2 whose id begins with this byte. `record` is its response when a backup is recorded.
fn node_of_cluster(first_byte: u8, record: Status) -> FakeNode {
    FakeNode::start(move |frame, _| match frame[9] {
        BACKUP_OPEN => Act::Send(response(
            Status::Ok,
            &[7, 0, u64::from(first_byte) << 56, 2, 3, 100].map(u64::to_le_bytes).concat(),
        )),
        BACKUP_RECORD => Act::Send(response(record, b"")),
        _ if frame[18] == 0 => backup_part(1, &level_record(2)),
        _ => backup_part(2, b""),
    })
}

fn recorded(node: &FakeNode) -> usize {
    node.frames().iter().filter(|frame| frame[9] == BACKUP_RECORD).count()
}

fn names_in(dir: &Path) -> Vec<String> {
    let entries =
        std::fs::read_dir(dir).expect("ours").map(|entry| entry.expect("ours").file_name().display().to_string());
    entries.collect::<BTreeSet<_>>().into_iter().collect()
}

#[test]
fn only_a_backup_that_is_durable_in_a_file_is_recorded() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = node_of_cluster(1, Status::Ok);
    let path = |name: &str| dir.path().join(name).display().to_string();
    assert_eq!((code(&run(&node.endpoint, &["backup", "-"])), recorded(&node)), (0, 0));
    assert_eq!((code(&run(&node.endpoint, &["backup", &path("missing/file")])), recorded(&node)), (7, 0));
    assert_eq!((code(&run(&node.endpoint, &["backup", &path("file")])), recorded(&node)), (0, 1));
    assert_eq!((code(&run(&node.endpoint, &["backup", "--record"])), recorded(&node)), (0, 2));

    let refusing = node_of_cluster(1, Status::Error);
    let output = run(&refusing.endpoint, &["backup", &path("second")]);
    assert!(
        code(&output) == 0 && String::from_utf8_lossy(&output.stderr).contains("has not recorded it"),
        "{output:?}"
    );
    assert_eq!(code(&run(&refusing.endpoint, &["backup", "--record"])), 1);
}

#[test]
fn keep_deletes_the_lowest_numbers_of_its_own_cluster_and_the_files_of_interrupted_runs() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = node_of_cluster(0xab, Status::Ok);
    // The clock was far ahead during the first backups.
    let deleted = [
        "apexkv-ab000000-000001-20990101T000000Z.backup",
        "apexkv-ab000000-999999-20990102T000000Z.backup",
        "apexkv-ab000000-000007-20200101T000000Z.backup.tmp",
    ];
    let kept = [
        "apexkv-ab000000-1000000-20200101T000000Z.backup",
        "apexkv-cd000000-000001-20200101T000000Z.backup",
        "apexkv-ab000000-000002-before_upgrade.backup",
        "apexkv-ab000000-000003-20200101T000000Z.backup.gz",
        "state.backup",
        "state.backup.tmp",
    ];
    for name in deleted.iter().chain(&kept) {
        std::fs::write(dir.path().join(name), "").expect("written");
    }
    let output =
        run(&node.endpoint, &["-o", "json", "backup", "--keep", "2", dir.path().to_str().expect("a plain name")]);
    assert!(code(&output) == 0 && String::from_utf8_lossy(&output.stderr).contains("other clusters (1)"), "{output:?}");
    let (old, new): (Vec<_>, Vec<_>) = names_in(dir.path()).into_iter().partition(|name| kept.contains(&name.as_str()));
    assert!(
        old.len() == kept.len() && new.len() == 1 && new[0].starts_with("apexkv-ab000000-1000001-"),
        "{old:?} {new:?}"
    );
    assert_eq!((&objects(&output)[0]["file"], recorded(&node)), (&json!(dir.path().join(&new[0])), 1));
}

#[test]
fn keep_deletes_nothing_after_a_failure_or_beside_another_run() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let node = node_of_cluster(0, Status::Ok);
    let path = dir.path().to_str().expect("a plain name");
    let back_up = |node: &FakeNode| code(&run(&node.endpoint, &["backup", "--keep", "1", path]));
    assert_eq!((back_up(&node), back_up(&node)), (0, 0));
    let before = names_in(dir.path());
    assert!(before.len() == 1 && before[0].contains("-000002-"), "{before:?}");
    let corrupt =
        FakeNode::start(
            |_, before| if before == 0 { backup_opened(7) } else { Act::Send(response(Status::Error, b"corrupt")) },
        );
    assert_eq!(back_up(&corrupt), 1);
    for wrong in [
        ["--keep", "0", path],
        ["--keep", "1", "-"],
        ["--keep", "1", ""],
        ["--keep=1", "--force", path],
        ["--record", "--", path],
    ] {
        assert_eq!(code(&run(&node.endpoint, &[&["backup"], &wrong[..]].concat())), 2, "{wrong:?}");
    }
    let other_run = File::open(dir.path()).expect("ours");
    other_run.lock().expect("the file system has locks");
    assert_eq!((back_up(&node), names_in(dir.path())), (7, before));
}
