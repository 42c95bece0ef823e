//! The corruption matrix of Protocol-Aware Recovery: four entries, three nodes, and each copy of each entry intact or
//! corrupt. If one copy of each entry is left, all nodes recover everything; otherwise all refuse to start. The tests
//! use real logs on simulated disks and the server's requests and decisions, but no connections.

use super::*;
use crate::error::OnCorruption;
use crate::peers::repair::link::read_reply;
use crate::raft::{EntryId, HardState, Node, Settings};
use crate::replica::Replica;
use crate::replica::event::{Event, RepairQuery};
use crate::replica::start::Limits;
use crate::replica::start::recovered;
use crate::runtime::fixture;
use crate::runtime::mailbox::bounded;
use crate::storage::Options;
use crate::storage::disk::simulated::{DiskImage, SimulatedDisk};
use crate::storage::files::record::{self, Operation};
use crate::storage::log::Log;
use crate::storage::log::jobs::{Completion, Job};
use crate::storage::log::writer::LogWriter;
use crate::storage::recovery::directory::{Directory, InitialMember};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const OPTIONS: Options = Options { segment_bytes: 8 << 10, reserve_bytes: 0 };
const CLUSTER: u128 = 0xC1;

fn id_of(site: usize) -> String {
    format!("node:{site}")
}

/// A log that was written and closed, and the file and offset of each record.
struct WrittenLog {
    image: DiskImage,
    locations: Vec<(String, u64)>,
}

fn records(terms: &[u64]) -> Vec<Vec<u8>> {
    let record = |(term, index): (&u64, u64)| {
        let mut bytes = Vec::new();
        let value = vec![index as u8; 40 + 10 * index as usize];
        record::encode_operation(&mut bytes, &Operation::Set { key: &[index as u8], value: &value });
        record::seal(&mut bytes, EntryId { term: *term, index });
        bytes
    };
    terms.iter().zip(1..).map(record).collect()
}

/// Writes these records to the disk of one of `sites` nodes, in batches of `batch_size`.
fn write(site: usize, sites: usize, records: &[Vec<u8>], batch_size: usize) -> WrittenLog {
    write_committed(site, sites, records, batch_size, 0)
}

/// Like [`write`], for a node whose commit index is `commit` when it writes the last entries.
fn write_committed(site: usize, sites: usize, records: &[Vec<u8>], batch_size: usize, commit: u64) -> WrittenLog {
    let device = SimulatedDisk::new(site as u64);
    let mut directory = Directory::open(device.boot(), &id_of(site)).expect("no disk fault");
    let uuid = |other| if other == site { directory.identity().uuid } else { 1 + other as u128 };
    let members = (0..sites).map(|other| InitialMember { id: id_of(other), uuid: uuid(other) }).collect();
    directory.found(&BootstrapRecord { cluster: CLUSTER, members }).expect("no disk fault");
    let opened = directory.open_log(&OPTIONS).and_then(OpenOutcome::or_quarantine).expect("no disk fault");
    let mut log = opened.log;
    let mut workers = opened.workers;
    let state = HardState { term: 9, vote: None };
    workers.writer.run(Job::HardState { ticket: 1, state }).expect("no disk fault");
    let mut offsets = Vec::new();
    for batch in records.chunks(batch_size) {
        let bytes = batch.concat();
        if log.room(bytes.len()) != crate::storage::log::LogSpace::Yes {
            let segment = workers.preparer.prepare(0).expect("no disk fault");
            let Completion::Listed(segment) = workers.writer.run(Job::List(segment)).expect("no disk fault") else {
                panic!("listed")
            };
            log.add_prepared(segment);
        }
        let locations = log.append(bytes);
        offsets.extend(
            locations.iter().map(|location| (format!("{:08x}.log", location.segment), u64::from(location.offset))),
        );
        flush(&mut log, &mut workers.writer, commit);
    }
    log.close_when_idle();
    flush(&mut log, &mut workers.writer, commit);
    drop((log, workers, opened.lock));
    device.kill();
    WrittenLog { image: device.snapshot(), locations: offsets }
}

fn flush(log: &mut Log, writer: &mut LogWriter, commit: u64) {
    log.freeze();
    while let Some((job, _)) = log.next_job(commit) {
        let completion = writer.run(job).expect("no disk fault");
        log.completed(&completion);
    }
}

fn no_corruption() -> OnCorruption {
    Arc::new(|error| panic!("a running node found corruption: {error}"))
}

enum RepairState {
    Corrupt(SharedCorruptLog, Inquiry),
    Running(Box<Replica<()>>),
    Refused(SharedCorruptLog, u64),
}

/// A node after its start.
struct RepairNode {
    state: RepairState,
    quarantined: bool,
}

fn run(opened: OpenedStorage) -> RepairState {
    let recovered = recovered(opened.hard_state, &opened.log, opened.commit);
    let mut node = Node::new(opened.admission.number, Settings::default(), 1, recovered);
    node.set_floor(opened.floor);
    node.set_changed(!opened.log.has_initial_members(&opened.seen));
    RepairState::Running(Box::new(Replica::new(node, opened.log, opened.applier, Limits::default())))
}

impl RepairNode {
    fn start(site: usize, sites: usize, device: &SimulatedDisk) -> RepairNode {
        let directory = Directory::open(device.boot(), &id_of(site)).expect("the directory is intact");
        let others: Vec<(NodeId, String)> =
            (0..sites).filter(|other| *other != site).map(|other| (NodeId(other as u32 + 1), id_of(other))).collect();
        let state = match directory.open_log(&OPTIONS).expect("no disk fault") {
            OpenOutcome::Opened(opened) => run(*opened),
            OpenOutcome::Damaged(corrupt_log) => {
                RepairState::Corrupt(Mutex::new(Some(corrupt_log)), Inquiry::new(&others))
            }
        };
        RepairNode { state, quarantined: false }
    }

    fn answer(&mut self, question: &RepairFrame) -> RepairFrame {
        let wanted = if let RepairFrame::Want(wanted) = question { Some(wanted.clone()) } else { None };
        match &mut self.state {
            // A node that refuses to start keeps replying for a while.
            RepairState::Corrupt(log, _) | RepairState::Refused(log, _) => {
                with_log(log, |corrupt_log| respond(corrupt_log, wanted)).expect("there").expect("read")
            }
            RepairState::Running(replica) => {
                let (sender, answers) = bounded(1);
                replica.handle(Event::Repair(RepairQuery { wanted: wanted.clone(), answer: sender }));
                let answer = answers.try_recv().expect("an immediate reply");
                match (wanted, answer.holding) {
                    (Some(wanted), Some(holding)) => {
                        read_reply(wanted.first, holding, &no_corruption()).expect("read").expect("intact")
                    }
                    _ => RepairFrame::Standing(answer.standing),
                }
            }
        }
    }

    /// All records of the log, asked for one by one.
    fn records(&mut self) -> Vec<u8> {
        let RepairState::Running(replica) = &mut self.state else { panic!("it runs") };
        let last = replica.node().last();
        let terms: Vec<u64> = (1..=last.index).filter_map(|index| replica.node().outline().term_of(index)).collect();
        let mut all = Vec::new();
        for (index, term) in (1..).zip(terms) {
            match self.answer(&RepairFrame::Want(EntryRequest {
                first: index,
                last: index,
                terms: vec![term],
                commit: 0,
            })) {
                RepairFrame::Records { records, .. } => all.extend(records),
                other => panic!("entry {index}: {other:?}"),
            }
        }
        all
    }
}

/// Runs one polling round and decision on one node. Returns whether its state changed.
fn act(sites: &mut [RepairNode], asking: usize) -> bool {
    let state = std::mem::replace(&mut sites[asking].state, RepairState::Refused(Mutex::new(None), 0));
    let RepairState::Corrupt(log, mut inquiry) = state else { panic!("it is corrupt") };
    inquiry.begin();
    for other in (0..sites.len()).filter(|other| *other != asking) {
        let heard =
            inquire(NodeId(other as u32 + 1), &log, &mut inquiry, &mut |question| Ok(sites[other].answer(question)));
        heard.expect("no disk fault").expect("it answers well");
    }
    let decision = with_log(&log, |corrupt_log| {
        inquiry.decide(corrupt_log.last(), &wanted_of(corrupt_log), corrupt_log.is_complete(), corrupt_log.has_log())
    })
    .expect("there");
    let taken = || log.lock().take().expect("there");
    let state = match decision {
        RepairDecision::Repair => match taken().repair().expect("no disk fault") {
            OpenOutcome::Opened(opened) => run(*opened),
            OpenOutcome::Damaged(again) => panic!("repaired and corrupt again: {}", again.cause()),
        },
        RepairDecision::Quarantine => {
            sites[asking].quarantined = true;
            run(taken().quarantine().expect("no disk fault"))
        }
        RepairDecision::OpenLog => run(taken().open_log().and_then(OpenOutcome::or_quarantine).expect("no disk fault")),
        RepairDecision::Refuse { index } => RepairState::Refused(log, index),
        RepairDecision::Wait(_) => {
            sites[asking].state = RepairState::Corrupt(log, inquiry);
            return false;
        }
    };
    sites[asking].state = state;
    true
}

/// Lets all nodes poll until nothing changes.
fn settle_all(sites: &mut [RepairNode]) {
    let mut changed = true;
    while changed {
        changed = false;
        for asking in 0..sites.len() {
            if matches!(sites[asking].state, RepairState::Corrupt(..)) {
                changed |= act(sites, asking);
            }
        }
    }
}

/// Corrupts one copy of an entry: a byte of its value or header, all of it, or all of it and its batch header.
fn corrupt(device: &SimulatedDisk, (file, offset): &(String, u64), bytes: usize, how: u32) {
    let noise = vec![0xA5; bytes];
    let spoilt = match how {
        0 => device.rot(file, offset + bytes as u64 - 1, 0x40),
        1 => device.rot(file, offset + 9, 0x01),
        2 => device.overwrite(file, *offset, &noise),
        _ => device.overwrite(file, offset - 96, &[&[0x5A; 96], &noise[..]].concat()),
    };
    spoilt.expect("the file is there");
}

#[test]
fn of_4096_ways_to_lose_copies_of_four_entries_2401_recover_and_1695_refuse() {
    let seed = fixture::seed();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let records = records(&[1, 1, 2, 4]);
    let all = records.concat();
    let written: Vec<WrittenLog> = (0..3).map(|site| write(site, 3, &records, 1)).collect();
    let mut recovered = 0;
    let mut refused = 0;
    for mask in fixture::one_in(8, seed, 0..1_u32 << 12) {
        let mut sites: Vec<RepairNode> = Vec::new();
        for (site, written) in written.iter().enumerate() {
            let device = SimulatedDisk::new(u64::from(mask));
            device.restore(written.image.clone());
            for entry in (0..4).filter(|entry| mask & 1 << (4 * site + entry) != 0) {
                corrupt(&device, &written.locations[entry], records[entry].len(), random.random_range(0..4));
            }
            sites.push(RepairNode::start(site, 3, &device));
        }
        let lost = (0..4).find(|entry| (0..3).all(|site| mask & 1 << (4 * site + entry) != 0));
        settle_all(&mut sites);
        for (number, site) in sites.iter_mut().enumerate() {
            let what = format!("APEXKV_SEED={seed}, mask {mask:012b}, node {number}");
            assert!(!site.quarantined, "{what}: quarantined");
            match (&site.state, lost) {
                (RepairState::Running(_), None) => assert!(site.records() == all, "{what}: other records"),
                (RepairState::Refused(_, index), Some(entry)) => assert_eq!(*index, entry as u64 + 1, "{what}"),
                (RepairState::Running(_), Some(entry)) => panic!("{what}: runs without entry {}", entry + 1),
                (RepairState::Refused(_, index), None) => panic!("{what}: refuses for entry {index}, which is there"),
                (RepairState::Corrupt(..), _) => panic!("{what}: waits for ever"),
            }
        }
        if lost.is_none() {
            recovered += 1;
        } else {
            refused += 1;
        }
    }
    assert!(recovered > 0 && refused > 0, "both outcomes are in the sample");
    if fixture::is_thorough() {
        assert_eq!(recovered, 2401);
        assert_eq!(refused, 1695);
    }
}

#[test]
fn quarantined_files_count_as_room_until_the_floor_is_reached() {
    let records = records(&[1, 1, 2]);
    let written = write(0, 3, &records, 1);
    let device = SimulatedDisk::new(0);
    device.restore(written.image);
    corrupt(&device, &written.locations[0], records[0].len(), 0);
    let directory = Directory::open(device.boot(), &id_of(0)).expect("the directory is intact");
    let opened = directory.open_log(&OPTIONS).and_then(OpenOutcome::or_quarantine).expect("no disk fault");
    assert_eq!(opened.snapshots.quarantined_bytes(opened.floor), OPTIONS.segment_bytes);
    assert_eq!(opened.snapshots.quarantined_bytes(EntryId::default()), 0);
}

/// The logs ended differently before the corruption: the last entries are only on some nodes, never on a majority.
#[test]
fn corruption_of_uncommitted_entries_stops_no_node() {
    let seed = fixture::seed();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    for round in 0..400 {
        let count = [2, 3, 5][random.random_range(0..3)];
        let batch_size = random.random_range(1..3);
        // If corrupt logs end differently and too few others are intact, only a known commit index can vouch for the
        // earlier entries. Without it the nodes wait.
        let commit = if count == 2 || random.random_bool(0.5) { 4 } else { 0 };
        let intact_from = if commit > 0 { count } else { count - count / 2 };
        let mut sites = Vec::new();
        let mut logs = Vec::new();
        let mut corrupt_copies = [0; 4];
        for site in 0..count {
            // A minority has entries of later terms that no majority ever had.
            let more: &[u64] = if site < count / 2 { [&[][..], &[4, 5], &[6]][random.random_range(0..3)] } else { &[] };
            let records = records(&[&[1, 1, 2, 4], more].concat());
            let written = write_committed(site, count, &records, batch_size, commit);
            let device = SimulatedDisk::new(seed.wrapping_add(round));
            device.restore(written.image.clone());
            for (entry, location) in written.locations.iter().enumerate() {
                if random.random_bool(0.3) && site < intact_from && (entry >= 4 || corrupt_copies[entry] + 1 < count) {
                    // No node can read the records that follow a corrupt header in the same batch.
                    corrupt(
                        &device,
                        location,
                        records[entry].len(),
                        if batch_size == 1 { random.random_range(0..4) } else { 0 },
                    );
                    if let Some(copies) = corrupt_copies.get_mut(entry) {
                        *copies += 1;
                    }
                }
            }
            logs.push(records.concat());
            sites.push(RepairNode::start(site, count, &device));
        }
        settle_all(&mut sites);
        for (number, site) in sites.iter_mut().enumerate() {
            let what = format!("APEXKV_SEED={seed}, round {round}, node {number} of {count}");
            assert!(matches!(site.state, RepairState::Running(_)), "{what}: it waits or refuses");
            // In quarantine a node has no records; after a repair it has all.
            let expected = if site.quarantined { &[][..] } else { &logs[number][..] };
            assert!(site.records() == expected, "{what}: other records");
        }
        let whole =
            sites.iter().filter(|site| matches!(site.state, RepairState::Running(_)) && !site.quarantined).count();
        let quarantined = sites.iter().filter(|site| site.quarantined).count();
        assert!(
            quarantined == 0 || whole >= count / 2,
            "APEXKV_SEED={seed}, round {round}: {quarantined} quarantined, {whole} intact"
        );
    }
}

#[test]
fn a_node_in_quarantine_does_not_claim_that_it_never_had_an_entry() {
    let written = write(0, 3, &records(&[1, 1]), 1);
    let device = SimulatedDisk::new(7);
    device.restore(written.image.clone());
    device.rot(&written.locations[0].0, written.locations[0].1 + 40, 1).expect("there");
    let directory = Directory::open(device.boot(), &id_of(0)).expect("intact");
    let opened = directory.open_log(&OPTIONS).and_then(OpenOutcome::or_quarantine).expect("quarantined immediately");
    assert_eq!(opened.floor, EntryId { term: 1, index: 2 });
    let mut site = RepairNode { state: run(opened), quarantined: true };
    let wanted = EntryRequest { first: 2, last: 2, terms: vec![1], commit: 0 };
    let missing = RepairFrame::Missing { through: 2, why: crate::storage::repair::MissingReason::Damaged };
    assert_eq!(site.answer(&RepairFrame::Want(wanted)), missing);
    let RepairFrame::Standing(status) = site.answer(&RepairFrame::Look) else { panic!("a data status") };
    assert!(status.running && !status.whole && status.last == EntryId { term: 1, index: 2 });
}

/// Two nodes have each led briefly, and have lost the entries from before their terms. The third node has those
/// entries, but none from either term.
fn diverged(commit: u64) -> Vec<(RepairNode, Vec<u8>)> {
    let terms: [&[u64]; 3] = [&[1, 1, 2, 2, 3], &[1, 1, 2, 2, 4], &[1, 1, 2, 2]];
    let site = |(site, terms): (usize, &[u64])| {
        let records = records(terms);
        let written = write_committed(site, 3, &records, 1, commit);
        let device = SimulatedDisk::new(site as u64);
        device.restore(written.image.clone());
        if site < 2 {
            for (location, record) in written.locations[2..4].iter().zip(&records[2..4]) {
                corrupt(&device, location, record.len(), 3);
            }
        }
        (RepairNode::start(site, 3, &device), records.concat())
    };
    terms.into_iter().enumerate().map(site).collect()
}

#[test]
fn a_known_commit_index_proves_entries_of_logs_that_end_differently() {
    let (mut sites, logs): (Vec<RepairNode>, Vec<Vec<u8>>) = diverged(4).into_iter().unzip();
    settle_all(&mut sites);
    for (number, (site, log)) in sites.iter_mut().zip(logs).enumerate() {
        assert!(!site.quarantined && site.records() == log, "node {number}");
    }
}

#[test]
fn no_node_refuses_for_an_entry_that_another_node_may_not_need() {
    let (mut sites, _): (Vec<RepairNode>, Vec<Vec<u8>>) = diverged(0).into_iter().unzip();
    settle_all(&mut sites);
    for (number, site) in sites.iter().enumerate() {
        let waits = matches!(site.state, RepairState::Corrupt(..));
        assert!(waits == (number < 2) && !site.quarantined, "node {number}");
    }
}

#[test]
fn a_node_that_knows_of_corruption_does_not_claim_to_be_intact() {
    let written = write(0, 3, &records(&[1, 1]), 1);
    let device = SimulatedDisk::new(7);
    device.restore(written.image);
    let mut site = RepairNode::start(0, 3, &device);
    let last = EntryId { term: 1, index: 2 };
    assert_eq!(
        site.answer(&RepairFrame::Look),
        RepairFrame::Standing(crate::replica::event::DataStatus {
            running: true,
            whole: true,
            filled: true,
            has_state: true,
            last
        })
    );
    let RepairState::Running(replica) = &mut site.state else { panic!("nothing is corrupt") };
    replica.handle(Event::Damaged("some file".to_owned()));
    assert_eq!(
        site.answer(&RepairFrame::Look),
        RepairFrame::Standing(crate::replica::event::DataStatus {
            running: true,
            whole: false,
            filled: true,
            has_state: true,
            last
        })
    );
}

#[test]
fn invalid_records_are_no_reason_to_refuse_or_to_stop_asking() {
    let terms = records(&[1, 1, 2, 4]);
    let written = write(0, 3, &terms, 1);
    let device = SimulatedDisk::new(7);
    device.restore(written.image);
    corrupt(&device, &written.locations[1], terms[1].len(), 0);
    corrupt(&device, &written.locations[3], terms[3].len(), 0);
    let site = RepairNode::start(0, 3, &device);
    let RepairState::Corrupt(log, mut inquiry) = site.state else { panic!("it is corrupt") };
    let last = EntryId { term: 4, index: 4 };
    let hear = |wrong: bool, whole: bool, peer: u32, inquiry: &mut Inquiry| {
        let mut answer = |question: &RepairFrame| match question {
            RepairFrame::Want(EntryRequest { first: 2, .. }) if wrong => {
                Ok(RepairFrame::Records { first: 2, records: terms[3].clone() })
            }
            RepairFrame::Want(EntryRequest { first, last, .. }) if !whole => {
                Ok(RepairFrame::Missing { through: *last.min(first), why: MissingReason::Damaged })
            }
            RepairFrame::Want(EntryRequest { first, last, .. }) => {
                Ok(RepairFrame::Missing { through: *last.max(first), why: MissingReason::Compacted })
            }
            _ => Ok(RepairFrame::Standing(crate::replica::event::DataStatus {
                running: whole,
                whole,
                filled: whole,
                has_state: whole,
                last,
            })),
        };
        inquire(NodeId(peer), &log, inquiry, &mut answer).expect("no disk fault")
    };
    assert!(hear(true, false, 2, &mut inquiry).is_err_and(|reason| reason.contains("entry 2 is wanted")));
    hear(false, false, 3, &mut inquiry).expect("it answers well");
    let wanted = with_log(&log, wanted_of).expect("there");
    assert_eq!(wanted.len(), 2);
    assert!(
        matches!(inquiry.decide(Some(last), &wanted[..1], false, false), RepairDecision::Wait(_)),
        "one of the others may have entry 2"
    );
    assert_eq!(inquiry.decide(Some(last), &wanted, false, false), RepairDecision::Refuse { index: 4 });
    assert!(hear(true, true, 2, &mut inquiry).is_err());
    assert_eq!(
        inquiry.decide(Some(last), &wanted, false, false),
        RepairDecision::Quarantine,
        "it is asked for everything, and intact"
    );
}
