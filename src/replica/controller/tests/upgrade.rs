//! Tests of raising the feature level on a leader of three voters.

use super::leading::{execute, follow, writes};
use crate::raft::{ConfigChangeError, Settings};
use crate::replica::control::Control;
use crate::replica::controller::SupportedLevels;
use crate::replica::controller::commands::{CommandVerdict, MembershipCommand};
use crate::replica::controller::upgrade::ClusterOrigin;
use crate::replica::event::Event;
use crate::replica::maintenance::tests::{LeaderFixture, SECOND, THIRD};
use crate::replica::reads::ReadIndexQueue;
use crate::runtime::mailbox::bounded;
use crate::storage::files::membership::Membership;
use std::assert_matches;
use std::sync::Arc;

/// A leader whose log holds only its no-op. Node 2 supports level 4. Node 3 replies to heartbeats, but has sent no
/// hello.
fn new_cluster() -> (LeaderFixture, Arc<SupportedLevels>) {
    let mut leading = LeaderFixture::with(Settings::default());
    let levels = Arc::new(SupportedLevels::default());
    leading.hangs = true;
    leading.node.replica.admission_control = true;
    leading.node.replica.enable_upgrades(Arc::clone(&levels));
    levels.set(SECOND, 4);
    (leading, levels)
}

/// Like [`new_cluster`], but node 3 runs an older release, and clients have written.
fn used_cluster() -> (LeaderFixture, Arc<SupportedLevels>) {
    let (mut leading, levels) = new_cluster();
    leading.node.replica.controller.origin = ClusterOrigin::Mixed;
    levels.set(THIRD, 1);
    assert!(writes(&mut leading), "clients do not wait for a member that is too old");
    (leading, levels)
}

fn upgrade(leading: &mut LeaderFixture) -> CommandVerdict {
    leading.node.replica.execute_upgrade().expect("it leads")
}

#[test]
fn a_new_cluster_upgrades_itself_before_its_first_write() {
    let (mut leading, levels) = new_cluster();
    assert!(!writes(&mut leading), "the write waits for node 3");
    assert_eq!(leading.node.replica.level(), 1);
    assert_eq!(leading.node.replica.serving(), 0);
    levels.set(THIRD, 4);
    leading.pass(50);
    let replica = &leading.node.replica;
    assert_eq!(replica.level(), 4);
    assert_eq!(replica.serving(), replica.node().term());
    assert_eq!(replica.committed_membership().id.index, 2, "the upgrade, then the write");
    assert_eq!(replica.position().applied, 3, "the upgrade, then the write");
    assert!(replica.log.has_initial_members(replica.membership_entry()));
}

#[test]
fn a_new_cluster_serves_at_level_1_if_a_member_stays_away() {
    let (mut leading, _) = new_cluster();
    leading.pass(10_000);
    assert!(writes(&mut leading));
    assert_eq!(leading.node.replica.level(), 1);
    assert_eq!(leading.node.replica.serving(), leading.node.replica.node().term());
}

#[test]
fn a_new_cluster_upgrades_itself_after_its_log_was_compacted() {
    let (mut leading, levels) = new_cluster();
    leading.pass(10_000);
    leading.write(8 << 20);
    assert!(leading.node.replica.log.first() > 1);
    assert_eq!(leading.node.replica.level(), 1);
    levels.set(THIRD, 4);
    leading.pass(50);
    assert_eq!(leading.node.replica.level(), 4);
}

#[test]
fn a_cluster_of_an_older_release_never_upgrades_itself_even_if_it_is_empty() {
    let (mut leading, levels) = new_cluster();
    leading.node.replica.controller.origin = ClusterOrigin::Inherited;
    levels.set(THIRD, 4);
    leading.pass(1_000);
    assert!(writes(&mut leading));
    assert_eq!(leading.node.replica.membership().level, 1);
}

#[test]
fn a_used_cluster_is_upgraded_only_on_command() {
    let (mut leading, levels) = used_cluster();
    levels.set(THIRD, 4);
    leading.pass(1_000);
    assert_eq!(leading.node.replica.membership().level, 1);
    for _ in 0..2 {
        assert_eq!(upgrade(&mut leading), CommandVerdict::Waits("raising the feature level to 4".to_owned()));
    }
    assert_eq!(leading.node.replica.membership().level, 4, "features wait for the commit");
    assert_eq!(leading.node.replica.level(), 1, "features wait for the commit");
    leading.pass(50);
    assert_eq!(upgrade(&mut leading), CommandVerdict::Done("the cluster is at feature level 4".to_owned()));
    assert_eq!(leading.node.replica.log.memberships().len(), 2, "one entry for all three commands");
    let lowered = Membership { level: 1, ..Membership::clone(leading.node.replica.membership()) };
    assert_eq!(leading.node.replica.change_members(&lowered), Err(ConfigChangeError::Malformed));
}

#[test]
fn an_upgrade_names_the_members_that_are_too_old_or_down() {
    let (mut leading, levels) = used_cluster();
    levels.forget(SECOND);
    let text = "feature level 2 needs every member; too old: n3:1 (restart with the new release); down: n2:1 (start, \
                replace or remove)";
    assert_eq!(upgrade(&mut leading), CommandVerdict::Refused(text.to_owned()));
    // Node 3 goes silent, and its link stays open.
    for peer in [SECOND, THIRD] {
        levels.set(peer, 4);
    }
    let last = leading.node.replica.node().last().index;
    follow(&mut leading, last, 1);
    leading.hangs = false;
    leading.pass(1_000);
    let text = "feature level 4 needs every member; down: n3:1 (start, replace or remove)";
    assert_eq!(upgrade(&mut leading), CommandVerdict::Waits(text.to_owned()));
    assert_eq!(leading.node.replica.membership().level, 1);
}

#[test]
fn an_upgrade_waits_for_a_pending_change_of_the_voters() {
    let (mut leading, levels) = used_cluster();
    levels.set(THIRD, 4);
    let last = leading.node.replica.node().last().index;
    follow(&mut leading, last, 500);
    let verdict = execute(&mut leading, MembershipCommand::Remove { member: THIRD, accepts_less: true });
    assert!(matches!(verdict, CommandVerdict::Change(..)), "{verdict:?}");
    assert_eq!(upgrade(&mut leading), CommandVerdict::Busy("another membership change is in progress".to_owned()));
    leading.pass(100);
    upgrade(&mut leading);
    leading.pass(50);
    let replica = &leading.node.replica;
    assert_eq!(replica.level(), 4);
    assert_eq!(replica.membership().members.len(), 2);
    assert!(!replica.log.has_initial_members(replica.membership_entry()));
}

#[test]
fn a_cluster_founded_with_an_older_release_reaches_only_level_2_unasked() {
    for (origin, supported) in [(ClusterOrigin::New(2), 2), (ClusterOrigin::New(2), 3), (ClusterOrigin::Mixed, 3)] {
        let (mut leading, levels) = new_cluster();
        leading.node.replica.controller.origin = origin;
        levels.set(THIRD, supported);
        leading.pass(200);
        assert_eq!(leading.node.replica.level(), 2, "{origin:?}");
        levels.set(THIRD, 4);
        leading.pass(1_000);
        assert!(writes(&mut leading));
        assert_eq!(leading.node.replica.membership().level, 2, "{origin:?}");
    }
}

#[test]
fn a_cluster_founded_at_level_3_reaches_level_4_only_on_command() {
    let (mut leading, levels) = new_cluster();
    leading.node.replica.controller.origin = ClusterOrigin::New(3);
    levels.set(THIRD, 4);
    leading.pass(1_000);
    assert!(writes(&mut leading));
    assert_eq!(leading.node.replica.membership().level, 3);
    upgrade(&mut leading);
    leading.pass(50);
    assert_eq!(leading.node.replica.level(), 4);
}

#[test]
fn an_upgrade_goes_as_far_as_all_members_allow() {
    let (mut leading, levels) = used_cluster();
    levels.set(THIRD, 2);
    assert_eq!(upgrade(&mut leading), CommandVerdict::Waits("raising the feature level to 2".to_owned()));
    leading.pass(50);
    let text = "the cluster is at feature level 2; feature level 3 needs every member; too old: n3:1 (restart with the \
                new release)";
    assert_eq!(upgrade(&mut leading), CommandVerdict::Done(text.to_owned()));
    levels.set(THIRD, 4);
    upgrade(&mut leading);
    leading.pass(50);
    let replica = &leading.node.replica;
    assert_eq!(replica.level(), 4);
    assert!(replica.log.has_initial_members(replica.membership_entry()));
}

#[test]
fn a_leader_that_steps_down_remembers_that_its_cluster_is_new() {
    let (mut leading, _) = new_cluster();
    leading.pass(1_000);
    for _ in 0..5_000 {
        leading.node.replica.tick(1);
    }
    assert!(!leading.node.replica.is_leader(), "no other node answers");
    leading.node.replica.run_controller();
    assert_eq!(leading.node.replica.controller.origin, ClusterOrigin::New(4));
}

#[test]
fn client_threads_see_the_level_as_soon_as_the_upgrade_is_reported() {
    let (mut leading, levels) = used_cluster();
    levels.set(THIRD, 4);
    upgrade(&mut leading);
    leading.pass(50);
    let queue = Arc::new(ReadIndexQueue::new());
    let (answer, verdict) = bounded(1);
    queue.push_control(Control::Upgrade(answer));
    leading.node.replica.handle(Event::Reads(Arc::clone(&queue)));
    assert_matches!(verdict.try_recv(), Ok(Ok(CommandVerdict::Done(_))));
    assert_eq!(queue.level(), 4);
}
