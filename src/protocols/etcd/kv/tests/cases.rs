//! Races, limits, permissions and compaction.

use super::*;
use crate::replica::listed::void_if_stale;
use crate::replica::permissions::{Permissions, UserRecord};
use crate::service::budgets::memory::Share;
use crate::service::limits::{BULK_OPERATIONS_MAX, ETCD_TXN_ITEMS_MAX, ETCD_VALUE_BYTES_MAX};
use crate::service::replies::chunks::fixture::{collect, streamer};
use crate::storage::files::record;
use crate::storage::files::reserved::user_key;
use apexkv_client::user::{Grant, User};
use std::assert_matches;
use std::time::{Duration, Instant};

fn range(key: &str, end: &str) -> RangeRequest {
    RangeRequest { key: key.into(), range_end: end.into(), ..Default::default() }
}

fn get(key: &str, end: &str) -> Request {
    Request::RequestRange(range(key, end))
}

fn put_with(key: &str, options: PutRequest) -> Request {
    Request::RequestPut(PutRequest { key: key.into(), ..options })
}

fn put(key: &str) -> Request {
    put_with(key, PutRequest::default())
}

fn swap(key: &str) -> Request {
    put_with(key, PutRequest { prev_kv: true, ..Default::default() })
}

fn delete(key: &str, end: &str) -> Request {
    Request::RequestDeleteRange(DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: false })
}

fn is_absent(key: &str, end: &str) -> Vec<Compare> {
    vec![Compare { target: CompareTarget::Create as i32, key: key.into(), range_end: end.into(), ..Default::default() }]
}

impl Node {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, Status> {
        let Response::ResponseRange(response) = self.call(&Request::RequestRange(request))? else { unreachable!() };
        Ok(response)
    }

    fn txn_response(&self, request: &Request, pending: &Pending) -> TxnResponse {
        let Ok(Response::ResponseTxn(response)) = self.response(request, pending) else { panic!("the Txn has failed") };
        response
    }

    fn compact(&mut self, revision: u64) -> Result<(), Status> {
        let request =
            CompactionRequest { revision: revision as i64, physical: true, raises_watch_floor: false }.encode_to_vec();
        let pending = self.submit(plan(Method::Compact, &request, &Limits::default())?);
        self.settle();
        let reply = self.reply(|context| pending.lock().as_ref().expect("it is finished").answer(context))?;
        assert_eq!(
            CompactionResponse::decode(&*reply).ok().and_then(|reply| reply.header).map(|it| it.revision),
            Some(self.applied() as i64)
        );
        Ok(())
    }

    /// Sets the keys `k00000` and so on.
    fn fill(&mut self, count: usize, value: &[u8]) {
        let keys: Vec<_> = (0..count).map(|number| format!("k{number:05}").into_bytes()).collect();
        for keys in keys.chunks(50) {
            let operations: Vec<_> = keys.iter().map(|key| Operation::Set { key, value }).collect();
            self.direct(&operations);
        }
    }

    fn store_user(&mut self, user: &User) {
        self.direct(&[Operation::Set { key: &user_key(b"app"), value: &user.encode() }]);
    }
}

fn user(grants: &[(&str, &str)]) -> User {
    User {
        grants: grants.iter().filter_map(|(may, prefix)| Grant::named(may, prefix.as_bytes())).collect(),
        ..User::default()
    }
}

#[test]
fn two_clients_that_join_an_empty_lock_queue_together_see_the_same_holder() {
    let first = RangeRequest {
        sort_target: SortTarget::Create as i32,
        sort_order: SortOrder::Ascend as i32,
        limit: 1,
        ..range("l/", "l0")
    };
    let join = |key| txn(is_absent(key, ""), vec![put(key), Request::RequestRange(first.clone())], Vec::new());
    let mut node = Node::new();
    let requests = [join("l/b"), join("l/a")];
    let pending = requests.each_ref().map(|request| node.start(request));
    assert!(node.batch());
    assert_eq!(node.in_flight.len(), 2, "both are decided while the queue is empty");
    node.settle();
    node.call(&delete("l/b", "")).expect("the holder leaves");
    for (request, pending) in requests.iter().zip(&pending) {
        let Some(Response::ResponseRange(holder)) = node.txn_response(request, pending).responses.remove(1).response
        else {
            unreachable!()
        };
        assert_eq!(holder.kvs[0].key, b"l/b");
    }
}

#[test]
fn puts_of_different_keys_share_a_batch_even_on_one_lease_and_those_of_one_key_take_turns() {
    let mut node = Node::new();
    let requests = ["a", "b", "a", "c", "a"].map(|key| put_with(key, PutRequest { lease: 1, ..Default::default() }));
    let pending = requests.each_ref().map(|request| node.start(request));
    let start = node.applied() as i64;
    assert!(node.batch());
    assert_eq!(node.in_flight.len(), 3);
    node.settle();
    let revision = |(request, pending)| match node.response(request, pending) {
        Ok(Response::ResponsePut(PutResponse { header: Some(header), .. })) => header.revision - start,
        other => panic!("{other:?}"),
    };
    assert_eq!(requests.iter().zip(&pending).map(revision).collect::<Vec<_>>(), [1, 2, 4, 3, 5]);
    let found = node.range(range("a", "")).expect("it is readable").kvs.remove(0);
    assert_eq!((found.create_revision - start, found.version, found.lease), (1, 3, 1));
}

/// A put of `key` on the condition that the key `lock` exists.
fn guarded_put(key: &str) -> Request {
    let exists = Compare { result: CompareResult::Greater as i32, ..is_absent("lock", "").remove(0) };
    txn(vec![exists], vec![put(key)], Vec::new())
}

#[test]
fn puts_that_one_lock_guards_wait_neither_within_a_batch_nor_for_the_last_one() {
    let mut node = Node::new();
    let start = node.set("lock", "");
    for keys in [["a", "b"], ["c", "d"]] {
        for key in keys {
            node.start(&guarded_put(key));
        }
        node.batch();
    }
    assert_eq!(node.in_flight.len(), 4);
    node.settle();
    let revisions = [b"a", b"b", b"c", b"d"].map(|key| node.values.store.lookup(key).map(|put| put.version - start));
    assert_eq!(revisions, [1, 2, 3, 4].map(Some));
}

#[test]
fn a_lock_that_is_deleted_in_the_middle_of_a_batch_stays_busy_and_stops_the_later_puts() {
    let mut node = Node::new();
    node.set("lock", "");
    let requests = [guarded_put("a"), delete("lock", ""), guarded_put("b")];
    let pending = requests.each_ref().map(|request| node.start(request));
    node.batch();
    assert_eq!(node.in_flight.len(), 2);
    node.commit();
    node.batch();
    assert_eq!(node.in_flight.len(), 1, "the end of the first put does not free the lock's key");
    node.settle();
    assert_eq!([0, 2].map(|at| node.txn_response(&requests[at], &pending[at]).succeeded), [true, false]);
    assert!(node.values.store.lookup(b"b").is_none());
}

#[test]
fn a_lock_that_ends_between_two_guarded_entries_voids_the_second() {
    let mut node = Node::new();
    node.set("lock", "");
    let requests = ["a", "b"].map(guarded_put);
    let pending = requests.each_ref().map(|request| node.start(request));
    node.batch();
    node.commit();
    node.direct(&[Operation::Delete { key: b"lock" }]);
    assert_matches!(node.commit(), Some(Outcome::Refused { .. }));
    node.settle();
    assert_eq!([0, 1].map(|at| node.txn_response(&requests[at], &pending[at]).succeeded), [true, false]);
}

#[test]
fn of_two_transactions_that_each_compare_the_key_of_the_other_only_the_first_succeeds() {
    let mut node = Node::new();
    let requests = [("a", "b"), ("b", "a")]
        .map(|(own, other)| txn([is_absent(own, ""), is_absent(other, "")].concat(), vec![put(own)], Vec::new()));
    let pending = requests.each_ref().map(|request| node.start(request));
    node.batch();
    assert_eq!(node.in_flight.len(), 1, "the second waits for the writer of the key that it compares");
    node.settle();
    assert_eq!([0, 1].map(|at| node.txn_response(&requests[at], &pending[at]).succeeded), [true, false]);
}

#[test]
fn direct_writes_to_a_lock_do_not_starve_a_guarded_put() {
    let mut node = Node::new();
    node.set("lock", "");
    node.start(&guarded_put("a"));
    for _ in 0..2 {
        node.batch();
        node.set("lock", "");
        assert_matches!(node.commit(), Some(Outcome::Refused { .. }));
    }
    let rows = node.scheduler().reservations.rows();
    let reserved: Vec<&[u8]> = rows.iter().flat_map(|row| row.keys.iter()).map(|key| &**key).collect();
    assert_eq!(reserved, ["a", "lock"].map(str::as_bytes));
    node.settle();
    assert!(node.values.store.lookup(b"a").is_some() && node.scheduler().reservations.rows().is_empty());
}

#[test]
fn a_key_that_enters_a_range_before_the_entry_counts_for_deletes_and_compares() {
    let mut node = Node::new();
    let request = delete("k", "l");
    node.set("k1", "");
    let pending = node.start(&request);
    node.batch();
    node.set("k2", "");
    node.settle();
    assert_matches!(
        node.response(&request, &pending),
        Ok(Response::ResponseDeleteRange(DeleteRangeResponse { deleted: 2, .. }))
    );

    let request = txn(is_absent("k", "l"), vec![put("other")], Vec::new());
    let pending = node.start(&request);
    node.batch();
    node.set("k3", "");
    node.settle();
    assert!(!node.txn_response(&request, &pending).succeeded && node.values.store.lookup(b"other").is_none());
}

#[test]
fn a_stream_of_inserts_does_not_starve_a_delete_of_their_range() {
    let mut node = Node::new();
    node.set("k", "");
    node.start(&put("k-first"));
    node.batch();
    let pending = node.start(&delete("k", "l"));
    let mut was_reserved = false;
    // After each commit, a further insert is already in the log before the delete can run again.
    for round in 0.. {
        node.batch();
        node.start(&put(&format!("k{round}")));
        node.batch();
        while node.commit().is_some() && node.in_flight.len() > 1 {}
        was_reserved |= node
            .scheduler()
            .reservations
            .rows()
            .iter()
            .flat_map(|row| &row.ranges)
            .any(|range| range.contains(b"k-direct"));
        if pending.lock().is_some() {
            break;
        }
        assert!(round < 10, "the delete starves");
    }
    node.settle();
    assert!(was_reserved && node.scheduler().reservations.rows().is_empty(), "direct writes wait, but only meanwhile");
}

#[test]
fn a_range_delete_that_keeps_conflicting_postpones_expiry_until_it_has_succeeded() {
    let mut node = Node::new();
    node.fill(20, b"");
    let _delete = node.start(&delete("k", "l"));
    for number in 0..5 {
        assert!(!node.scheduler().reservations.postponed_expiry().covers(b"any key"));
        node.batch();
        node.direct(&[Operation::Delete { key: format!("k{number:05}").as_bytes() }]);
        while node.commit().is_some() {}
    }
    assert!(node.scheduler().reservations.postponed_expiry().covers(b"any key"));
    node.settle();
    assert!(!node.scheduler().reservations.postponed_expiry().covers(b"any key") && node.values.store.keys() == 0);
}

#[test]
fn a_put_whose_lease_goes_before_its_entry_has_no_effect() {
    let mut node = Node::new();
    let request = put_with("a", PutRequest { lease: 1, ..Default::default() });
    let pending = node.start(&request);
    node.batch();
    node.direct(&[Operation::Delete { key: &lease_key(1) }]);
    node.settle();
    assert_eq!((node.response(&request, &pending), node.values.store.keys()), (Err(Status::LEASE_NOT_FOUND), 0));
}

#[test]
fn after_an_effect_the_only_error_is_a_timeout() {
    let mut node = Node::new();
    let request = swap("a");
    node.set("a", &"v".repeat(2_000));
    let pending = node.start(&request);
    node.settle();
    assert!(node.response(&request, &pending).is_ok());
    let output = std::mem::replace(&mut node.output, Share::new(1_000, Arc::default()));
    assert_eq!(node.response(&request, &pending), Err(Status::TIMED_OUT), "the reply can never fit");
    node.output = output;
    node.values.store.history().compact(node.applied());
    assert_eq!(node.response(&request, &pending), Err(Status::TIMED_OUT), "the previous value is no longer known");
}

#[test]
fn revisions_below_a_compaction_or_the_history_are_compacted_and_later_ones_are_future() {
    let mut node = Node::new();
    let [first, second, third] = ["1", "2", "3"].map(|value| node.set("a", value));
    let at = |revision: u64| RangeRequest { revision: revision as i64, ..range("a", "") };
    let value_at =
        |node: &mut Node, revision| node.range(at(revision)).map(|mut response| response.kvs.remove(0).value);
    assert_eq!(value_at(&mut node, third + 1), Err(Status::FUTURE_REVISION));
    assert_eq!(node.compact(third + 1), Err(Status::FUTURE_REVISION));

    let request = txn(Vec::new(), vec![put("b"), Request::RequestRange(at(first))], Vec::new());
    let compaction = CompactionRequest { revision: second as i64, ..CompactionRequest::default() }.encode_to_vec();
    node.submit(plan(Method::Compact, &compaction, &Limits::default()).expect("it is valid"));
    let pending = node.start(&request);
    node.settle();
    assert_eq!((node.response(&request, &pending), node.values.store.keys()), (Err(Status::COMPACTED), 1));

    assert_eq!(value_at(&mut node, first), Err(Status::COMPACTED));
    assert_eq!(value_at(&mut node, second), Ok(b"2".into()));
    assert_eq!(node.compact(second), Err(Status::COMPACTED));
    assert_eq!(compact_revision(&node.values), Ok(second));
    node.values.store.history().compact(third + 1);
    assert_eq!(value_at(&mut node, third), Err(Status::COMPACTED));
    assert_eq!(value_at(&mut node, third + 1), Ok(b"3".into()));
    assert_eq!(node.compact(third), Ok(()), "a revision that the history has dropped can still be compacted");
}

#[test]
fn a_page_and_a_count_cost_their_own_size_and_replies_are_reserved() {
    let mut node = Node::new();
    node.fill(5_000, &[0; 100]);
    let revision = node.applied() as i64;
    node.call(&delete("k00003", "k00400")).expect("it fits");
    let answer = |node: &Node, request: RangeRequest, is_brief| {
        let Ok(Plan::Read(read)) = plan_of(&Request::RequestRange(request)) else { unreachable!() };
        read.answer(&node.principal, &node.context(is_brief))
    };
    for (limit, count_only) in [(10, false), (0, true)] {
        let message =
            answer(&node, RangeRequest { limit, count_only, revision, ..range("k", "l") }, true).expect("it is brief");
        let page = RangeResponse::decode(&*message.bytes).expect("it is valid");
        assert_eq!((page.kvs.len() as i64, page.count, page.more), (limit, 5_000, !count_only));
    }
    assert_eq!(answer(&node, range("k", "l"), true).err(), Some(Failure::TooLong));

    node.output = Share::new(300_000, Arc::default());
    assert_eq!(node.range(range("k", "l")).map_err(|status| status.code), Err(Code::ResourceExhausted));
    let best = RangeRequest { limit: 3, sort_target: SortTarget::Value as i32, ..range("k", "l") };
    assert_eq!(node.range(best).map(|response| response.kvs.len()), Ok(3), "a sort keeps only the best keys");
    let page = || RangeRequest { limit: 600, ..range("k", "l") };
    let unsent = answer(&node, page(), false).expect("it fits");
    assert_eq!(answer(&node, page(), false).err(), Some(Failure::Later));
    drop(unsent);
    assert!(answer(&node, page(), false).is_ok());
}

#[test]
fn few_revisions_with_many_changes_are_not_brief() {
    let mut node = Node::new();
    let revision = node.applied() as i64;
    let keys: Vec<_> = (0..1_000).map(|number| format!("k{number}").into_bytes()).collect();
    node.direct(&keys.iter().map(|key| Operation::Set { key, value: b"" }).collect::<Vec<_>>());
    let count = Request::RequestRange(RangeRequest { count_only: true, revision, ..range("k", "l") });
    for (counts, failure) in [(1, None), (ETCD_TXN_ITEMS_MAX, Some(Failure::TooLong))] {
        let Ok(Plan::Read(read)) = plan_of(&txn(Vec::new(), vec![count.clone(); counts], Vec::new())) else {
            unreachable!()
        };
        assert_eq!(read.answer(&node.principal, &node.context(true)).err(), failure);
    }
}

#[test]
fn reads_after_a_write_with_long_bounds_are_not_brief() {
    let mut node = Node::new();
    for (length, failure) in [(1, None), (100_000, Some(Failure::TooLong))] {
        node.set("a", "1");
        let pending = node.start(&txn(Vec::new(), vec![delete("a", &"b".repeat(length)), get("x", "y")], Vec::new()));
        node.settle();
        assert_eq!(pending.lock().as_ref().expect("it is finished").answer(&node.context(true)).err(), failure);
    }
}

#[test]
fn every_kind_of_long_read_ends_at_its_deadline() {
    let mut node = Node::new();
    let revision = node.set("a", &"v".repeat(300_000)) as i64;
    node.call(&put_with("a", PutRequest { ignore_value: true, ..Default::default() })).expect("it exists");
    let compare = |target: CompareTarget| {
        txn(vec![Compare { key: "a".into(), target: target as i32, ..Default::default() }], Vec::new(), Vec::new())
    };
    for request in [
        Request::RequestRange(RangeRequest { keys_only: true, ..range("a", "") }),
        Request::RequestRange(RangeRequest { count_only: true, revision, ..range("a", "b") }),
        compare(CompareTarget::Value),
        compare(CompareTarget::Version),
    ] {
        let Ok(Plan::Read(read)) = plan_of(&request) else { unreachable!() };
        let late = Context { deadline: Instant::now() - Duration::from_millis(1), ..node.context(false) };
        assert_eq!(read.answer(&node.principal, &late).err(), Some(Failure::Status(Status::TIMED_OUT)), "{request:?}");
    }
}

#[test]
fn a_delete_of_too_many_keys_is_refused_and_not_split_until_level_3() {
    let mut node = Node::new();
    node.level = 2;
    node.fill(BULK_OPERATIONS_MAX, b"");
    assert_eq!(node.call(&delete("k", "l")).map_err(|status| status.code), Err(Code::InvalidArgument));
    assert_eq!(node.values.store.keys(), BULK_OPERATIONS_MAX as u64);
    node.level = 3;
    let before = node.applied();
    node.call(&delete("k", "l")).expect("it fits");
    assert_eq!((node.values.store.keys(), node.applied()), (0, before + 1));
}

#[test]
fn the_longest_value_that_creates_a_key_also_overwrites_one() {
    let mut node = Node::new();
    let limits = Limits { value_bytes_max: 64 << 20, ..Limits::default() };
    let put = |length| put_with("a", PutRequest { value: vec![0; length], ..Default::default() });
    assert_eq!(shape::check(&put(ETCD_VALUE_BYTES_MAX + 1), &limits), Err(Status::TOO_LARGE));
    assert_eq!(shape::check(&put(ETCD_VALUE_BYTES_MAX), &limits), Ok(()));
    node.set("a", "1");
    node.submit(Plan::Write(Write::new(WriteRequest::Keys(put(ETCD_VALUE_BYTES_MAX)), 0)));
    node.batch();
    assert!(matches!(node.in_flight.front(), Some((_, Some(_)))), "it has an entry");
}

#[test]
fn a_cluster_at_level_1_refuses_writes() {
    let mut node = Node::new();
    node.level = 1;
    assert_eq!(node.call(&put("a")).map_err(|status| status.code), Err(Code::FailedPrecondition));
    assert_eq!(node.values.store.keys(), 0);
}

#[test]
fn invalid_shapes_get_the_errors_of_etcd() {
    let all = |requests| txn(Vec::new(), requests, Vec::new());
    let gets = |count| vec![get("a", ""); count];
    let cases = [
        (get("", "b"), Some(Status::EMPTY_KEY)),
        (txn(is_absent("", ""), Vec::new(), Vec::new()), Some(Status::EMPTY_KEY)),
        (txn(Vec::new(), Vec::new(), vec![delete("", "")]), Some(Status::EMPTY_KEY)),
        (
            Request::RequestTxn(TxnRequest { success: vec![RequestOp::default()], ..Default::default() }),
            Some(Status::KEY_NOT_FOUND),
        ),
        (
            put_with("a", PutRequest { ignore_value: true, value: vec![1], ..Default::default() }),
            Some(Status::VALUE_PROVIDED),
        ),
        (
            put_with("a", PutRequest { ignore_lease: true, lease: 1, ..Default::default() }),
            Some(Status::LEASE_PROVIDED),
        ),
        (put(&"k".repeat(Limits::default().key_bytes_max as usize + 1)), Some(Status::TOO_LARGE)),
        (Request::RequestRange(RangeRequest { sort_target: 5, ..range("a", "") }), Some(Status::INVALID_SORT)),
        (all(vec![put("a"), put("a")]), Some(Status::DUPLICATE_KEY)),
        (all(vec![put("b"), all(vec![delete("a", "c")])]), Some(Status::DUPLICATE_KEY)),
        (all(vec![delete("a", "\0"), put("b")]), None),
        (all(vec![delete("a", "\0"), get("b", ""), put("b")]), Some(Status::DUPLICATE_KEY)),
        (all(vec![all(vec![put("b")]), all(vec![delete("b", "")])]), None),
        (all(vec![all(vec![delete("b", "")]), all(vec![put("b")])]), Some(Status::DUPLICATE_KEY)),
        (all(vec![delete("a", "c"), put("b")]), Some(Status::DUPLICATE_KEY)),
        (all(vec![delete("a", "c"), delete("b", ""), put("c")]), None),
        (all(vec![put("a"), put("c"), delete("b", ""), delete("c", "a"), delete("d", "\0")]), None),
        (
            txn(Vec::new(), vec![put("a"), put("b")], vec![put("c"), put("b"), delete("b", "")]),
            Some(Status::DUPLICATE_KEY),
        ),
        (all(vec![txn(Vec::new(), vec![put("a")], vec![put("a")])]), None),
        (txn(Vec::new(), gets(ETCD_TXN_ITEMS_MAX), gets(ETCD_TXN_ITEMS_MAX)), None),
        (all(vec![all(gets(ETCD_TXN_ITEMS_MAX))]), Some(Status::TOO_MANY_OPERATIONS)),
        (all(vec![all(gets(64)); 64]), None),
        (all(vec![all(gets(65)); 64]), Some(Status::TOO_MANY_OPERATIONS)),
    ];
    for (request, expected) in cases {
        assert_eq!(plan_of(&request).err(), expected, "{request:?}");
    }
    let reserved = Request::RequestPut(PutRequest { key: lease_key(1).into(), ..Default::default() });
    assert_eq!(plan_of(&reserved).err().map(|status| status.code), Some(Code::InvalidArgument));
}

#[test]
fn a_read_is_serializable_only_if_all_its_ranges_are() {
    let stale = || Request::RequestRange(RangeRequest { serializable: true, ..range("a", "") });
    let is_serializable = |request| matches!(plan_of(&request), Ok(Plan::Read(read)) if read.is_serializable());
    assert!(is_serializable(stale()) && is_serializable(txn(Vec::new(), vec![stale()], vec![stale()])));
    assert!(!is_serializable(get("a", "")) && !is_serializable(txn(Vec::new(), vec![stale()], vec![get("a", "")])));
    assert!(!is_serializable(txn(is_absent("a", ""), Vec::new(), Vec::new())));
}

#[test]
fn the_prefix_of_a_span_is_the_longest_that_all_its_keys_share() {
    let cases: [[&[u8]; 3]; 7] = [
        [b"/a/", b"/a0", b"/a/"],
        [b"/a/x\0", b"/a0", b"/a/"],
        [b"/a/", b"/a0\0", b"/a"],
        [b"/a/", b"/a1", b"/a"],
        [b"a\xff", b"b", b"a\xff"],
        [b"a", b"a\0", b"a"],
        [b"a", b"\0", b""],
    ];
    for [key, end, prefix] in cases {
        assert_eq!(key_range(key, end).prefix(), prefix, "{key:?} to {end:?}");
    }
}

#[test]
fn each_part_of_both_branches_needs_its_permission() {
    let user = Some(user(&[("read-write", "a/"), ("read", "r/"), ("write", "w/")]));
    let permissions = Permissions::User(Arc::new(UserRecord { key: user_key(b"app"), version: 1, users: 1, user }));
    let with_previous =
        Request::RequestDeleteRange(DeleteRangeRequest { key: "w/1".into(), prev_kv: true, ..Default::default() });
    let allowed = [get("r/1", ""), get("r/", "r0"), put("w/1"), swap("a/1"), delete("w/1", ""), delete("a/", "a0")];
    let denied = [
        get("w/1", ""),
        get("r/", "r1"),
        get("r/", "\0"),
        put("r/1"),
        swap("w/1"),
        delete("r/1", ""),
        delete("w/", "w0"),
    ];
    assert!(access::allows(&permissions, &txn(is_absent("r/", "r0"), allowed.into(), Vec::new())));
    for request in
        denied.into_iter().chain([with_previous, delete("r/", "r0"), txn(is_absent("w/1", ""), Vec::new(), Vec::new())])
    {
        assert!(!access::allows(&permissions, &request), "{request:?}");
        assert!(
            !access::allows(&permissions, &txn(Vec::new(), Vec::new(), vec![request.clone()])),
            "{request:?} in the other branch"
        );
    }
}

#[test]
fn a_permission_that_is_revoked_before_the_entry_stops_it_and_one_revoked_afterwards_changes_no_reply() {
    let mut node = Node::new();
    let request = swap("a");
    node.store_user(&user(&[("read-write", "a")]));
    assert_eq!(node.call(&request), Err(Status::USER_EMPTY));
    node.principal = Principal::new(&node.users, ClientIdentity::Certified("app".to_owned()), "a test".into());
    assert_eq!(node.call(&get("b", "")), Err(Status::PERMISSION_DENIED));
    assert_eq!(node.compact(1), Err(Status::PERMISSION_DENIED));
    let earlier = node.start(&request);
    node.settle();
    let version = node.applied();
    let later = node.start(&request);
    node.batch();
    node.store_user(&user(&[("write", "compact_rev_key")]));
    node.settle();
    assert!(node.response(&request, &earlier).is_ok());
    assert_eq!(node.response(&request, &later), Err(Status::PERMISSION_DENIED));
    assert_eq!(node.values.store.lookup(b"a").map(|found| found.version), Some(version));
    assert_eq!(node.compact(1), Ok(()));
}

#[test]
fn the_flag_raises_the_number_of_operations() {
    let limits = Limits { txn_ops_max: 20_000, ..Limits::default() };
    for (count, error) in [(20_000, None), (20_001, Some(Status::TOO_MANY_OPERATIONS))] {
        let success = (0..count).map(|number| RequestOp { request: Some(put(&number.to_string())) }).collect();
        let message = TxnRequest { success, ..TxnRequest::default() }.encode_to_vec();
        assert_eq!(plan(Method::Txn, &message, &limits).err(), error);
    }
}

#[test]
fn a_streamed_reply_equals_the_copied_one_and_needs_no_memory_for_its_values() {
    let mut node = Node::new();
    let half = reply::COPIED_BYTES_MAX / 2;
    for (key, length, lease) in [("a", half, 1), ("b", 3, 0), ("c", 1, 0), ("c", half, 0), ("d", 0, 2), ("e", 200, 0)] {
        let value = key.repeat(length).into_bytes();
        node.call(&put_with(key, PutRequest { value, lease, ..Default::default() })).expect("it fits");
    }
    let all = |requests| txn(Vec::new(), requests, Vec::new());
    let request = all(vec![get("a", "z"), all(vec![get("b", ""), get("a", "d")]), get("e", "")]);
    let Ok(Plan::Read(read)) = plan_of(&request) else { unreachable!() };
    let copied = read.answer(&node.principal, &node.context(false)).expect("it fits");
    node.output = Share::new(1 << 20, Arc::default());
    let context = Context { streamer: Some(streamer()), ..node.context(false) };
    let streamed = read.answer(&node.principal, &context).expect("it fits");
    node.call(&delete("a", "z")).expect("it fits");
    assert!(collect(streamed.rest.expect("it is streamed")) == copied.bytes);
}

#[test]
fn a_compare_of_many_keys_names_only_some_and_any_change_of_them_voids_its_entry() {
    let mut node = Node::new();
    let count = decide::COMPARED_KEYS_MAX + 100;
    node.fill(count, b"");
    // It must not wait for an overdue key, whose expiry may be postponed for its sake.
    node.direct(&[Operation::SetWithLife { key: b"k", value: b"", life: 1 }]);
    node.expired_at = 1;
    let have_no_lease = Compare { target: CompareTarget::Lease as i32, ..is_absent("k", "l").remove(0) };
    node.start(&txn(vec![have_no_lease], vec![put("a")], Vec::new()));
    node.batch();
    let (_, entry) = node.in_flight.pop_front().expect("it has run");
    let entry = entry.expect("it writes");
    assert!(record::ops(record::view(&entry).0.payload).count() < count);
    for (key, is_void) in [("other".to_owned(), false), (format!("k{:05}", count - 1), true)] {
        node.set(&key, "new");
        let mut proposed = entry.clone();
        void_if_stale(&mut proposed, &node.storage.applier);
        assert_eq!(proposed != entry, is_void, "{key}");
    }
    assert_eq!(fixture::apply(&mut node.storage, &entry).effect, crate::storage::index::applier::Effect::Written);
    assert!(node.values.store.lookup(b"a").is_some());
}

#[test]
fn a_compare_of_many_keys_waits_for_a_put_in_flight_that_it_does_not_name() {
    let mut node = Node::new();
    let count = decide::COMPARED_KEYS_MAX + 100;
    node.fill(count, b"");
    let _put = node.start(&put(&format!("k{:05}", count - 1)));
    node.batch();
    let have_no_lease = Compare { target: CompareTarget::Lease as i32, ..is_absent("k", "l").remove(0) };
    let _txn = node.start(&txn(vec![have_no_lease], vec![put("a")], Vec::new()));
    node.batch();
    assert_eq!(node.in_flight.len(), 1);
    node.settle();
    assert!(node.values.store.lookup(b"a").is_some());
}

#[test]
fn a_put_that_inherits_an_ended_lease_does_not_hold_up_the_expiry_that_it_waits_for() {
    let mut node = Node::new();
    node.fill(decide::COMPARED_KEYS_MAX + 100, b"");
    node.call(&put_with("k", PutRequest { lease: 1, ..Default::default() })).expect("the lease exists");
    node.direct(&[Operation::Delete { key: &lease_key(1) }]);
    let inherit = || vec![put_with("k", PutRequest { ignore_lease: true, ..Default::default() })];
    let have_no_lease = Compare { target: CompareTarget::Lease as i32, ..is_absent("k0", "l").remove(0) };
    let _txn = node.start(&txn(vec![have_no_lease], inherit(), inherit()));
    for _ in 0..6 {
        node.batch();
        assert!(node.commit().is_some_and(|outcome| !matches!(outcome, Outcome::Written { .. })));
        assert!(node.scheduler().reservations.rows().iter().all(|row| row.ranges.is_none()));
    }
}

/// Runs one batch of three puts of an existing key, and returns the outcomes of their entries and the key's version.
fn chain_of_three(mut after_first: impl FnMut(&mut Node)) -> (Vec<bool>, i64) {
    let mut node = Node::new();
    node.set("a", "");
    let _calls = [(); 3].map(|()| node.start(&put("a")));
    node.batch();
    let mut outcomes = Vec::from_iter(node.commit());
    after_first(&mut node);
    outcomes.extend(std::iter::from_fn(|| node.commit()));
    node.settle();
    let Ok(Response::ResponseRange(found)) = node.call(&get("a", "")) else { panic!("the key is readable") };
    (outcomes.iter().map(|outcome| matches!(outcome, Outcome::Written { .. })).collect(), found.kvs[0].version)
}

#[test]
fn puts_of_one_key_share_a_batch_and_run_again_if_another_write_comes_between() {
    assert_eq!(chain_of_three(|_| ()), (vec![true; 3], 4));
    assert_eq!(chain_of_three(|node| _ = node.set("a", "")), (vec![true, false, false], 3));
}
