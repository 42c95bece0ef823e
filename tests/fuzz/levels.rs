//! The target `commands` above feature level 1, as libFuzzer runs it. Only code in the library can set the level, so
//! this is one of its unit tests. Other tests share the process, so it does not measure memory.
#![allow(dead_code, reason = "the test binary `fuzz` uses the rest of these modules")]
#![allow(clippy::duplicate_mod, reason = "the tests of the etcd port have their own copy of `random`")]

use crate::compat::clients::fixture::attach;

#[path = "targets/commands.rs"]
mod commands;
#[path = "../client_port/engine.rs"]
mod engine;
#[path = "targets/generator.rs"]
mod generator;
#[path = "random.rs"]
mod random;

mod client {
    pub(super) struct NoCluster;

    impl apexkv::clients::limits::NodeView for NoCluster {
        fn client_address(&self, _node: apexkv::raft::NodeId) -> Option<String> {
            None
        }

        fn status_json(&self) -> String {
            "{}".to_owned()
        }
    }
}

mod memory {
    pub(super) fn bounded(_limit: usize, work: impl FnOnce()) {
        work();
    }
}

#[test]
fn each_command_is_answered_whatever_its_arguments_are() {
    for (_, mut input) in random::inputs("commands") {
        commands::run(&input);
        input[0] ^= commands::STAYS_AT_LEVEL_2;
        commands::run(&input);
    }
    random::check("commands", apexkv_kit::rounds(30, 1_000), &commands::run);
}
