use super::*;
use crate::raft::NodeId;
use crate::service::users::Users;
use std::io::Write;
use std::thread;

struct NoLeader;

impl NodeView for NoLeader {
    fn client_address(&self, _node: NodeId) -> Option<String> {
        None
    }
    fn status_json(&self) -> String {
        String::new()
    }
}

#[test]
fn the_leader_learns_which_clients_are_exposed() {
    let client = Principal::new(&Arc::new(Users::new(None, true)), ClientIdentity::Anonymous, "a test".into());
    for (is_exposed, word) in [(false, "RELAY"), (true, "RELAY-OPEN")] {
        let listener = apexkv_kit::ports::listener();
        let leader = listener.local_addr().expect("an address").to_string();
        let mut expected = Vec::new();
        put_request(&mut expected, ["APEXKV", word, "2"].map(str::as_bytes));
        let mut hello = vec![0; expected.len()];
        let leading = thread::spawn(move || {
            let mut socket = listener.accept().expect("a connection").0;
            socket.read_exact(&mut hello).expect("a greeting");
            socket.write_all(b"+OK\r\n").expect("it is read");
            hello
        });
        let wait =
            LeaderWait { until: Instant::now() + Duration::from_secs(10), view: &NoLeader, outlasts_leader: false };
        assert!(Upstream::open(&leader, None, false, &client, is_exposed, wait).is_ok());
        assert_eq!(leading.join().expect("no panic"), expected);
    }
}
