//! Calls on a node that has no leader. `tests/cluster/etcd` has those that get one.

use super::Services;
use super::unary::{Origin, Progress, Sender, Unary};
use crate::connection::client::Host;
use crate::dispatch::node::NodeContext;
use crate::protocols::etcd::call::Method;
use crate::protocols::etcd::messages::PutRequest;
use crate::protocols::etcd::status::Status;
use crate::raft::NodeId;
use crate::service::flusher::Flusher;
use crate::service::memory::ClientMemory;
use crate::service::reply_queue::Outlet;
use crate::service::reply_queue::fixture::NoCluster;
use crate::service::users::caller::Principal;
use prost::Message as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

const CLIENT: Origin = Origin::Client { deadline: None, requires_leader: false };

fn services() -> Arc<Services> {
    let flusher = Flusher::new().expect("a descriptor");
    let outlet = Arc::new(Outlet { metrics: Arc::default(), cluster: Arc::new(NoCluster), memory: ClientMemory::new(4 << 20), flusher });
    let (shared, users, attached, backups, is_stopping, forwarder, watches) = Default::default();
    let node = Arc::new(NodeContext { shared, outlet, users, tls: None, attached, backups, is_stopping });
    Services::new(Arc::new(Host { node, forwarder, watches }))
}

fn put(services: &Arc<Services>, origin: Origin, value_bytes: usize) -> Result<Unary, Status> {
    let principal = Principal::new(&services.node().users, Default::default());
    let request = PutRequest { key: b"key".to_vec(), value: vec![1; value_bytes], ..PutRequest::default() };
    Unary::new(Sender { services: Arc::clone(services), principal, origin, wake: Arc::new(|| ()) }, Method::Put, request.encode_to_vec())
}

/// Polls a call whenever it asks for that, on a simulated clock. Returns the times of the polls since `began`, and the error.
fn polls(mut call: Unary, began: Instant) -> (Vec<Duration>, Option<Status>) {
    let (mut now, mut times) = (Instant::now(), Vec::new());
    loop {
        times.push(now - began);
        match call.poll(now) {
            Progress::Pending(next) => now = next,
            Progress::Done(result) => return (times, result.err()),
        }
    }
}

#[test]
fn a_call_waits_for_a_leader_until_the_earlier_of_its_deadline_and_the_request_timeout() {
    let (services, second) = (services(), Duration::from_secs(1));
    let timeout = services.node().shared.limits.request_timeout;
    let began = Instant::now();
    let until = |deadline| Origin::Client { deadline: Some(began + deadline), requires_leader: false };
    let (times, error) = polls(put(&services, until(timeout - second), 1).expect("it fits"), began);
    assert_eq!((times.last(), error), (Some(&(timeout - second)), Some(Status::NO_LEADER)));
    assert!(times.len() < 1_000 && times.windows(2).all(|pair| pair[1] - pair[0] <= Duration::from_millis(8)), "{times:?}");
    for origin in [CLIENT, until(1_000 * timeout)] {
        let (times, error) = polls(put(&services, origin, 1).expect("it fits"), began);
        assert!(times.last().is_some_and(|last| (timeout..100 * timeout).contains(last)) && error == Some(Status::NO_LEADER));
    }
}

#[test]
fn the_call_of_another_node_is_returned_at_once() {
    let (services, now) = (services(), Instant::now());
    let origin = Origin::Peer { peer: NodeId(2), term: 1, deadline: now + Duration::from_secs(3_600) };
    let (times, error) = polls(put(&services, origin, 1).expect("it fits"), now);
    assert_eq!((times.len(), error), (1, Some(Status::NO_LEADER)));
}

#[test]
fn waiting_calls_are_bounded_by_their_number_and_their_bytes() {
    let services = services();
    for (value_bytes, expected) in [(1, 900..1_100), (100 << 10, 5..7), (1, 900..1_100)] {
        let waiting: Vec<Unary> = (0..2_000).map_while(|_| put(&services, CLIENT, value_bytes).ok()).collect();
        assert!(expected.contains(&waiting.len()), "{} calls with {value_bytes} bytes", waiting.len());
        assert_eq!(put(&services, CLIENT, 1).err(), Some(Status::TOO_MANY_REQUESTS));
    }
}
