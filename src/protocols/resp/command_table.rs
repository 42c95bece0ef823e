//! COMMAND, which describes the command tables.
//!
//! COMMAND has no tips, key specifications or GETKEYSANDFLAGS.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::parse_integer;
use crate::commands::scripting::key_count;
use crate::keyspace::args::Args;
use crate::keyspace::command::{Command, KeySpec, flags, has_arity};
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::command_docs;
use crate::protocols::resp::encode;
use crate::protocols::resp::unknown::bad_subcommand;
use crate::service::fault::Fault;
use crate::service::limits::{DESCRIBED_COMMANDS_MAX, KEY_PATTERN_BYTES_MAX};
use crate::service::reads::glob::Glob;
use crate::service::replies::reply::Reply;

const HELP: [&str; 7] = [
    "COMMAND <subcommand> [<arg> ...]. Without one, it describes all commands. Subcommands are:",
    "COUNT: the number of commands.",
    "LIST [FILTERBY PATTERN <pattern>|ACLCAT <category>|MODULE <name>]: their names.",
    "INFO [<name> ...]: their arities, flags and key positions.",
    "DOCS [<name> ...]: their summaries and syntax.",
    "GETKEYS <command> <arg> ...: the keys among these arguments.",
    "HELP: prints this.",
];

/// A command of any table.
#[derive(Clone, Copy)]
pub(super) struct Description {
    pub(super) name: &'static str,
    pub(super) arity: isize,
    pub(super) needs_login: bool,
    /// `None` for a command of the connection that names no key.
    pub(super) command: Option<&'static Command>,
}

impl Description {
    pub(super) fn of(command: &'static Command) -> Description {
        Description { name: command.name, arity: command.arity, needs_login: true, command: Some(command) }
    }

    fn has(&self, flags: u16) -> bool {
        self.command.is_some_and(|command| command.has(flags))
    }

    /// Whether its key positions do not tell all keys.
    fn has_movable_keys(&self) -> bool {
        self.has(flags::SCRIPT)
            || self.name == "sort_ro"
            || self.command.is_some_and(|command| matches!(command.keys, KeySpec::Movable(_)))
    }

    /// Visits the arguments from which a client computes the slot of a call.
    pub(super) fn for_each_key(&self, args: &Args<'_>, visit: &mut dyn FnMut(&[u8])) {
        let positions = match (self.name, self.command) {
            ("spublish", _) => 1..2,
            ("ssubscribe" | "sunsubscribe", _) => 1..args.len(),
            _ if self.has(flags::SCRIPT) => 3..3 + key_count(args).unwrap_or(0),
            (_, Some(command)) => return command.for_each_key(args, visit),
            (_, None) => return,
        };
        for at in positions {
            visit(&args[at]);
        }
    }

    /// Returns its flags, each with the ACL category that it implies.
    fn traits(&self) -> impl Iterator<Item = (&'static str, Option<&'static str>)> {
        let is_pubsub = matches!(self.name, "publish" | "spublish" | "pubsub") || self.name.ends_with("subscribe");
        let uses_data = !is_pubsub && !self.has(flags::SCRIPT) && self.name != "watch";
        let traits = [
            ("write", Some("@write"), uses_data && self.has(flags::WRITE)),
            (
                "readonly",
                Some("@read"),
                uses_data && self.has(flags::READ) || self.has(flags::SCRIPT) && !self.has(flags::WRITE),
            ),
            ("pubsub", Some("@pubsub"), is_pubsub),
            ("noscript", Some("@scripting"), self.has(flags::NO_SCRIPT)),
            ("blocking", Some("@blocking"), self.has(flags::BLOCKS)),
            ("no_auth", Some("@connection"), !self.needs_login),
            ("movablekeys", None, self.has_movable_keys()),
        ];
        traits.into_iter().filter_map(|(flag, category, applies)| applies.then_some((flag, category)))
    }

    /// Returns the position of its first key, that of its last one (negative if it counts from the end), and the step
    /// between them. They are found by asking for the keys of a short and a long call, whose arguments name their
    /// positions.
    fn key_positions(&self) -> [i64; 3] {
        let positions = |count: usize| {
            let parts: Vec<_> = (0..count).map(|at| format!("#{at}")).collect();
            let args = Args::from_parts(&parts);
            let mut found = Vec::new();
            self.for_each_key(&args, &mut |key| found.extend(key.get(1..).and_then(parse_integer)));
            found
        };
        let shortest = self.arity.unsigned_abs();
        let longer = if self.arity < 0 { shortest + 2 } else { shortest };
        let short = positions(shortest);
        let long = positions(longer);
        let (Some(first), Some(last)) = (long.first(), long.last()) else { return [0; 3] };
        let step = long.get(1).map_or(1, |second| second - first);
        [*first, if short == long { *last } else { last + step - 1 - longer as i64 }, step]
    }

    /// A command with subcommands leaves its flags and keys to them.
    fn info(&self) -> Reply<'static> {
        let subcommands = self.command.map_or(&[][..], |command| command.subcommands);
        let describe = |&(name, arity): &(&str, isize)| {
            let command = self.command.filter(|_| name != "help");
            Description { arity, command, ..*self }.entry(&format!("{}|{name}", self.name), Vec::new())
        };
        let own = Description { command: self.command.filter(|_| subcommands.is_empty()), ..*self };
        own.entry(self.name, subcommands.iter().map(describe).collect())
    }

    /// Returns Redis 7's ten elements. The tips and key specifications are empty.
    fn entry(&self, name: &str, subcommands: Vec<Reply<'static>>) -> Reply<'static> {
        let flags = Reply::Set(self.traits().map(|(flag, _)| Reply::simple(flag)).collect());
        let categories = Reply::Set(self.traits().filter_map(|(_, category)| category.map(Reply::simple)).collect());
        let mut elements = vec![Reply::bytes(name), Reply::Int(self.arity as i64), flags];
        elements.extend(self.key_positions().map(Reply::Int));
        elements.push(categories);
        elements.extend(std::iter::repeat_n(Reply::Set(Vec::new()), 2));
        elements.push(if subcommands.is_empty() { Reply::Set(subcommands) } else { Reply::Array(subcommands) });
        Reply::Array(elements)
    }
}

pub(super) fn command(all: &[Description], args: &Args<'_>) -> CommandResult<'static> {
    let find = |name: &[u8]| all.iter().find(|description| description.name.as_bytes().eq_ignore_ascii_case(name));
    Ok(match (&*args.option(1), args.len()) {
        (_, 1) | ("INFO", 2) => Reply::Array(all.iter().map(Description::info).collect()),
        ("COUNT", 2) => Reply::count(all.len()),
        ("LIST", _) => list(all, args)?,
        ("INFO" | "DOCS", count) if count - 2 > DESCRIBED_COMMANDS_MAX => {
            return Err(format!("ask for at most {DESCRIBED_COMMANDS_MAX} commands at once").into());
        }
        ("INFO", _) => {
            Reply::Array(args.from(2).map(|name| find(name).map_or(Reply::Nil, Description::info)).collect())
        }
        ("DOCS", 2) => command_docs::all(),
        ("DOCS", _) => command_docs::named(args.from(2)),
        ("GETKEYS", 3..) => keys(find(&args[2]).ok_or("Invalid command specified")?, &args.skip(2))?,
        ("HELP", 2) => Reply::help(&HELP),
        _ => return Err(bad_subcommand(args)),
    })
}

fn list(all: &[Description], args: &Args<'_>) -> Result<Reply<'static>, Fault> {
    let names = |is_wanted: &dyn Fn(&&Description) -> bool| {
        all.iter().filter(is_wanted).map(|known| Reply::bytes(known.name)).collect()
    };
    if args.len() == 2 {
        return Ok(Reply::Array(names(&|_| true)));
    }
    if args.len() != 5 || !args.is(2, "FILTERBY") {
        return Err(SYNTAX.into());
    }
    Ok(Reply::Array(match &*args.option(3) {
        "PATTERN" if args[4].len() <= KEY_PATTERN_BYTES_MAX => {
            let pattern = Glob::new(&args[4].to_ascii_lowercase());
            names(&|known| pattern.matches(known.name.as_bytes()))
        }
        "PATTERN" => return Err(format!("a pattern has at most {KEY_PATTERN_BYTES_MAX} bytes").into()),
        "ACLCAT" => {
            names(&|known| known.traits().filter_map(|(_, category)| category).any(|name| args.is(4, &name[1..])))
        }
        "MODULE" => Vec::new(),
        _ => return Err(SYNTAX.into()),
    }))
}

fn keys(description: &Description, call: &Args<'_>) -> Result<Reply<'static>, Fault> {
    let has_keys = |command: &&Command| command.has(flags::SCRIPT) || !matches!(command.keys, KeySpec::None);
    let command = description.command.filter(has_keys).ok_or("The command has no key arguments")?;
    if !has_arity(call.len(), command.arity) {
        return Err("Invalid number of arguments specified for command".into());
    }
    let mut count = 0;
    description.for_each_key(call, &mut |_| count += 1);
    if count == 0 && !command.has(flags::SCRIPT) {
        return Err("Invalid arguments specified for command".into());
    }
    // Encoded, they take no more memory than the request.
    let mut encoded = Vec::new();
    encode::head(&mut encoded, b'*', count);
    description.for_each_key(call, &mut |key| encode::bulk(&mut encoded, key));
    Ok(Reply::Encoded(encoded))
}
