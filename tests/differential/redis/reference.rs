//! A `redis-server` that lives as long as the test.

use super::case::args;
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use apexkv_kit::redis::Redis;
use apexkv_kit::wait_for;
use std::process::{Child, Command, Stdio};

const REMEDY: &str = "this test needs redis-server 7.2 on the PATH, which `make differential` fetches";

pub(crate) struct Reference {
    child: Child,
    pub(crate) address: String,
}

impl Reference {
    /// Starts it on a spare port of the cluster.
    pub(crate) fn start(cluster: &Cluster) -> Reference {
        let port = cluster.spare_port(0).to_string();
        let mut command = Command::new("redis-server");
        // The timer decides how soon a blocking command times out, and the locale how SORT compares.
        command.args(["--bind", "127.0.0.1", "--port", &port, "--save", "", "--hz", "500"]).env("LC_ALL", "C");
        let child = command.current_dir(cluster.scratch()).stdin(Stdio::null()).stdout(Stdio::null()).spawn();
        let reference = Reference {
            child: child.unwrap_or_else(|error| panic!("{REMEDY}: {error}")),
            address: format!("127.0.0.1:{port}"),
        };
        let mut connection = wait_for("redis-server listens", TIMEOUT, || Redis::connect(&reference.address).ok());
        let info = String::from_utf8_lossy(&connection.value(args!["INFO server"]).bytes()).into_owned();
        let version = info.lines().find_map(|line| line.strip_prefix("redis_version:")).unwrap_or_default();
        assert!(version.starts_with("7.2."), "{REMEDY}; other releases reply differently, and this is {version}");
        reference
    }

    pub(crate) fn connect(&self) -> Redis {
        Redis::connect(&self.address).expect("redis-server listens")
    }
}

impl Drop for Reference {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
