//! Users, and the permissions that each command needs. The embedded port and real nodes are tested against this table.

use apexkv_client::Transaction;
use apexkv_client::protocol::Command::{Auth, Backup, Cas, Del, Get, Getv, Member, Peek, Ping, Scan, Set, Txn, Update};
use apexkv_client::protocol::{AUTH_LIST, AUTH_PUT, Command};
use apexkv_client::user::{Grant, Hash, User};

pub(crate) const SECRET: &[u8] = b"the secret of all other users of these tests";

/// The test users, with their grants and what these allow: `u` is logged in, `r` reads and `w` writes the key `a/k`,
/// `l` lists the keys under `a/`, `a` lists all keys. `!` stands for admin.
const USERS: [(&str, &[&str], &str); 7] = [
    ("anonymous", &[], ""),
    ("nothing", &["read-write:b/"], "u"),
    ("reader", &["read:a/"], "url"),
    ("writer", &["write:a/"], "uw"),
    ("both", &["read:a/", "write:a"], "urwl"),
    ("one-key", &["read-write:a/k", "read:a/l"], "urw"),
    ("all", &["read-write:"], "urwla"),
];

/// Redis commands with the permissions that they need, in the letters of `USERS`. Every command without keys must be
/// here, because it has to check permissions itself.
const REDIS: &str = "
    r: get a/k| mget a/k a/l| exists a/k| exists a/k a/l| ttl a/k| pttl a/k| strlen a/k| getrange a/k 0 1| substr a/k 0 1| touch a/k
    r: type a/k| expiretime a/k| pexpiretime a/k| getex a/k| watch a/k| subscribe a/k| eval \"return redis.call('get', KEYS[1])\" 1 a/k
    w: set a/k v| setex a/k 9 v| psetex a/k 9000 v| mset a/k v| del a/k| unlink a/k| del a/k a/k1| publish a/k m
    w: eval \"return redis.call('set', 'a/k', 1)\" 0| eval \"return redis.call('del', 'a/k')\" 0
    rw: incr a/k| decr a/k| incrby a/k 2| decrby a/k 2| incrbyfloat a/k 2| append a/k 1| setrange a/k 0 1| getset a/k 1| setnx a/k 1
    rw: getdel a/k| expire a/k 9| pexpire a/k 9000| persist a/k| expireat a/k 99999999999| pexpireat a/k 99999999999999| msetnx a/k 1
    rw: getex a/k ex 9| set a/k 1 get| rename a/k a/k1| renamenx a/k a/k1| copy a/k a/k1
    l: keys a/*| scan 0 match a/*| psubscribe a/*| eval \"return redis.call('keys', 'a/*')\" 0
    a: keys *| scan 0| randomkey| flushdb| flushall
    u: dbsize| unsubscribe| punsubscribe| evalsha 0 0| eval_ro \"return 1\" 0| evalsha_ro 0 0| script flush| multi| exec| discard| unwatch
    u: ping| echo x| client id| select 0| info| command count| config get x| role| time| wait 0 0| cluster info| asking| readonly
    u: readwrite| function list| sunsubscribe| waitaof 0 0 0| pubsub channels| pubsub shardchannels| pubsub numpat
    r: ssubscribe a/k| digest a/k| keyversion a/k| pubsub numsub a/k| pubsub shardnumsub a/k
    w: spublish a/k m| msetex 1 a/k v
    rw: delex a/k ifeq 1| delifeq a/k 1| set a/k v ifeq 1| msetex 1 a/k v xx
    u: fcall f 0| fcall_ro f 0| function flush| function stats
    !: function delete x
    r: dump a/k
    w: restore a/k 0 x
    r: object encoding a/k| memory usage a/k
    !: slowlog len| slowlog get| slowlog reset| config resetstat| config set list-compress-depth 1
    !: acl users| acl list| monitor
    u: acl whoami
    : hello| auth x| reset| quit| apexkv relay 2";

pub(crate) fn grants(grants: &[&str]) -> User {
    let grant = |text: &&str| {
        text.split_once(':').and_then(|(may, prefix)| Grant::named(may, prefix.as_bytes())).expect("a permission")
    };
    User { grants: grants.iter().map(grant).collect(), secrets: vec![Hash::of(SECRET)], ..User::default() }
}

/// Returns the users that a test must store.
pub(crate) fn records() -> impl Iterator<Item = (&'static str, User)> {
    let admin = ("admin", User { admin: true, ..grants(&[]) });
    USERS[1..].iter().map(|(name, permissions, _)| (*name, grants(permissions))).chain([admin])
}

/// Returns each user with what it may do.
pub(crate) fn users() -> impl Iterator<Item = (&'static str, &'static str)> {
    USERS
        .iter()
        .map(|(name, _, may)| (if *name == "anonymous" { "" } else { *name }, *may))
        .chain([("admin", "urwla!")])
}

/// Both arguments are in the letters of `USERS`.
pub(crate) fn allows(may: &str, needs: &str) -> bool {
    needs.chars().all(|need| may.contains(need))
}

/// Returns native commands, each with a key, a value and the permissions that the command needs.
pub(crate) fn native_table() -> Vec<(Command, &'static [u8], Vec<u8>, &'static str)> {
    let transaction = Transaction::new;
    let scan = [0, 0, 0, 0, 0];
    let peek = [&u32::MAX.to_le_bytes()[..], &[0; 8]].concat();
    let record = grants(&[]).encode();
    vec![
        (Set, b"a/k", b"v".to_vec(), "w"),
        (Get, b"a/k", vec![], "r"),
        (Getv, b"a/k", vec![], "r"),
        (Del, b"a/k", vec![], "w"),
        (Cas, b"a/k", vec![0; 9], "rw"),
        (Update, b"a/k", [&[1][..], &[0; 8]].concat(), "rw"),
        (Update, b"a/k", vec![4, 1], "rw"),
        (Scan, b"a/", scan.to_vec(), "l"),
        (Scan, b"", scan.to_vec(), "a"),
        (Scan, b"a/", vec![0, 0, 0, 0, 4], "l"),
        (Scan, b"", vec![0, 0, 0, 0, 4], "a"),
        (Peek, b"a/k", peek.clone(), "r"),
        (Peek, b"a/", [&peek[..], &scan].concat(), "l"),
        (Txn, b"", transaction().set(b"a/k", b"v").encode(), "w"),
        (Txn, b"", transaction().remove(b"a/k").encode(), "w"),
        (Txn, b"", transaction().replace(b"a/k", b"v").encode(), "rw"),
        (Txn, b"", transaction().read(b"a/k").encode(), "r"),
        (Txn, b"", transaction().look(b"a/k").encode(), "r"),
        (Txn, b"", transaction().check(b"a/k", 7).set(b"a/k", b"v").encode(), "rw"),
        (Txn, b"", transaction().present(b"a/k").encode(), "r"),
        (Txn, b"", transaction().set(b"a/k", b"v").otherwise(b"a/k").encode(), "rw"),
        (Txn, b"", transaction().encode(), "u"),
        (Ping, b"", vec![], ""),
        (Command::Status, b"", vec![], ""),
        (Backup, b"", vec![1; 17], "!"),
        (Backup, b"", vec![2; 9], "!"),
        (Auth, b"", vec![AUTH_LIST, 1, 0, 0, 0], "!"),
        (Auth, b"new", [&[AUTH_PUT, 9][..], &[0; 7], &record].concat(), "!"),
        (Member, b"", b"\x01\0\0\0\0\0n4:8001".to_vec(), "!"),
    ]
}

/// Returns the needed permissions and the text of each command in `REDIS`.
pub(crate) fn redis_table() -> Vec<(&'static str, &'static str)> {
    let groups = REDIS.lines().filter_map(|line| line.trim().split_once(": "));
    groups.flat_map(|(needs, commands)| commands.split('|').map(move |command| (needs, command.trim()))).collect()
}
