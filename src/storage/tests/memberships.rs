//! Tests of the memberships that a node knows after a crash, after log compaction, and after joining a running cluster.

use super::*;
use crate::raft::NodeId;
use crate::storage::disk::simulated::CrashPolicy;
use crate::storage::files::identity::Admission;
use crate::storage::files::membership::Role;
use crate::storage::recovery::directory::note_removal;
use crate::storage::repair::OpenOutcome;
use crate::storage::tests::repair::bootstrap_as_one_of_three;

const CHANGE: EntryId = EntryId { term: 1, index: 4 };

/// Returns a log of a few entries, the last of which is a membership that is not written yet.
fn changing(device: &SimulatedDisk) -> Result<Engine> {
    let mut engine = Engine::open(device.boot())?;
    engine.set_term(1)?;
    for index in 1..CHANGE.index {
        engine.set(&[index as u8], b"before")?;
    }
    engine.flush()?;
    engine.apply();
    engine.stage(&sealed(CHANGE, Kind::Config, &members(3, CHANGE).membership.encode()))?;
    Ok(engine)
}

#[test]
fn a_membership_is_in_the_manifest_before_its_entry_can_be_durable() {
    for nth in 1.. {
        let device = SimulatedDisk::new(nth);
        let mut engine = changing(&device).expect("staged");
        device.power_off_at(nth);
        let done = engine.flush().is_ok();
        drop(engine);
        device.clear_faults();
        device.crash(if nth % 2 == 0 { &CrashPolicy::KeepAll } else { &CrashPolicy::Random });
        let seen = Directory::open(device.boot(), ID).and_then(|directory| directory.seen()).expect("intact");
        let engine = Engine::open(device.boot()).expect("reopened");
        let newest = engine.log.memberships().last().expect("one is in effect");
        assert!(newest.id <= seen.id, "operation {nth}: {} is in the log, {} is in the manifest", newest.id, seen.id);
        if done {
            assert_eq!((newest, &seen), (&members(3, CHANGE), &members(3, CHANGE)));
            return;
        }
    }
}

#[test]
fn a_compacted_log_keeps_the_membership_of_its_retired_entries() {
    for nth in 1.. {
        let device = SimulatedDisk::new(nth);
        let mut engine = changing(&device).expect("staged");
        while engine.log.next_hint(engine.applier.applied()).is_none_or(|job| job.range().1 < CHANGE.index) {
            engine.set(b"key", &[1; 3000]).expect("staged");
            engine.flush().expect("flushed");
            engine.apply();
        }
        while engine.hint().expect("made") {}
        device.power_off_at(nth);
        let done = engine.retire(0).is_ok();
        drop(engine);
        device.clear_faults();
        device.crash(&CrashPolicy::LoseAll);
        let engine = Engine::open(device.boot()).expect("reopened");
        let first = &engine.log.memberships()[0];
        let newest = engine.log.memberships().last();
        assert_eq!(newest, Some(&members(3, CHANGE)), "operation {nth}, the log begins at {}", engine.log.first());
        assert_eq!(first.is_first(), engine.log.first() <= CHANGE.index, "operation {nth}");
        if done {
            assert!(engine.log.first() > CHANGE.index);
            return;
        }
    }
}

#[test]
fn an_empty_node_becomes_the_member_that_a_committed_membership_names() {
    let device = SimulatedDisk::new(1);
    let mut directory = Directory::open(device.boot(), ID).expect("opened");
    let bootstrap = BootstrapRecord { cluster: 7, members: vec![InitialMember { id: "other:1".to_owned(), uuid: 1 }] };
    let initial = MembershipEntry::founded(&bootstrap);
    assert!(directory.admit(&bootstrap, &initial).is_err(), "it names another node only");
    let mut membership = (*initial.membership).clone();
    let own = crate::storage::files::membership::Member {
        number: NodeId(6),
        uuid: directory.identity().uuid,
        id: ID.to_owned(),
        ..membership.members[0].clone()
    };
    membership.members.push(own);
    membership.last_number = 6;
    let admitted = MembershipEntry { id: CHANGE, membership: Arc::new(membership) };
    directory.admit(&bootstrap, &admitted).expect("it names this node");
    drop(directory);
    device.crash(&CrashPolicy::LoseAll);
    let opened = |device: &SimulatedDisk| {
        let directory = Directory::open(device.boot(), ID).expect("a member");
        directory
            .open_log(&Options { segment_bytes: SEGMENT, reserve_bytes: 0 })
            .and_then(|log| log.or_quarantine())
            .expect("opened")
    };
    let member = opened(&device);
    assert_eq!((member.admission, &member.seen), (Admission::new(NodeId(6), CHANGE), &admitted));
    assert_eq!(member.log.memberships(), [initial], "its log is empty");

    let removed = EntryId { term: 2, index: 9 };
    note_removal(&member.disk, removed).expect("written");
    drop(member);
    device.crash(&CrashPolicy::LoseAll);
    assert_eq!(
        Directory::open(device.boot(), ID).expect("opened").admission().map(|admission| admission.removed),
        Some(removed)
    );
}

/// Returns the log of one of three initial members. Its last entry, which is not written yet, leaves this node as the
/// only voter, with `learners` learners.
fn becoming_sole_voter(learners: usize, device: &SimulatedDisk) -> Engine {
    bootstrap_as_one_of_three(device);
    let mut engine = Engine::open(device.boot()).expect("opened");
    engine.set_term(1).expect("stored");
    for index in 1..CHANGE.index {
        engine.set(&[index as u8], b"before").expect("staged");
    }
    engine.flush().expect("flushed");
    let mut membership = (*members(3, CHANGE).membership).clone();
    membership.members.truncate(1 + learners);
    for member in &mut membership.members[1..] {
        member.role = Role::Learner;
    }
    engine.stage(&sealed(CHANGE, Kind::Config, &membership.encode())).expect("staged");
    engine
}

fn start(device: &SimulatedDisk) -> Result<OpenOutcome> {
    Directory::open(device.boot(), ID)?.open_log(&Options { segment_bytes: SEGMENT, reserve_bytes: 0 })
}

#[test]
fn the_last_remaining_member_starts_despite_a_corrupt_value() {
    let device = SimulatedDisk::new(1);
    let mut engine = becoming_sole_voter(0, &device);
    engine.flush().expect("flushed");
    engine.writer.run(Job::Distrust).expect("noted");
    drop(engine);
    device.crash(&CrashPolicy::LoseAll);
    assert!(matches!(start(&device), Ok(OpenOutcome::Opened(_))), "it waits for nodes that have left");
}

#[test]
fn a_node_counts_on_the_others_if_the_entry_that_removed_them_was_lost() {
    let device = SimulatedDisk::new(1);
    let mut engine = becoming_sole_voter(0, &device);
    assert!(engine.run_job().expect("written"), "the manifest is written before the entry");
    drop(engine);
    device.crash(&CrashPolicy::LoseAll);
    let seen = || Directory::open(device.boot(), ID).and_then(|directory| directory.seen()).expect("intact");
    assert_eq!(seen().id, CHANGE);
    let mut engine = Engine::open(device.boot()).expect("intact");
    engine.writer.run(Job::Distrust).expect("noted");
    drop(engine);
    device.crash(&CrashPolicy::LoseAll);
    assert!(seen().is_first());
    assert!(matches!(start(&device), Ok(OpenOutcome::Damaged(_))), "the others can repair it");
}

#[test]
fn the_only_voter_asks_learners_for_lost_entries_and_refuses_if_entries_do_not_help() {
    for lose_segment in [false, true] {
        let device = SimulatedDisk::new(1);
        let mut engine = becoming_sole_voter(1, &device);
        engine.flush().expect("flushed");
        engine.log.close_when_idle();
        engine.flush().expect("closed");
        let tail = engine.log.segments.back().expect("it has entries");
        let name = tail.segment.name().to_owned();
        let record = u64::from(tail.offsets[1]);
        drop(engine);
        device.crash(&CrashPolicy::LoseAll);
        if lose_segment {
            // Without the last segment, the end of the log is unknown.
            device.delete(&name).expect("it is there");
        } else {
            device.rot(&name, record + 9, 1).expect("it is there");
        }
        match start(&device) {
            Ok(OpenOutcome::Damaged(corrupt)) if !lose_segment => {
                assert!(corrupt.obstacle().is_none() && !corrupt.wanted().is_empty())
            }
            Err(Error::Corrupt { .. }) if lose_segment => {}
            other => panic!("all of {name}: {lose_segment}, {other:?}"),
        }
    }
}
