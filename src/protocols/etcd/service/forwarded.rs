//! The thread that polls the calls of other nodes, as a connection's thread polls its own.

use crate::error::Result;
use crate::forward::call::{InboundCall, ReturnPath, ServeCalls};
use crate::protocols::etcd::call::ReplyMessage;
use crate::protocols::etcd::service::node::Services;
use crate::protocols::etcd::service::unary::{Origin, Sender, Unary, UnaryStep};
use crate::protocols::etcd::service::wire;
use crate::protocols::etcd::status::Status;
use crate::runtime::promise::Waker;
use crate::runtime::threads::{StopSignal, StoppableThread};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often the open calls are checked for cancellation.
const CANCEL_CHECK_INTERVAL: Duration = Duration::from_millis(100);

fn reply(services: &Services, path: &ReturnPath, mut result: std::result::Result<ReplyMessage, Status>) {
    let applied = services.member().map_or(0, |(attached, _)| attached.values.store.applied());
    let rest = result.as_mut().ok().and_then(|message| message.rest.take());
    let (summary, bytes) = wire::write_reply(result, applied);
    path.reply(summary, bytes, rest);
}

/// The thread that runs the calls of other nodes. Dropping this stops it.
pub(crate) struct ForwardedCalls {
    _thread: StoppableThread,
}

type Inbox = Mutex<Vec<InboundCall>>;

impl ForwardedCalls {
    /// Starts the thread. Also returns the function with which the links pass it their calls.
    pub(crate) fn start(services: Arc<Services>) -> Result<(ForwardedCalls, ServeCalls)> {
        let inbox = Arc::<Inbox>::default();
        let receiver = Arc::clone(&inbox);
        let handle = StoppableThread::spawn("etcd-forwarded", move |stop| run(&services, &receiver, &stop))?;
        let thread = handle.thread().clone();
        let serve: ServeCalls = Box::new(move |calls| {
            inbox.lock().append(calls);
            thread.unpark();
        });
        Ok((ForwardedCalls { _thread: handle }, serve))
    }
}

fn run(services: &Arc<Services>, inbox: &Inbox, stop: &StopSignal) {
    let thread = std::thread::current();
    let wake: Waker = Arc::new(move || thread.unpark());
    let mut arrived = Vec::new();
    let mut open = Vec::new();
    let mut check_at = Instant::now();
    while !stop.is_set() {
        std::mem::swap(&mut arrived, &mut inbox.lock());
        for InboundCall { peer, term, id, context, deadline, principal, request, path } in arrived.drain(..) {
            let origin = Origin::Peer { peer, term, id, deadline };
            let sender = Sender { services: Arc::clone(services), principal, origin, wake: Arc::clone(&wake) };
            match wire::method_of(context).and_then(|method| Unary::new(sender, method, request)) {
                Ok(call) => open.push((call, path)),
                Err(status) => reply(services, &path, Err(status)),
            }
        }
        let now = Instant::now();
        if now >= check_at {
            open.retain(|(call, path)| !path.is_closed() || call.cancel());
            check_at = now + CANCEL_CHECK_INTERVAL;
        }
        let mut next = None;
        open.retain_mut(|(call, path)| match call.poll(now) {
            UnaryStep::Pending(time) => {
                next = Some(next.unwrap_or(check_at).min(time));
                true
            }
            UnaryStep::Done(result) => {
                reply(services, path, result);
                false
            }
        });
        // An unpark since the calls were polled is not lost.
        match next {
            Some(time) => std::thread::park_timeout(time.saturating_duration_since(Instant::now())),
            None => std::thread::park(),
        }
    }
}
