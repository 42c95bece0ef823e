use super::*;

fn run_with(script: &Script, answer: Result<Value, Halt>, limit_ms: u64) -> Result<Value, Halt> {
    let keys = &[b"k".to_vec()];
    let arguments = &[b"a".to_vec()];
    let command = &mut |args: &[Vec<u8>]| {
        assert_eq!(args, [b"k", b"a"]);
        answer.clone()
    };
    run(script, Call { keys, arguments, limit: Duration::from_millis(limit_ms), command })
}

#[test]
fn values_and_halts_of_a_command_pass_through_a_script() {
    let script = Script::new(b"return redis.pcall(KEYS[1], ARGV[1])");
    let list = Value::List(vec![Value::Number(-1), Value::Bytes(vec![0, 255]), Value::Text("OK".into()), Value::Null]);
    let halts = [
        Halt::Held((*b"k").into()),
        Halt::Unread("corrupt".to_owned()),
        Halt::Refused("OOM no".to_owned()),
        Halt::Denied,
    ];
    for answer in [Ok(list), Ok(Value::Error("WRONGTYPE no".to_owned()))].into_iter().chain(halts.map(Err)) {
        assert_eq!(run_with(&script, answer.clone(), 10_000), answer);
    }
}

#[test]
fn an_endless_script_is_stopped() {
    let stopped = run_with(&Script::new(b"while true do end"), Ok(Value::Null), 5);
    assert_eq!(stopped, Err(Halt::Refused("ERR script stopped after 5 ms; nothing was written".to_owned())));
}

#[test]
fn the_text_of_a_script_counts_whatever_its_sha_says() {
    let script = |text: &str| Script { text: text.into(), sha: "same".to_owned() };
    for number in 1..=2 {
        assert_eq!(run_with(&script(&format!("return {number}")), Ok(Value::Null), 10_000), Ok(Value::Number(number)));
    }
    assert!(check(&script("return (")).is_err_and(|text| text.starts_with("ERR Error compiling script")));
}
