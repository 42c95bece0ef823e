//! Unary calls on the forwarding link, and the thread that polls those of other nodes as a connection's thread polls its own.
//!
//! The context of a call is its method, and its request is the client's protobuf. The reply is the protobuf for the client, or a gRPC code
//! (1 byte) and a text. Its envelope has the leader's applied index. "No leader" means that the call had no effect.

use crate::error::Result;
use crate::forward::call::{InboundCall, ReturnPath, ServeCalls};
use crate::protocols::etcd::call::{Message, Method};
use crate::protocols::etcd::service::Services;
use crate::protocols::etcd::service::unary::{Origin, Progress, Sender, Unary};
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::promise::Waker;
use crate::runtime::threads::{join_thread, spawn};
use crate::service::format::ReplySummary;
use apexkv_client::protocol::Status as Summary;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::JoinHandle;
use std::time::Instant;

/// The methods that are forwarded. Their positions are their numbers on the link, so further ones go to the end.
const METHODS: [Method; 12] = [
    Method::Range,
    Method::Put,
    Method::DeleteRange,
    Method::Txn,
    Method::Compact,
    Method::LeaseGrant,
    Method::LeaseRevoke,
    Method::LeaseKeepAlive,
    Method::LeaseTimeToLive,
    Method::LeaseLeases,
    Method::MemberList,
    Method::Authenticate,
];

const UNKNOWN_METHOD: Status = Status::constant(Code::Unimplemented, "the leader does not know this method; upgrade all nodes");

pub(super) fn context_of(method: Method) -> u64 {
    METHODS.iter().position(|listed| *listed == method).unwrap_or(METHODS.len()) as u64
}

/// Returns the error in the leader's reply, if it is one.
pub(super) fn read_error(summary: ReplySummary, bytes: &[u8]) -> Option<Status> {
    use Code::{
        Cancelled, DataLoss, DeadlineExceeded, FailedPrecondition, Internal, InvalidArgument, NotFound, OutOfRange, PermissionDenied,
        ResourceExhausted, Unauthenticated, Unavailable, Unimplemented, Unknown,
    };
    let (number, text) = bytes.split_first().filter(|_| summary.status != Summary::Ok)?;
    let codes = [
        Cancelled,
        InvalidArgument,
        DeadlineExceeded,
        NotFound,
        PermissionDenied,
        ResourceExhausted,
        FailedPrecondition,
        OutOfRange,
        Unimplemented,
        Internal,
        Unavailable,
        DataLoss,
        Unauthenticated,
    ];
    let code = codes.into_iter().find(|code| *code as u8 == *number).unwrap_or(Unknown);
    Some(Status::new(code, String::from_utf8_lossy(text).into_owned()))
}

fn reply(services: &Services, path: &ReturnPath, result: std::result::Result<Message, Status>) {
    let index = services.member().map_or(0, |(attached, _)| attached.values.store.applied());
    match result {
        Ok(message) => path.reply(ReplySummary { status: Summary::Ok, index }, message.bytes),
        Err(Status { code, message }) => {
            path.reply(ReplySummary { status: Summary::Error, index }, [&[code as u8], message.as_bytes()].concat())
        }
    }
}

/// The thread that runs the calls of other nodes. Dropping this stops it.
pub(crate) struct ForwardedCalls {
    inbox: Arc<Inbox>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Inbox {
    calls: Mutex<Vec<InboundCall>>,
    is_closed: AtomicBool,
}

impl ForwardedCalls {
    /// Starts the thread. Also returns the function with which the links pass it their calls.
    pub(crate) fn start(services: Arc<Services>) -> Result<(ForwardedCalls, ServeCalls)> {
        let inbox = Arc::<Inbox>::default();
        let (receiver, sender) = (Arc::clone(&inbox), Arc::clone(&inbox));
        let handle = spawn("etcd-forwarded", move || run(&services, &receiver))?;
        let thread = handle.thread().clone();
        let serve: ServeCalls = Box::new(move |calls| {
            sender.calls.lock().append(calls);
            thread.unpark();
        });
        Ok((ForwardedCalls { inbox, thread: Some(handle) }, serve))
    }
}

impl Drop for ForwardedCalls {
    fn drop(&mut self) {
        self.inbox.is_closed.store(true, SeqCst);
        self.thread.take().into_iter().inspect(|handle| handle.thread().unpark()).for_each(join_thread);
    }
}

fn run(services: &Arc<Services>, inbox: &Inbox) {
    let thread = std::thread::current();
    let wake: Waker = Arc::new(move || thread.unpark());
    let (mut arrived, mut open) = (Vec::new(), Vec::new());
    while !inbox.is_closed.load(SeqCst) {
        std::mem::swap(&mut arrived, &mut inbox.calls.lock());
        for InboundCall { peer, term, context, deadline, principal, request, path } in arrived.drain(..) {
            let origin = Origin::Peer { peer, term, deadline };
            let sender = Sender { services: Arc::clone(services), principal, origin, wake: Arc::clone(&wake) };
            match METHODS.get(context as usize).ok_or(UNKNOWN_METHOD).and_then(|method| Unary::new(sender, *method, request)) {
                Ok(call) => open.push((call, path)),
                Err(status) => reply(services, &path, Err(status)),
            }
        }
        let (now, mut next) = (Instant::now(), None);
        open.retain_mut(|(call, path)| match call.poll(now) {
            Progress::Pending(time) => {
                next = Some(next.map_or(time, |next: Instant| next.min(time)));
                true
            }
            Progress::Done(result) => {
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
