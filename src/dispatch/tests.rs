//! What the dispatcher hands to the Raft thread and the executor, neither of which answers here.

use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::{Interrupt, Pipeline, Scope};
use crate::dispatch::request::{Action, Request};
use crate::dispatch::route::dispatch;
use crate::executor::inbox::{Message, ReplyTo};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{BLIND, POINT};
use crate::keyspace::command::{Call, Command, KeySpec};
use crate::replica::event::Event;
use crate::replica::read_lease::shared::ENDLESS;
use crate::runtime::mailbox::Receiver;
use crate::service::cluster::clock::machine_time;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::replies::reply_queue::fixture::FORMAT;
use crate::service::users::caller::Caller;
use crate::storage::files::record::{self, Operation};
use std::sync::Arc;

static SET: Command = Command::new("set", 2, KeySpec::First, BLIND, |txn, args| {
    txn.write(&[Operation::Set { key: &args[1], value: b"" }], |_| Reply::OK)
});
static GET: Command = Command::new("get", 2, KeySpec::First, POINT, |txn, args| txn.get(&args[1]).map(|_| Reply::Nil));
/// A blind write that turns out to read.
static SET_GET: Command =
    Command::new("set", 2, KeySpec::First, BLIND, |txn, args| txn.get(&args[1]).map(|_| Reply::Nil));

fn request(command: &'static Command, key: &str, timeout_ms: u32) -> Request<'static> {
    Request {
        action: Action::Call(Call { command, args: Args::from_parts(&[command.name, key]) }),
        format: FORMAT,
        timeout_ms,
    }
}

/// A client of the leader of term 1, at leader time 1,000, with the inboxes of the Raft thread and the executor. The
/// key `overdue` has expired.
fn leader() -> (Pipeline, Receiver<Event<ReplyTo>>, Receiver<Message>) {
    let node = NodeContext::without_log(Arc::default(), 1 << 30);
    let (attached, raft_inbox, executor_inbox) =
        node.attach_log(&[Operation::SetWithLife { key: b"overdue", value: b"", life: 900 }]);
    attached.raft.read_index.set_serving(1);
    attached.raft.read_index.set_overdue(1_000);
    let replies = ReplyQueue::detached(&node.outlet);
    let mut pipeline = Pipeline::new(node, replies, Scope::Redirected);
    pipeline.begin(None);
    (pipeline, raft_inbox, executor_inbox)
}

#[test]
fn an_overdue_key_is_removed_first_whichever_request_of_a_packet_names_it() {
    let (mut pipeline, raft, _executor) = leader();
    let requests = [request(&SET, "other", 5_000), request(&GET, "overdue", 4_999)];
    assert_eq!(dispatch(&mut pipeline, &requests, &Caller::default().principal()), Ok(1));
    let Ok(Event::Client(first)) = raft.try_recv() else { panic!("no batch") };
    let mut removal = Vec::new();
    record::encode_operation(&mut removal, &Operation::End { key: b"overdue", version: 1 });
    assert_eq!((first.records, first.timed), (removal, 1));
}

#[test]
fn a_long_pipeline_of_writes_that_read_reaches_the_executor_in_few_messages() {
    let (mut pipeline, _raft, executor) = leader();
    let requests = vec![request(&SET_GET, "key", 5_000); 3_000];
    let mut rest = &requests[..];
    while !rest.is_empty() {
        let count = dispatch(&mut pipeline, rest, &Caller::default().principal()).expect("it leads");
        rest = &rest[count..];
    }
    assert_eq!(executor.try_iter().count(), 3);
}

/// Dispatches a GET. Returns whether it was answered without the Raft thread.
fn is_answered_at_once(pipeline: &mut Pipeline, raft: &Receiver<Event<ReplyTo>>) -> bool {
    assert_eq!(dispatch(pipeline, &[request(&GET, "key", 5_000)], &Caller::default().principal()), Ok(1));
    let is_answered = pipeline.replies.with(|slots| slots.is_answered());
    assert_eq!(is_answered, raft.is_empty());
    is_answered
}

fn set_lease_end(pipeline: &Pipeline, end: u64) {
    pipeline.node.attached.get().expect("it is attached").raft.read_index.lease().set_end(end);
}

#[test]
fn a_read_lease_answers_reads_until_the_clock_reaches_its_end() {
    let (mut pipeline, raft, _executor) = leader();
    for end in [ENDLESS, machine_time() + 3_600_000] {
        set_lease_end(&pipeline, end);
        assert!(is_answered_at_once(&mut pipeline, &raft));
    }
    // As after a pause of the process: the Raft thread has not withdrawn the lease yet.
    set_lease_end(&pipeline, machine_time());
    assert!(!is_answered_at_once(&mut pipeline, &raft));
}

#[test]
fn a_read_lease_answers_no_read_that_was_forwarded_in_another_term() {
    let (mut pipeline, raft, _executor) = leader();
    set_lease_end(&pipeline, ENDLESS);
    pipeline.scope = Scope::Forwarded(1);
    assert!(is_answered_at_once(&mut pipeline, &raft));
    pipeline.scope = Scope::Forwarded(2);
    assert_eq!(
        dispatch(&mut pipeline, &[request(&GET, "key", 5_000)], &Caller::default().principal()),
        Err(Interrupt::NotLeading)
    );
}
