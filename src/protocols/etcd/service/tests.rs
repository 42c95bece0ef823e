//! Calls on a node that has no leader, and reads that need no confirmation. `tests/cluster/etcd` has the others.

use super::Services;
use super::unary::{Origin, Sender, Unary, UnaryStep};
use crate::connection::client::Host;
use crate::dispatch::node::NodeContext;
use crate::protocols::etcd::call::{Method, ReplyMessage};
use crate::protocols::etcd::header::Headers;
use crate::protocols::etcd::messages::{PutRequest, RangeRequest, Request, RequestOp, TxnRequest};
use crate::protocols::etcd::status::Status;
use crate::raft::NodeId;
use crate::runtime::deadline::Deadline;
use crate::runtime::workers::BoxedTask;
use crate::service::cluster::standing::Standing;
use crate::service::users::Users;
use crate::service::users::caller::Principal;
use crate::storage::files::record::Operation;
use apexkv_client::user::Hash;
use apexkv_kit::wait_for;
use parking_lot::RwLock;
use prost::Message as _;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

const CLIENT: Origin =
    Origin::Client { is_grpc: true, deadline: None, requires_leader: false, leaves_at: Standing::Withdrawn };
/// Longer than any test takes.
const TIMEOUT: Duration = Duration::from_secs(60);

fn services() -> Arc<Services> {
    services_with(Arc::default())
}

fn services_with(users: Arc<Users>) -> Arc<Services> {
    let node = NodeContext::without_log(users, 4 << 20);
    Services::new(Arc::new(Host::new(node)))
}

fn put(services: &Arc<Services>, origin: Origin, value_bytes: usize) -> Result<Unary, Status> {
    let principal = Principal::new(&services.node().users, Default::default(), "a test".into());
    let request = PutRequest { key: b"key".to_vec(), value: vec![1; value_bytes], ..PutRequest::default() };
    Unary::new(
        Sender { services: Arc::clone(services), principal, origin, wake: Arc::new(|| ()) },
        Method::Put,
        request.encode_to_vec(),
    )
}

/// Polls a call whenever it asks for that, on a simulated clock. Returns the times of the polls since `began`, and the
/// error.
fn polls(mut call: Unary, began: Instant) -> (Vec<Duration>, Option<Status>) {
    let mut now = Instant::now();
    let mut times = Vec::new();
    loop {
        times.push(now - began);
        match call.poll(now) {
            UnaryStep::Pending(next) => now = next,
            UnaryStep::Done(result) => return (times, result.err()),
        }
    }
}

#[test]
fn a_call_waits_for_a_leader_until_the_earlier_of_its_deadline_and_the_request_timeout() {
    let services = services();
    let second = Duration::from_secs(1);
    let timeout = services.node().shared.limits.request_timeout;
    let began = Instant::now();
    let until = |deadline| Origin::Client {
        is_grpc: true,
        deadline: Some(began + deadline),
        requires_leader: false,
        leaves_at: Standing::Withdrawn,
    };
    let (times, error) = polls(put(&services, until(timeout - second), 1).expect("it fits"), began);
    assert_eq!((times.last(), error), (Some(&(timeout - second)), Some(Status::NO_LEADER)));
    assert!(
        times.len() < 1_000 && times.windows(2).all(|pair| pair[1] - pair[0] <= Duration::from_millis(8)),
        "{times:?}"
    );
    for origin in [CLIENT, until(1_000 * timeout)] {
        let (times, error) = polls(put(&services, origin, 1).expect("it fits"), began);
        assert!(
            times.last().is_some_and(|last| (timeout..100 * timeout).contains(last))
                && error == Some(Status::NO_LEADER)
        );
    }
}

#[test]
fn the_call_of_another_node_is_returned_at_once() {
    let services = services();
    let now = Instant::now();
    let origin = Origin::Peer { peer: NodeId(2), term: 1, id: None, deadline: Deadline::timeout(now, TIMEOUT) };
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

#[test]
fn calls_without_a_login_take_no_memory_from_users() {
    let services = services_with(Arc::new(Users::new(Some(Hash::of(b"secret")), false)));
    let waiting: Vec<Unary> = (0..2_000).map_while(|_| put(&services, CLIENT, 1).ok()).collect();
    assert!((50..70).contains(&waiting.len()), "{} calls", waiting.len());
    assert!(!services.node().outlet.memory.session.is_above(usize::MAX));
    let principal = Principal::system(&services.node().users);
    assert!(
        Unary::new(Sender { services, principal, origin: CLIENT, wake: Arc::new(|| ()) }, Method::Status, Vec::new())
            .is_ok()
    );
}

/// Returns the services of the leader of term 1, which has the keys `large` and `medium`. Its memory for replies has
/// 1.5 MiB.
fn leader() -> Arc<Services> {
    let services = services();
    let value = vec![1; 600_000];
    let operations =
        [Operation::Set { key: b"large", value: &value }, Operation::Set { key: b"medium", value: &value[..100_000] }];
    let (attached, ..) = services.node().attach_log(&operations);
    attached.raft.read_index.set_serving(1);
    attached.raft.read_index.set_level(2);
    services.attach(Headers::new(1, NodeId(1), Arc::default(), Arc::clone(&attached.values.store)));
    services
}

/// Creates a serializable read that another node has forwarded.
fn get(services: &Arc<Services>, key: &str) -> Unary {
    let principal = Principal::new(&services.node().users, Default::default(), "a test".into());
    let origin =
        Origin::Peer { peer: NodeId(2), term: 1, id: None, deadline: Deadline::timeout(Instant::now(), TIMEOUT) };
    let request = RangeRequest { key: key.into(), serializable: true, ..RangeRequest::default() }.encode_to_vec();
    Unary::new(
        Sender { services: Arc::clone(services), principal, origin, wake: Arc::new(|| ()) },
        Method::Range,
        request,
    )
    .expect("it fits")
}

fn reply(call: &mut Unary) -> Option<ReplyMessage> {
    if let UnaryStep::Done(result) = call.poll(Instant::now()) { Some(result.expect("a reply")) } else { None }
}

#[test]
fn a_reply_waits_for_memory_and_holds_up_none_that_fits() {
    let services = leader();
    let [mut first, mut waiting, mut abandoned, mut medium] =
        ["large", "large", "large", "medium"].map(|key| get(&services, key));
    let wait_for_waiters =
        |count| wait_for("the count", TIMEOUT, || (services.waiting_readers.load(Relaxed) == count).then_some(()));
    let unsent = wait_for("the first reply", TIMEOUT, || reply(&mut first));
    assert!(reply(&mut waiting).is_none() && reply(&mut abandoned).is_none());
    wait_for_waiters(2);
    assert!(wait_for("the reply that fits", TIMEOUT, || reply(&mut medium)).bytes.len() > 100_000);
    drop(abandoned);
    wait_for_waiters(1);
    assert!(reply(&mut waiting).is_none());
    let ReplyMessage { bytes, reservation, .. } = unsent;
    drop(reservation);
    assert_eq!(wait_for("the reply that has waited", TIMEOUT, || reply(&mut waiting)).bytes.len(), bytes.len());
    assert_eq!(services.waiting_readers.load(Relaxed), 0);
}

#[test]
fn a_request_stays_charged_while_the_queue_of_the_readers_has_it() {
    let services = leader();
    let session = &services.node().outlet.memory.session;
    let gate = Arc::new(RwLock::new(()));
    let closed = gate.write();
    // More tasks than the pool has threads.
    services
        .readers
        .submit((0..64).map(|_| Arc::clone(&gate)).map(|gate| Box::new(move || drop(gate.read())) as BoxedTask));
    assert!(reply(&mut get(&services, "large")).is_none());
    assert!(session.is_above(usize::MAX));
    drop(closed);
    wait_for("the release", TIMEOUT, || (!session.is_above(usize::MAX)).then_some(()));
}

#[test]
fn a_txn_is_charged_for_its_decoded_operations() {
    let services = services();
    let range =
        RequestOp { request: Some(Request::RequestRange(RangeRequest { key: vec![1], ..RangeRequest::default() })) };
    let request = TxnRequest { success: vec![range; 128], ..TxnRequest::default() }.encode_to_vec();
    let principal = Principal::new(&services.node().users, Default::default(), "a test".into());
    let sender = Sender { services: Arc::clone(&services), principal, origin: CLIENT, wake: Arc::new(|| ()) };
    let waiting: Vec<Unary> =
        (0..1_000).map_while(|_| Unary::new(sender.clone(), Method::Txn, request.clone()).ok()).collect();
    let fitting = services.node().outlet.memory.session.limit() / (128 * size_of::<RequestOp>());
    assert!((fitting / 2..=fitting + 1).contains(&waiting.len()), "{} calls", waiting.len());
}

#[test]
fn long_work_extends_the_timeout_of_a_call_but_not_beyond_its_deadline_or_its_cancellation() {
    let timeout = services().node().shared.limits.request_timeout;
    let hour = Duration::from_secs(3_600);
    for (deadline, is_cancelled, waits) in [(hour, false, true), (timeout, false, false), (hour, true, false)] {
        let services = services();
        let began = Instant::now();
        services.node().shared.long_work.proceed(Default::default(), began, began + hour, hour);
        let deadline = Some(began + deadline);
        let origin = Origin::Client { is_grpc: true, deadline, requires_leader: false, leaves_at: Standing::Withdrawn };
        let mut call = put(&services, origin, 1).expect("it fits");
        if is_cancelled {
            call.cancel();
        }
        assert_eq!(matches!(call.poll(began + hour / 2), UnaryStep::Pending(_)), waits);
    }
}
