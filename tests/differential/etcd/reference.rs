//! An `etcd` that lives as long as the test.

use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use apexkv_chaos::etcd::{Client, encode};
use apexkv_kit::wait_for;
use serde_json::json;
use std::process::{Child, Command, Stdio};

const REMEDY: &str =
    "this test needs etcd 3.4 on the PATH, as in Debian 12 and Ubuntu 24.04 (apt-get install etcd-server)";

pub(crate) struct Reference {
    child: Child,
    pub(crate) address: String,
}

impl Reference {
    /// Starts it on the first two spare ports of the cluster.
    pub(crate) fn start(cluster: &Cluster) -> Reference {
        let address = format!("127.0.0.1:{}", cluster.spare_port(0));
        let (clients, peers) = (format!("http://{address}"), format!("http://127.0.0.1:{}", cluster.spare_port(1)));
        let mut command = Command::new("etcd");
        command.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
        command.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
        command.args([
            "--initial-cluster",
            &format!("default={peers}"),
            "--heartbeat-interval",
            "10",
            "--election-timeout",
            "100",
        ]);
        // Release 3.4 refuses to run on ARM without this.
        command.env("ETCD_UNSUPPORTED_ARCH", "arm64");
        let child = command
            .current_dir(cluster.scratch())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        let reference = Reference { child: child.unwrap_or_else(|error| panic!("{REMEDY}: {error}")), address };
        let mut client = Client::new(&reference.address, TIMEOUT);
        wait_for("etcd answers", TIMEOUT, || client.call("kv/range", &json!({"key": encode("a")})).ok());
        reference
    }
}

impl Drop for Reference {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
