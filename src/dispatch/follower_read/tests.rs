use super::*;
use crate::commands;
use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::Scope;
use crate::dispatch::request::Action;
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::service::replies::reply_queue::fixture::{FORMAT, queue};
use crate::service::users::caller::Caller;
use crate::storage::files::record::Operation;

fn request(line: &str) -> Request<'static> {
    let parts: Vec<&str> = line.split(' ').collect();
    let command = commands::find(parts[0].as_bytes()).expect("it exists");
    Request {
        action: Action::Call(Call { command, args: Args::from_parts(&parts) }),
        format: FORMAT,
        timeout_ms: 5_000,
    }
}

#[test]
fn a_follower_answers_up_to_the_first_read_that_needs_the_leader() {
    let node = NodeContext::without_log(Arc::default(), 1 << 30);
    node.attach_log(&[
        Operation::SetWithLife { key: b"brief", value: b"1", life: 900 },
        Operation::Set { key: b"large", value: &vec![0; REPLY_BYTES_MAX + 1] },
    ]);
    // The second of three reads, the leader's overdue time, and whether the follower answers that read.
    for (line, overdue, is_answered) in [
        ("GET absent", 0, true),
        ("STRLEN brief", 899, true),
        ("STRLEN brief", 900, false),
        ("STRLEN large", 0, true),
        ("GET large", 0, false),
        ("GETRANGE large no number", 0, false),
    ] {
        let (replies, sink) = queue(1);
        let mut pipeline = Pipeline::new(Arc::clone(&node), replies, Scope::Forwardable);
        let reads = ["GET absent", line, "GET absent"].map(request);
        assert!(takes(&reads));
        let (count, needs_leader) =
            answer(&mut pipeline, &reads, &Caller::default().principal(), ReadPoint { index: 1, overdue });
        assert_eq!((count, needs_leader), if is_answered { (3, false) } else { (1, true) }, "{line}");
        assert_eq!(sink.text().matches(';').count(), count, "{line}");
    }
}

#[test]
fn reads_go_to_the_leader_together_with_a_write() {
    assert!(!takes(&["GET a", "INCR a"].map(request)));
}
