//! The thread of a blocked client sleeps in poll(2), on the notifier's signal and on the end of its input. Later
//! commands wait.

use crate::connection::attachment::DEAD_LINK_TIMEOUT;
use crate::connection::client::ConnectedClient;
use crate::connection::handle::Transport;
use crate::connection::input::ReceiveBuffer;
use crate::connection::socket::ClientSocket;
use crate::runtime::bell::BellListener;
use crate::runtime::system::has_spare_files;
use crate::runtime::wake::Wake;
use crate::service::fault::Fault;
use crate::service::replies::flusher::timespec;
use crate::service::replies::reply::Reply;
use crate::watch::node::Watches;
use crate::watch::registry::Watcher;
use crate::watch::waiters::Waiter;
use parking_lot::Mutex;
use rustix::event::{PollFd, PollFlags, poll};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};

pub(super) const NO_LINKS: &str = "blocking commands are not available, because the leader runs release 0.1.0 or this \
                                   node is embedded. When all nodes run this release, run `apexkv-client upgrade`";
const NO_DESCRIPTOR: &str =
    "this node has too few file descriptors left for a blocked client; raise its ulimit -n, or ask another node";
/// Longer than a round trip to a client in the same region.
const RESET_TIMEOUT: Duration = Duration::from_millis(50);

impl Watcher for Wake {
    fn wake(&self) {
        self.signal();
    }
}

/// What a connection needs to wait. It is kept for the next command, because it has a file descriptor.
pub(crate) struct Sleeper {
    pub(super) watches: Arc<Watches>,
    pub(super) waiter: Waiter,
    wake: Arc<Wake>,
}

impl Sleeper {
    pub(super) fn new(client: &ConnectedClient) -> Result<Sleeper, Fault> {
        let watches = Arc::clone(client.host.watches().ok_or(Fault::failed(NO_LINKS))?);
        let wake = Arc::new(
            Wake::new()
                .ok()
                .filter(|wake| has_spare_files(&wake.descriptor()))
                .ok_or(Fault::overload(NO_DESCRIPTOR))?,
        );
        Ok(Sleeper { waiter: Waiter::new(Arc::clone(&watches), Arc::clone(&wake) as Arc<dyn Watcher>), watches, wake })
    }

    /// Sleeps until it is woken, at most until `until`. Returns false if the client has hung up.
    pub(super) fn sleep(&self, input: &mut ReceiveBuffer, bell: &BellListener, until: Instant) -> bool {
        if input.has_received_end() {
            return false;
        }
        let signal = PollFd::from_borrowed_fd(self.wake.descriptor(), PollFlags::IN);
        let events = if input.may_read_ahead() { PollFlags::RDHUP | PollFlags::IN } else { PollFlags::RDHUP };
        let mut descriptors =
            [PollFd::new(input.socket(), events), bell.poll_entry(&signal), input.push_entry(&signal), signal];
        // Ignore errors: after an interruption, nothing is reported as ready.
        let _ = poll(&mut descriptors, Some(&timespec(until.saturating_duration_since(Instant::now()))));
        let [has_event, _, _, is_woken] = descriptors.map(|descriptor| !descriptor.revents().is_empty());
        if is_woken {
            self.wake.clear();
        }
        !(has_event && input.has_hung_up())
    }
}

/// Lets another connection end a client's wait, as CLIENT UNBLOCK does.
#[derive(Default)]
pub(crate) struct Unblocker(Mutex<Option<OpenWait>>);

struct OpenWait {
    wake: Arc<Wake>,
    reply: Option<Reply<'static>>,
}

impl Unblocker {
    /// Ends the wait with `reply`, unless an attempt that is in flight succeeds. Returns whether the client was
    /// waiting.
    pub(crate) fn unblock(&self, reply: Reply<'static>) -> bool {
        let mut open = self.0.lock();
        let Some(wait) = open.as_mut().filter(|wait| wait.reply.is_none()) else { return false };
        wait.reply = Some(reply);
        wait.wake.signal();
        true
    }
}

/// Until it is dropped, a client counts as blocked, and can be unblocked.
pub(super) struct Blocked<'a> {
    count: &'a AtomicUsize,
    unblocker: Arc<Unblocker>,
}

impl<'a> Blocked<'a> {
    pub(super) fn new(count: &'a AtomicUsize, unblocker: Arc<Unblocker>, sleeper: &Sleeper) -> Blocked<'a> {
        *unblocker.0.lock() = Some(OpenWait { wake: Arc::clone(&sleeper.wake), reply: None });
        count.fetch_add(1, SeqCst);
        Blocked { count, unblocker }
    }

    /// Returns the reply with which another connection has ended the wait.
    pub(super) fn imposed_reply(&self) -> Option<Reply<'static>> {
        self.unblocker.0.lock().as_ref()?.reply.clone()
    }
}

impl Drop for Blocked<'_> {
    fn drop(&mut self) {
        *self.unblocker.0.lock() = None;
        self.count.fetch_sub(1, SeqCst);
    }
}

/// Until it is dropped, an attachment ends when its proxy stops acknowledging the checkpoints. Otherwise the pop of a
/// cut-off worker would take a job minutes later. At other times, a slow reader would trip this timeout.
pub(super) struct LinkTimeout(Arc<Transport>);

impl LinkTimeout {
    pub(super) fn start(transport: Arc<Transport>) -> LinkTimeout {
        transport.socket.set_acknowledgement_timeout(Some(DEAD_LINK_TIMEOUT));
        LinkTimeout(transport)
    }
}

impl Drop for LinkTimeout {
    fn drop(&mut self) {
        self.0.socket.set_acknowledgement_timeout(None);
    }
}

/// Whether the client has reset the connection, as its system does if the socket was closed before the reply was read.
/// A client that has closed only its sending side, or has left in order with the reply, sends no reset.
pub(super) fn has_refused_reply(socket: &ClientSocket) -> bool {
    let mut events = [PollFd::new(socket, PollFlags::empty())];
    socket.has_hung_up()
        && poll(&mut events, Some(&timespec(RESET_TIMEOUT))).is_ok()
        && events[0].revents().contains(PollFlags::ERR)
}
