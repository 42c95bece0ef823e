//! Seeds for clones and moves. An original that its peers can reach is never refused. A clone is never admitted, so its
//! vote never counts, and no link leads to a clone.
//!
//! The cluster simulator has no addresses, so these seeds have a small world of their own, without Raft. They run the
//! product's confirmation, address order and watermarks. Other events happen while a probe waits for its reply.
//!
//! A clone that peers can dial is outside the guarantee while its original is down, so the two stop together.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use crate::peers::members::addresses::Addresses;
use crate::peers::members::identity::{IdentityVerdict, ThisNode, Watermark, judge};
use crate::peers::members::known_members::KnownMembers;
use crate::peers::members::presence::{ProcessId, RemoteMember, Unconfirmed, confirm, confirm_welcome};
use crate::peers::members::watermarks::Watermarks;
use crate::peers::wire::handshake::Hello;
use crate::replica::position::PublishedPosition;
use crate::simulation::random::Random;
use crate::simulation::runs::counts::Counts;
use crate::simulation::world::node::number_of;
use crate::storage::disk::Disk;
use crate::storage::disk::simulated::SimulatedDisk;
use crate::storage::files::membership::{Member, Membership};
use crate::storage::files::slots::SlotFile;
use crate::storage::recovery::directory::{BootstrapRecord, InitialMember};

const CLUSTER: u128 = 7;
const STEPS: usize = 200;
/// The boot counter of an old copy. Every peer has seen a later boot.
const OLD_BOOT: u64 = 1;

pub(super) fn play(seed: u64) -> Counts {
    let world = World::new(seed);
    world.link_all();
    for _ in 0..STEPS {
        world.step();
    }
    world.link_all();
    Counts::default()
}

/// How the members of a seed find each other.
#[derive(Clone, Copy, PartialEq)]
enum Routing {
    /// An id is the member's first address.
    Fixed,
    /// An id is a name that follows the member, as with pods.
    Names,
    /// Each member has a proxy, which `--dial` names.
    Proxies,
}

/// What outlives the processes of a member.
struct Machine {
    /// The member's entry in the committed membership.
    member: RefCell<Member>,
    address: RefCell<String>,
    boot: Cell<u64>,
    disk: Arc<dyn Disk>,
    process: RefCell<Option<Rc<Original>>>,
}

struct Original {
    node: usize,
    hello: Hello,
    watermarks: Watermarks,
    position: PublishedPosition,
    addresses: Addresses,
    peers: Vec<PeerState>,
}

#[derive(Default)]
struct PeerState {
    recorded: Cell<Option<ProcessId>>,
    /// The process whose control link is open. The link of a dead process may linger.
    linked: Cell<Option<ProcessId>>,
    probing: RefCell<()>,
}

/// A process on a copy of a member's disk. It welcomes every connection for that member.
#[derive(Clone)]
struct Copied {
    node: usize,
    hello: Hello,
    /// Whether the process listens at the address that it advertises.
    listens: bool,
}

struct World {
    seed: u64,
    random: RefCell<Random>,
    routing: Routing,
    dial: BTreeMap<String, String>,
    bootstrap: BootstrapRecord,
    machines: Vec<Machine>,
    copies: RefCell<Vec<Copied>>,
    /// Nothing else happens during a probe, and no connection is refused by chance.
    is_calm: Cell<bool>,
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = Random::new(seed, 0);
        let routing = *random.pick(&[Routing::Fixed, Routing::Names, Routing::Proxies]);
        let members = (1..=*random.pick(&[3, 5])).map(|uuid| InitialMember { id: format!("node{uuid}:1"), uuid });
        let bootstrap = BootstrapRecord { cluster: CLUSTER, members: members.collect() };
        let mut dial = BTreeMap::new();
        let mut machines = Vec::new();
        for member in Membership::founded(&bootstrap).members {
            if routing == Routing::Proxies {
                dial.insert(member.id.clone(), format!("proxy-of-{}", member.id));
            }
            let disk = SimulatedDisk::new(seed).boot();
            SlotFile::create(&disk, "marks", 400, &[]).expect("a new disk");
            let address = if routing == Routing::Fixed { member.id.clone() } else { format!("pod-of-{}", member.id) };
            machines.push(Machine {
                member: RefCell::new(member),
                address: RefCell::new(address),
                boot: Cell::new(OLD_BOOT),
                disk,
                process: RefCell::default(),
            });
        }
        let random = RefCell::new(random);
        World {
            seed,
            random,
            routing,
            dial,
            bootstrap,
            machines,
            copies: RefCell::default(),
            is_calm: Cell::new(false),
        }
    }

    fn below(&self, end: usize) -> usize {
        self.random.borrow_mut().below(end as u64) as usize
    }

    fn happens_by_chance(&self) -> bool {
        !self.is_calm.get() && self.below(2) == 0
    }

    fn new_address(&self) -> String {
        format!("host{}:1", self.random.borrow_mut().number())
    }

    fn original(&self, node: usize) -> Option<Rc<Original>> {
        self.machines[node].process.borrow().clone()
    }

    fn is_running_original(&self, node: usize, hello: &Hello) -> bool {
        self.original(node).is_some_and(|original| original.hello == *hello)
    }

    fn new_hello(&self, node: usize, boot: u64, address: String) -> Hello {
        let InitialMember { id, uuid } = self.bootstrap.members[node].clone();
        let nonce = self.random.borrow_mut().number();
        Hello { cluster: CLUSTER, id, uuid, boot, nonce, address, ..Hello::default() }
    }

    fn step(&self) {
        let node = self.below(self.machines.len());
        match self.below(30) {
            0 => self.move_one(node),
            1 if self.routing != Routing::Fixed => self.move_all(),
            2..=5 => self.start_clone(node),
            _ => self.quick_step(),
        }
    }

    /// Does something that may also happen during a probe.
    fn quick_step(&self) {
        let count = self.machines.len();
        let node = self.below(count);
        let other = (node + 1 + self.below(count - 1)) % count;
        let Some(original) = self.original(node) else { return self.start(node) };
        match self.below(12) {
            0 => self.stop(node),
            1 => original.peers[other].linked.set(None),
            2 => self.commit_address(node),
            3..=6 => {
                self.dial(&original, other);
            }
            _ => {
                let copies: Vec<Copied> =
                    self.copies.borrow().iter().filter(|copy| copy.node == other).cloned().collect();
                if let Some(copy) = copies.get(self.below(copies.len())) {
                    let is_admitted = self.receive(&original, other, &copy.hello);
                    assert!(!is_admitted, "seed {}: {node} counts the vote of a clone of {other}", self.seed);
                }
            }
        }
    }

    fn start(&self, node: usize) {
        let machine = &self.machines[node];
        machine.boot.set(machine.boot.get() + 1);
        let (file, payload) = SlotFile::open(&machine.disk, "marks").expect("the disk works");
        let members = KnownMembers::founded(&self.bootstrap);
        machine.process.replace(Some(Rc::new(Original {
            node,
            hello: self.new_hello(node, machine.boot.get(), machine.address.borrow().clone()),
            watermarks: Watermarks::open(file, &payload, &members, number_of(node), 0).expect("the disk works"),
            position: PublishedPosition::default(),
            addresses: Addresses::default(),
            peers: self.machines.iter().map(|_| PeerState::default()).collect(),
        })));
    }

    fn stop(&self, node: usize) {
        self.machines[node].process.take();
        // With `--dial`, no peer may dial a clone.
        if self.routing != Routing::Proxies {
            self.copies.borrow_mut().retain(|copy| copy.node != node || !copy.listens || copy.hello.boot == OLD_BOOT);
        }
    }

    /// Starts a clone with the original's settings, at a new address, or at the id that the original has moved from.
    fn start_clone(&self, node: usize) {
        let machine = &self.machines[node];
        let current = machine.address.borrow().clone();
        let address = match self.below(3) {
            0 if self.original(node).is_some() => self.new_address(),
            1 if self.original(node).is_some() && self.routing == Routing::Fixed => machine.member.borrow().id.clone(),
            _ => current.clone(),
        };
        let listens = address != current;
        let hello = self.new_hello(node, machine.boot.get() + self.below(4) as u64, address);
        self.copies.borrow_mut().push(Copied { node, hello, listens });
    }

    fn commit_address(&self, node: usize) {
        let machine = &self.machines[node];
        machine.member.borrow_mut().address = machine.address.borrow().clone();
    }

    /// Moves a member, and may leave an old copy at the former address.
    fn move_one(&self, node: usize) {
        self.stop(node);
        let former = self.machines[node].address.replace(self.new_address());
        if self.happens_by_chance() {
            let hello = self.new_hello(node, OLD_BOOT, former);
            self.copies.borrow_mut().push(Copied { node, hello, listens: true });
        }
        if self.routing == Routing::Fixed {
            // Only the member's own hellos tell the new address.
            self.link_all();
            self.commit_address(node);
        }
    }

    /// Stops all members. Each but the first gets the former address of another.
    fn move_all(&self) {
        let mut free = self.new_address();
        for (node, machine) in self.machines.iter().enumerate() {
            self.stop(node);
            free = machine.address.replace(free);
        }
    }

    /// Starts all members, and checks that each pair links in both directions.
    fn link_all(&self) {
        self.is_calm.set(true);
        let nodes = 0..self.machines.len();
        for node in nodes.clone().filter(|node| self.original(*node).is_none()) {
            self.start(node);
        }
        let originals: Vec<Rc<Original>> = nodes.clone().filter_map(|node| self.original(node)).collect();
        for peer in originals.iter().flat_map(|original| &original.peers) {
            peer.linked.set(None);
        }
        for is_redial in [false, true] {
            for from in &originals {
                for to in nodes.clone().filter(|to| *to != from.node) {
                    let is_linked = self.dial(from, to);
                    assert!(is_linked || !is_redial, "seed {}: {} gets no link to {to}", self.seed, from.node);
                }
            }
        }
        self.is_calm.set(false);
    }

    /// Returns the welcome of the process of `node` that listens at `address`.
    fn listener(&self, node: usize, address: &str) -> Option<Hello> {
        let id = &self.bootstrap.members[node].id;
        let is_forwarded = match self.routing {
            Routing::Fixed => false,
            Routing::Names => address == id,
            Routing::Proxies => address == self.dial[id],
        };
        if is_forwarded || address == *self.machines[node].address.borrow() {
            return self.original(node).map(|original| original.hello.clone());
        }
        let copies = self.copies.borrow();
        let copy = copies.iter().rfind(|copy| copy.node == node && copy.listens && copy.hello.address == address);
        copy.map(|copy| copy.hello.clone())
    }

    /// Dials a control link. Returns whether the link opens.
    fn dial(&self, from: &Original, to: usize) -> bool {
        let member = View { world: self, own: from, peer: to };
        for address in member.addresses(None) {
            let Some(welcome) = self.listener(to, &address) else { continue };
            let acceptor = self.original(to).filter(|original| original.hello == welcome);
            // A node that repairs its log refuses links, and answers probes.
            if let Some(acceptor) = &acceptor
                && (self.happens_by_chance() || !self.receive(acceptor, from.node, &from.hello))
            {
                continue;
            }
            if member.judge(&welcome).is_err() || confirm_welcome(&member, &address, &welcome).is_err() {
                continue;
            }
            let Some(acceptor) = acceptor else { panic!("seed {}: {} links to a clone of {to}", self.seed, from.node) };
            if self.is_running_original(from.node, &from.hello) {
                acceptor.addresses.learn(number_of(from.node), &from.hello);
                acceptor.peers[from.node].linked.set(Some(ProcessId::of(&from.hello)));
            }
            return true;
        }
        false
    }

    /// Handles the hello of a control link. Returns whether the sender is admitted.
    fn receive(&self, acceptor: &Original, peer: usize, hello: &Hello) -> bool {
        let member = View { world: self, own: acceptor, peer };
        let has_lingering_link = member.is_linked() && member.addresses(None)[0] != hello.address;
        let refusal = match member.judge(hello).map(|()| confirm(&member, hello)) {
            _ if !self.is_running_original(acceptor.node, &acceptor.hello) => return false,
            // The sender redials until the other probe or the link of its dead predecessor has ended.
            Ok(Err(Unconfirmed::Busy)) => return false,
            Ok(Err(Unconfirmed::StillLinked)) if has_lingering_link => return false,
            Ok(Err(unconfirmed)) => unconfirmed.to_string(),
            Ok(Ok(())) => match member.admit(hello) {
                Ok(()) => return true,
                Err(refusal) => refusal.to_string(),
            },
            Err(refusal) => refusal.to_string(),
        };
        assert!(
            !self.is_running_original(peer, hello),
            "seed {}: the original {peer} is refused: {refusal}",
            self.seed
        );
        false
    }
}

/// One peer, as an original sees it.
struct View<'a> {
    world: &'a World,
    own: &'a Original,
    peer: usize,
}

impl View<'_> {
    fn state(&self) -> &PeerState {
        &self.own.peers[self.peer]
    }

    fn this_node(&self) -> ThisNode<'_> {
        ThisNode { id: &self.own.hello.id, cluster: CLUSTER }
    }

    fn judge(&self, greeting: &Hello) -> IdentityVerdict {
        judge(self.this_node(), self.watermark().as_ref(), greeting)
    }

    fn admit(&self, hello: &Hello) -> IdentityVerdict {
        let peer = Some(number_of(self.peer));
        self.own.watermarks.admit(self.this_node(), peer, hello, &self.own.position).expect("the disk works")
    }
}

impl RemoteMember for View<'_> {
    fn watermark(&self) -> Option<Watermark> {
        self.own.watermarks.of(Some(number_of(self.peer)), &self.own.position)
    }

    fn recorded(&self) -> Option<ProcessId> {
        self.state().recorded.get()
    }

    fn record(&self, welcome: &Hello) {
        self.own.addresses.learn(number_of(self.peer), welcome);
        self.state().recorded.set(Some(ProcessId::of(welcome)));
    }

    fn addresses(&self, claimed: Option<&str>) -> Vec<String> {
        self.own.addresses.of(&self.world.machines[self.peer].member.borrow(), &self.world.dial, claimed)
    }

    fn is_linked(&self) -> bool {
        self.state().linked.get().is_some()
    }

    fn begin_probe(&self) -> Option<impl Sized> {
        self.state().probing.try_borrow_mut().ok()
    }

    fn greet(&self, address: &str) -> Result<Hello, String> {
        let mut reply = self.world.listener(self.peer, address).ok_or("nobody answers");
        let is_linked = reply.as_ref().is_ok_and(|welcome| self.state().linked.get() == Some(ProcessId::of(welcome)));
        if is_linked && self.world.happens_by_chance() {
            reply = Err("an acknowledgement has overtaken the hello");
        }
        while self.world.happens_by_chance() {
            self.world.quick_step();
        }
        let welcome = reply?;
        self.judge(&welcome).map_err(|refusal| refusal.to_string())?;
        Ok(welcome)
    }
}
