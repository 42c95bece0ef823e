//! Membership changes: dead machines are replaced by starting empty ones, clusters grow and shrink, and no acknowledged
//! write is lost.

use crate::harness::ledger::{Load, verify};
use crate::harness::node::{Node, NodeStatus, TIMEOUT};
use crate::harness::tool::tool;
use crate::harness::{Cluster, wait_for};
use apexkv_client::{Error, MemberProgress, MemberRequest};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;

/// Timeout for a replacement, which waits for the old member's silence and then copies all data.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(90);

/// Repeats a membership command until it completes. Returns the final response, or the refusal.
pub(super) fn order(cluster: &Cluster, order: &MemberRequest) -> Result<String, String> {
    let mut client = cluster.client(TIMEOUT);
    wait_for(&format!("{order:?} is carried out"), REPLACEMENT_TIMEOUT, || match client.member(order) {
        Ok(MemberProgress::Done(text)) => Some(Ok(text)),
        Ok(MemberProgress::UnderWay(_)) => None,
        Ok(MemberProgress::NeedsConsent(text)) => Some(Err(text)),
        Err(Error::Refused { message, .. }) => Some(Err(message)),
        Err(error) => panic!("{order:?}: {error}"),
    })
}

/// Adds these nodes as members, and waits until they are voters.
pub(crate) fn add(cluster: &Cluster, numbers: &[usize]) {
    let mut client = cluster.client(TIMEOUT);
    let orders: Vec<MemberRequest> = numbers
        .iter()
        .map(|number| MemberRequest::Add { id: cluster.nodes[*number].id.clone(), learner: false })
        .collect();
    let is_done = |progress| matches!(progress, Ok(MemberProgress::Done(_)));
    // Each addition waits for the others, so repeat all commands until all are done.
    wait_for(&format!("{orders:?} are carried out"), REPLACEMENT_TIMEOUT, || {
        let done = orders.iter().map(|order| is_done(client.member(order))).filter(|done| *done).count();
        (done == orders.len()).then_some(())
    });
}

/// The members with this id, as the leader lists them.
pub(super) fn members<'a>(status: &'a NodeStatus, id: &str) -> Vec<&'a Value> {
    status.0["members"].as_array().into_iter().flatten().filter(|member| member["id"] == id).collect()
}

pub(super) fn number_of(cluster: &Cluster, node: usize) -> u32 {
    let (_, status) = cluster.wait_leader();
    let found = members(&status, &cluster.nodes[node].id);
    assert_eq!(found.len(), 1, "{status:?}");
    found[0]["number"].as_u64().expect("a number") as u32
}

/// Waits until the only member with the id of this node is a voter with a number above `number`.
pub(super) fn wait_replaced(cluster: &Cluster, node: usize, number: u32) {
    let id = &cluster.nodes[node].id;
    wait_for(&format!("{id} is replaced"), REPLACEMENT_TIMEOUT, || {
        let (_, status) = cluster.wait_leader();
        match members(&status, id)[..] {
            [member] if member["state"] == "voter" && member["number"].as_u64() > Some(number.into()) => Some(()),
            _ => None,
        }
    });
}

fn voters(cluster: &Cluster) -> u64 {
    cluster.wait_leader().1.0["quorum"]["voters"].as_u64().expect("a number of voters")
}

pub(super) fn lose_disk(node: &mut Node) {
    node.kill();
    std::fs::remove_dir_all(&node.data).expect("the scratch directory is writable");
}

#[test]
fn dead_machines_are_replaced_by_starting_empty_ones() {
    let mut cluster = Cluster::steady(3).with_flags(&["--replace-after", "1s"]);
    // The flag takes effect after a restart.
    cluster.stop_all();
    cluster.start_all();
    let load = Load::start(&cluster);
    // In the end, none of the initial members' disks is left.
    for dead in 0..3 {
        load.wait_progress(50);
        let number = number_of(&cluster, dead);
        lose_disk(&mut cluster.nodes[dead]);
        load.wait_progress(50);
        cluster.nodes[dead].start();
        wait_replaced(&cluster, dead, number);
        cluster.nodes[dead].wait_ready();
    }
    load.wait_progress(50);
    verify(&cluster, &load.finish());
    assert_eq!(voters(&cluster), 3);
    // They are full members: each may lead, and the cluster survives the loss of one.
    let (leader, _) = cluster.wait_leader();
    cluster.nodes[leader].kill();
    cluster.client(TIMEOUT).set(b"key", b"value").expect("two of three are up");
}

#[test]
fn a_cluster_grows_to_five_nodes_and_shrinks_again() {
    let mut cluster = Cluster::steady(1);
    let load = Load::start(&cluster);
    load.wait_progress(50);
    for size in [3, 5] {
        let new: Vec<usize> = (cluster.nodes.len()..size).collect();
        for number in &new {
            cluster.add_node();
            cluster.nodes[*number].start();
        }
        add(&cluster, &new);
        assert_eq!(voters(&cluster), size as u64);
        load.wait_progress(50);
    }
    // The initial member leaves too.
    for leaver in [4, 0] {
        let member = MemberRequest::Remove { number: number_of(&cluster, leaver), consent: true };
        order(&cluster, &member).expect("the others go on");
        let status = cluster.nodes[leaver].wait_exit();
        assert!(status.success(), "{}", cluster.nodes[leaver].output());
        load.wait_progress(50);
    }
    assert_eq!(voters(&cluster), 3);
    verify(&cluster, &load.finish());
    // All members know each other, not only the initial one.
    cluster.nodes[1].stop();
    let forgot = tool(&["forget", &cluster.nodes[1].data.display().to_string()], Path::new(&cluster.nodes[3].id));
    assert!(forgot.code == Some(0), "{}", forgot.err);
    cluster.nodes[1].start();
    // A removed node that is started again disturbs no other node, and says what to do.
    let (leader, before) = cluster.wait_leader();
    cluster.nodes[4].start();
    cluster.nodes[4].wait_logged("--data-dir");
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
    assert_eq!(cluster.nodes[leader].wait_status("answers", |_| true).number("term"), before.number("term"));
}

#[test]
fn a_live_member_moves_to_another_machine_and_leadership_with_it() {
    let mut cluster = Cluster::steady(3);
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
    let (leader, _) = cluster.wait_leader();
    let new = cluster.add_node();
    cluster.nodes[new].start();
    let number = number_of(&cluster, leader);
    order(&cluster, &MemberRequest::Replace { number, id: cluster.nodes[new].id.clone() }).expect("all nodes live");
    assert!(cluster.nodes[leader].wait_exit().success());
    assert_eq!(voters(&cluster), 3);
    order(&cluster, &MemberRequest::Transfer(number_of(&cluster, new))).expect("it has all data");
    wait_for("the new machine leads", TIMEOUT, || (cluster.wait_leader().0 == new).then_some(()));
    assert_eq!(cluster.client(TIMEOUT).get(b"key").expect("the cluster works"), Some(b"value".to_vec()));
}

#[test]
fn changes_that_would_lose_the_quorum_are_refused() {
    let mut cluster = Cluster::steady(3);
    let (leader, _) = cluster.wait_leader();
    let (live, dead) = ((leader + 1) % 3, (leader + 2) % 3);
    let numbers = [live, dead, leader].map(|node| number_of(&cluster, node));
    let remove = |number| MemberRequest::Remove { number, consent: false };
    let asked = order(&cluster, &remove(numbers[0])).expect_err("only one may fail, and none afterwards");
    assert!(asked.contains("3 voters become 2"), "{asked}");
    cluster.nodes[dead].kill();
    let refused = wait_for("the leader misses the dead node", TIMEOUT, || {
        order(&cluster, &remove(numbers[0])).err().filter(|text| text.contains("cannot be removed"))
    });
    assert!(refused.contains(&cluster.nodes[dead].id) && refused.contains("replace it first"), "{refused}");
    // The dead node can be removed, but the last voter cannot.
    order(&cluster, &remove(numbers[1])).expect("two nodes go on without it");
    let learned = cluster.nodes[dead].start_expecting_exit();
    assert!(learned.0 == Some(0) && learned.1.contains("removed"), "{learned:?}");
    order(&cluster, &remove(numbers[0])).expect("one node tolerates as little as two");
    let last = order(&cluster, &remove(numbers[2])).expect_err("it is the last one");
    assert!(last.contains("the only voter"), "{last}");
}
