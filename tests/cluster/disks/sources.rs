//! `restore` with several sources, its rehearsal, and the record of a copy in another site.

use super::archives::{Archiver, in_minutes, restore};
use crate::comparison::client::{client, expect, output_of};
use crate::harness::files::{copy_directory, find, flip_byte};
use crate::harness::node::TIMEOUT;
use crate::harness::redis::Reply;
use crate::harness::tool::ToolResult;
use crate::harness::{Cluster, wait_for};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

fn files_in(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = dir.read_dir().expect("it exists").map(|entry| entry.expect("it is readable").path());
    paths.filter(|path| path.is_file()).map(|path| (path.clone(), fs::read(path).expect("it is readable"))).collect()
}

fn rehearse(cluster: &Cluster, arguments: &[&str]) -> ToolResult {
    let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
    output_of(command.env_clear().current_dir(cluster.scratch()).args(["restore", "--rehearse"]).args(arguments))
}

/// Rehearses with each source in each place of the list. The last one must win, with so many keys.
fn assert_last_wins(cluster: &Cluster, sources: &[&str], keys: u64) {
    let newest = sources.last().expect("there is one");
    let mut sources = sources.to_vec();
    for _ in 0..sources.len() {
        sources.rotate_left(1);
        let result = rehearse(cluster, &[&["-o", "json"], &sources[..]].concat());
        assert!(result.err.contains(&format!("the newest source is {newest}\n")), "{}", result.output());
        assert!(sources.iter().all(|source| result.err.contains(&format!("{source}: term "))), "{}", result.err);
        let report: Value = result.out.parse().expect("one object");
        assert_eq!(report["keys"], keys, "{sources:?}");
    }
}

#[test]
fn each_kind_of_source_wins_when_it_is_the_newest_and_none_is_changed() {
    let mut cluster = Cluster::for_redis(3, &[]);
    cluster.transfer_to(1);
    let mut redis = cluster.nodes[1].redis();
    redis.run("SET first 1");
    cluster.wait_caught_up(1);
    cluster.nodes[0].kill();
    redis.run("SET second 1");
    expect(output_of(&mut client(&cluster, &["backup", "file"])), 0, "");
    assert_last_wins(&cluster, &["node-0", "file"], 2);
    Archiver::start(&cluster, &[]).catch_up(&cluster);
    assert_last_wins(&cluster, &["node-0", "file", "archive"], 3);
    assert_eq!(redis.run("SET token secret EX 120"), Reply::ok());
    cluster.nodes[1].kill();
    cluster.nodes[2].kill();
    let sources = ["node-0", "file", "archive", "node-1"];
    assert_last_wins(&cluster, &sources, 4);

    let before = [0, 1].map(|number| files_in(&cluster.nodes[number].data));
    let node = &mut cluster.nodes[2];
    node.data.set_extension("restored");
    let refused = restore(&cluster, &cluster.nodes[2], &sources);
    assert!(refused.code == Some(2) && refused.err.contains("add --peers"), "{}", refused.output());
    cluster.nodes[2].peers.clear();
    let restored = restore(&cluster, &cluster.nodes[2], &[&sources[..], &["--now", &in_minutes(5)]].concat());
    assert!(restored.err.contains("of 2 of them, so the restore has every write"), "{}", restored.output());
    assert!(before == [0, 1].map(|number| files_in(&cluster.nodes[number].data)), "a source has changed");
    cluster.nodes[2].start();
    cluster.nodes[2].wait_ready();
    assert_eq!(cluster.nodes[2].redis().pipeline(&["GET second", "GET token"]), [Reply::text("1"), Reply::Nil]);

    cluster.nodes[2].stop();
    let (segment, offset) = find(cluster.nodes[0].segments(), b"first");
    copy_directory(&cluster.nodes[0].data, &cluster.scratch().join("intact"));
    flip_byte(&segment, offset);
    for (arguments, code, words) in [
        (&["intact"][..], 0, "of 1 of them, so the latest writes may be missing"),
        (&["node-1", "node-0"], 7, "node-0"),
        (&["node-1", "missing"], 7, "missing"),
        (&["file", "node-2.restored"], 2, "name only the sources of one cluster"),
        (&["archive", "file", "--until", "5"], 2, "--until is for a single backup or archive"),
    ] {
        let result = rehearse(&cluster, arguments);
        assert!(result.code == Some(code) && result.err.contains(words), "{arguments:?}: {}", result.output());
    }
}

#[test]
fn the_record_of_a_copy_has_the_time_of_the_copied_state() {
    let cluster = Cluster::single(&[]);
    let node = &cluster.nodes[0];
    let archiver = Archiver::start(&cluster, &[]);
    let series = wait_for("a completed change file", TIMEOUT, || {
        archiver.catch_up(&cluster);
        let series =
            cluster.scratch().join("archive").read_dir().ok()?.flatten().find(|entry| entry.path().is_dir())?;
        let files = files_in(&series.path());
        files.keys().any(|path| path.extension().is_some_and(|extension| extension == "changes")).then_some(files)
    });
    drop(archiver);
    let file = |extension: &str| {
        let path = series.keys().find(|path| path.extension().is_some_and(|own| own == extension));
        path.expect("the archive has one").display().to_string()
    };
    let backup_status =
        || node.wait_status("knows the backups", |status| status.0["backup"].is_object()).0["backup"].clone();
    assert!(backup_status()["copy_age_ms"].is_null());
    let record = |file: &str| output_of(&mut client(&cluster, &["backup", "--record-copy", file]));
    expect(record(&file("backup")), 2, "name the newest *.changes");
    expect(record(&file("changes")), 0, "");
    node.wait_status("has an aging copy", |status| status.0["backup"]["copy_age_ms"].as_u64() >= Some(2_000));
    expect(record(&file("changes")), 0, "");
    assert!(backup_status()["copy_age_ms"].as_u64() >= Some(1_900), "the same file looks newer");
    assert!(node.http_get("/metrics").1.contains("\napexkv_archive_copy_timestamp_seconds "));

    let other = Cluster::single(&[]);
    let foreign = output_of(&mut client(&other, &["backup", "--record-copy", &file("changes")]));
    assert!(foreign.code != Some(0) && foreign.err.contains("another cluster"), "{}", foreign.output());
    expect(output_of(&mut client(&cluster, &["backup", "--forget"])), 0, "");
    assert!(backup_status()["copy_age_ms"].is_null());
}
