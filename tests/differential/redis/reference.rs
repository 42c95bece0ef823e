//! A `redis-server` that lives as long as the test.

use super::case::args;
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use apexkv_kit::redis::Redis;
use apexkv_kit::wait_for;
use std::process::{Child, Command, Stdio};

const REMEDY: &str =
    "these tests need redis-server 7.2 on the PATH and 8.8 in REDIS_8_SERVER, which `make differential` fetches";

/// ApexKV replies like Redis 7.2, except for the commands that it has from later releases.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Release {
    Seven,
    Eight,
}

impl Release {
    pub(crate) fn number(self) -> &'static str {
        match self {
            Release::Seven => "7.2",
            Release::Eight => "8.8",
        }
    }
}

pub(crate) struct Reference {
    child: Child,
    pub(crate) address: String,
    pub(crate) release: Release,
}

impl Reference {
    /// Starts Redis 7.2 on a spare port of the cluster.
    pub(crate) fn start(cluster: &Cluster) -> Reference {
        Reference::of(Release::Seven, cluster)
    }

    pub(crate) fn of(release: Release, cluster: &Cluster) -> Reference {
        let program = match release {
            Release::Seven => "redis-server".into(),
            Release::Eight => std::env::var_os("REDIS_8_SERVER").expect(REMEDY),
        };
        let port = cluster.spare_port(0).to_string();
        let mut command = Command::new(program);
        // The timer decides how soon a blocking command times out, and the locale how SORT compares.
        command.args(["--bind", "127.0.0.1", "--port", &port, "--save", "", "--hz", "500"]).env("LC_ALL", "C");
        if matches!(release, Release::Eight) {
            // Trimming with ACKED may stop at the end of an internal node, so each stream gets only one.
            command.args(["--stream-node-max-entries", "0", "--stream-node-max-bytes", "0"]);
        }
        let child = command.current_dir(cluster.scratch()).stdin(Stdio::null()).stdout(Stdio::null()).spawn();
        let reference = Reference {
            child: child.unwrap_or_else(|error| panic!("{REMEDY}: {error}")),
            address: format!("127.0.0.1:{port}"),
            release,
        };
        let mut connection = wait_for("redis-server listens", TIMEOUT, || Redis::connect(&reference.address).ok());
        let info = String::from_utf8_lossy(&connection.value(args!["INFO server"]).bytes()).into_owned();
        let version = info.lines().find_map(|line| line.strip_prefix("redis_version:")).unwrap_or_default();
        assert!(
            version.starts_with(release.number()),
            "{REMEDY}; other releases reply differently, and this is {version}"
        );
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
