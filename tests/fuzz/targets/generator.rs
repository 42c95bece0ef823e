//! Generates commands from arbitrary bytes. Each byte chooses a command, or an argument from lists of boundary values.

use apexkv_client::Transaction;
use apexkv_client::protocol::coordination::{LEASE, SESSION, WATCH};
use apexkv_client::protocol::{
    AUTH_LOGIN, Command, EXTENDED, EXTENDED_REQUEST_HEADER, Extension, REQUEST_HEADER, encode_extended_request,
    encode_raw_request, encode_request,
};
use apexkv_kit::resp::{Value, array};
use std::time::Duration;

/// The longest key and the longest value of the server.
pub(super) const KEY_MAX: usize = 64;
pub(super) const VALUE_MAX: usize = 4096;
/// A user who may read and write everything, and its secret.
pub(super) const USER: &str = "user";
pub(super) const SECRET: &[u8] = b"the secret of the only user with one";
/// The maximum commands of one input, and bytes of their arguments, so that the requests fit into the socket buffers.
const COMMANDS_MAX: usize = 64;
const BYTES_MAX: usize = 1 << 20;
/// The maximum connections of one input.
const CONNECTIONS_MAX: usize = 5;
/// The maximum logins of one input, because the third that fails closes the connection.
const LOGINS_MAX: usize = 2;

/// The two highest bits of a byte choose the list: keys; numbers, TTLs and cursors; options; texts. The other bits
/// choose the item.
const ARGUMENTS: [&[&[u8]]; 4] = [
    &[b"k", b"k", b"n", b"n", b"ka", b"", b"\xffapexkv\0", &[b'x'; KEY_MAX]],
    &[
        b"0",
        b"-0",
        b"1",
        b"-1",
        b"2",
        b"3",
        b"4095",
        b"4096",
        b"4097",
        b"2147483647",
        b"2147483648",
        b"-2147483648",
        b"-2147483649",
        b"4294967295",
        b"4294967296",
        b"9007199254740993",
        b"9223369837831520",
        b"9223372036854775",
        b"9223372036854776",
        b"4611686018427387903",
        b"4611686018427387904",
        b"9223369837831520767",
        b"9223369837831520768",
        b"9223372036854775807",
        b"9223372036854775808",
        b"-9223372036854775807",
        b"-9223372036854775808",
        b"-9223372036854775809",
        b"18446744073709551615",
        b"18446744073709551616",
        b"170141183460469231731687303715884105727",
        b"1701411834604692317316.87303715884105727",
        b"-1701411834604692317316.87303715884105727",
        b"1701411834604692317316.873037158841057275",
        b"-1701411834604692317316.873037158841057275",
        b"1e308",
        b"1e-400",
        b"-1e2147483647",
        b"1e-2147483648",
        b"0e99999999999",
        b"1e-17",
        b"-.5",
        b"inf",
        b"nan",
        b".",
    ],
    &[
        b"EX",
        b"PX",
        b"EXAT",
        b"PXAT",
        b"NX",
        b"XX",
        b"GT",
        b"LT",
        b"GET",
        b"KEEPTTL",
        b"PERSIST",
        b"REPLACE",
        b"DB",
        b"MATCH",
        b"COUNT",
        b"TYPE",
        b"AUTH",
        b"SETNAME",
        b"INFO",
        b"LIST",
        b"CHANNELS",
        b"NUMSUB",
        b"NUMPAT",
        b"LOAD",
        b"EXISTS",
        b"FLUSH",
        b"ID",
        b"SETINFO",
        b"LIB-NAME",
        b"DOCS",
        b"RELAY",
        b"default",
        USER.as_bytes(),
        SECRET,
        b"LEFT",
        b"RIGHT",
        b"BEFORE",
        b"MIN",
        b"MAX",
        b"WITHSCORES",
        b"WITHVALUES",
        b"BYSCORE",
        b"BYLEX",
        b"REV",
        b"LIMIT",
        b"INCR",
        b"WEIGHTS",
        b"AGGREGATE",
        b"RANK",
        b"ALPHA",
        b"STORE",
        b"MAXLEN",
        b"MINID",
        b"STREAMS",
        b"GROUP",
        b"BLOCK",
        b"CREATE",
        b"SETID",
        b"DESTROY",
        b"DELCONSUMER",
        b"STREAM",
        b"FULL",
        b"FORCE",
        b"IDLE",
    ],
    &[
        b"",
        b"a",
        b"\0",
        b"\xff\xfe\0",
        b"\r\n",
        b"*",
        b"[",
        b"[^",
        b"\\",
        b"[a-",
        b"**?[z-a]",
        &[b'x'; VALUE_MAX],
        b"return redis.call(unpack(ARGV))",
        b"#!lua flags=no-writes\nreturn redis.call(unpack(KEYS))",
        // The shortest name that is shortened in the key of an element.
        &[b'x'; 256],
        b"-",
        b"+",
        b"(1",
        b"[a",
        b"~",
        b"$",
        b">",
        b"1-1",
        b"1-*",
        b"(1-1",
        b"18446744073709551615-18446744073709551615",
        b"i64",
        b"u63",
        b"#1",
    ],
];

/// The functions that a script calls, and their arguments.
const FUNCTIONS: &[&str] = &[
    "unpack",
    "select",
    "tonumber",
    "tostring",
    "setmetatable",
    "getmetatable",
    "rawget",
    "rawset",
    "next",
    "error",
    "pcall",
    "xpcall",
    "table.insert",
    "table.remove",
    "table.concat",
    "table.sort",
    "table.foreach",
    "table.foreachi",
    "table.maxn",
    "table.getn",
    "string.rep",
    "string.sub",
    "string.byte",
    "string.char",
    "string.find",
    "string.format",
    "string.upper",
    "math.random",
    "math.randomseed",
    "math.ldexp",
    "math.fmod",
    "redis.call",
    "redis.pcall",
    "redis.sha1hex",
    "redis.setresp",
    "redis.error_reply",
    "redis.status_reply",
];
const VALUES: &[&str] = &[
    "{}",
    "{3,1,2}",
    "nil",
    "true",
    "''",
    "'x'",
    "'k'",
    "'get'",
    "'%99.99f'",
    "string.rep('x',1e6)",
    "0",
    "1",
    "-1",
    "2^31-1",
    "2^31",
    "-2^31",
    "1-2^31",
    "2^32",
    "2^53",
    "2^63",
    "-2^63",
    "1e308",
    "0/0",
    "1/0",
    "-1/0",
    "type",
    "error",
    "pcall",
    "redis.call",
    "function(...) return ... end",
    // A sparse table whose length Lua reports as about 2^29.
    "(function() local t={1,1,1,1,1,nil,nil,1} for k=0,26 do t[9*2^k]=1 end return t end)()",
];

/// Lengths, versions, TTLs and limits for the native protocol.
const NUMBERS: &[u64] = &[
    0,
    1,
    2,
    63,
    64,
    65,
    4095,
    4096,
    4097,
    1 << 31,
    (1 << 32) - 1,
    1 << 32,
    (1 << 62) - 1,
    1 << 62,
    (1 << 62) + 1,
    (1 << 63) - 1,
    1 << 63,
    u64::MAX - 1,
    u64::MAX,
];

fn choose<T: Clone>(list: &[T], byte: u8) -> T {
    list[usize::from(byte) % list.len()].clone()
}

fn argument(byte: u8) -> Vec<u8> {
    choose(ARGUMENTS[usize::from(byte >> 6)], byte & 0x3F).to_vec()
}

/// Like [`argument`], but some bytes stand for many keys, up to and beyond the limit of a command.
fn arguments(byte: u8) -> Vec<Vec<u8>> {
    let numbers = match byte {
        48..60 => 0..1 << (byte - 48),
        60..64 => 1024..2048,
        _ => return vec![argument(byte)],
    };
    numbers.map(|number: u32| number.to_string().into_bytes()).collect()
}

/// A command that the server knows.
pub(super) struct KnownCommand {
    name: Vec<u8>,
    /// The number of arguments, with the name. If negative, the least number.
    arity: isize,
}

/// Reads the server's reply to COMMAND, so that no command is forgotten.
pub(super) fn known_commands(reply: &Value) -> Vec<KnownCommand> {
    let mut table = Vec::new();
    for description in reply.items() {
        let [name, Value::Line(arity), ..] = description.items() else {
            panic!("{description:?} describes no command")
        };
        let arity = arity.trim_start_matches(':').parse().expect("an arity");
        table.push(KnownCommand { name: name.bytes(), arity });
    }
    assert!((128..=256).contains(&table.len()), "one byte chooses among {} commands", table.len());
    table
}

fn named(table: &[KnownCommand], byte: u8, bytes: &mut impl Iterator<Item = u8>) -> Option<Vec<Vec<u8>>> {
    let KnownCommand { name, arity } = &table[usize::from(byte) % table.len()];
    let more = if *arity < 0 { bytes.next()? % 4 } else { 0 };
    let mut args = vec![name.clone()];
    args.extend(bytes.take(arity.unsigned_abs() - 1 + usize::from(more)).flat_map(arguments));
    Some(args)
}

/// Generates the arguments of one command. An empty name is not a command, but starts the next connection.
fn command(table: &[KnownCommand], bytes: &mut impl Iterator<Item = u8>) -> Option<Vec<Vec<u8>>> {
    let script = |text: &str| vec![b"eval".to_vec(), text.into(), b"0".to_vec()];
    match bytes.next()? {
        // A plain-text command with tabs between the arguments, up to the end of the line. This keeps the corpus
        // readable.
        b'\n' => {
            let line: Vec<u8> = bytes.take_while(|byte| *byte != b'\n').collect();
            Some(line.split(|byte| *byte == b'\t').map(|word| word[..word.len().min(VALUE_MAX)].to_vec()).collect())
        }
        // The bytes below these do not reach the end of the table.
        128..191 => named(table, bytes.next()?, bytes),
        191 => Some(vec![Vec::new()]),
        192..224 => {
            let (function, count) = (choose(FUNCTIONS, bytes.next()?), bytes.next()? % 4);
            let values: Vec<&str> = bytes.take(count.into()).map(|byte| choose(VALUES, byte)).collect();
            Some(script(&format!("return {function}({})", values.join(","))))
        }
        224.. => {
            let called = bytes.next()?;
            Some([script("return redis.call(unpack(ARGV))"), named(table, called, bytes)?].concat())
        }
        byte => named(table, byte, bytes),
    }
}

/// Whether a command would end the exchange: QUIT and HTTP requests close the connection, a RESP2 subscriber can do
/// nothing else, CLIENT KILL may close any connection, and CLIENT REPLY suppresses replies.
fn ends(args: &[Vec<u8>], is_resp3: bool) -> bool {
    let is = |names: &[&str]| names.iter().any(|name| args[0].eq_ignore_ascii_case(name.as_bytes()));
    let browses = is(&["post", "host:"]) || args.last().is_some_and(|word| word.starts_with(b"HTTP/"));
    let mutes = is(&["client"]) && has_word(args, "reply") && (has_word(args, "off") || has_word(args, "skip"));
    let kills = is(&["client"]) && has_word(args, "kill");
    browses || mutes || kills || is(&["quit"]) || !is_resp3 && is(&["subscribe", "psubscribe"])
}

fn has_word(args: &[Vec<u8>], word: &str) -> bool {
    args.iter().any(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
}

/// Returns a filter that drops all logins after the first [`LOGINS_MAX`].
fn few_logins<T>(may_log_in: impl Fn(&T) -> bool) -> impl FnMut(&T) -> bool {
    let mut logins = 0;
    move |request| {
        if !may_log_in(request) {
            return true;
        }
        logins += 1;
        logins <= LOGINS_MAX
    }
}

/// Generates Redis requests, in RESP2 or RESP3, for one or more connections.
pub(super) fn redis(table: &[KnownCommand], data: &[u8], is_resp3: bool) -> Vec<Vec<Vec<u8>>> {
    let (mut bytes, mut sum) = (data.iter().copied(), 0);
    let commands = std::iter::from_fn(|| command(table, &mut bytes))
        .filter(|words| !ends(words, is_resp3))
        .filter(few_logins(|words: &Vec<Vec<u8>>| has_word(words, "auth")))
        .take(COMMANDS_MAX);
    let fits = |args: &Vec<Vec<u8>>| {
        sum += args.iter().map(|arg| arg.len() + 8).sum::<usize>();
        sum <= BYTES_MAX
    };
    let commands: Vec<Vec<Vec<u8>>> = commands.take_while(fits).collect();
    let request = |args: &Vec<Vec<u8>>| array(&args.iter().map(Vec::as_slice).collect::<Vec<_>>());
    let hello = array(&[b"HELLO", if is_resp3 { b"3" } else { b"2" }]);
    let connections = commands.split(|args| args[0].is_empty()).take(CONNECTIONS_MAX);
    connections.map(|commands| std::iter::once(hello.clone()).chain(commands.iter().map(request)).collect()).collect()
}

fn transaction(count: u8, bytes: &mut impl Iterator<Item = u8>) -> Option<Vec<u8>> {
    let mut made = Transaction::new();
    for _ in 0..count {
        let (part, chosen) = (bytes.next()?, bytes.next()?);
        let (key, number) = (&argument(part & 0x3F)[..], choose(NUMBERS, chosen));
        made = match part >> 5 {
            0 => made.check(key, number),
            1 => made.present(key),
            2 => made.set_for(key, b"1", Duration::from_millis(number)),
            3 => made.replace(key, &argument(chosen)),
            4 => made.take(key),
            5 => made.read(key),
            6 => made.look(key),
            _ => made.otherwise(key),
        };
    }
    Some(made.encode())
}

/// Generates a WATCH, a LEASE, a SESSION, or a write in a session. Most have the right layout.
fn coordination(kind: u8, bytes: &mut impl Iterator<Item = u8>) -> Option<Vec<u8>> {
    let (first, chosen, in_session) = (bytes.next()?, bytes.next()?, bytes.next()?);
    let (key, number, operation) = (argument(chosen & 0x3F), choose(NUMBERS, chosen).to_le_bytes(), [first % 4]);
    let (command, key, mut value) = match kind % 4 {
        0 => (WATCH, key, [&[first & 0x9F][..], &u128::from(in_session % 3).to_le_bytes(), &number].concat()),
        1 => (LEASE, Vec::new(), [&operation[..], &number].concat()),
        2 => (SESSION, Vec::new(), [&operation[..], &number[..if operation == [1] { 2 } else { 0 }]].concat()),
        _ => (choose(&[Command::Set, Command::Del, Command::Cas, Command::Update], first) as u8, key, number.to_vec()),
    };
    if kind & 0x1C == 0 {
        value.pop();
    }
    let [session, sequence] = [in_session >> 4, in_session & 0xF].map(|byte| choose(NUMBERS, byte));
    let mut request = Vec::new();
    encode_raw_request(
        &mut request,
        command,
        &key,
        &[&value],
        Extension { request_id: first.into(), session, sequence, ..Extension::default() },
    );
    Some(request)
}

fn request(extended: bool, bytes: &mut impl Iterator<Item = u8>) -> Option<Vec<u8>> {
    let known: Vec<Command> = (0..0x7F).filter_map(Command::from_byte).collect();
    let kind = bytes.next()?;
    if extended && kind >= 0xC0 {
        return coordination(kind, bytes);
    }
    let (command, key, count) = (choose(&known, kind), argument(bytes.next()? & 0x3F), bytes.next()?);
    let mut value = if command == Command::Txn { transaction(count % 8, bytes)? } else { Vec::new() };
    for _ in 0..count / 8 % 6 {
        match bytes.next()? {
            byte @ ..64 => value.push(byte),
            byte @ 64..128 => value.extend_from_slice(&(choose(NUMBERS, byte) as u32).to_le_bytes()),
            byte @ 128..192 => value.extend_from_slice(&choose(NUMBERS, byte).to_le_bytes()),
            byte => value.extend(argument(byte)),
        }
    }
    value.truncate(VALUE_MAX);
    let mut request = Vec::new();
    if extended {
        let extension = Extension { deadline_ms: choose(NUMBERS, count) as u32, ..Extension::default() };
        encode_extended_request(&mut request, command, &key, &[&value], extension);
    } else {
        encode_request(&mut request, command, &key, &[&value]);
    }
    Some(request)
}

/// Generates requests of the native protocol.
pub(super) fn binary(data: &[u8], extended: bool) -> Vec<Vec<u8>> {
    let mut bytes = data.iter().copied();
    let header_bytes = if extended { EXTENDED_REQUEST_HEADER } else { REQUEST_HEADER };
    let is_login = |request: &Vec<u8>| {
        let key_bytes = u32::from_le_bytes(request[1..5].try_into().expect("four bytes"));
        let value = &request[header_bytes + key_bytes as usize..];
        request[0] & !EXTENDED == Command::Auth as u8 && value.starts_with(&[AUTH_LOGIN])
    };
    std::iter::from_fn(|| request(extended, &mut bytes)).filter(few_logins(is_login)).take(COMMANDS_MAX).collect()
}
