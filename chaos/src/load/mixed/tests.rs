use super::*;
use crate::arguments::Arguments;
use crate::load::record::SETS_MAX;
use crate::screen::Screen;
use crate::stop::Stop;
use apexkv_client::testing::MemoryNode;
use clap::Parser;
use std::assert_matches;

#[test]
fn a_long_run_checks_its_oldest_operations_and_keeps_recording() {
    let node = MemoryNode::start().expect("a free port");
    let arguments = Arguments::try_parse_from(["apexkv-chaos", "--mixed", "1"]).expect("good flags");
    let settings = arguments.attach.load.settings(vec![node.endpoint()], 1);
    let screen = Arc::new(Screen::new(Arc::new(Stop::default()), false));
    let session = Arc::new(LoadSession::new(settings, &screen));
    let mut client = session.client(false);
    let sets = SETS_MAX as u64 + 2;
    for set in 0..sets {
        let key = name(&session.settings, set * KEYS);
        let value = b"v".to_vec();
        let version = client.set(&key, &value).expect("written");
        let returned = Some(Returned { at: 1, answer: Answer::Written { version } });
        session.record.lock().push(set, Operation { process: 0, key, invoked: 0, call: Call::Put { value }, returned });
    }
    client.delete(&name(&session.settings, KEYS)).expect("an answer");
    let rng = ChaCha8Rng::seed_from_u64(1);
    let mut mixed_client =
        MixedClient { session: &session, client, direct: None, number: 0, rng, seen: [0; KEYS as usize], key_set: 0 };
    // More than a million operations, on two new sets.
    mixed_client.call_once(sets * OPERATIONS_PER_KEY_SET);
    mixed_client.call_once((sets + 1) * OPERATIONS_PER_KEY_SET);
    let record = std::mem::take(&mut *session.record.lock());
    assert_eq!((record.sets.len(), record.sets.first_key_value().map(|(set, _)| *set)), (SETS_MAX + 2, Some(2)));
    assert_eq!(
        keys(&record.suspicious),
        [name(&session.settings, KEYS)].into(),
        "only the second one has lost a write"
    );
    let (history, counts) = record.finish();
    assert_eq!((counts.operations, counts.keys), (sets + 2, (sets + 2) * KEYS));
    assert_matches!(linearizability::check(&history), Verdict::Violation { .. });
}

#[test]
fn a_history_is_written_line_by_line() {
    let key = b"k".to_vec();
    let call = Call::CompareAndSet { expected: 3, value: b"v".to_vec() };
    let returned = Some(Returned { at: 9, answer: Answer::Conflict { current: 4 } });
    let done = Operation { process: 1, key: key.clone(), invoked: 7, call, returned };
    let open = Operation { process: 2, key, invoked: 8, call: Call::Delete, returned: None };
    let folder = tempfile::tempdir().expect("a scratch folder");
    let path = folder.path().join("history");
    write_history(&[done, open].into_iter().collect(), &path).expect("it can be written");
    let text = std::fs::read_to_string(&path).expect("it was written");
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    assert_eq!(lines[0]["parameters"]["expected"], 3);
    assert_eq!(lines[0]["answer"]["conflict"], 4);
    assert_eq!((&lines[1]["returned"], &lines[1]["answer"]), (&Value::Null, &Value::Null));
}
