use super::*;
use crate::admin::links::{AgedStats, describe_missing_links, linked_members};
use crate::peers::wire::node_stats::NodeStats;
use crate::storage::recovery::directory::{BootstrapRecord, InitialMember};
use std::sync::Arc;

const LEADER: NodeId = NodeId(1);
const LAST: NodeId = NodeId(3);

/// The leader's view of members that are healthy, apart from these faults.
#[derive(Default)]
struct Faults {
    stalled: Option<NodeId>,
    closed: Option<(NodeId, LinkClass)>,
}

impl PeerView for Faults {
    fn own(&self) -> NodeId {
        LEADER
    }

    fn reaches(&self, peer: NodeId) -> bool {
        peer != LEADER
    }

    fn has_link_from(&self, peer: NodeId, class: LinkClass) -> bool {
        self.closed != Some((peer, class))
    }

    fn latest_stats(&self, member: NodeId) -> Option<AgedStats> {
        let stats = NodeStats { live: self.stalled != Some(member), ready: true, ..NodeStats::default() };
        Some(AgedStats { stats: Arc::new(stats), ..AgedStats::default() })
    }
}

fn leading(voters: u32) -> Position {
    let members = (1..=voters).map(|number| InitialMember { id: format!("n{number}"), uuid: number.into() }).collect();
    let entry = MembershipEntry::founded(&BootstrapRecord { cluster: 1, members });
    let mut position = Position {
        role: Some(RoleName::Leader),
        leader: Some(LEADER),
        able: true,
        members: Some(entry.clone()),
        committed_members: Some(entry),
        ..Position::default()
    };
    let live = MemberHealth { live: true, ..MemberHealth::default() };
    Arc::make_mut(&mut position.outlook).contacts = (1..=voters).map(|number| (NodeId(number), live)).collect();
    position
}

fn assess(faults: &Faults, position: &Position) -> (Margin, String) {
    let contacts = Contacts::new(faults, Duration::ZERO, position);
    let margin = contacts.margin(&LeaderProgress::default());
    let text = summarize(contacts.quorum(), &margin);
    (margin, text)
}

#[test]
fn a_stalled_leader_is_an_outage_only_if_the_majority_needs_it() {
    for (voters, spare, expected) in [
        (1, -1, "1 voter, 1 live, 1 needed: writes need a voter that is stuck, or whose disk is unusable"),
        (3, 0, "3 voters, 3 live, 2 needed: none may fail"),
    ] {
        let stuck_thread = assess(&Faults { stalled: Some(LEADER), closed: None }, &leading(voters));
        let hung_disk = assess(&Faults::default(), &Position { able: false, ..leading(voters) });
        for (margin, text) in [stuck_thread, hung_disk] {
            assert_eq!((margin.spare, &*text), (spare, expected));
        }
    }
}

#[test]
fn a_link_needs_both_inbound_connections() {
    for class in [LinkClass::Control, LinkClass::Bulk] {
        let faults = Faults { stalled: None, closed: Some((LAST, class)) };
        assert_eq!(linked_members(&faults, &leading(3)), [NodeId(2)]);
        let text = describe_missing_links(&faults, "n1", &leading(3)).expect("a link is missing");
        assert!(text.starts_with("It has no link from n3. Start or replace"), "{text}");
    }
}

#[test]
fn a_replacement_and_its_change_of_the_voters_are_named_as_such() {
    let mut position = Position { committed_members: leading(3).members, ..leading(4) };
    let entry = position.members.as_mut().expect("the members are known");
    Arc::make_mut(&mut entry.membership).members[3].replaces = Some(LAST);
    let faults = Faults { stalled: None, closed: Some((LAST, LinkClass::Control)) };
    let (margin, _) = assess(&faults, &position);
    assert_eq!(margin.impairment_of(LEADER), Some(Impairment::VotersChanging));
    assert_eq!(margin.impairment_of(LAST), Some(Impairment::Replaced));
    let text = describe_missing_links(&faults, "n1", &position).expect("a link is missing");
    assert!(text.contains("the old n3, which is being replaced. Keep"), "{text}");
}
