//! Nodes start, poll, store, crash and lose their disks, in every order. There is never more than one cluster, and
//! there is always one if no node lost its disk.

use super::*;
use std::assert_matches;

const IDS: [&str; 3] = ["a:1", "b:1", "c:1"];

fn members() -> Vec<String> {
    IDS.iter().map(|id| (*id).to_owned()).collect()
}

/// One node: its disk (a uuid and maybe a bootstrap record), and its state machine while it is running and empty.
struct SimulatedNode {
    id: &'static str,
    uuid: u128,
    record: Option<BootstrapRecord>,
    running: bool,
    empty: Option<EmptyNode>,
    last: Option<BootstrapStep>,
}

struct BootstrapWorld {
    nodes: Vec<SimulatedNode>,
    drawn: u128,
}

impl BootstrapWorld {
    fn new() -> BootstrapWorld {
        let node = |(at, id): (usize, &&'static str)| SimulatedNode {
            id,
            uuid: 100 + at as u128,
            record: None,
            running: false,
            empty: None,
            last: None,
        };
        BootstrapWorld { nodes: IDS.iter().enumerate().map(node).collect(), drawn: 0 }
    }

    fn start(&mut self, at: usize) {
        self.drawn += 1;
        let node = &mut self.nodes[at];
        node.running = true;
        let own = InitialMember { id: node.id.to_owned(), uuid: node.uuid };
        node.empty = node.record.is_none().then(|| EmptyNode::new(own, members(), self.drawn));
    }

    fn crash(&mut self, at: usize) {
        self.nodes[at].running = false;
        self.nodes[at].empty = None;
    }

    fn wipe(&mut self, at: usize) {
        self.crash(at);
        self.nodes[at].record = None;
        self.nodes[at].uuid += 1000;
    }

    /// Returns the reply of node `at` to a poll by `asker`.
    fn reply_of(&self, at: usize, asker: usize) -> BootstrapReply {
        let node = &self.nodes[at];
        let asker = &self.nodes[asker];
        if !node.running {
            return BootstrapReply::Silent("connection refused".to_owned());
        }
        let knows = |record: &BootstrapRecord| {
            record.members.iter().any(|member| member.id == asker.id && member.uuid == asker.uuid)
        };
        match &node.record {
            Some(record) if knows(record) => BootstrapReply::Member(Box::new(Invitation::founded(record.clone()))),
            Some(_) => BootstrapReply::Outside("it lost its disk".to_owned()),
            None => BootstrapReply::Empty { uuid: node.uuid, members: members() },
        }
    }

    /// One node polls all peers and carries out the resulting step. A record is stored immediately.
    fn round(&mut self, at: usize) {
        let answers: Vec<(String, BootstrapReply)> = (0..3)
            .filter(|other| *other != at)
            .map(|other| (IDS[other].to_owned(), self.reply_of(other, at)))
            .collect();
        let node = &mut self.nodes[at];
        let Some(empty) = &mut node.empty else { return };
        for (peer, answer) in answers {
            empty.answered(&peer, answer);
        }
        let step = empty.step();
        let record = match &step {
            BootstrapStep::Found(record) => Some(record),
            BootstrapStep::Adopt(invitation) => Some(&invitation.founding),
            _ => None,
        };
        if let Some(record) = record {
            node.record = Some(record.clone());
            node.empty = None;
        }
        node.last = Some(step);
    }

    fn rounds(&mut self, count: usize) {
        for _ in 0..count {
            for at in 0..3 {
                self.round(at);
            }
        }
    }

    fn clusters(&self) -> Vec<Option<u128>> {
        self.nodes.iter().map(|node| node.record.as_ref().map(|record| record.cluster)).collect()
    }

    fn assert_one_cluster(&self, context: &str) {
        let mut clusters: Vec<u128> = self.clusters().into_iter().flatten().collect();
        clusters.dedup();
        assert!(clusters.len() <= 1, "{context}: clusters {:?}", self.clusters());
    }
}

const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

#[test]
fn every_start_order_bootstraps_one_cluster_of_all_nodes() {
    for order in ORDERS {
        let mut world = BootstrapWorld::new();
        for at in order {
            world.rounds(3);
            assert_eq!(world.clusters(), [None; 3], "{order:?}: no bootstrap while a node is down");
            world.start(at);
        }
        world.rounds(2);
        assert!(world.clusters().iter().all(Option::is_some), "{order:?}: {:?}", world.clusters());
        world.assert_one_cluster(&format!("{order:?}"));
        let record = world.nodes[0].record.clone().expect("just asserted");
        assert_eq!(record.members.iter().map(|member| member.uuid).collect::<Vec<_>>(), [100, 101, 102]);
    }
}

#[test]
fn a_waiting_node_names_the_peers_and_the_reasons() {
    let mut world = BootstrapWorld::new();
    world.start(1);
    world.round(1);
    let Some(BootstrapStep::Wait(text)) = &world.nodes[1].last else { panic!("{:?}", world.nodes[1].last) };
    assert!(text.contains("a:1 (connection refused)") && text.contains("c:1 (connection refused)"), "{text}");
    world.start(0);
    world.start(2);
    world.round(1);
    assert_eq!(world.nodes[1].last, Some(BootstrapStep::Wait("a:1 (it bootstraps the cluster)".to_owned())));
}

#[test]
fn a_crash_between_any_two_steps_only_delays() {
    // For every polling order, one node crashes after any round and comes back at the end.
    for order in ORDERS {
        for crash_after in 0..4 {
            for victim in 0..3 {
                let mut world = BootstrapWorld::new();
                for at in 0..3 {
                    world.start(at);
                }
                for (step, at) in order.into_iter().chain([order[0]]).enumerate() {
                    world.round(at);
                    if step == crash_after {
                        world.crash(victim);
                    }
                }
                world.rounds(3);
                world.start(victim);
                world.rounds(3);
                let story = format!("{order:?}, {victim} crashed after {crash_after}");
                assert!(world.clusters().iter().all(Option::is_some), "{story}: {:?}", world.clusters());
                world.assert_one_cluster(&story);
            }
        }
    }
}

#[test]
fn wiped_nodes_ask_to_join_and_do_not_bootstrap() {
    for wiped in [vec![0], vec![1], vec![2], vec![0, 1], vec![0, 2], vec![1, 2]] {
        let mut world = BootstrapWorld::new();
        for at in 0..3 {
            world.start(at);
        }
        world.rounds(3);
        let before = world.clusters();
        let survivor = (0..3).find(|at| !wiped.contains(at)).expect("one is never wiped");
        for at in &wiped {
            world.wipe(*at);
        }
        world.crash(survivor);
        for at in &wiped {
            world.start(*at);
        }
        world.rounds(3);
        assert!(
            wiped.iter().all(|at| world.nodes[*at].record.is_none()),
            "{wiped:?} bootstrapped without the survivor"
        );
        world.start(survivor);
        world.rounds(3);
        assert_eq!(world.clusters()[survivor], before[survivor]);
        for at in wiped {
            assert!(matches!(&world.nodes[at].last, Some(BootstrapStep::Apply(_))), "{at}: {:?}", world.nodes[at].last);
            assert_eq!(world.clusters()[at], None);
        }
    }
}

#[test]
fn differing_command_lines_prevent_bootstrap_and_both_are_named() {
    let own = InitialMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    empty.answered("b:1", BootstrapReply::Empty { uuid: 2, members: vec!["a:1".to_owned(), "b:1".to_owned()] });
    empty.answered("c:1", BootstrapReply::Empty { uuid: 3, members: members() });
    let BootstrapStep::Mismatch(text) = empty.step() else { panic!("{:?}", empty.step()) };
    assert!(text.contains("a:1,b:1 ") && text.contains("a:1,b:1,c:1"), "{text}");
    empty.answered("b:1", BootstrapReply::Empty { uuid: 2, members: members() });
    assert!(matches!(empty.step(), BootstrapStep::Found(_)), "the cause is gone");
}

#[test]
fn only_the_newest_answer_of_a_peer_counts() {
    let own = InitialMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    empty.answered("b:1", BootstrapReply::Empty { uuid: 2, members: members() });
    empty.answered("b:1", BootstrapReply::Silent("connection refused".to_owned()));
    empty.answered("c:1", BootstrapReply::Empty { uuid: 3, members: members() });
    assert_matches!(empty.step(), BootstrapStep::Wait(_));
}

#[test]
fn a_copied_data_directory_prevents_bootstrap() {
    let own = InitialMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    empty.answered("b:1", BootstrapReply::Empty { uuid: 1, members: members() });
    empty.answered("c:1", BootstrapReply::Empty { uuid: 3, members: members() });
    assert_matches!(empty.step(), BootstrapStep::Mismatch(_));
}

#[test]
fn records_of_two_clusters_are_a_mismatch() {
    let own = InitialMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    let invitation = |cluster| {
        let members = IDS.iter().zip(1..).map(|(id, uuid)| InitialMember { id: (*id).to_owned(), uuid }).collect();
        Box::new(Invitation::founded(BootstrapRecord { cluster, members }))
    };
    empty.answered("b:1", BootstrapReply::Member(invitation(4)));
    assert_eq!(empty.step(), BootstrapStep::Adopt(invitation(4)));
    empty.answered("unnamed:1", BootstrapReply::Outside("it runs".to_owned()));
    assert_eq!(empty.step(), BootstrapStep::Adopt(invitation(4)));
    empty.answered("unnamed:1", BootstrapReply::Member(invitation(5)));
    assert_matches!(empty.step(), BootstrapStep::Mismatch(_));
}

#[test]
fn a_record_that_gives_this_node_another_uuid_is_not_adopted() {
    let own = InitialMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    let members = IDS.iter().zip(7..).map(|(id, uuid)| InitialMember { id: (*id).to_owned(), uuid }).collect();
    empty.answered(
        "b:1",
        BootstrapReply::Member(Box::new(Invitation::founded(BootstrapRecord { cluster: 4, members }))),
    );
    assert_matches!(empty.step(), BootstrapStep::Mismatch(_));
}

#[test]
fn ten_nodes_cannot_bootstrap_a_cluster() {
    let ids: Vec<String> = (0..10).map(|number| format!("n{number}:1")).collect();
    let mut empty = EmptyNode::new(InitialMember { id: ids[0].clone(), uuid: 100 }, ids.clone(), 9);
    for (id, uuid) in ids.iter().zip(100..) {
        empty.answered(id, BootstrapReply::Empty { uuid, members: ids.clone() });
    }
    assert_matches!(empty.step(), BootstrapStep::Mismatch(text) if text.contains("at most 9"));
}

#[test]
fn a_single_node_bootstraps_a_cluster_of_one() {
    let own = InitialMember { id: "a:1".to_owned(), uuid: 1 };
    let empty = EmptyNode::new(own.clone(), vec!["a:1".to_owned()], 9);
    assert_eq!(empty.step(), BootstrapStep::Found(BootstrapRecord { cluster: 9, members: vec![own] }));
}
