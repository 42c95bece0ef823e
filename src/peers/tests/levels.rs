//! Feature levels: what the peers support follows their current links, and a node that is too old is kept out.

use crate::peers::fixture::*;
use crate::peers::wire::handshake::{Hello, LinkClass, SUPPORTS_LEVEL_2, SUPPORTS_LEVEL_3, SUPPORTS_LEVEL_4};
use crate::raft::{EntryId, NodeId};
use crate::replica::event::LinkChange;
use crate::storage::files::membership::{Membership, MembershipEntry};
use std::sync::Arc;

#[test]
fn a_supported_level_is_that_of_the_current_hello() {
    let (mut sites, bootstrap) = sites(2);
    sites[0].timing = long_timeouts();
    let node = sites[0].start(1, &bootstrap);
    let peer = NodeId(2);
    let levels = node.peers.supported_levels();
    let up_to_3 = SUPPORTS_LEVEL_2 | SUPPORTS_LEVEL_3;
    let hellos = [(1, SUPPORTS_LEVEL_2, 2), (2, 0, 1), (3, up_to_3 | SUPPORTS_LEVEL_4, 4), (4, up_to_3, 3)];
    for (boot, features, level) in hellos {
        let link = welcomed(
            &sites[0],
            &bootstrap,
            Hello { features, ..sites[1].hello(&bootstrap, LinkClass::Control, boot, 1) },
        );
        node.wait_up(peer);
        assert_eq!(levels.of(peer), Some(level));
        drop(link);
        node.wait_link(peer, LinkChange::Down);
        assert_eq!(levels.of(peer), None);
    }
}

#[test]
fn a_node_that_is_too_old_can_neither_return_nor_join() {
    assert_kept_out(2, 0);
    assert_kept_out(3, SUPPORTS_LEVEL_2);
    assert_kept_out(4, SUPPORTS_LEVEL_2 | SUPPORTS_LEVEL_3);
}

/// `features` are those of the last release before `level`.
fn assert_kept_out(level: u32, features: u64) {
    let (sites, bootstrap) = sites(2);
    let node = sites[0].start(1, &bootstrap);
    let membership = Arc::new(Membership { level, ..Membership::founded(&bootstrap) });
    let upgraded = MembershipEntry { id: EntryId { term: 1, index: 2 }, membership };
    node.follow(&upgraded, &upgraded);
    let old = |link| Hello { features, ..sites[1].hello(&bootstrap, link, 1, 1) };
    let joining = Hello { cluster: 0, id: "new:1".to_owned(), uuid: 7, ..old(LinkClass::Founding) };
    for hello in [old(LinkClass::Control), old(LinkClass::Snapshot), old(LinkClass::Repair), joining] {
        let expected = format!(
            "the cluster is at feature level {level}, and the release of {} supports only level {}",
            hello.id,
            level - 1
        );
        let text = refused(&sites[0], hello);
        assert!(text.starts_with(&expected), "{text}");
    }
    assert_eq!(node.peers.shared.join_requests.all(), []);
}
