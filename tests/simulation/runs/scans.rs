//! Seeds in which the leader changes, and nodes restart, at any page of a scan. They run the real SCAN, cursor tables,
//! feeds and frames. Cursors do not pass through Raft, so the nodes share one store.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use apexkv::commands;
use apexkv::executor::fixture::{Node, TERM};
use apexkv::keyspace::args::Args;
use apexkv::keyspace::snapshot::SnapshotView;
use apexkv::keyspace::txn::Txn;
use apexkv::peers::cursors::CursorFeed;
use apexkv::peers::wire::{cursor, frame};
use apexkv::replica::permissions::Permissions;
use apexkv::service::replies::reply::Reply;
use apexkv::service::session::SharedState;
use apexkv::storage::files::record::Operation;
use apexkv::storage::fixture;

use crate::simulation::random::Random;
use crate::simulation::runs::counts::Counts;

const KEYS: u64 = 40;
const PAGES: usize = 200;

struct Cluster {
    random: Random,
    store: Node,
    nodes: Vec<SharedState>,
    /// The open connections, by sender and receiver.
    feeds: BTreeMap<(usize, usize), CursorFeed>,
    leader: usize,
    loss_per_mille: u64,
    has_lost_message: bool,
}

#[derive(Default)]
struct Scan {
    cursor: u64,
    names: Vec<String>,
    /// Whether a node has counted a restart.
    has_restarted: bool,
}

pub(super) fn play(seed: u64) -> Counts {
    let mut cluster = Cluster::new(seed);
    let mut scans = <[Scan; 3]>::default();
    let mut finished = 0;
    for _ in 0..PAGES {
        let scan = &mut scans[cluster.random.below(3) as usize];
        cluster.continue_scan(scan);
        if scan.cursor == 0 {
            check_names(std::mem::take(scan));
            finished += 1;
        }
    }
    assert!(finished > 0, "no scan ends");
    Counts::default()
}

fn lasting_keys() -> Vec<String> {
    (0..KEYS).map(|number| format!("{number:02}:lasting")).collect()
}

fn check_names(Scan { mut names, has_restarted, .. }: Scan) {
    names.retain(|name| name.ends_with("lasting"));
    names.sort();
    if has_restarted {
        names.dedup();
    }
    assert_eq!(names, lasting_keys());
}

fn text(reply: &Reply<'_>) -> String {
    let Reply::Bytes(bytes) = reply else { panic!("{reply:?} is no string") };
    String::from_utf8_lossy(bytes).into_owned()
}

impl Cluster {
    fn new(seed: u64) -> Cluster {
        let mut random = Random::new(seed, 1_045);
        let mut store = Node::on(fixture::open_with(64 << 10));
        for key in lasting_keys() {
            store.direct(&[Operation::Set { key: key.as_bytes(), value: b"" }]);
        }
        let nodes = (0..*random.pick(&[3, 5])).map(|_| SharedState::default()).collect();
        let loss_per_mille = *random.pick(&[0, 0, 20]);
        let feeds = BTreeMap::new();
        let mut cluster = Cluster { random, store, nodes, feeds, leader: 0, loss_per_mille, has_lost_message: false };
        cluster.deliver_all();
        cluster
    }

    fn continue_scan(&mut self, scan: &mut Scan) {
        self.change_key();
        while self.random.per_mille(300) {
            self.change_leader();
        }
        if self.random.per_mille(100) {
            // The reply is lost, and the proxy repeats the request at the next leader.
            self.read_page(scan.cursor);
            self.change_leader();
        }
        let (next, names) = self.read_page(scan.cursor);
        scan.cursor = next;
        scan.names.extend(names);
        scan.has_restarted |= self.nodes[self.leader].cursors.restarted_scans.swap(0, Relaxed) > 0;
        assert!(self.has_lost_message || !scan.has_restarted, "a scan restarts although no message was lost");
    }

    fn change_key(&mut self) {
        let key = &format!("{:02}:passing", self.random.below(KEYS)).into_bytes();
        let exists = self.store.values.store.lookup(key).is_some();
        self.store.direct(&[if exists { Operation::Remove { key } } else { Operation::Set { key, value: b"" } }]);
    }

    fn read_page(&mut self, cursor: u64) -> (u64, Vec<String>) {
        let line = format!("SCAN {cursor} COUNT {}", self.random.between((1, 12)));
        let args = Args::from_parts(&line.split(' ').collect::<Vec<_>>());
        let mut view = SnapshotView::new(&self.store.values, TERM, self.store.level, None);
        let mut txn = Txn::new(&mut view, &Permissions::Root, &self.nodes[self.leader]);
        let reply = commands::find(b"SCAN").expect("the command exists").call(&mut txn, &args);
        let Ok(Reply::Array(parts)) = &reply else { panic!("{line} is answered with {reply:?}") };
        let [next, Reply::Packed(names)] = &parts[..] else { panic!("{parts:?} is no page") };
        let Reply::Array(names) = names.clone().unpack() else { panic!("{names:?} is no array") };
        (text(next).parse().expect("a cursor is a number"), names.iter().map(text).collect())
    }

    /// The old leader may restart.
    fn change_leader(&mut self) {
        self.deliver_all();
        let old = self.leader;
        self.leader = (old + 1 + self.random.below(self.nodes.len() as u64 - 1) as usize) % self.nodes.len();
        if self.random.per_mille(500) {
            self.nodes[old] = SharedState::default();
            self.feeds.retain(|(from, to), _| *from != old && *to != old);
            self.deliver_all();
        }
    }

    fn deliver_all(&mut self) {
        for from in 0..self.nodes.len() {
            for to in (0..self.nodes.len()).filter(|to| *to != from) {
                self.deliver(from, to);
            }
        }
    }

    /// Connects if necessary. A lost message ends its connection.
    fn deliver(&mut self, from: usize, to: usize) {
        let sender = &self.nodes[from].cursors;
        let mut feed = self.feeds.remove(&(from, to)).unwrap_or_else(|| sender.open_feed());
        let mut sent = Vec::new();
        loop {
            let batch = sender.next_batch(&mut feed, self.random.between((1, 300)) as usize);
            if batch.is_empty() {
                break;
            }
            for state in &batch {
                cursor::encode(&mut sent, state).expect("a cursor fits into a frame");
            }
        }
        let mut unread = sent.as_slice();
        while let Some(frame) = frame::read(&mut unread).expect("the frames are intact") {
            if self.random.per_mille(self.loss_per_mille) {
                self.has_lost_message = true;
                return;
            }
            self.nodes[to].cursors.learn(cursor::decode(&frame).ok().flatten().expect("the frame has a cursor"));
        }
        self.feeds.insert((from, to), feed);
    }
}
