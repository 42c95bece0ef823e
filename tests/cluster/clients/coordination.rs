//! The client library against real nodes: exactly-once writes, watches and locks, across failovers and with a user's
//! permissions.

use crate::harness::node::TIMEOUT;
use crate::harness::{Cluster, rounds, wait_for};
use apexkv_client::protocol::Status;
use apexkv_client::user::{Grant, Hash, User};
use apexkv_client::{Client, Error, LockOptions, Transacted, Transaction, Watch, WatchOptions};
use rustix::process::Signal;
use std::assert_matches;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

/// A TTL that no test outlasts.
const LONG: Duration = Duration::from_secs(600);

/// Stops the workers when it is dropped, which also happens when the test fails.
struct Running<'a>(&'a AtomicBool);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

/// Waits until each worker has done its work a few more times.
fn wait_progress(counts: &[AtomicUsize]) {
    for count in counts {
        let before = count.load(SeqCst);
        wait_for("each worker goes on", TIMEOUT, || (count.load(SeqCst) >= before + 5).then_some(()));
    }
}

/// Returns the numbers that a watch of one key reports, up to `last`.
fn numbers_until(watch: &mut Watch, last: usize) -> Vec<usize> {
    let mut numbers = Vec::new();
    while numbers.last().is_none_or(|number| *number < last) {
        let changes = watch.wait_timeout(TIMEOUT).expect("a node serves the watch").expect("the next change");
        assert!(!changes.resynchronized, "the history has every change");
        let text =
            changes.events.into_iter().map(|event| String::from_utf8(event.value.expect("a put")).expect("a number"));
        numbers.extend(text.map(|text| text.parse::<usize>().expect("a number")));
    }
    numbers
}

/// Three workers add to a counter. Two take turns under a lock to increment another key, by a read and a write that
/// only the lock protects.
#[test]
fn counters_locks_and_watches_are_exact_across_killed_and_paused_leaders() {
    let mut cluster = Cluster::started(3);
    let leader = cluster.wait_leader().0;
    let from_the_leader = [leader, (leader + 1) % 3, (leader + 2) % 3];
    let mut watch =
        cluster.client_of(&from_the_leader, TIMEOUT).watch(&WatchOptions::key(b"guarded")).expect("a leader");
    let (stop, counts) = (AtomicBool::new(false), [(); 5].map(|()| AtomicUsize::new(0)));
    let (mut sums, mut watched) = (Vec::new(), Vec::new());
    thread::scope(|scope| {
        let (running, stop) = (Running(&stop), &stop);
        let repeat = move |count: &AtomicUsize, work: &mut dyn FnMut()| {
            while !stop.load(SeqCst) {
                work();
                count.fetch_add(1, SeqCst);
                thread::sleep(Duration::from_millis(2));
            }
        };
        let adders = [0, 1, 2].map(|number| {
            let (mut client, count, mut sums) = (cluster.client(TIMEOUT), &counts[number], Vec::new());
            scope.spawn(move || {
                repeat(count, &mut || sums.push(client.add(b"counter", 1).expect("a majority is up")));
                sums
            })
        });
        for count in &counts[3..] {
            let mut client = cluster.client(TIMEOUT);
            let lease = client.lease(LONG).expect("a leader");
            scope.spawn(move || {
                repeat(count, &mut || {
                    let lock = lease.lock(b"lock").expect("the lease lives");
                    let before = client.get(b"guarded").expect("a majority is up").unwrap_or(b"0".to_vec());
                    let next = String::from_utf8_lossy(&before).parse::<usize>().expect("a number") + 1;
                    let written = client.transact(&lock.condition().set(b"guarded", next.to_string().as_bytes()));
                    assert!(matches!(written, Ok(Transacted::Done { .. })), "{written:?}");
                    assert_eq!(lock.release(), Ok(()));
                });
            });
        }
        wait_progress(&counts);
        watched = numbers_until(&mut watch, 1);
        for _ in 0..rounds(1, 5) {
            let killed = cluster.wait_leader().0;
            cluster.nodes[killed].kill();
            wait_progress(&counts);
            watched.extend(numbers_until(&mut watch, counts[3].load(SeqCst) + counts[4].load(SeqCst)));
            cluster.nodes[killed].start();
            cluster.wait_caught_up(cluster.wait_leader().0);
        }

        // This value is larger than the socket's buffers, so sending it to a paused leader stalls.
        let (mut client, large) = (cluster.client(TIMEOUT), vec![7; 6 << 20]);
        assert_eq!(client.append(b"large", b"v"), Ok(1));
        let paused = &cluster.nodes[cluster.wait_leader().0];
        paused.signal(Signal::STOP);
        assert_eq!(client.append(b"large", &large), Ok(large.len() as u64 + 1));
        wait_progress(&counts);
        paused.signal(Signal::CONT);
        wait_progress(&counts);
        drop(running);
        sums = adders.into_iter().flat_map(|adder| adder.join().expect("no write fails")).collect();
    });
    sums.sort_unstable();
    assert_eq!(sums, (1..=sums.len() as i64).collect::<Vec<_>>());
    assert_eq!(cluster.client(TIMEOUT).add(b"counter", 0), Ok(sums.len() as i64));
    let turns = counts[3].load(SeqCst) + counts[4].load(SeqCst);
    watched.extend(numbers_until(&mut watch, turns));
    assert_eq!(watched, (1..=turns).collect::<Vec<_>>());
}

#[test]
fn a_lock_passes_on_when_its_holder_stops_renewing() {
    let cluster = Cluster::steady(1);
    let (mut client, ttl) = (cluster.client(TIMEOUT), Duration::from_millis(700));
    // A holder that dies right after it has taken the lock.
    let (began, dead) = wait_for("a key is stored within the TTL", TIMEOUT, || {
        let (began, lease) = (Instant::now(), client.grant_lease(ttl).expect("a leader"));
        let key = format!("lock/{lease}").into_bytes();
        client.set_leased(&key, b"dead", lease).ok().map(|token| (began, (key, token)))
    });
    let lock = client.lease(LONG).and_then(|lease| lease.campaign(b"lock", b"alive")).expect("the first lease expires");
    assert!(began.elapsed() >= ttl && lock.token() > dead.1);
    assert_eq!(client.leader(b"lock").map(|leader| leader.map(|leader| leader.value)), Ok(Some(b"alive".to_vec())));
    let late = client.transact(&Transaction::new().check(&dead.0, dead.1).set(b"data", b"late"));
    assert!(matches!(late, Ok(Transacted::Refused { current: 0, .. })), "{late:?}");

    // A holder that loses contact gives up by itself, and does not renew afterwards.
    let (lease, registration) =
        (client.lease(ttl).expect("a leader"), client.register(b"service", b"v", 2 * ttl).expect("a leader"));
    cluster.nodes[0].signal(Signal::STOP);
    assert_matches!(lease.monitor().wait_lost(TIMEOUT), Some(Error::LeaseLost { .. }));
    wait_for("the registration is in doubt", TIMEOUT, || (!registration.is_registered()).then_some(()));
    cluster.nodes[0].signal(Signal::CONT);
    wait_for("the registration is back", TIMEOUT, || registration.is_registered().then_some(()));
    assert!(lease.monitor().check().is_err());
    assert_eq!((registration.deregister(), client.get(b"service"), lock.release()), (Ok(()), Ok(None), Ok(())));
}

#[test]
fn a_user_needs_only_its_own_prefix() {
    const SECRET: &[u8] = b"a secret that is longer than 32 bytes";
    let mut cluster = Cluster::new(1);
    let file = cluster.scratch().join("root.secret");
    std::fs::write(&file, SECRET).expect("the scratch directory is writable");
    cluster.nodes[0].flags.extend(["--root-secret-file".to_owned(), file.display().to_string()]);
    cluster.nodes[0].root = Some(SECRET.to_vec());
    cluster.start_all();
    let user = User {
        secrets: vec![Hash::of(SECRET)],
        grants: Grant::named("read-write", b"w/").into_iter().collect(),
        ..User::default()
    };
    let mut root = cluster.client(TIMEOUT);
    root.put_user("worker", 0, &user).expect("root may");
    let mut client: Client = root.settings().login("worker", SECRET).build().expect("the settings are valid");

    // More keys and bytes than one page of a state holds.
    let key = |number: usize| format!("w/data/{number:04}").into_bytes();
    for first in [0, 1000, 2000] {
        let fill = (first..first + 1000).fold(Transaction::new(), |fill, number| fill.set(&key(number), &[7; 500]));
        assert_matches!(client.transact(&fill), Ok(Transacted::Done { .. }));
    }
    assert!(client.has_session());
    let snapshot = client.snapshot(b"w/").expect("the user may read its prefix");
    assert!(snapshot.pairs.into_iter().map(|pair| pair.key).eq((0..3000).map(key)));
    let mut watch = client.watch(&WatchOptions::prefix(b"w/").after(snapshot.revision)).expect("a node");

    let lease = client.lease(LONG).expect("any user may have a lease");
    let lock = lease.acquire(&LockOptions::new(b"w/lock").slots(2)).expect("the user may write its prefix");
    let events = watch.wait().expect("the user may read its prefix").events;
    assert_eq!(
        events.iter().map(|event| (&event.key[..], event.version)).collect::<Vec<_>>(),
        [(lock.key(), lock.token())]
    );

    let forbidden = [
        lease.lock(b"other").map(drop),
        client.snapshot(b"").map(drop),
        client.watch(&WatchOptions::prefix(b"w").after(1)).and_then(|mut watch| watch.wait()).map(drop),
    ];
    for result in forbidden {
        assert!(matches!(result, Err(Error::Refused { status: Status::Denied, .. })), "{result:?}");
    }
    assert_eq!((lock.check(), lease.revoke(), client.leader(b"w/lock")), (Ok(()), Ok(()), Ok(None)));
    assert_matches!(lock.release(), Err(Error::LeaseLost { .. }));
}
