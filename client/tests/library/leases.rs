//! Leases, locks, elections and registrations against an in-memory node.

use crate::client;
use crate::fake::{Act, FakeNode, reply_to};
use apexkv_client::protocol::Command;
use apexkv_client::protocol::coordination::{LEASE, LEASE_GRANT, LEASE_RENEW};
use apexkv_client::testing::MemoryNode;
use apexkv_client::{
    Cancel, Client, Connection, Error, Lease, LeaseMonitor, Lock, LockOptions, Registration, Transacted, Watch,
};
use apexkv_kit::wait_until;
use std::assert_matches;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// A TTL that no test outlasts.
const LONG: Duration = Duration::from_secs(600);
/// A TTL for tests that wait for a renewal. A slow machine has more than half of it to make one.
const SHORT: Duration = Duration::from_secs(3);

fn started() -> (MemoryNode, Client) {
    let node = MemoryNode::start().expect("a free port");
    let client = client([&node.endpoint()]);
    (node, client)
}

fn queue_length(client: &mut Client) -> usize {
    client.snapshot(b"l/").expect("a leader").pairs.len()
}

fn is_lost<T>(result: Result<T, Error>, why: &str) -> bool {
    matches!(result, Err(Error::LeaseLost { reason, .. }) if reason.contains(why))
}

/// Forwards plain requests to `node`, and lets `fault` decide what becomes of each response.
fn proxy(node: &MemoryNode, mut fault: impl FnMut(&[u8], Vec<u8>) -> Act + Send + 'static) -> FakeNode {
    let deadline = Instant::now() + LONG;
    let mut connection = Connection::open(&node.endpoint(), LONG, deadline).expect("the node listens");
    FakeNode::start(move |frame, _| {
        if frame[0] >= 0x80 {
            return Act::Close;
        }
        connection.send(frame, deadline).expect("the node reads");
        let response = connection.receive(deadline).expect("the node responds");
        fault(frame, reply_to(frame, response.status_byte, response.payload))
    })
}

#[test]
fn handles_can_be_shared_between_threads() {
    fn shared<T: Send + Sync>() {}
    shared::<(Lease, Lock, LeaseMonitor, Registration, Watch, Cancel)>();
}

#[test]
fn a_lease_by_hand_takes_its_keys_with_it() {
    let (_node, mut client) = started();
    assert_matches!(client.grant_lease(Duration::from_millis(99)), Err(Error::Usage(_)));
    let lease = client.grant_lease(LONG).expect("a leader");
    client.set_leased(b"k", b"v", lease).expect("the lease exists");
    assert_eq!((client.renew_lease(lease), client.get(b"k")), (Ok(LONG), Ok(Some(b"v".to_vec()))));
    assert_eq!((client.revoke_lease(lease), client.revoke_lease(lease), client.get(b"k")), (Ok(()), Ok(()), Ok(None)));
    assert!(is_lost(client.renew_lease(lease), "") && is_lost(client.set_leased(b"k", b"v", lease), ""));
}

#[test]
fn a_lease_lives_until_it_and_its_locks_are_dropped() {
    let (node, mut client) = started();
    let lease = client.lease(Duration::MAX).expect("a leader");
    lease.set(b"k", b"v").expect("the lease exists");
    let lock = lease.lock(b"l").expect("it is free");
    let nested = lease.lock(b"l/a").expect("it is another lock");
    let monitor = lease.monitor();
    assert_eq!(lock.key(), format!("l/{}", lease.id()).as_bytes());
    assert!(matches!(lease.lock(b"l"), Err(Error::Usage(_))), "a second time");
    assert!(
        matches!(lease.lock(b""), Err(Error::Usage(_)))
            && matches!(lease.acquire(&LockOptions::new(b"m").slots(0)), Err(Error::Usage(_)))
    );
    drop((lease, nested));
    assert_eq!((lock.check(), queue_length(&mut client), node.leases().len()), (Ok(()), 1, 1));
    drop(lock);
    assert_eq!((client.get(b"k"), node.leases()), (Ok(None), vec![]));
    assert!(is_lost(monitor.check(), "revoked") && monitor.remaining().is_zero());
}

#[test]
fn waiters_get_the_lock_in_order_even_if_one_leaves() {
    let (node, mut client) = started();
    let cancel = Cancel::new();
    let order = Mutex::new(Vec::new());
    let first = client.lease(LONG).and_then(|lease| lease.campaign(b"l", b"first")).expect("it is free");
    let leader = client.leader(b"l").expect("a leader").expect("a winner");
    assert_eq!((&leader.key[..], &leader.value[..], leader.version), (first.key(), &b"first"[..], first.token()));
    thread::scope(|scope| {
        for number in 0..4 {
            let lease = client.lease(LONG).expect("a leader");
            let order = &order;
            let options = if number == 1 { LockOptions::new(b"l").cancel(&cancel) } else { LockOptions::new(b"l") };
            scope.spawn(move || {
                let lock = lease.acquire(&options);
                order.lock().expect("no panic").push((number, lock.as_ref().err().cloned()));
            });
            wait_until("it has joined the queue", || queue_length(&mut client) == number + 2);
        }
        cancel.cancel();
        wait_until("the second waiter has left", || order.lock().expect("no panic").len() == 1);
        node.disconnect();
        let condition = first.condition().set(b"data", b"late");
        assert_eq!(first.release(), Ok(()));
        assert_matches!(client.transact(&condition), Ok(Transacted::Refused { .. }));
    });
    assert_eq!(*order.lock().expect("no panic"), [(1, Some(Error::Cancelled)), (0, None), (2, None), (3, None)]);
    assert_eq!(client.leader(b"l"), Ok(None));
}

#[test]
fn a_wait_that_times_out_leaves_the_queue_and_keeps_the_lease() {
    let (_node, mut client) = started();
    let held = client.lock(b"l", LONG).expect("it is free");
    let lease = client.lease(LONG).expect("a leader");
    for timeout in [Duration::ZERO, Duration::from_millis(80)] {
        let result = lease.acquire(&LockOptions::new(b"l").timeout(timeout));
        assert!(matches!(result, Err(Error::NotAcquired { waited, .. }) if waited >= timeout), "{result:?}");
        assert_eq!(queue_length(&mut client), 1);
    }
    let token = held.token();
    drop(held);
    assert!(lease.acquire(&LockOptions::new(b"l").timeout(Duration::ZERO)).expect("it is free").token() > token);
}

#[test]
fn a_semaphore_admits_as_many_holders_as_it_has_slots() {
    let (_node, client) = started();
    for slots in [1, 3] {
        let options = LockOptions::new(b"l").slots(slots);
        let inside = AtomicUsize::new(0);
        let take = |timeout| client.lease(LONG)?.acquire(&options.clone().timeout(timeout));
        let all: Vec<Lock> = (0..slots).map(|_| take(Duration::ZERO).expect("a free slot")).collect();
        assert_matches!(take(Duration::ZERO), Err(Error::NotAcquired { .. }));
        thread::scope(|scope| {
            for _ in 0..6 {
                scope.spawn(|| {
                    let lease = client.lease(LONG).expect("a leader");
                    for _ in 0..10 {
                        let _lock = lease.acquire(&options).expect("its turn comes");
                        assert!(inside.fetch_add(1, Ordering::SeqCst) < slots);
                        thread::yield_now();
                        inside.fetch_sub(1, Ordering::SeqCst);
                    }
                });
            }
            drop(all);
        });
    }
}

#[test]
fn a_waiter_whose_key_was_deleted_does_not_take_the_lock() {
    let (_node, mut client) = started();
    let held = client.lock(b"l", LONG).expect("it is free");
    let lease = client.lease(LONG).expect("a leader");
    let key = format!("l/{}", lease.id());
    let waiter = thread::spawn(move || lease.lock(b"l"));
    wait_until("its key is deleted", || client.delete(key.as_bytes()).expect("a leader").is_some());
    drop(held);
    assert!(is_lost(waiter.join().expect("no panic"), "was deleted"));
}

#[test]
fn a_renewal_extends_the_deadline_or_finds_the_loss() {
    let (node, mut client) = started();
    let leases = [(); 3].map(|()| client.lease(SHORT).expect("a leader"));
    let [kept, deleted, expired] =
        [0, 1, 2].map(|number| leases[number].lock(&[b'a' + number as u8]).expect("it is free"));
    client.delete(deleted.key()).expect("a leader");
    assert!(node.expire_lease(leases[2].id()));
    assert!(is_lost(deleted.monitor().wait_lost(LONG).map_or(Ok(()), Err), "was deleted"));
    assert!(expired.monitor().wait_until(Duration::ZERO, LONG) && is_lost(expired.release(), ""));
    assert_eq!((kept.monitor().wait_lost(SHORT * 2 / 3), kept.release()), (None, Ok(())));
}

#[test]
fn the_holder_learns_of_its_deadline_while_renewals_hang() {
    let node = started().0;
    let ttl = Duration::from_secs(1);
    let hanging =
        proxy(
            &node,
            |frame, response| {
                if frame[0] == LEASE && frame[9] == LEASE_RENEW { Act::Silence } else { Act::Send(response) }
            },
        );
    let lease = client([&hanging.endpoint]).lease(ttl).expect("a leader");
    let granted = Instant::now();
    let monitor = lease.monitor();
    assert!(monitor.wait_until(ttl / 2, Duration::MAX) && monitor.remaining() <= ttl / 2);
    thread::sleep((ttl * 9 / 10).saturating_sub(granted.elapsed()));
    assert!(is_lost(monitor.check(), "no renewal") && is_lost(lease.lock(b"l"), "no renewal"));
}

#[test]
fn a_delayed_grant_leaves_less_time() {
    let node = started().0;
    let delay = Duration::from_millis(100);
    let slow = proxy(&node, move |frame, response| {
        if frame[0] == LEASE && frame[9] == LEASE_GRANT {
            thread::sleep(delay);
        }
        Act::Send(response)
    });
    assert!(client([&slow.endpoint]).lease(LONG).expect("a leader").monitor().remaining() <= LONG - delay);
}

#[test]
fn a_lock_survives_the_lost_response_to_its_creation() {
    let (node, mut direct) = started();
    let lossy =
        proxy(&node, |frame, response| if frame[0] == Command::Txn as u8 { Act::Close } else { Act::Send(response) });
    // The key's creation is applied through the proxy, and then repeated at the node.
    let lease = client([&lossy.endpoint, &node.endpoint()]).lease(LONG).expect("a leader");
    let lock = lease.lock(b"l").expect("it is free");
    assert_eq!(direct.state(lock.key()).map(|state| state.version), Ok(lock.token()));
    let transactions = || lossy.frames().iter().filter(|frame| frame[0] == Command::Txn as u8).count();
    assert_eq!((transactions(), lock.release(), queue_length(&mut direct)), (1, Ok(()), 0));
}

#[test]
fn a_release_that_fails_gives_up_the_lease() {
    let (node, client) = started();
    let lease = client
        .settings()
        .timeout(Duration::from_secs(2))
        .build()
        .and_then(|client| client.lease(LONG))
        .expect("a leader");
    let lock = lease.lock(b"l").expect("it is free");
    node.set_available(false);
    assert_matches!(lock.release(), Err(Error::Unavailable { .. }));
    assert!(is_lost(lease.monitor().check(), "releasing a lock failed"), "renewals would keep the lock for ever");
}

#[test]
fn a_registration_comes_back_and_leaves_the_value_of_another_client_alone() {
    let (node, mut client) = started();
    let ttl = Duration::from_millis(900);
    client.set(b"service", b"stale").expect("a leader");
    let registration = client.register(b"service", b"mine", ttl).expect("a leader");
    let is_back =
        |client: &mut Client| client.get(b"service") == Ok(Some(b"mine".to_vec())) && registration.is_registered();
    wait_until("it is registered", || is_back(&mut client));
    for lease in node.leases() {
        node.expire_lease(lease);
    }
    wait_until("it is back after its lease", || is_back(&mut client));
    let version = client.set(b"service", b"other").expect("a leader");
    wait_until("it notices", || !registration.is_registered());
    assert_eq!(client.state(b"service").map(|state| state.version), Ok(version));
    client.delete(b"service").expect("a leader");
    wait_until("it is back after the other value", || is_back(&mut client));
    assert_eq!((registration.check(), registration.deregister(), client.get(b"service")), (Ok(()), Ok(()), Ok(None)));
}
