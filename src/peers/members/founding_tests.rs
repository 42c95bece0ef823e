//! Nodes start, poll, store, crash and lose their disks, in every order. There is never more than one cluster, and there is always one if
//! no node lost its disk.

use super::*;

const IDS: [&str; 3] = ["a:1", "b:1", "c:1"];

fn members() -> Vec<String> {
    IDS.iter().map(|id| (*id).to_owned()).collect()
}

/// One node: its disk (a uuid and maybe a bootstrap record), and its state machine while it is running and empty.
struct Node {
    id: &'static str,
    uuid: u128,
    record: Option<Founding>,
    running: bool,
    empty: Option<EmptyNode>,
    last: Option<Step>,
}

struct World {
    nodes: Vec<Node>,
    drawn: u128,
}

impl World {
    fn new() -> World {
        let node =
            |(at, id): (usize, &&'static str)| Node { id, uuid: 100 + at as u128, record: None, running: false, empty: None, last: None };
        World { nodes: IDS.iter().enumerate().map(node).collect(), drawn: 0 }
    }

    fn start(&mut self, at: usize) {
        self.drawn += 1;
        let node = &mut self.nodes[at];
        node.running = true;
        let own = FoundingMember { id: node.id.to_owned(), uuid: node.uuid };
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
    fn said_by(&self, at: usize, asker: usize) -> Answer {
        let (node, asker) = (&self.nodes[at], &self.nodes[asker]);
        let knows = |record: &Founding| record.members.iter().any(|member| (member.id.as_str(), member.uuid) == (asker.id, asker.uuid));
        match (&node.record, node.running) {
            (_, false) => Answer::Silent("connection refused".to_owned()),
            (Some(record), true) if knows(record) => Answer::Member(Box::new(Invitation::founded(record.clone()))),
            (Some(_), true) => Answer::Outside("it lost its disk".to_owned()),
            (None, true) => Answer::Empty { uuid: node.uuid, members: members() },
        }
    }

    /// One node polls all peers and carries out the resulting step. A record is stored immediately.
    fn round(&mut self, at: usize) {
        let answers: Vec<(String, Answer)> =
            (0..3).filter(|other| *other != at).map(|other| (IDS[other].to_owned(), self.said_by(other, at))).collect();
        let node = &mut self.nodes[at];
        let Some(empty) = &mut node.empty else { return };
        for (peer, answer) in answers {
            empty.answered(&peer, answer);
        }
        let step = empty.step();
        let record = match &step {
            Step::Found(record) => Some(record),
            Step::Adopt(invitation) => Some(&invitation.founding),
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
            (0..3).for_each(|at| self.round(at));
        }
    }

    fn clusters(&self) -> Vec<Option<u128>> {
        self.nodes.iter().map(|node| node.record.as_ref().map(|record| record.cluster)).collect()
    }

    fn assert_one_cluster(&self, story: &str) {
        let mut clusters: Vec<u128> = self.clusters().into_iter().flatten().collect();
        clusters.dedup();
        assert!(clusters.len() <= 1, "{story}: clusters {:?}", self.clusters());
    }
}

const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

#[test]
fn every_start_order_founds_one_cluster_of_all() {
    for order in ORDERS {
        let mut world = World::new();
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
    let mut world = World::new();
    world.start(1);
    world.round(1);
    let Some(Step::Wait(text)) = &world.nodes[1].last else { panic!("{:?}", world.nodes[1].last) };
    assert!(text.contains("a:1 (connection refused)") && text.contains("c:1 (connection refused)"), "{text}");
    world.start(0);
    world.start(2);
    world.round(1);
    assert_eq!(world.nodes[1].last, Some(Step::Wait("a:1 (it bootstraps the cluster)".to_owned())));
}

#[test]
fn a_crash_between_any_two_steps_only_delays() {
    // For every polling order, one node crashes after any round and comes back at the end.
    for order in ORDERS {
        for crash_after in 0..4 {
            for victim in 0..3 {
                let mut world = World::new();
                (0..3).for_each(|at| world.start(at));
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
fn wiped_nodes_ask_for_their_place_and_found_nothing() {
    for wiped in [vec![0], vec![1], vec![2], vec![0, 1], vec![0, 2], vec![1, 2]] {
        let mut world = World::new();
        (0..3).for_each(|at| world.start(at));
        world.rounds(3);
        let before = world.clusters();
        let survivor = (0..3).find(|at| !wiped.contains(at)).expect("one is never wiped");
        wiped.iter().for_each(|at| world.wipe(*at));
        world.crash(survivor);
        wiped.iter().for_each(|at| world.start(*at));
        world.rounds(3);
        assert!(wiped.iter().all(|at| world.nodes[*at].record.is_none()), "{wiped:?} bootstrapped without the survivor");
        world.start(survivor);
        world.rounds(3);
        assert_eq!(world.clusters()[survivor], before[survivor]);
        for at in wiped {
            assert!(matches!(&world.nodes[at].last, Some(Step::Apply(_))), "{at}: {:?}", world.nodes[at].last);
            assert_eq!(world.clusters()[at], None);
        }
    }
}

#[test]
fn differing_command_lines_found_nothing_and_name_both() {
    let own = FoundingMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    empty.answered("b:1", Answer::Empty { uuid: 2, members: vec!["a:1".to_owned(), "b:1".to_owned()] });
    empty.answered("c:1", Answer::Empty { uuid: 3, members: members() });
    let Step::Mismatch(text) = empty.step() else { panic!("{:?}", empty.step()) };
    assert!(text.contains("a:1,b:1 ") && text.contains("a:1,b:1,c:1"), "{text}");
    empty.answered("b:1", Answer::Empty { uuid: 2, members: members() });
    assert!(matches!(empty.step(), Step::Found(_)), "the cause is gone");
}

#[test]
fn only_the_newest_answer_of_a_peer_counts() {
    let own = FoundingMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    empty.answered("b:1", Answer::Empty { uuid: 2, members: members() });
    empty.answered("b:1", Answer::Silent("connection refused".to_owned()));
    empty.answered("c:1", Answer::Empty { uuid: 3, members: members() });
    assert!(matches!(empty.step(), Step::Wait(_)));
}

#[test]
fn a_copied_data_directory_founds_nothing() {
    let own = FoundingMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    empty.answered("b:1", Answer::Empty { uuid: 1, members: members() });
    empty.answered("c:1", Answer::Empty { uuid: 3, members: members() });
    assert!(matches!(empty.step(), Step::Mismatch(_)));
}

#[test]
fn records_of_two_clusters_are_a_mismatch() {
    let own = FoundingMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    let invitation = |cluster| {
        let members = IDS.iter().zip(1..).map(|(id, uuid)| FoundingMember { id: (*id).to_owned(), uuid }).collect();
        Box::new(Invitation::founded(Founding { cluster, members }))
    };
    empty.answered("b:1", Answer::Member(invitation(4)));
    assert_eq!(empty.step(), Step::Adopt(invitation(4)));
    empty.answered("unnamed:1", Answer::Outside("it runs".to_owned()));
    assert_eq!(empty.step(), Step::Adopt(invitation(4)));
    empty.answered("unnamed:1", Answer::Member(invitation(5)));
    assert!(matches!(empty.step(), Step::Mismatch(_)));
}

#[test]
fn a_record_that_gives_this_node_another_uuid_is_not_adopted() {
    let own = FoundingMember { id: "a:1".to_owned(), uuid: 1 };
    let mut empty = EmptyNode::new(own, members(), 9);
    let members = IDS.iter().zip(7..).map(|(id, uuid)| FoundingMember { id: (*id).to_owned(), uuid }).collect();
    empty.answered("b:1", Answer::Member(Box::new(Invitation::founded(Founding { cluster: 4, members }))));
    assert!(matches!(empty.step(), Step::Mismatch(_)));
}

#[test]
fn ten_nodes_found_no_cluster() {
    let ids: Vec<String> = (0..10).map(|number| format!("n{number}:1")).collect();
    let mut empty = EmptyNode::new(FoundingMember { id: ids[0].clone(), uuid: 100 }, ids.clone(), 9);
    ids.iter().zip(100..).for_each(|(id, uuid)| empty.answered(id, Answer::Empty { uuid, members: ids.clone() }));
    assert!(matches!(empty.step(), Step::Mismatch(text) if text.contains("at most 9")));
}

#[test]
fn a_node_alone_founds_a_cluster_of_one() {
    let own = FoundingMember { id: "a:1".to_owned(), uuid: 1 };
    let empty = EmptyNode::new(own.clone(), vec!["a:1".to_owned()], 9);
    assert_eq!(empty.step(), Step::Found(Founding { cluster: 9, members: vec![own] }));
}
