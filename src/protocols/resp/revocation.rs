//! Finds out that a connection has lost its login, or the right to a subscription. It is then closed: a pool would keep
//! it after NOPERM, and a subscriber would go deaf without a sign. Each request and message is still checked by itself.

use crate::commands::connection::APPLIED;
use crate::connection::client::{ConnectedClient, Forwarding};
use crate::dispatch::pipeline::Scope;
use crate::dispatch::request::{Action, Request};
use crate::forward::forwarder::Route;
use crate::keyspace::command::Call;
use crate::protocols::resp::encode::{self, hide};
use crate::protocols::resp::parse::request_of;
use crate::service::limits::timeout_ms;
use crate::service::pubsub::Subscriptions;
use crate::service::replies::reply_queue::Closed;
use apexkv_client::protocol::Status;
use apexkv_client::user::Need;
use std::time::{Duration, Instant};

/// How often the leader is asked while it accepts a login that this node does not.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct RevocationCheck {
    /// The last version of the users under which this node has accepted the connection.
    accepted_version: u64,
    asked_at: Option<Instant>,
}

impl RevocationCheck {
    pub(super) fn is_revoked(
        &mut self,
        client: &mut ConnectedClient,
        remote: &mut dyn Forwarding,
        subscriptions: Option<&Subscriptions>,
    ) -> Result<bool, Closed> {
        let version = client.node().users.version();
        if version == self.accepted_version {
            return Ok(false);
        }
        let principal = client.session.caller.principal();
        let is_deaf = || subscriptions.is_some_and(|subscriptions| !subscriptions.are_permitted(&principal.access()));
        // An anonymous client may be about to log in.
        let has_lost_login = principal.identity.name().is_some() && !principal.permissions().include(Need::User);
        if !has_lost_login && !is_deaf() {
            *self = RevocationCheck { accepted_version: version, asked_at: None };
            return Ok(false);
        }
        // This node may lag, or have another root secret than the leader.
        if !can_ask_leader(client) || self.asked_at.is_some_and(|at| at.elapsed() < RECHECK_INTERVAL) {
            return Ok(false);
        }
        let timeout = client.node().shared.election_time();
        let call = Call { command: &APPLIED, args: request_of([APPLIED.name.as_bytes()]) };
        let request =
            Request { action: Action::Call(call), format: encode::format(hide::ALL), timeout_ms: timeout_ms(timeout) };
        client.settle(remote)?;
        client.pipeline.begin(Some(Instant::now()));
        let reply = client.call(remote, request, &principal)?;
        self.asked_at = Some(Instant::now());
        if reply.status == Status::Ok && is_deaf() {
            let has_caught_up = client.wait_until_applied(reply.index, timeout);
            return Ok(has_caught_up && is_deaf());
        }
        Ok(reply.status == Status::Denied)
    }
}

fn can_ask_leader(client: &ConnectedClient) -> bool {
    let forwards = client.pipeline.scope == Scope::Forwardable && client.host.forwarder().is_some();
    (forwards || client.attachment.is_some()) && matches!(client.host.route(), Route::Local(_) | Route::Link(..))
}
