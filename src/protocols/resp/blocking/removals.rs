//! Removes the receipts of delivered items. The client's thread tries it once. If that fails, the sweeper's thread
//! repeats it until it has committed, so the client need not wait, or stay.

use crate::commands::receipts::{ACKNOWLEDGE, ReceiptId};
use crate::connection::client::{ConnectedClient, Forwarding, Host};
use crate::dispatch::pipeline::Scope;
use crate::dispatch::request::{Action, Request};
use crate::keyspace::command::Call;
use crate::protocols::resp::encode::{self, hide};
use crate::protocols::resp::parse::request_of;
use crate::service::limits::timeout_ms;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::session::ClientSession;
use crate::service::users::caller::{Caller, Principal};
use apexkv_client::protocol::Status;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

#[derive(Clone)]
struct Removal {
    id: ReceiptId,
    principal: Arc<Principal>,
}

/// The removals that must be repeated.
#[derive(Default)]
pub(crate) struct PendingRemovals(Mutex<VecDeque<Removal>>);

impl PendingRemovals {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Tries to remove a receipt, for as long as an election takes. Returns false if that must be repeated.
    pub(super) fn remove(&self, id: ReceiptId, client: &mut ConnectedClient, remote: &mut dyn Forwarding) -> bool {
        let call = Call { command: &ACKNOWLEDGE, args: request_of([ACKNOWLEDGE.name.as_bytes(), &id]) };
        let request = Request {
            action: Action::Call(call),
            format: encode::format(hide::ALL),
            timeout_ms: timeout_ms(client.node().shared.election_time()),
        };
        let principal = client.session.caller.principal();
        client.pipeline.begin(Some(Instant::now()));
        let reply = client.call(remote, request, &principal);
        let is_final =
            reply.is_ok_and(|reply| !matches!(reply.status, Status::NotLeader | Status::Busy | Status::Unknown));
        if !is_final {
            self.0.lock().push_back(Removal { id, principal });
        }
        is_final
    }

    /// Repeats the oldest removal. Returns false if there is none, or it has failed again.
    pub(super) fn repeat_next(&self, host: &Arc<Host>, remote: &mut dyn Forwarding) -> bool {
        let Some(Removal { id, principal }) = self.0.lock().front().cloned() else { return false };
        let session = ClientSession {
            caller: Arc::new(Caller::of(principal, false)),
            replies: ReplyQueue::detached(&host.node.outlet),
            addresses: None,
        };
        let mut client = ConnectedClient::new(Arc::clone(host), session);
        client.pipeline.scope = Scope::Forwardable;
        let is_final = self.remove(id, &mut client, remote);
        // Only now, so that a drain waits for the attempt. A failed attempt has added the removal again.
        self.0.lock().pop_front();
        is_final
    }
}
