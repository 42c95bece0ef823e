use super::*;

#[test]
fn repaired_corruption_is_an_unexplained_error() {
    let corruption = "[2026-12-24T05:27:20.001Z ERROR] 00000001.log is corrupt at offset 4096";
    let refused = "[2026-12-24T05:27:20.002Z ERROR] a peer is refused: its disk is another one";
    let repaired = "[2026-12-24T05:27:20.003Z INFO ] the log has been repaired with 3 entries from the other nodes";
    assert_eq!(unexplained(&[refused, corruption, repaired].join("\n")), Some(corruption));
    assert_eq!(unexplained(&[refused, repaired].join("\n")), None);
}

#[test]
fn faults_explain_only_passing_problems() {
    let line = |cause| format!("[2026-12-24T05:27:20.001Z ERROR] this node has the problem `{cause}`. See `leader`.");
    assert_eq!(unexplained(&line("majority")), None);
    for cause in ["corruption", "divergence", "disk", "certificate"] {
        assert!(unexplained(&line(cause)).is_some(), "{cause}");
    }
}
