//! Backups in shell pipelines: to standard output, from standard input, compressed, truncated, and verified without a
//! restore.

use super::backups::contents;
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use crate::harness::tool::ToolResult;
use serde_json::Value;
use std::process::{Command, Stdio};

/// Shell functions for the programs in the pipelines. Python stands in for those that a small system lacks.
const PROGRAMS: &str = r#"
apexkv() { "$0" "$@"; }
gzip() { python3 -m gzip ${1:+-d}; }
tar() { python3 -c 'import sys, tarfile; tarfile.open(mode="w|", fileobj=sys.stdout.buffer).add(sys.argv[1])' "$2"; }
cmp() { [ "$(cat "$1" | cksum)" = "$(cksum <"$2")" ]; }
"#;

/// Runs a line of bash in the scratch directory. `$NODE` expands to the node's arguments.
fn shell(cluster: &Cluster, line: &str) -> ToolResult {
    let mut bash = Command::new("bash");
    bash.args(["-o", "pipefail", "-c", &format!("{PROGRAMS}{line}"), env!("CARGO_BIN_EXE_apexkv")]);
    bash.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    bash.env("NODE", format!("--id {} --data-dir node-0", cluster.nodes[0].id))
        .current_dir(cluster.scratch())
        .stdin(Stdio::null());
    let output = bash.output().expect("bash can be started");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    ToolResult { code: output.status.code(), out: text(&output.stdout), err: text(&output.stderr) }
}

fn succeeds(cluster: &Cluster, line: &str) -> ToolResult {
    let ended = shell(cluster, line);
    assert_eq!(ended.code, Some(0), "{line}: {}", ended.output());
    ended
}

/// A stopped node with more data than a pipe holds. Its directory is moved to `old`, and its backup is `file`.
fn backed_up() -> Cluster {
    let mut cluster = Cluster::started(1);
    let mut client = cluster.client_without_session(TIMEOUT);
    for number in 0..5 {
        client.set(&[number], &vec![number; 500_000]).expect("the node works");
    }
    cluster.stop_all();
    succeeds(&cluster, "mv node-0 old && apexkv backup old file");
    cluster
}

#[test]
fn a_backup_goes_through_pipes_and_is_the_same_as_a_file() {
    let mut cluster = backed_up();
    let sum = succeeds(&cluster, "sha256sum < file").out[..64].to_owned();
    for line in [
        "apexkv backup old - | cmp - file",
        "apexkv backup old /dev/stdout > copy && cmp copy file",
        "apexkv backup old >(cmp - file) && wait $!",
    ] {
        let written = succeeds(&cluster, line);
        assert!(
            written.out.is_empty() && written.err.contains(&format!("sha256 {sum}")),
            "{line}: {}",
            written.output()
        );
    }
    let summary: Value =
        serde_json::from_str(&succeeds(&cluster, "apexkv backup -o json old - >/dev/null").err).expect("one object");
    assert_eq!((&summary["sha256"], &summary["records"]), (&sum.as_str().into(), &6.into()), "five keys and the level");
    let broken = shell(&cluster, "apexkv backup old - | head -c 1 >/dev/null");
    assert!(broken.code == Some(7) && broken.err.contains("cannot write the backup"), "{}", broken.output());

    let (of_file, names) =
        (succeeds(&cluster, "apexkv restore file $NODE").out, succeeds(&cluster, "ls -A . node-0").out);
    for line in [
        "apexkv backup old - | gzip | gzip -dc | apexkv restore - $NODE",
        "cat file | apexkv restore /dev/stdin $NODE",
        "apexkv restore - $NODE < file",
        &format!("apexkv restore <(cat file) $NODE --sha256 {sum}"),
    ] {
        assert_eq!(
            succeeds(&cluster, &format!("rm -r node-0; {line}")).out,
            of_file,
            "{line} makes a member of the same cluster"
        );
        assert_eq!(succeeds(&cluster, "ls -A . node-0").out, names, "{line} leaves no other file");
    }
    cluster.start_all();
    let values = contents(&mut cluster.client(TIMEOUT)).into_iter().map(|(key, (_, value))| (key, value));
    assert!(values.eq((0..5).map(|number| (vec![number], vec![number; 500_000]))));
}

#[test]
fn check_verifies_a_backup_and_both_tools_name_what_is_wrong_with_an_input() {
    let cluster = backed_up();
    let (sum, names) = (succeeds(&cluster, "sha256sum < file").out[..64].to_owned(), succeeds(&cluster, "ls -A").out);
    for line in ["apexkv check file", "cat file | apexkv check -", &format!("apexkv check file --sha256 {sum}")] {
        let text = succeeds(&cluster, line).out;
        assert!(
            text.contains("keys      5\n") && text.contains(&sum) && text.ends_with("OK        a restore would work\n"),
            "{text}"
        );
    }
    let report: Value = serde_json::from_str(&succeeds(&cluster, "apexkv check file -o json").out).expect("one object");
    assert_eq!((&report["ok"], &report["keys"], &report["sha256"]), (&true.into(), &5.into(), &sum.as_str().into()));
    for (input, cause) in [
        ("gzip < file", "is not an ApexKV backup: it is compressed with gzip"),
        ("tar -c file", "is not an ApexKV backup: it is a tar archive"),
        ("echo REDIS0011", "is not an ApexKV backup: it is an RDB file"),
        ("cat old/00000001.log", "is not an ApexKV backup: it is a log segment"),
        ("seq 100", "is not an ApexKV backup: it does not begin with"),
        ("true", "is not an ApexKV backup: it is empty"),
        ("head -c 1000000 file", "it is truncated after 1000000 bytes"),
        ("apexkv backup old - 2>&1", "more bytes follow"),
        ("tr '\\4' '\\5' < file", "is corrupt at offset"),
    ] {
        for tool in ["check -", "restore - $NODE"] {
            let refused = shell(&cluster, &format!("{input} | apexkv {tool}"));
            assert!(
                refused.code == Some(7) && refused.out.is_empty() && refused.err.contains(cause),
                "{input}: {}",
                refused.output()
            );
        }
    }
    assert_eq!(succeeds(&cluster, "ls -A").out, names, "nothing was made");
    let refused = shell(&cluster, "head -c 100 file | apexkv check - -o json");
    let report: Value = serde_json::from_str(&refused.out).expect("one object");
    assert_eq!((refused.code, &report["ok"], &report["damage"][0]["offset"]), (Some(7), &false.into(), &48.into()));
    assert_eq!(shell(&cluster, &format!("apexkv check file --sha256 {}", "0".repeat(64))).code, Some(7));
    assert_eq!(shell(&cluster, &format!("apexkv check old --sha256 {sum}")).code, Some(2));
    assert!(shell(&cluster, "apexkv export old").err.contains("old is a directory"));
    assert!(succeeds(&cluster, "cp file ./- && apexkv check -").err.contains("reading the file called -"));
    // Opening this device makes a new terminal.
    for line in ["apexkv backup old - > /dev/ptmx", "apexkv check /dev/stdin < /dev/ptmx"] {
        let refused = shell(&cluster, line);
        assert!(refused.code == Some(2) && refused.err.contains("is a terminal"), "{line}: {}", refused.output());
    }
}
