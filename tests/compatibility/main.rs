//! Programs that were written against a release keep compiling, and the server crate exposes nothing new by accident.
//!
//! | file | what |
//! |---|---|
//! | `api_*.rs` | compile only while the Rust API of a release is intact; written by `generate.py` |
//! | `public_items.txt` | every `pub` declaration of the server crate |
//! | `interface.rs`, `interface/` | the flags, routes, metrics and log events of a release; used by the tests of each program |

#[rustfmt::skip]
#[allow(unused, clippy::all, reason = "generated, and only compiled")]
mod api_0_1_0;
#[rustfmt::skip]
#[allow(unused, clippy::all, reason = "generated, and only compiled")]
mod api_0_2_0;
#[rustfmt::skip]
#[allow(unused, clippy::all, reason = "generated, and only compiled")]
mod api_0_3_0;
#[rustfmt::skip]
#[allow(unused, clippy::all, reason = "generated, and only compiled")]
mod api_0_4_0;
#[rustfmt::skip]
#[allow(unused, clippy::all, reason = "generated, and only compiled")]
mod api_0_5_0;
#[rustfmt::skip]
#[allow(unused, clippy::all, reason = "generated, and only compiled")]
mod api_0_6_0;
#[rustfmt::skip]
#[allow(unused, clippy::all, reason = "generated, and only compiled")]
mod api_5e1ee27;

use apexkv_client::testing::MemoryNode;
use apexkv_client::{Client, Error};
use std::path::Path;

#[test]
fn status_all_asks_every_endpoint_in_order() {
    let node = MemoryNode::start().expect("a free port");
    let stopped = apexkv_kit::ports::dead_endpoint();
    let client = Client::builder().endpoints([stopped.clone(), node.endpoint()]).build().expect("valid settings");
    let [first, second] = &client.status_all()[..] else { panic!("one result for each endpoint") };
    assert!(first.0 == stopped && matches!(first.1, Err(Error::Unavailable { .. })), "{first:?}");
    assert_eq!(second.0, node.endpoint());
    assert_eq!(second.1.as_ref().ok(), client.status(&node.endpoint()).as_ref().ok());
}

/// Puts each `pub use` of a list on one line.
fn unwrap_lists(text: &str) -> String {
    let mut unwrapped = text.to_owned();
    for (start, _) in text.match_indices("pub use self::{\n") {
        let statement = text[start..].split(';').next().unwrap_or_default();
        let words: Vec<&str> = statement.split_whitespace().collect();
        let line = words.join(" ").replace("{ ", "{").replace(", }", "}");
        unwrapped = unwrapped.replace(statement, &line);
    }
    unwrapped
}

/// The `pub` declarations in the files below `folder`, as in `fn open`, without the name of the file: moving code
/// changes nothing.
fn declarations(folder: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).expect("the sources are readable") {
        let path = entry.expect("the sources are readable").path();
        if path.is_dir() {
            found.extend(declarations(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = std::fs::read_to_string(&path).expect("sources are UTF-8");
            // No release has these.
            let text = text.replace("#[cfg(fuzzing)]\npub ", "");
            for rest in unwrap_lists(&text).lines().filter_map(|line| line.trim_start().strip_prefix("pub ")) {
                let name = match rest.strip_prefix("use ") {
                    Some(path) => format!("use {}", path.rsplit("::").next().unwrap_or(path).trim_end_matches(';')),
                    None => rest.split(['(', '<', ':', ';', '=', '{']).next().unwrap_or(rest).trim().to_owned(),
                };
                found.push(name);
            }
        }
    }
    found
}

/// Whatever is public in one release must be kept in all later ones. This also covers the methods of types that
/// programs cannot name.
#[test]
fn the_public_items_of_the_server_crate_are_those_in_the_list() {
    let mut found = declarations(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    assert!(found.len() > 1000, "only {} declarations were found", found.len());
    let mut gone = Vec::new();
    for listed in include_str!("public_items.txt").lines() {
        match found.iter().position(|name| name == listed) {
            Some(at) => drop(found.swap_remove(at)),
            None => gone.push(listed),
        }
    }
    assert!(
        gone.is_empty(),
        "these are gone; drop them from public_items.txt only if programs can still reach them: {gone:#?}"
    );
    assert!(
        found.is_empty(),
        "make these pub(crate), or add them to tests/compatibility/public_items.txt for good: {found:#?}"
    );
}
