//! The `user` command, including records written by other clients.

use crate::fake::{Act, FakeNode, response, version};
use crate::program::{code, command, run};
use apexkv_client::protocol::Status;
use apexkv_client::user::{Hash, User, read_secret};
use std::os::unix::fs::PermissionsExt;

/// A node that lists the user `shop` with this record, and accepts any update of it.
fn with_shop(record: &[u8]) -> FakeNode {
    let lengths = [4_u32.to_le_bytes(), (record.len() as u32).to_le_bytes()].concat();
    let list = [&[0][..], &lengths, &7_u64.to_le_bytes(), b"shop", record].concat();
    FakeNode::start(move |frame, _| {
        Act::Send(if frame[9..].starts_with(b"shop") { version(8) } else { response(Status::Ok, &list) })
    })
}

#[test]
fn secret_only_keeps_the_newest_secret() {
    let node = with_shop(&User { secrets: vec![Hash::of(b"first"), Hash::of(b"second")], ..User::default() }.encode());
    let output = run(&node.endpoint, &["user", "secret", "shop", "--only"]);
    assert_eq!((code(&output), output.stdout.len()), (0, 0), "there is no new secret");
    let put = node.frames().into_iter().find(|frame| frame[9..].starts_with(b"shop")).expect("it stores the user");
    let stored = User::decode(&put[22..]).expect("the record follows header, name, kind and version");
    assert_eq!(stored.secrets, [Hash::of(b"second")]);
}

#[test]
fn a_user_of_a_newer_release_is_not_replaced() {
    let node = with_shop(br#"{"secrets":[],"grants":[],"admin":false,"disabled":false,"only_from":"10.0.0.1"}"#);
    for arguments in [&["user", "add", "shop"][..], &["user", "grant", "shop", "read:"], &["user", "list"]] {
        let output = run(&node.endpoint, arguments);
        let expected = if arguments[1] == "list" { 0 } else { 2 };
        assert_eq!((code(&output), output.stdout.len()), (expected, 0), "{arguments:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains("shop"), "{arguments:?}");
    }
    assert_eq!(node.frames().len(), 3, "nothing was stored");
}

#[test]
fn a_secret_goes_to_a_new_private_file_before_the_cluster_learns_it() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // An empty record is a user that was removed.
    for (action, record) in [("add", Vec::new()), ("secret", User::default().encode())] {
        let node = with_shop(&record);
        let file = dir.path().join(action);
        let write_to = |file: &std::path::Path| {
            run(&node.endpoint, &["user", action, "shop", "--secret-to", file.to_str().expect("UTF-8")])
        };
        let output = write_to(&file);
        assert_eq!((code(&output), output.stdout.len(), output.stderr.len()), (0, 0, 0), "{output:?}");
        let secret = read_secret(&file).expect("a secret");
        assert_eq!(User::decode(&node.frames()[1][22..]).expect("a record").secrets, [Hash::of(&secret)]);
        assert_eq!(file.metadata().expect("it exists").permissions().mode() & 0o777, 0o600);

        assert_eq!((code(&write_to(&file)), read_secret(&file)), (2, Ok(secret)), "the file is not replaced");
        assert_eq!(code(&write_to(&dir.path().join("missing/file"))), 7);
        assert_eq!(node.frames().len(), 4, "both only listed the users");
    }
}

#[test]
fn a_secret_file_is_kept_unless_the_cluster_definitely_did_not_store_the_secret() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (status, expected, stays) in [(Status::Denied, 5, false), (Status::Unknown, 6, true)] {
        let node = FakeNode::start(move |_, before| {
            Act::Send(if before == 0 { response(Status::Ok, &[0]) } else { response(status, b"no") })
        });
        let file = dir.path().join(status.name());
        let output = run(&node.endpoint, &["user", "add", "shop", "--secret-to", file.to_str().expect("a plain name")]);
        assert_eq!((code(&output), file.exists()), (expected, stays), "{output:?}");
        assert!(!String::from_utf8_lossy(&output.stderr).contains("apx_"), "{output:?}");
    }
}

#[test]
fn a_secret_that_is_redirected_to_a_public_file_is_warned_of() {
    for (mode, warns) in [(0o644, true), (0o600, false)] {
        let node = with_shop(b"");
        let file = tempfile::tempfile().expect("a file");
        file.set_permissions(PermissionsExt::from_mode(mode)).expect("it is ours");
        let output =
            command(&node.endpoint).args(["user", "add", "shop"]).stdout(file).output().expect("the binary starts");
        assert_eq!(
            (code(&output), String::from_utf8_lossy(&output.stderr).contains("--secret-to")),
            (0, warns),
            "{output:?}"
        );
    }
}
