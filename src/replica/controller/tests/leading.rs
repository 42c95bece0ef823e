//! Tests of the membership controller on a leader of three voters. Node 2 replies immediately, node 3 only when the
//! test says so.

use crate::raft::{Message, Settings};
use crate::replica::controller::commands::{CommandVerdict, MembershipCommand};
use crate::replica::controller::departures::PublishedDepartures;
use crate::replica::event::{Event, MembershipRequest};
use crate::replica::maintenance::tests::{LeaderFixture, SECOND, THIRD};
use crate::runtime::mailbox::bounded;
use std::assert_matches;

#[test]
fn a_node_that_replies_immediately_has_caught_up_however_short_the_election_timeout_is() {
    let mut leading = LeaderFixture::with(Settings { election_ticks: 20, heartbeat_ticks: 5, ..Settings::default() });
    leading.pass(1_000);
    let status = leading.node.replica.position().outlook;
    assert!(status.contacts[&SECOND].caught_up, "{status:?}");
}

/// Lets node 3 acknowledge the entries up to `matched` for `ms` milliseconds.
pub(super) fn follow(leading: &mut LeaderFixture, matched: u64, ms: u64) {
    for _ in 0..ms {
        leading.receive(THIRD, Message::Appended { matched, round: 0 });
        leading.pass(1);
    }
}

pub(super) fn execute(leading: &mut LeaderFixture, command: MembershipCommand) -> CommandVerdict {
    let (answer, answers) = bounded(1);
    leading.node.replica.handle(Event::Order(MembershipRequest { order: command, answer }));
    answers.try_recv().expect("the reply is immediate").expect("it leads")
}

/// Requests a leadership transfer to node 3.
fn transfer(leading: &mut LeaderFixture) -> CommandVerdict {
    execute(leading, MembershipCommand::Transfer(THIRD))
}

#[test]
fn a_voter_that_has_died_a_moment_ago_is_not_needed_by_a_change() {
    let mut leading = LeaderFixture::with(Settings::default());
    let voters = |leading: &LeaderFixture| leading.node.replica.membership().config().voters.len();
    for (leaver, left) in [(SECOND, 3), (THIRD, 2)] {
        // Node 3 dies just as the command arrives, before the leader can notice.
        let last = leading.node.replica.node().last().index;
        follow(&mut leading, last, 500);
        let verdict = execute(&mut leading, MembershipCommand::Remove { member: leaver, accepts_less: true });
        assert!(matches!(verdict, CommandVerdict::Change(..)), "{verdict:?}");
        leading.pass(4_000);
        assert_eq!(voters(&leading), left, "without {leaver:?}");
    }
}

#[test]
fn a_voter_whose_disk_hangs_is_not_needed_by_a_change() {
    let mut leading = LeaderFixture::with(Settings::default());
    let last = leading.node.replica.node().last().index;
    follow(&mut leading, last, 500);
    leading.hangs = true;
    let verdict = execute(&mut leading, MembershipCommand::Remove { member: SECOND, accepts_less: true });
    assert!(matches!(verdict, CommandVerdict::Change(..)), "{verdict:?}");
    leading.pass(4_000);
    assert_eq!(leading.node.replica.membership().config().voters.len(), 3);
}

/// Whether clients can write.
pub(super) fn writes(leading: &mut LeaderFixture) -> bool {
    let before = leading.node.replica.node().last();
    leading.write(20_000);
    leading.node.replica.node().last() > before
}

#[test]
fn clients_write_while_a_successor_catches_up_and_after_it_has_failed() {
    let mut leading = LeaderFixture::with(Settings::default());
    assert!(writes(&mut leading));
    follow(&mut leading, 0, 500);
    let verdict = transfer(&mut leading);
    assert!(matches!(&verdict, CommandVerdict::Waits(text) if text.contains("can lead")), "{verdict:?}");
    assert!(writes(&mut leading) && leading.successors.is_empty());

    let last = leading.node.replica.node().last().index;
    follow(&mut leading, last, 500);
    assert_matches!(transfer(&mut leading), CommandVerdict::HandOver(Some(THIRD), _));
    follow(&mut leading, last, 500);
    assert_eq!(leading.successors, [THIRD], "node 3 was sent TimeoutNow, but does not take over");
    let verdict = transfer(&mut leading);
    assert!(matches!(&verdict, CommandVerdict::Waits(text) if text.contains("tries again")), "{verdict:?}");
    assert!(writes(&mut leading));

    let last = leading.node.replica.node().last().index;
    follow(&mut leading, last, 5_000);
    assert_matches!(transfer(&mut leading), CommandVerdict::HandOver(Some(THIRD), _));
}

/// Node 3 is dead, and a new leader has not noticed that yet. Removing node 2 would leave the cluster without a quorum.
#[test]
fn a_reelected_leader_does_not_rely_on_what_it_knew_about_the_members() {
    let mut leading = LeaderFixture::with(Settings::default());
    leading.pass(5_000);
    for _ in 0..5_000 {
        leading.node.replica.tick(1);
    }
    assert!(!leading.node.replica.is_leader(), "no other node answers");
    while leading.node.replica.node().may_change().is_err() {
        leading.pass(1);
    }
    let verdict = execute(&mut leading, MembershipCommand::Remove { member: SECOND, accepts_less: true });
    assert_eq!(verdict, CommandVerdict::Busy("the leader was elected only a moment ago".to_owned()));
}

/// Lets node 3 keep up with the log for `ms` milliseconds. Returns the number of voters then.
fn voters_after(leading: &mut LeaderFixture, ms: u64) -> usize {
    for _ in 0..ms {
        follow(leading, leading.node.replica.node().last().index, 1);
    }
    leading.node.replica.membership().config().voters.len()
}

fn drain_before_removals(leading: &mut LeaderFixture) -> PublishedDepartures {
    leading.node.replica.controller.departures.published.get_or_insert_default().clone()
}

#[test]
fn a_live_member_is_removed_once_it_has_drained_or_has_had_its_time() {
    for has_drained in [true, false] {
        let mut leading = LeaderFixture::with(Settings::default());
        let asked = drain_before_removals(&mut leading);
        voters_after(&mut leading, 500);
        let verdict = execute(&mut leading, MembershipCommand::Remove { member: THIRD, accepts_less: true });
        assert!(matches!(verdict, CommandVerdict::Waits(_)), "{verdict:?}");
        assert_eq!(voters_after(&mut leading, 5_000), 3);
        assert_eq!(*asked.lock(), [THIRD]);
        leading.node.replica.note_drained(|_| has_drained);
        assert_eq!(voters_after(&mut leading, 500), if has_drained { 2 } else { 3 });
        assert_eq!(voters_after(&mut leading, 18_000), 2);
        assert!(asked.lock().is_empty());
    }
}

#[test]
fn a_drained_member_stays_if_the_majority_has_come_to_need_it() {
    let mut leading = LeaderFixture::with(Settings::default());
    let asked = drain_before_removals(&mut leading);
    voters_after(&mut leading, 500);
    execute(&mut leading, MembershipCommand::Remove { member: SECOND, accepts_less: true });
    assert_eq!(*asked.lock(), [SECOND]);
    leading.pass(1_000);
    leading.node.replica.note_drained(|_| true);
    leading.pass(3_000);
    assert!(asked.lock().is_empty());
    assert_eq!(voters_after(&mut leading, 1_000), 3);
}

#[test]
fn a_removal_that_was_refused_during_its_drain_is_not_carried_out_later() {
    let mut leading = LeaderFixture::with(Settings::default());
    drain_before_removals(&mut leading);
    voters_after(&mut leading, 500);
    let command = MembershipCommand::Remove { member: SECOND, accepts_less: true };
    execute(&mut leading, command.clone());
    leading.pass(1_000);
    assert_matches!(execute(&mut leading, command), CommandVerdict::Refused(_));
    leading.node.replica.note_drained(|_| true);
    assert_eq!(voters_after(&mut leading, 1_000), 3);
}
