//! What SCRIPT stores and removes. An emptied cache stands for a new leader.

use super::node::MemoryNode;
use crate::service::limits::{Limits, STORED_SCRIPTS_MAX};
use crate::service::scripts::script_cache::{ScriptCache, sha1hex};
use crate::service::session::SharedState;
use crate::storage::files::record::may_add_values;
use apexkv_kit::redis::{Redis, Reply};
use parking_lot::Mutex;
use std::sync::Arc;

struct Scene {
    redis: Redis,
    cache: Arc<ScriptCache>,
    /// The records of each batch.
    log: Arc<Mutex<Vec<Vec<u8>>>>,
    _node: MemoryNode,
}

impl Scene {
    fn at_level(level: u32) -> Scene {
        let limits = Limits { command_time: apexkv_kit::TIMEOUT, ..Limits::default() };
        let shared = SharedState { limits, ..SharedState::default() };
        let cache = Arc::clone(&shared.scripts);
        let log = Arc::new(Mutex::new(Vec::new()));
        let observed = Arc::clone(&log);
        let node = MemoryNode::observed(level, shared, move |records| {
            if !records.is_empty() {
                observed.lock().push(records.to_vec());
            }
        });
        Scene { redis: node.redis(), cache, log, _node: node }
    }

    /// Loads scripts that return these numbers, and returns their SHA-1s.
    fn load(&mut self, numbers: std::ops::Range<u64>) -> Vec<String> {
        let commands: Vec<_> = numbers.map(|number| format!("SCRIPT LOAD return({number})--loaded")).collect();
        let mut shas = Vec::new();
        for chunk in commands.chunks(100) {
            for reply in self.redis.pipeline(chunk) {
                let Reply::Text(sha) = reply else { panic!("{reply:?}") };
                shas.push(sha);
            }
            self.cache.clear();
        }
        shas
    }

    fn is_stored(&mut self, sha: &str) -> bool {
        self.cache.clear();
        self.redis.run(&format!("SCRIPT EXISTS {sha}")) == Reply::List(vec![Reply::Number(1)])
    }
}

#[test]
fn a_stored_script_is_written_once_and_returns_to_the_cache() {
    let mut scene = Scene::at_level(4);
    let sha = scene.load(7..8).remove(0);
    scene.load(7..8);
    assert_eq!(scene.redis.run(&format!("EVALSHA_RO {} 0", sha.to_uppercase())), Reply::Number(7));
    assert!(scene.cache.get(&sha).is_some());
    scene.cache.clear();
    assert_eq!(scene.redis.transact(&[format!("EVALSHA {sha} 0")]), Reply::List(vec![Reply::Number(7)]));
    assert_eq!(scene.log.lock().len(), 1);
}

#[test]
fn a_stored_script_is_no_key() {
    let mut scene = Scene::at_level(4);
    let listings = ["DBSIZE", "KEYS *", "RANDOMKEY"];
    let empty = [Reply::Number(0), Reply::texts(&[]), Reply::Nil];
    let replies = scene.redis.transact(&[&["SCRIPT LOAD return(1)"], &listings[..]].concat());
    assert!(matches!(&replies, Reply::List(all) if all[1..] == empty), "{replies:?}");
    assert_eq!(scene.redis.pipeline(&listings), empty);
    assert_eq!(scene.redis.run("FLUSHALL"), Reply::ok());
    assert!(scene.is_stored(&sha1hex(b"return(1)")));
}

#[test]
fn a_cached_script_is_stored_once_a_client_is_told_that_it_exists() {
    let mut scene = Scene::at_level(4);
    let sha = sha1hex(b"return(1)");
    assert_eq!(scene.redis.run("EVAL return(1) 0"), Reply::Number(1));
    assert!(scene.redis.run("SCRIPT LOAD return(").is_error("ERR"));
    assert!(scene.log.lock().is_empty());
    assert_eq!(scene.redis.run(&format!("SCRIPT EXISTS {sha}")), Reply::List(vec![Reply::Number(1)]));
    assert!(scene.is_stored(&sha));
}

#[test]
fn level_3_stores_no_script() {
    let mut scene = Scene::at_level(3);
    let sha = sha1hex(b"return(1)");
    let replies = scene.redis.pipeline(&["SCRIPT LOAD return(1)", &format!("SCRIPT EXISTS {sha}"), "SCRIPT FLUSH"]);
    assert_eq!(replies, [Reply::Text(sha), Reply::List(vec![Reply::Number(1)]), Reply::ok()]);
    assert!(scene.log.lock().is_empty());
}

#[test]
fn the_oldest_of_too_many_scripts_are_evicted() {
    let mut scene = Scene::at_level(4);
    let shas = scene.load(0..STORED_SCRIPTS_MAX + 2);
    let stored = [0, 1, 2, shas.len() - 1].map(|at| scene.is_stored(&shas[at]));
    assert_eq!(stored, [false, false, true, true]);
}

#[test]
fn a_flush_takes_steps_that_a_full_disk_admits() {
    let mut scene = Scene::at_level(4);
    let shas = scene.load(0..300);
    scene.log.lock().clear();
    assert_eq!(scene.redis.run("SCRIPT FLUSH"), Reply::ok());
    assert!(scene.log.lock().iter().all(|records| records.len() <= 16 << 10 && !may_add_values(records)));
    assert!(!shas.iter().any(|sha| scene.is_stored(sha)));
    assert!(scene.redis.run(&format!("EVALSHA {} 0", shas[299])).is_error("NOSCRIPT"));
}

#[test]
fn a_flush_in_a_transaction_removes_exactly_the_earlier_scripts() {
    let mut scene = Scene::at_level(4);
    let shas = scene.load(0..300);
    scene.redis.transact(&["INCR runs", "SCRIPT LOAD return(1)", "SCRIPT FLUSH", "SCRIPT LOAD return(2)"]);
    assert_eq!(scene.redis.run("GET runs"), Reply::text("1"));
    assert!(!shas.iter().any(|sha| scene.is_stored(sha)));
    assert!(!scene.is_stored(&sha1hex(b"return(1)")));
    assert!(scene.is_stored(&sha1hex(b"return(2)")));
}
