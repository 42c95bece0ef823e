//! A status link: reports this node's role to a proxy, at each change and every second. It needs no login, and shows
//! nothing but the members and the position of the log.

use crate::connection::attachment::CHECKPOINT_INTERVAL;
use crate::connection::attachment::frames::{Report, Service};
use crate::connection::client::{ConnectedClient, Host};
use crate::connection::protocol::Flow;
use crate::connection::socket::ClientSocket;
use crate::forward::forwarder::Route;
use crate::raft::RoleName;
use crate::replica::position::Position;
use crate::service::replies::format::Encoded;
use crate::service::replies::reply_queue::Closed;
use crate::service::replies::slots::{ReplySlot, Wait};
use crate::storage::files::feature::Feature;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// How often a link looks for the changes that wake nobody, such as a step-down.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The same from an election until the new leader serves.
const ELECTED_POLL_INTERVAL: Duration = Duration::from_millis(2);

static PROCESS: LazyLock<u64> = LazyLock::new(rand::random);

/// Returns `None` unless the node is a member that has recovered its log.
pub(super) fn cluster_of(host: &Host) -> Option<u128> {
    host.forwarder()?;
    Some(host.node.backups.maker.get()?.cluster())
}

fn service_and_term(host: &Host, position: &Position) -> (Service, u64) {
    match host.route() {
        Route::Local(term) if Feature::Origins.is_available_at(host.node.level()) => (Service::Attachments, term),
        Route::Local(term) => (Service::Plain, term),
        Route::Link(link, term) if !link.serves_proxies => (Service::Plain, term),
        Route::Relay => (Service::Plain, position.term),
        Route::Link(..) | Route::None => (Service::None, position.term),
    }
}

pub(super) fn serve(client: &ConnectedClient, socket: &ClientSocket) -> Result<Flow, Closed> {
    let host = &client.host;
    let cluster = cluster_of(host).ok_or(Closed)?;
    let forwarder = host.forwarder().ok_or(Closed)?;
    let node = forwarder.own().ok_or(Closed)?;
    let mut reported = None;
    let mut report_at = Instant::now();
    while !socket.has_hung_up() && !host.node.shared.drain.dismisses_clients() && !forwarder.hides_from_proxies() {
        let position = forwarder.position.latest();
        let (service, term) = service_and_term(host, &position);
        if reported != Some((service, term)) || Instant::now() >= report_at {
            let with_address = |number| (number, host.node.outlet.cluster.client_address(number).unwrap_or_default());
            let members = position.members().iter().map(|member| with_address(member.number)).collect();
            let mut frame = Encoded::default();
            Report { cluster, node, process: *PROCESS, term, applied: position.applied, service, members }
                .put(&mut frame.bytes);
            client.session.replies.push([ReplySlot::Ready(Box::new(frame))], |_| ());
            client.session.replies.wait(Wait::Drained)?;
            reported = Some((service, term));
            report_at = Instant::now() + CHECKPOINT_INTERVAL;
        }
        let is_elected = position.role == Some(RoleName::Leader) && service == Service::None;
        forwarder
            .position
            .wait_for_new_leader(&position, if is_elected { ELECTED_POLL_INTERVAL } else { POLL_INTERVAL });
    }
    Err(Closed)
}
