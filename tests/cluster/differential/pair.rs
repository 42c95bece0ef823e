//! A connection to a node and one to Redis, which get the same commands.

use crate::differential::case::{Case, args};
use crate::differential::reference::Reference;
use crate::differential::resp::{Args, Connection, Value};
use crate::harness::node::Node;

/// Runs commands, each preceded in ARGV by the number of its arguments, in the RESP version of the first argument.
const SCRIPT: &str = "
    redis.setresp(tonumber(ARGV[1]))
    local replies, at = {}, 2
    while at <= #ARGV do
        local reply = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
        replies[#replies + 1] = reply or false
        at = at + ARGV[at] + 1
    end
    return replies";

/// How several commands are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Alone,
    Pipeline,
    Multi,
    Script,
}

pub(super) struct Pair {
    pub(super) ours: Connection,
    pub(super) theirs: Connection,
    version: i64,
    description: String,
}

impl Pair {
    /// Connects with this version of RESP.
    pub(super) fn connect(node: &Node, reference: &Reference, version: i64) -> Pair {
        let mut sides = [Connection::open(&node.client_address).expect("the client port is open"), reference.connect()];
        sides.iter_mut().for_each(|side| assert!(!side.call(args!["HELLO", version]).is_error()));
        let ([ours, theirs], status) = (sides, node.wait_status("answers", |_| true));
        Pair { ours, theirs, version, description: format!("RESP{version} at the {} {}", status.text("role"), node.id) }
    }

    /// Runs the cases on the node and then on Redis, and fails the test at the first difference.
    pub(super) fn compare(&mut self, mode: Mode, cases: &[Case]) {
        let commands: Vec<Args> = cases.iter().map(|case| case.args.clone()).collect();
        let context = |last: usize| format!("{mode:?}, {}, the last of {:#?}", self.description, &cases[last.saturating_sub(30)..=last]);
        let ours = match run(&mut self.ours, mode, self.version, &commands) {
            Ok(ours) => ours,
            refused => return assert_eq!(refused, run(&mut self.theirs, mode, self.version, &commands), "{}", context(cases.len() - 1)),
        };
        let commands: Vec<Vec<Args>> = cases.iter().zip(&ours).map(|(case, ours)| case.for_reference(ours)).collect();
        let theirs = run(&mut self.theirs, mode, self.version, &commands.concat());
        let mut theirs = &theirs.unwrap_or_else(|replies| panic!("only Redis refuses: {replies:?}\n{}", context(cases.len() - 1)))[..];
        for (number, (case, ours)) in cases.iter().zip(&ours).enumerate() {
            let theirs = theirs.split_off(..commands[number].len()).expect("each command has a reply");
            assert!(case.agrees(ours, theirs), "{}\nApexKV: {ours:?}\nRedis: {theirs:?}", context(number));
        }
    }
}

/// Returns a reply for each command, or the replies that say why the whole transaction or script has failed.
fn run(connection: &mut Connection, mode: Mode, version: i64, commands: &[Args]) -> Result<Vec<Value>, Vec<Value>> {
    let replies = match mode {
        Mode::Alone => return Ok(commands.iter().map(|args| connection.call(args.clone())).collect()),
        Mode::Pipeline => return Ok(connection.pipeline(commands)),
        Mode::Multi => connection.pipeline(&[&[args!["MULTI"]], commands, &[args!["EXEC"]]].concat()),
        Mode::Script => {
            let counted: Args = commands.iter().flat_map(|args| args![args.len() as i64, args.clone()]).collect();
            vec![connection.call(args!["EVAL", Vec::from(SCRIPT), 0, version, counted])]
        }
    };
    let normalize = if mode == Mode::Script { from_script } else { Value::clone };
    match replies.last() {
        Some(Value::Aggregate('*', items)) if items.len() == commands.len() => Ok(items.iter().map(normalize).collect()),
        _ => Err(replies),
    }
}

/// Removes the known differences in what a script returns: ApexKV returns a set as an array, and clamps 2^63, where Redis overflows.
fn from_script(reply: &Value) -> Value {
    match reply {
        Value::Aggregate(kind, items) => Value::Aggregate(if *kind == '~' { '*' } else { *kind }, items.iter().map(from_script).collect()),
        Value::Line(line) if *line == format!(":{}", i64::MAX) => Value::Line(format!(":{}", i64::MIN)),
        reply => reply.clone(),
    }
}
