//! Wrong command lines are refused with exit code 2 and a message that names the remedy.

use crate::program::run;

#[track_caller]
fn refused(arguments: &[&str], expected: &str) {
    let output = run(arguments).expect_code(2);
    assert!(output.contains(expected), "{arguments:?}: {expected:?} is missing in:\n{output}");
}

#[test]
fn values_out_of_range_are_refused() {
    refused(&["--endpoints", "localhost"], "host:port");
    refused(&["--duration", "30"], "unit");
    refused(&["--duration", "0s"], "longer than zero");
    refused(&["--writers", "0"], "1..=");
    refused(&["--keys", "0"], "1..=");
    refused(&["--rate", "0"], "writes per second");
    refused(&["--rate", "NaN"], "writes per second");
    refused(&["run", "--nodes", "0"], "1..=");
    refused(&["run", "--seed", "x"], "--seed");
    refused(&["cluster", "--base-port", "65000"], "--base-port");
    refused(&["cluster", "--nodes", "10"], "1..=");
}

#[test]
fn unknown_or_impossible_faults_are_refused() {
    refused(
        &["run", "--faults", "explode"],
        "kill, pause, partition, one-way, bridge, slow, break, all, members, and stop",
    );
    refused(&["run", "--faults", "kill,"], "kill, pause, partition");
    refused(&["run", "--small-disks", "--nodes", "2"], "use --nodes 3 or more");
    refused(&["run", "--small-disks", "--endpoints", "localhost:1"], "cannot be used");
    refused(&["run", "--faults", "bridge", "--nodes", "2"], "--faults bridge needs at least 3 nodes");
    refused(&["run", "--faults", "kill,partition", "--nodes", "1"], "--faults partition needs at least 2 nodes");
}

#[test]
fn faults_cannot_be_combined_with_a_running_cluster() {
    for breaking in [&["--faults", "kill"][..], &["--nodes", "3"], &["--keep", "x"], &["--scratch-in", "x"]] {
        let arguments = [&["run", "--endpoints", "localhost:1"], breaking].concat();
        refused(&arguments, "cannot be used with");
    }
}

#[test]
fn files_that_cannot_be_written_are_reported_before_the_run() {
    for flag in ["--report", "--history"] {
        let output = run(&["run", "--server", "/bin/false", flag, "/nonexistent/file"]).expect_code(7);
        assert!(output.contains("cannot write /nonexistent/file") && !output.contains("Seed"), "{output}");
        let output = run(&["--endpoints", "localhost:1", flag, "/nonexistent/file"]).expect_code(7);
        assert!(output.contains("cannot write /nonexistent/file"), "{output}");
    }
}

#[test]
fn unknown_flags_and_commands_are_refused() {
    refused(&["--nonsense"], "--nonsense");
    refused(&["explode"], "explode");
    refused(&["--keep", "run"], "cannot be used");
    refused(&["with-cluster"], "COMMAND");
}

#[test]
fn a_missing_server_binary_is_reported_with_the_remedy() {
    for command in [&["run"][..], &["cluster"], &["demo"], &["failover"], &["with-cluster", "--", "true"]] {
        let (name, rest) = command.split_at(1);
        let arguments = [name, &["--server", "/nonexistent/apexkv"], rest].concat();
        refused(&arguments, "no server binary at /nonexistent/apexkv: build it with `make build`");
    }
}

#[test]
fn clusters_too_small_for_a_failover_are_refused() {
    refused(&["demo", "--nodes", "2"], "at least 3");
    refused(&["failover", "--nodes", "2"], "at least 3");
    refused(&["failover", "--how", "shout"], "kill, pause");
}

#[test]
fn a_folder_that_is_in_use_is_not_taken_as_scratch() {
    let folder = tempfile::tempdir().expect("a folder");
    std::fs::write(folder.path().join("precious"), "data").expect("a file");
    let path = folder.path().to_str().expect("temporary folders have plain names");
    refused(&["run", "--server", "/bin/true", "--keep", path], "not empty");
    assert!(folder.path().join("precious").exists());
}

#[test]
fn likely_input_errors_are_explained() {
    refused(&["run", "--server", "/nonexistent/apexkv", "--duration", "5M"], "--duration: the M in 5M means months");
    refused(&["run", "--server", "/nonexistent/apexkv", "--endpoints", ","], "--endpoints is empty");
    refused(&["kill-leader", "--endpoints", "rediss://127.0.0.1:1"], "--tls-dir does");
    let home = std::env::home_dir().expect("a home directory");
    refused(
        &["run", "--server=~/nonexistent/apexkv"],
        &format!("no server binary at {}", home.join("nonexistent/apexkv").display()),
    );
}
