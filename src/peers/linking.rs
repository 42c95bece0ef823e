//! Opens links to new members and closes the links to nodes that have left.

use crate::error::Result;
use crate::peers::dialer::Dialer;
use crate::peers::exchange::name;
use crate::peers::forward_dialer::ForwardDialer;
use crate::peers::links::{LinkHandle, PeerLinks};
use crate::peers::outbound::LinkWorker;
use crate::peers::shared::PeerContext;
use crate::peers::wire::handshake::LinkClass;
use crate::raft::{self, NodeId};
use crate::runtime::mailbox::{Sender, bounded};
use crate::runtime::threads::{CONNECTION_STACK, spawn_with_stack};
use crate::storage::files::membership::{Member, Role};
use parking_lot::Mutex;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use std::thread::JoinHandle;

/// Capacity of a control link's queue. The messages are small, and only the newest matter.
const CONTROL_QUEUE: usize = 1024;
/// Capacity of a bulk link's queue. Each message pins its records, whose total size the Raft core limits. If the queue
/// of a slow link filled up, the core would resend the same entries.
pub(super) const BULK_QUEUE: usize = 256;
const _: () =
    assert!(BULK_QUEUE >= 2 * raft::APPENDS_UNDER_WAY_MAX, "the Raft core alone could fill the queue of a slow link");

/// Brings the links in line with the known members. Fails if a thread cannot be started.
pub(crate) fn sync_links(shared: &Arc<PeerContext>) -> Result<()> {
    let mut links = shared.links.0.write();
    // Read under the lock, because another thread may have learned a newer membership.
    let known_members = shared.known_members();
    shared.watermarks.follow(&known_members);
    if let Some(tls) = &shared.endpoint.tls {
        tls.pins.retain(|member| known_members.member(NodeId(member)).is_some());
    }
    if shared.is_stopping() {
        return Ok(());
    }
    for (peer, departed) in links.extract_if(.., |peer, _| known_members.member(*peer).is_none()) {
        departed.end();
        // The peer redials and is then told that it was removed.
        shared.registry.sever(peer);
    }
    // Skip a member with this node's id. It has the same address: one of the two disks is replacing the other.
    for member in known_members.members().filter(|member| member.id != shared.endpoint.id) {
        if let Entry::Vacant(free) = links.entry(member.number) {
            free.insert(Arc::new(start(shared, member.number, &member.id)?));
        }
        sync_forward_link(shared, member, &links[&member.number])?;
    }
    Ok(())
}

/// Keeps a forwarding link to `member` while it can become leader.
fn sync_forward_link(shared: &Arc<PeerContext>, member: &Member, links: &PeerLinks) -> Result<()> {
    let peer = member.number;
    // A lagging node may not have heard that its leader was promoted to voter.
    links.forward.set_voter(member.role == Role::Voter || shared.position.latest().leader == Some(peer));
    let Some(service) = shared.link_service() else { return Ok(()) };
    links.forward.start_dialer_once(|| {
        let to = Dialer { shared: Arc::clone(shared), peer, id: member.id.clone() };
        let dialer = ForwardDialer::new(to, Arc::clone(&links.forward), service);
        let thread = spawn_with_stack(CONNECTION_STACK, &format!("peer-forward-{peer}"), move || dialer.run())?;
        links.threads.lock().push(thread);
        Ok(())
    })
}

/// Like [`sync_links`], but only logs a failure. A periodic task retries.
pub(crate) fn try_sync_links(shared: &Arc<PeerContext>) {
    let Err(error) = sync_links(shared) else { return };
    if shared.notices.changed("links to new members", &error.to_string()) {
        log::warn!(target: "link_lost", "no link to a new member: {error}");
    }
}

fn start(shared: &Arc<PeerContext>, peer: NodeId, id: &str) -> Result<PeerLinks> {
    let to = Dialer { shared: Arc::clone(shared), peer, id: id.to_owned() };
    let control = start_worker(to.clone(), LinkClass::Control, CONTROL_QUEUE)?;
    let bulk = match start_worker(to, LinkClass::Bulk, BULK_QUEUE) {
        Ok(bulk) => bulk,
        Err(error) => {
            control.handle.end();
            return Err(error);
        }
    };
    Ok(PeerLinks {
        control: control.handle,
        bulk: bulk.handle,
        forward: Arc::default(),
        kicks: [control.kick, bulk.kick],
        threads: Mutex::new(vec![control.thread, bulk.thread]),
    })
}

struct StartedWorker {
    handle: LinkHandle,
    /// Cuts the worker's backoff short.
    kick: Sender<()>,
    thread: JoinHandle<()>,
}

fn start_worker(to: Dialer, class: LinkClass, capacity: usize) -> Result<StartedWorker> {
    let thread_name = format!("peer-{}-{}", name(class), to.peer);
    let (sender, queue) = bounded(capacity);
    let (kick, kicked) = bounded(1);
    let handle = LinkHandle::new(sender);
    let worker = LinkWorker { to, class, queue, kick: kicked, handle: handle.clone() };
    let thread = spawn_with_stack(CONNECTION_STACK, &thread_name, move || worker.run())?;
    Ok(StartedWorker { handle, kick, thread })
}
