//! The errors for commands that do not exist here. They begin as in Redis, because libraries look for those words when
//! they try a command.

use crate::keyspace::args::Args;
use crate::keyspace::command::wrong_arity;
use crate::keyspace::txn::Stop;
use crate::protocols::resp::command_docs;
use crate::service::fault::Fault;

const SHOWN_BYTES: usize = 128;

/// The commands of Redis that ApexKV does not support, and what to do instead. `*` stands for any ending.
const UNSUPPORTED: [(&str, &str); 13] = [
    ("acl|*", "users are managed with `apexkv-client user`"),
    (
        "save bgsave bgrewriteaof lastsave",
        "every write is on disk before its reply; `apexkv-client backup FILE` makes a backup",
    ),
    ("latency", "SLOWLOG GET lists slow requests, and /metrics of the admin port has histograms"),
    ("swapdb", "MOVE moves one key"),
    ("function|dump function|restore", "copy libraries with FUNCTION LIST WITHCODE and FUNCTION LOAD"),
    ("restore-asking migrate", "copy keys with `apexkv-client export` and `import`"),
    (
        "sync psync replconf replicaof slaveof failover",
        "Raft replicates; see `apexkv-client member`. In place of `redis-cli --rdb`, run `apexkv-client backup FILE`",
    ),
    (
        "cluster|addslots* cluster|delslots* cluster|setslot cluster|flushslots cluster|meet cluster|forget cluster|replicate \
         cluster|failover cluster|reset cluster|countkeysinslot cluster|getkeysinslot cluster|links",
        "there is one shard, whose nodes are managed with `apexkv-client member`",
    ),
    ("module json.* ft.* ts.* bf.* cf.* cms.* topk.* tdigest.*", "there are no modules"),
    ("shutdown", "stop a node with SIGTERM"),
    ("config|rewrite", "cluster settings are stored at once, and all others are flags"),
    ("client|pause client|unpause", "a change of leader needs no pause"),
    ("lcs debug lolwut pfdebug pfselftest command|getkeysandflags", "the manual lists the commands"),
];

/// Adds to an error that `name` is not supported, if Redis has it.
fn explain(error: String, name: &str) -> Fault {
    let name = name.to_ascii_lowercase();
    let matches = |pattern: &str| pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start));
    match UNSUPPORTED.iter().find(|(patterns, _)| patterns.split(' ').any(matches)) {
        Some((_, remedy)) => {
            format!("{}; not supported by ApexKV: {remedy}", error.trim_end_matches([' ', '.'])).into()
        }
        None => error.into(),
    }
}

pub(super) fn unknown_command(args: &Args<'_>) -> Fault {
    let mut shown = String::new();
    for arg in args.from(1) {
        let Some(left @ 1..) = SHOWN_BYTES.checked_sub(shown.len()) else { break };
        shown += &format!("'{}' ", String::from_utf8_lossy(&arg[..arg.len().min(left)]));
    }
    let name = args.text(0);
    explain(format!("unknown command '{name}', with args beginning with: {shown}"), &name)
}

/// Returns the error for an unknown subcommand, or the arity error for a documented one.
pub(super) fn bad_subcommand(args: &Args<'_>) -> Stop {
    let name = format!("{}|{}", args.text(0), args.text(1)).to_lowercase();
    Stop::Abort(if command_docs::has_subcommand(&name) {
        wrong_arity(&name)
    } else {
        explain(format!("unknown subcommand '{}'. Try {} HELP.", args.text(1), args.option(0)), &name)
    })
}
