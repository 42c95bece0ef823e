//! ACL WHOAMI, USERS and LIST: the users in this node's state, in Redis's words and without the hashes of secrets.

use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::state::{RespState, require_admin};
use crate::protocols::resp::unknown::bad_subcommand;
use crate::service::fault::Fault;
use crate::service::replies::format::unreadable;
use crate::service::replies::reply::Reply;
use crate::service::users::identity::DEFAULT;
use crate::storage::files::reserved::USERS;
use apexkv_client::user::{Account, Grant, ROOT, User};
use std::collections::BTreeMap;

const HELP: [&str; 5] = [
    "ACL <subcommand>. `apexkv-client user` changes users. Subcommands are:",
    "WHOAMI: the user of this connection.",
    "USERS: the names of all users.",
    "LIST: all users with their permissions.",
    "HELP: prints this.",
];

pub(super) fn command(_: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    Ok(match (&*args.option(1), args.len()) {
        ("WHOAMI", 2) => Reply::bytes(context.caller.principal().identity.name().unwrap_or(DEFAULT)),
        ("USERS", 2) => Reply::Array(users(context)?.keys().map(Reply::bytes).collect()),
        ("LIST", 2) => {
            Reply::Array(users(context)?.iter().map(|(name, user)| Reply::bytes(rules(name, user))).collect())
        }
        ("HELP", 2) => Reply::help(&HELP),
        _ => return Err(bad_subcommand(args)),
    })
}

fn users(context: &Context<'_>) -> Result<BTreeMap<String, Account>, Fault> {
    require_admin(context)?;
    let values = context.values.ok_or(Fault::NO_LEADER)?;
    let admin = Account::from(User { admin: true, ..User::default() });
    let mut users = BTreeMap::new();
    if context.users.has_root() {
        users.insert(ROOT.to_owned(), admin);
    } else if !context.users.require_login() {
        users.insert(DEFAULT.to_owned(), admin);
    }
    for (key, located) in values.store.scan_users(&[], usize::MAX, usize::MAX).entries {
        let mut record = Vec::new();
        values.read(&key, &located, 0..located.value_bytes, &mut record).map_err(|error| unreadable(&error))?;
        // A removed user leaves an empty record.
        if let Some(user) = Account::decode(&record) {
            users.insert(String::from_utf8_lossy(&key[USERS.len()..]).into_owned(), user);
        }
    }
    Ok(users)
}

fn rules(name: &str, account: &Account) -> String {
    let user = account.user();
    let switch = if user.disabled { "off" } else { "on" };
    let password = if name == DEFAULT && user.secrets.is_empty() { " nopass" } else { "" };
    if user.admin {
        return format!("user {name} {switch}{password} ~* &* +@all");
    }
    let grants: String = user.grants.iter().map(patterns).collect();
    let database = account.database().map_or(String::new(), |database| format!(" db={database}"));
    format!("user {name} {switch}{password}{grants}{database} +@all -@admin")
}

/// A grant covers keys and channels.
fn patterns(grant: &Grant) -> String {
    let access = match (grant.read, grant.write) {
        (true, true) => "",
        (true, false) => "%R",
        (false, true) => "%W",
        (false, false) => return String::new(),
    };
    let escape = |byte: &u8| match byte {
        b'*' | b'?' | b'[' | b']' | b'\\' => format!("\\{}", char::from(*byte)),
        b'!'..=b'~' => char::from(*byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    let prefix: String = grant.prefix.iter().map(escape).collect();
    format!(" {access}~{prefix}* &{prefix}*")
}
