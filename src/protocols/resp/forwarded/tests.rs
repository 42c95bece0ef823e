use super::*;
use crate::protocols::resp::parse::request_of;
use crate::runtime::fixture::assert_released_frames;

fn call_at(node: &SharedState, args: &[&str]) -> Call<'static> {
    call(request_of(args.iter().map(|arg| arg.as_bytes())), node).expect("a known command")
}

fn wire(action: Action<'_>, with_scripts: bool) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(&Request { action, format: encode::format(2), timeout_ms: 1 }, with_scripts, &mut bytes);
    bytes
}

#[test]
fn the_leader_gets_a_script_only_on_request_and_evalsha_keeps_its_name() {
    let follower = SharedState::default();
    let sha = Script::new(b"return 1").sha;
    call_at(&follower, &["SCRIPT", "LOAD", "return 1"]);
    for with_scripts in [false, true] {
        let bytes = wire(Action::Call(call_at(&follower, &["EVALSHA", &sha, "0"])), with_scripts);
        let requests = decode(&bytes, 2, &SharedState::default());
        let calls: Vec<_> = requests
            .iter()
            .map(|request| request.call().map(|call| (call.command.name, call.lacks_script())))
            .collect();
        assert_eq!(calls, [Some(("evalsha", !with_scripts))]);
    }
}

#[test]
fn a_transaction_arrives_with_its_watches_its_replies_and_each_script_once() {
    let follower = SharedState::default();
    let sha = Script::new(b"return 1").sha;
    call_at(&follower, &["SCRIPT", "LOAD", "return 1"]);
    let script = QueuedCommand::Call(call_at(&follower, &["EVALSHA", &sha, "0"]));
    let commands = vec![script.clone(), QueuedCommand::Answered(Args::default(), b"+PONG\r\n".to_vec()), script];
    let watched = vec![
        WatchedKey { database: 15, key: b"a"[..].into(), since: Some(7) },
        WatchedKey { database: 0, key: b"b"[..].into(), since: None },
    ];
    let bytes = wire(Action::Multi(Arc::new(Multi { commands, watched: watched.clone(), ..Multi::default() })), true);
    assert_eq!(bytes.windows(8).filter(|window| window == b"return 1").count(), 1);
    let mut call = call_at(&follower, &["GET", "key"]);
    call.args.database = 3;
    assert_released_frames("0.2.0/request_frames", &[bytes.clone(), wire(Action::Call(call), false)]);
    let requests = decode(&bytes, 2, &SharedState::default());
    let [Request { action: Action::Multi(multi), .. }] = &requests[..] else {
        panic!("not one transaction: {requests:?}")
    };
    let [QueuedCommand::Call(_), QueuedCommand::Answered(_, reply), QueuedCommand::Call(_)] = &multi.commands[..]
    else {
        panic!("other commands: {multi:?}")
    };
    assert_eq!(reply, b"+PONG\r\n");
    assert!(!multi.lacks_script() && multi.watched == watched);
}

#[test]
fn each_command_of_a_batch_keeps_its_database() {
    let node = SharedState::default();
    let databases = [3, 0, 15, 15, 0];
    let get = |database| {
        let mut call = call_at(&node, &["GET", "DATABASE"]);
        call.args.database = database;
        wire(Action::Call(call), false)
    };
    let bytes = databases.map(get).concat();
    let found: Vec<_> =
        decode(&bytes, 2, &node).iter().filter_map(Request::call).map(|call| call.args.database).collect();
    assert_eq!(found, databases);
}

#[test]
fn no_part_of_a_transaction_runs_unless_all_of_it_is_parsed() {
    let node = SharedState::default();
    let commands = vec![QueuedCommand::Call(call_at(&node, &["INCR", "key"])); 2];
    let bytes = wire(Action::Multi(Arc::new(Multi { commands, ..Multi::default() })), false);
    let requests = decode(&bytes[..bytes.len() - 1], 2, &node);
    assert!(matches!(&requests[..], [Request { action: Action::Done(_), .. }]), "{requests:?}");
}

/// The tag of a reply format travels as the context of a batch.
#[test]
fn this_release_sends_and_understands_the_reply_formats_of_0_5_0() {
    use crate::protocols::resp::encode::hide;
    let node = SharedState::default();
    let bytes = wire(Action::Call(call_at(&node, &["LPOP", "key"])), false);
    let mut contexts = Vec::new();
    for bit in [hide::INTERIM, hide::OUTAGE, hide::UNKNOWN, hide::ALL, hide::MISSING_RECEIPT] {
        let context = encode::format(2 | bit).tag;
        assert_eq!(decode(&bytes, context, &node)[0].format.tag, context);
        contexts.push(context.to_le_bytes().to_vec());
    }
    assert_released_frames("0.5.0/reply_formats", &contexts);
}
