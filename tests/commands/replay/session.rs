//! Sends a group of commands to a server, Redis or ApexKV, and returns what is specified of their replies.

use super::rules::{Rule, from_script};
use super::text::show;
use apexkv_kit::redis::Redis;
use apexkv_kit::resp::{Args, Value};
use std::collections::BTreeMap;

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

/// How the commands of a group are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    Alone,
    Pipeline,
    Multi,
    Script,
    /// Each command is the start of a scan, which is followed to its end. Redis repeats no member while nothing
    /// changes.
    Scan,
    /// In place of its reply, each command gets the keyspace events since the last such command. The classes `E` and
    /// `z` must be enabled.
    Events,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    Leader,
    Follower,
}

/// Commands that are sent together. There is one connection for each version of RESP and each role.
pub(crate) struct Group {
    pub(crate) mode: Mode,
    pub(crate) version: u8,
    pub(crate) role: Role,
    pub(crate) commands: Vec<(Args, Rule)>,
}

impl Group {
    /// Returns its first line in a recording.
    pub(crate) fn heading(&self) -> String {
        format!("[{:?} resp{} {:?}]", self.mode, self.version, self.role).to_lowercase()
    }
}

pub(crate) struct Session {
    leader: String,
    follower: String,
    connections: BTreeMap<(u8, Role), Redis>,
    subscriber: Option<Redis>,
}

impl Session {
    /// A single server plays both roles.
    pub(crate) fn new(leader: &str, follower: &str) -> Session {
        Session {
            leader: leader.to_owned(),
            follower: follower.to_owned(),
            connections: BTreeMap::new(),
            subscriber: None,
        }
    }

    pub(crate) fn connection(&mut self, version: u8, role: Role) -> &mut Redis {
        let address = if role == Role::Leader { &self.leader } else { &self.follower };
        self.connections.entry((version, role)).or_insert_with(|| {
            let mut connection = Redis::connect(address).expect("the server listens");
            let greeting = connection.value(vec![b"HELLO".to_vec(), version.to_string().into()]);
            assert!(!greeting.items().is_empty(), "HELLO replies {greeting:?}");
            connection
        })
    }

    /// Runs a command, and returns the events that have come since the last call.
    fn events_up_to(&mut self, args: Args) -> Value {
        let mut subscriber = self.subscriber.take().unwrap_or_else(|| {
            let mut subscriber = Redis::connect(&self.follower).expect("the server listens");
            subscriber.run("PSUBSCRIBE __keyevent@*");
            subscriber
        });
        let connection = self.connection(2, Role::Leader);
        assert!(!connection.value(args).is_error());
        connection.pipeline(&["ZADD end 0 member", "ZREM end member"]);
        let mut events = Vec::new();
        loop {
            let message = subscriber.receive_value().expect("an event");
            let [.., channel, key] = message.items() else { panic!("{message:?} is no event") };
            let event = String::from_utf8_lossy(&channel.bytes()).replace("__keyevent@", "").replace("__", "");
            if key.bytes() != b"end" {
                events.push((event, key.bytes()));
            } else if event.ends_with("zrem") {
                break;
            }
        }
        self.subscriber = Some(subscriber);
        // ApexKV takes the keys of a DEL or an MSET in byte order.
        for alike in events.chunk_by_mut(|one, next| one.0 == next.0) {
            alike.sort();
        }
        let show = |(event, key): (String, Vec<u8>)| Value::Bulk([event.into_bytes(), key].join(&b' '));
        Value::Aggregate('*', events.into_iter().map(show).collect())
    }

    pub(crate) fn run(&mut self, group: &Group) -> Vec<String> {
        let connection = self.connection(group.version, group.role);
        let commands: Vec<Args> = group.commands.iter().map(|(args, _)| args.clone()).collect();
        let replies = match group.mode {
            Mode::Alone => commands.into_iter().map(|args| connection.value(args)).collect(),
            Mode::Pipeline => connection.values(&commands),
            Mode::Multi => run_multi(connection, &commands),
            Mode::Script => run_script(connection, group.version, &commands),
            Mode::Scan => commands.into_iter().map(|args| run_scan(connection, args)).collect(),
            Mode::Events => commands.into_iter().map(|args| self.events_up_to(args)).collect(),
        };
        group.commands.iter().enumerate().map(|(at, (args, rule))| show(&rule.apply(args, &replies, at))).collect()
    }
}

fn run_multi(connection: &mut Redis, commands: &[Args]) -> Vec<Value> {
    let replies = connection.values(&[&[vec![b"MULTI".to_vec()]], commands, &[vec![b"EXEC".to_vec()]]].concat());
    let [_, queued @ .., executed] = &replies[..] else { panic!("each command has a reply") };
    match executed {
        Value::Aggregate('*', items) if items.len() == commands.len() => items.clone(),
        _ => refused(queued.iter().map(show).collect(), executed),
    }
}

fn run_script(connection: &mut Redis, version: u8, commands: &[Args]) -> Vec<Value> {
    let mut eval: Args = ["EVAL", SCRIPT, "0", &version.to_string()].map(Vec::from).into();
    for args in commands {
        eval.push(args.len().to_string().into());
        eval.extend_from_slice(args);
    }
    match connection.value(eval) {
        Value::Aggregate('*', items) if items.len() == commands.len() => items.iter().map(from_script).collect(),
        reply => refused(vec!["in a script".to_owned(); commands.len()], &reply),
    }
}

/// Returns an error for each command of a transaction or script that has failed as a whole. The last one has the
/// reason.
fn refused(mut notes: Vec<String>, reason: &Value) -> Vec<Value> {
    if let Some(last) = notes.last_mut() {
        *last += &format!(", then {}", show(reason));
    }
    notes.into_iter().map(|note| Value::Line(format!("-not run: {note}"))).collect()
}

/// Returns one page with the items of all pages.
fn run_scan(connection: &mut Redis, mut args: Args) -> Value {
    let mut items = Vec::new();
    loop {
        let page = connection.value(args.clone());
        let [Value::Bulk(cursor), found] = page.items() else { return page };
        items.extend_from_slice(found.items());
        if cursor == b"0" {
            return Value::Aggregate('*', vec![Value::Bulk(cursor.clone()), Value::Aggregate('*', items)]);
        }
        args[2].clone_from(cursor);
    }
}
