//! Users: each command against each permission, logins, and permissions that change while connections are open.

use super::certificates::Certificates;
use super::harness::*;
use super::permission_table::{SECRET, allows, grants, native_table, records, redis_table, users};
use super::redis::command;
use super::tools::names;
use apexkv::clients::limits::ClientLimits;
use apexkv::clients::users::Users;
use apexkv::net::tls::Mode as TlsMode;
use apexkv_client::protocol::Command::{Auth, Del, Get, Ping, Set, Update};
use apexkv_client::protocol::{AUTH_LOGIN, AUTH_PUT, Command, Status, encode_request};
use apexkv_client::user::{Hash, User};
use apexkv_client::{Client as Library, Error};
use apexkv_kit::wait_until;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

const ROOT: &[u8] = b"the secret of root, of more than 32 bytes";

/// Starts a leader with a root secret.
fn server() -> TestServer {
    let users = Arc::new(Users::new(Some(Hash::of(ROOT)), false));
    let server = TestServer::with(ClientLimits { users, ..ClientLimits::default() });
    server.time.publish(1, 1_000, Instant::now());
    server.serve_early();
    server
}

fn library(server: &TestServer, name: &str, secret: &[u8]) -> Library {
    Library::builder().endpoints([server.address.to_string()]).login(name, secret).build().expect("good settings")
}

/// Stores a user, replacing its current record.
fn put(server: &TestServer, name: &str, user: &User) {
    let mut root = library(server, "root", ROOT);
    let version =
        root.users().expect("root may").iter().find(|known| known.name == name).map_or(0, |known| known.version);
    root.put_user(name, version, user).expect("root may");
}

/// Connects as a user, or without a login if `name` is empty.
fn connect(server: &TestServer, name: &str) -> RawClient {
    let mut client = server.connect();
    if !name.is_empty() {
        assert_eq!(client.call(Auth, name.as_bytes(), &[&[AUTH_LOGIN], SECRET].concat()), ok(b""), "{name}");
    }
    client
}

fn is_denied(error: &Error) -> bool {
    matches!(error, Error::Refused { status: Status::Denied, .. })
}

fn with_users() -> TestServer {
    let server = server();
    for (name, user) in records() {
        put(&server, name, &user);
    }
    server
}

#[test]
fn each_command_needs_its_permissions() {
    let server = with_users();
    let table = native_table();
    for known in (0..=u8::MAX).filter_map(Command::from_byte) {
        assert!(table.iter().any(|(command, ..)| *command == known), "the table lacks {known:?}");
    }
    for (name, may) in users() {
        let mut client = connect(&server, name);
        for (command, key, value, needs) in &table {
            let (status, text) = client.call(*command, key, value);
            let allowed = allows(may, needs);
            assert_eq!(
                status != Status::Denied,
                allowed,
                "{name:?} {command:?} {value:?}: {status:?} {}",
                String::from_utf8_lossy(&text)
            );
        }
    }
}

#[test]
fn only_an_admin_lists_or_kills_the_connections_of_other_users() {
    let server = with_users();
    let [mut reader, _other_reader, mut writer, mut admin] = ["reader", "reader", "writer", "admin"].map(|name| {
        let mut client = server.connect();
        let hello =
            client.redis(&format!("HELLO 2 AUTH {name} \"{}\" SETNAME {name}", String::from_utf8_lossy(SECRET)));
        assert!(hello.starts_with('*'), "{hello}");
        client
    });
    assert_eq!(names(&mut reader, "CLIENT LIST"), ["reader", "reader"]);
    assert_eq!(names(&mut admin, "CLIENT LIST"), ["reader", "reader", "writer", "admin"]);
    assert_eq!(writer.redis("CLIENT KILL TYPE normal"), r":0\r\n");
    assert_eq!(admin.redis("CLIENT KILL USER reader"), r":2\r\n");
    reader.wait_for_end();
}

#[test]
fn each_redis_command_needs_its_permissions() {
    let server = with_users();
    let table = redis_table();
    let mut names: Vec<&str> = table.iter().map(|(_, line)| line.split(' ').next().expect("a name")).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(connect(&server, "admin").call(Ping, b"", b"").0, Status::Ok);
    let mut root = library(&server, "root", ROOT);
    let mut admin = server.connect();
    assert_eq!(admin.redis(&format!("AUTH admin \"{}\"", String::from_utf8_lossy(SECRET))), r"+OK\r\n");
    let listed = admin.redis("COMMAND LIST");
    let known: Vec<&str> = listed.split(r"\r\n").skip(2).step_by(2).collect();
    assert!(names.iter().all(|name| known.contains(name)), "the table has an unknown command: {listed}");
    for name in known.iter().filter(|name| !names.contains(name)) {
        assert!(
            !admin.redis(&format!("COMMAND GETKEYS {name} x")).contains("no key arguments"),
            "{name} is missing in the table"
        );
    }
    for (name, may) in users() {
        for (needs, line) in &table {
            root.set(b"a/k", b"1").and_then(|_| root.set(b"a/l", b"1")).expect("root may");
            root.delete(b"a/k1").expect("root may");
            let mut client = server.connect();
            if !name.is_empty() {
                assert_eq!(client.redis(&format!("AUTH {name} \"{}\"", String::from_utf8_lossy(SECRET))), r"+OK\r\n");
            }
            client.queue_bytes(&command(line)).flush();
            let mut first = [0; 7];
            std::io::Read::read_exact(&mut client, &mut first[..3]).expect("a reply");
            let denied = first.starts_with(b"-NO") && {
                std::io::Read::read_exact(&mut client, &mut first[3..]).expect("the rest of the code");
                matches!(&first, b"-NOAUTH" | b"-NOPERM")
            };
            let allowed = allows(may, needs);
            assert_eq!(denied, !allowed, "{name:?}: {line}: {}", first.escape_ascii());
        }
    }
}

#[test]
fn an_open_connection_loses_its_permissions_immediately() {
    let server = server();
    let full = grants(&["read-write:a/"]);
    let changes: [(&str, User); 4] = [
        ("fewer permissions", grants(&["read-write:b/"])),
        ("disabled", User { disabled: true, ..full.clone() }),
        ("another secret", User { secrets: vec![Hash::of(b"another")], ..full.clone() }),
        ("no permission and no secret", User::default()),
    ];
    for (what, changed) in changes {
        put(&server, "user", &full);
        let (mut apex, mut redis) = (connect(&server, "user"), server.connect());
        assert_eq!(redis.redis(&format!("AUTH user \"{}\"", String::from_utf8_lossy(SECRET))), r"+OK\r\n");
        assert_eq!((apex.call(Set, b"a/k", b"1").0, redis.redis("INCR a/k")), (Status::Ok, r":2\r\n".to_owned()));
        redis.redis("MULTI");
        redis.redis("SET a/k 7");
        put(&server, "user", &changed);
        assert!(redis.redis("EXEC").starts_with("-NO"), "{what}");
        for command in [Set, Get, Del] {
            let value: &[u8] = if command == Set { b"2" } else { b"" };
            assert_eq!(apex.call(command, b"a/k", value).0, Status::Denied, "{what}");
        }
        for line in ["GET a/k", "INCR a/k", "SET a/k 3", "EVAL \"return redis.call('incr', 'a/k')\" 0"] {
            assert!(redis.redis(line).starts_with("-NO"), "{what}: {line}");
        }
        put(&server, "user", &full);
        assert_eq!(
            apex.call(Get, b"a/k", b""),
            ok(b"2"),
            "{what}: the permissions are back, and nothing was written without them"
        );
    }
    let mut root = library(&server, "root", ROOT);
    let mut open = connect(&server, "user");
    let version = root.users().expect("root may")[0].version;
    root.remove_user("user", version).expect("root may");
    assert_eq!(open.call(Get, b"a/k", b"").0, Status::Denied);
    assert!(library(&server, "user", SECRET).get(b"a/k").is_err_and(|error| is_denied(&error)));
}

/// The requests are authorized before the change is applied, and run after it.
#[test]
fn requests_queued_after_a_permission_change_use_the_new_permissions() {
    let server = server();
    let full = grants(&["read-write:a/"]);
    put(&server, "user", &full);
    let (mut reader, mut adder, mut root) = (connect(&server, "user"), connect(&server, "user"), server.connect());
    assert_eq!(reader.call(Set, b"a/n", b"1").0, Status::Ok);
    root.call(Auth, b"root", &[&[AUTH_LOGIN], ROOT].concat());
    let version = library(&server, "root", ROOT).users().expect("root may")[0].version;
    // Reads must ask the Raft thread.
    server.serve_in(0);
    let before = server.batches_received();
    server.mode(RaftMode::Hold);
    root.queue(Auth, b"user", &[&[AUTH_PUT][..], &version.to_le_bytes(), &grants(&[]).encode()].concat()).flush();
    wait_until("the change waits", || server.batches_received() == before + 1);
    reader.queue(Get, b"a/n", b"").flush();
    adder.queue(Update, b"a/n", &[&[1][..], &1_u64.to_le_bytes()].concat()).flush();
    wait_until("both requests wait after it", || server.batches_received() == before + 3);
    server.mode(RaftMode::Prompt);
    assert_eq!(root.receive().0, Status::Ok);
    let (read, added) = (reader.receive(), adder.receive());
    assert_eq!((read.0, added.0), (Status::Busy, Status::Denied), "{read:?} {added:?}");
    assert_eq!(root.call(Get, b"a/n", b""), ok(b"1"));
}

#[test]
fn a_subscriber_that_loses_its_permission_receives_nothing_more() {
    let server = server();
    put(&server, "user", &grants(&["read:a/"]));
    let mut listener = server.connect();
    listener.redis(&format!("AUTH user \"{}\"", String::from_utf8_lossy(SECRET)));
    listener.redis("SUBSCRIBE a/c");
    let mut root = server.connect();
    root.redis(&format!("AUTH root \"{}\"", String::from_utf8_lossy(ROOT)));
    wait_until("the subscription has begun", || root.redis("PUBSUB NUMSUB a/c").ends_with(r":1\r\n"));
    root.redis("PUBLISH a/c first");
    put(&server, "user", &grants(&[]));
    root.redis("PUBLISH a/c second");
    put(&server, "user", &grants(&["read:a/"]));
    root.redis("PUBLISH a/c third");
    let mut heard = Vec::new();
    while !heard.ends_with(b"third\r\n") {
        let mut some = [0; 1024];
        let received = std::io::Read::read(&mut listener, &mut some).expect("a message");
        heard.extend_from_slice(&some[..received]);
    }
    let heard = String::from_utf8_lossy(&heard);
    assert!(heard.contains("first") && !heard.contains("second"), "{heard}");
}

#[test]
fn a_wrong_secret_opens_nothing_and_the_third_ends_the_connection() {
    let server = server();
    put(&server, "user", &grants(&["read-write:"]));
    let mut client = connect(&server, "user");
    for name in ["user", "root"] {
        assert_eq!(client.call(Auth, name.as_bytes(), &[&[AUTH_LOGIN], &b"wrong"[..]].concat()).0, Status::Denied);
        assert_eq!(client.call(Set, b"k", b"v").0, Status::Ok, "a refused login changes nothing");
    }
    let mut another = connect(&server, "user");
    another.queue(Auth, b"root", &[&[AUTH_LOGIN], &b"wrong"[..]].concat()).queue(Set, b"k", b"v").flush();
    assert_eq!((another.receive().0, another.receive().0), (Status::Denied, Status::Ok), "also in one packet");
    client.queue(Auth, b"no-such-user", &[&[AUTH_LOGIN], SECRET].concat()).queue(Set, b"k", b"late").flush();
    assert_eq!(client.receive().0, Status::Denied);
    client.expect_end();
    assert_eq!(connect(&server, "user").call(Get, b"k", b""), ok(b"v"));
}

/// Decoding a record takes many times its size in memory, and happens before the permission check.
#[test]
fn a_record_that_is_too_long_for_a_user_is_not_even_decoded() {
    let server = server();
    let long = grants(&[&format!("read:{}", "k".repeat(300_000))]).encode();
    let mut client = server.connect();
    assert_eq!(client.call(Auth, b"root", &[&[AUTH_LOGIN], ROOT].concat()), ok(b""));
    let refusal = text(client.call(Auth, b"user", &[&[AUTH_PUT][..], &[0; 8], &long].concat()), Status::BadRequest);
    assert!(refusal.contains("at most 262144 bytes"), "{refusal}");
}

#[test]
fn the_memory_for_large_requests_belongs_to_users() {
    let server = server();
    let large = vec![0; 1 << 20];
    let mut client = server.connect();
    client.queue(Set, b"k", &large).flush();
    // The refusal comes before the request has arrived: the server takes no memory for it.
    assert_eq!(client.receive().0, Status::Denied);
    let mut client = server.connect();
    client.queue(Auth, b"root", &[&[AUTH_LOGIN], ROOT].concat()).queue(Set, b"k", &large).flush();
    assert_eq!([client.receive().0, client.receive().0], [Status::Ok; 2], "the login came first");
}

#[test]
fn unauthenticated_clients_are_evicted_before_any_user() {
    let (users, idle_time) = (Arc::new(Users::new(Some(Hash::of(ROOT)), false)), Duration::from_secs(3600));
    let server = TestServer::with(ClientLimits { users, connections_max: 10, idle_time, ..ClientLimits::default() });
    put(&server, "all", &grants(&["read-write:"]));
    let mut user = connect(&server, "all");
    wait_until("the user is alone", || server.metrics.connections_open.get() == 1);
    let mut anonymous: Vec<RawClient> = (1..10).map(|_| server.connect()).collect();
    anonymous.iter_mut().for_each(|client| assert_eq!(client.call(Ping, b"", b""), ok(b"")));
    let _another = connect(&server, "all");
    assert_eq!((server.metrics.connections_replaced.get(), user.call(Ping, b"", b"")), (1, ok(b"")));
}

#[test]
fn clients_that_log_in_at_the_same_time_do_not_evict_each_other() {
    let (users, idle_time) = (Arc::new(Users::new(Some(Hash::of(ROOT)), false)), Duration::from_millis(100));
    let server = TestServer::with(ClientLimits { users, connections_max: 20, idle_time, ..ClientLimits::default() });
    put(&server, "all", &grants(&["read-write:"]));
    wait_until("root's connection is closed", || server.metrics.connections_open.get() == 0);
    let _idle: Vec<RawClient> = (0..20).map(|_| connect(&server, "all")).collect();
    let (mut login, logged_in) = (Vec::new(), |stream: &mut TcpStream| stream.read_exact(&mut [0; 5]).is_ok());
    encode_request(&mut login, Auth, b"all", &[&[AUTH_LOGIN], SECRET]);
    wait_until("all of them are in", || {
        let mut together: Vec<TcpStream> =
            (0..8).map(|_| TcpStream::connect(server.address).expect("it listens")).collect();
        // Ignore errors: the users may not count as idle yet.
        together.iter_mut().for_each(|stream| drop(stream.write_all(&login)));
        together.iter_mut().all(logged_in)
    });
}

#[test]
fn many_clients_without_a_login_do_not_fill_the_memory_for_responses() {
    const ANONYMOUS_CLIENTS: usize = 40;
    let (users, stall_time) = (Arc::new(Users::new(Some(Hash::of(ROOT)), false)), Duration::from_secs(3600));
    let server =
        TestServer::with(ClientLimits { users, stall_time, unsent_bytes_total: 1 << 20, ..ClientLimits::default() });
    put(&server, "all", &grants(&["read-write:"]));
    let (mut user, mut ping) = (connect(&server, "all"), Vec::new());
    encode_request(&mut ping, Ping, b"", &[&[0; 1_000]]);
    let mut anonymous: Vec<(TcpStream, usize)> =
        (0..ANONYMOUS_CLIENTS).map(|_| (server.connect_plain().socket, 0)).collect();
    anonymous.iter().for_each(|(stream, _)| stream.set_nonblocking(true).expect("an option"));
    // If they were users, only one per second would be evicted.
    wait_until("most of them are evicted", || {
        for (stream, sent) in &mut anonymous {
            while let Ok(bytes) = stream.write(&ping[*sent % ping.len()..]) {
                *sent += bytes;
            }
        }
        server.metrics.connections_cut.get() > ANONYMOUS_CLIENTS as u64 / 2
    });
    wait_until("users are served", || user.call(Get, b"a/k", b"").0 == Status::NotFound);
}

#[test]
fn later_requests_of_a_pipeline_belong_to_the_new_user() {
    let server = with_users();
    let mut client = server.connect();
    let login = |name: &str| (name.to_owned(), [&[AUTH_LOGIN], SECRET].concat());
    let (reader, writer) = (login("reader"), login("writer"));
    client
        .queue(Set, b"a/k", b"0")
        .queue(Auth, writer.0.as_bytes(), &writer.1)
        .queue(Set, b"a/k", b"1")
        .queue(Get, b"a/k", b"");
    client.queue(Auth, reader.0.as_bytes(), &reader.1).queue(Get, b"a/k", b"").queue(Set, b"a/k", b"2").flush();
    let statuses: Vec<Status> = (0..7).map(|_| client.receive().0).collect();
    use Status::{Denied, Ok};
    assert_eq!(statuses, [Denied, Ok, Ok, Denied, Ok, Ok, Denied]);
    put(&server, "default", &User { secrets: Vec::new(), ..grants(&["read:b/"]) });
    let mut client = server.connect();
    assert_eq!(client.redis(&format!("AUTH reader \"{}\"", String::from_utf8_lossy(SECRET))), r"+OK\r\n");
    let replies = client.exchange(&[command("GET a/k"), command("RESET"), command("GET a/k")].concat(), false);
    let replies = replies.escape_ascii().to_string();
    assert!(replies.starts_with(r"$1\r\n1\r\n+RESET\r\n-NOAUTH"), "{replies}");
}

/// Returns the AUTH command for a user.
fn login(name: &str) -> Vec<u8> {
    command(&format!("AUTH {name} \"{}\"", String::from_utf8_lossy(SECRET)))
}

#[test]
fn a_command_runs_as_the_user_that_was_logged_in_when_it_arrived() {
    let (server, follower) = (with_users(), TestServer::start());
    follower.follow(Some(server.address));
    put(&server, "both", &grants(&["read-write:a/"]));
    for node in [&server, &follower] {
        let (mut client, write) = (node.connect(), command("SET a/k v"));
        let first = [login("both"), command("INCR a/n"), command("RESET"), write.clone()].concat();
        let packet = [first, login("reader"), write.clone(), login("writer"), write].concat();
        let replies = client.exchange(&packet, false).escape_ascii().to_string();
        let codes: Vec<&str> = replies.split(r"\r\n").map(|reply| reply.split(' ').next().expect("a word")).collect();
        assert_eq!(codes, ["+OK", ":1", "+RESET", "-NOAUTH", "+OK", "-NOPERM", "+OK", "+OK", ""]);
        library(&server, "root", ROOT).delete(b"a/n").expect("root may");
    }
}

#[test]
fn a_waiting_script_keeps_the_permissions_of_its_client() {
    let server = with_users();
    let (mut other, mut client, before) =
        (connect(&server, "admin"), server.connect(), server.metrics.requests_auth.get());
    let held = server.batches_received();
    server.mode(RaftMode::Hold);
    other.queue(Update, b"a/k", &[&[1][..], &1_u64.to_le_bytes()].concat()).flush();
    wait_until("the key is in use", || server.batches_received() > held);
    let script = command("EVAL \"return redis.call('incr', 'a/k')\" 0");
    client.queue_bytes(&[login("reader"), script, login("admin")].concat()).flush();
    wait_until("the client is an admin", || server.metrics.requests_auth.get() == before + 2);
    server.mode(RaftMode::Prompt);
    let replies = client.exchange(b"", false).escape_ascii().to_string();
    assert!(replies.starts_with(r"+OK\r\n-NOPERM") && replies.ends_with(r"+OK\r\n"), "{replies}");
}

#[test]
fn a_transaction_does_not_run_without_a_command_that_was_refused_while_its_user_was_disabled() {
    let (server, user) = (server(), grants(&["read-write:a/"]));
    put(&server, "app", &user);
    let mut client = server.connect();
    assert_eq!(client.redis(&format!("AUTH app \"{}\"", String::from_utf8_lossy(SECRET))), r"+OK\r\n");
    for refused in ["EVAL \"redis.call('incr', 'a/first')\" 0", "SELECT 0"] {
        assert_eq!(client.redis("MULTI"), r"+OK\r\n");
        put(&server, "app", &User { disabled: true, ..user.clone() });
        assert!(client.redis(refused).starts_with("-NOAUTH "), "{refused}");
        put(&server, "app", &user);
        assert_eq!(client.redis("INCR a/second"), r"+QUEUED\r\n");
        assert!(client.redis("EXEC").starts_with("-EXECABORT "), "after {refused}");
    }
}

/// The denial of one command waits for the Raft thread, while the other command waits for the executor.
#[test]
fn a_denial_after_an_executor_command_blocks_nothing() {
    let server = with_users();
    put(&server, "both", &grants(&["read-write:a/"]));
    let mut client = server.connect();
    assert_eq!(client.redis(&format!("AUTH both \"{}\"", String::from_utf8_lossy(SECRET))), r"+OK\r\n");
    let replies = client.exchange(&["INCR a/n", "INCR b/n", "INCR a/n"].map(command).concat(), false);
    let replies = replies.escape_ascii().to_string();
    assert!(replies.starts_with(r":1\r\n-NOPERM") && replies.ends_with(r":2\r\n"), "{replies}");
}

#[test]
fn an_open_cluster_gets_users_while_its_applications_keep_running() {
    let server = TestServer::start();
    server.serve_early();
    let mut application = server.connect();
    let mut first = Library::builder().endpoints([server.address.to_string()]).build().expect("good settings");
    assert!(first.put_user("shop", 0, &grants(&["read-write:"])).is_err(), "it could not make the next user");
    assert!(first.put_user("boss", 0, &User { admin: true, ..User::default() }).is_err(), "it could not log in");
    first.put_user("default", 0, &User { admin: true, ..User::default() }).expect("all may do everything");
    assert_eq!(application.call(Set, b"k", b"v").0, Status::Ok, "it is the user default");
    let mut redis = server.connect();
    assert_eq!(
        (redis.redis("AUTH default any"), redis.redis("GET k")),
        (r"+OK\r\n".to_owned(), r"$1\r\nv\r\n".to_owned())
    );
    first.put_user("shop", 0, &grants(&["read-write:"])).expect("default is an admin");
    let mut shop = library(&server, "shop", SECRET);
    shop.set(b"k", b"w").expect("it may write");
    let admin = User { admin: true, ..grants(&[]) };
    first.put_user("admin", 0, &admin).expect("default is an admin");
    let version = first
        .users()
        .expect("default is an admin")
        .iter()
        .find(|known| known.name == "default")
        .expect("it is there")
        .version;
    library(&server, "admin", SECRET).remove_user("default", version).expect("an admin may");
    assert_eq!(application.call(Get, b"k", b"").0, Status::Denied);
    assert_eq!(shop.get(b"k").expect("it may read"), Some(b"w".to_vec()));
}

#[test]
fn unauthenticated_clients_learn_little_from_status() {
    let server = with_users();
    assert_eq!(server.connect().call(Command::Status, b"", b""), ok(b"{}"));
    assert_eq!(connect(&server, "nothing").call(Command::Status, b"", b""), ok(br#"{"id":"test:1"}"#));
}

#[test]
fn a_certificate_says_who_the_client_is_also_through_another_node() {
    let certificates = Arc::new(Certificates::new());
    let node = || {
        let users = Arc::new(Users::new(Some(Hash::of(ROOT)), false));
        TestServer::with_tls(ClientLimits { users, ..ClientLimits::default() }, &certificates, TlsMode::Require)
    };
    let (leader, follower) = (node(), node());
    leader.serve_early();
    follower.follow(Some(leader.address));
    let mut root = leader.connect();
    root.call(Auth, b"root", &[&[AUTH_LOGIN], ROOT].concat());
    let reader = User { secrets: Vec::new(), ..grants(&["read:a/"]) };
    assert_eq!(root.call(Auth, b"reader", &[&[AUTH_PUT][..], &[0; 8], &reader.encode()].concat()).0, Status::Ok);
    for node in [&leader, &follower] {
        let mut client = node.connect_as("reader");
        assert_eq!((client.redis("GET a/k"), &client.redis("SET a/k v")[..7]), (r"$-1\r\n".to_owned(), "-NOPERM"));
        assert_eq!(node.connect_as("unknown").redis("GET a/k")[..7], *"-NOPERM", "there is no such user");
        assert_eq!(node.connect_as("root").redis("GET a/k")[..7], *"-NOAUTH", "no certificate makes root");
        assert_eq!(node.connect().redis("GET a/k")[..7], *"-NOAUTH");
    }
    let mut client = leader.connect_as("reader");
    assert_eq!(client.call(Get, b"a/k", b"").0, Status::NotFound);
    let posing = leader.connect_as("reader").redis("APEXKV RELAY 2 admin");
    assert!(posing.contains("only a node speaks for other clients"), "{posing}");
    // After SUBSCRIBE the follower tunnels all bytes, over a connection that presents a node's certificate.
    let mut client = follower.connect_as("reader");
    assert_eq!(client.redis("SUBSCRIBE a/c")[..2], *"*3");
    assert_eq!((client.redis("RESET"), client.redis("GET a/k")), (r"+RESET\r\n".to_owned(), r"$-1\r\n".to_owned()));
    let mut client = follower.connect_as("reader");
    let denial =
        |what| format!(r"-NOPERM this user has no permissions to access one of the {what} used as arguments\r\n");
    assert_eq!(client.redis("SUBSCRIBE x"), denial("channels"));
    for (command, what) in [("PUBLISH x m", "channels"), ("GET x", "keys")] {
        let mut client = leader.connect_as("reader");
        assert_eq!(client.redis(command), denial(what));
        assert_eq!(["MULTI", command, "EXEC"].map(|line| client.redis(line))[2], denial(what));
    }
    for name in ["root", "admin"] {
        assert_eq!(
            client.redis(&format!("APEXKV RELAY 2 {name}"))[..4],
            *"-ERR",
            "only the follower itself says for which client it speaks"
        );
        assert_eq!(client.redis("GET b/k")[..7], *"-NOPERM");
    }
}

#[test]
fn a_follower_has_the_leader_authorize_its_clients() {
    let leader = with_users();
    let users = Arc::new(Users::new(Some(Hash::of(ROOT)), false));
    let follower = TestServer::with(ClientLimits { users, ..ClientLimits::default() });
    follower.follow(Some(leader.address));
    let (mut client, secret) = (follower.connect(), String::from_utf8_lossy(SECRET));
    assert_eq!(client.redis("GET a/k"), r"-NOAUTH Authentication required.\r\n");
    assert_eq!(client.redis("AUTH reader wrong")[..10], *"-WRONGPASS");
    assert_eq!(client.redis("INFO")[..7], *"-NOAUTH");
    assert_eq!(client.redis(&format!("AUTH reader \"{secret}\"")), r"+OK\r\n");
    for wrong in ["AUTH reader wrong", "HELLO 3 AUTH reader wrong"] {
        assert_eq!(
            (&client.redis(wrong)[..10], client.redis("GET a/k")),
            ("-WRONGPASS", r"$-1\r\n".to_owned()),
            "nothing has changed"
        );
    }
    assert_eq!((client.redis("GET a/k"), &client.redis("SET a/k v")[..7]), (r"$-1\r\n".to_owned(), "-NOPERM"));
    assert_eq!(client.redis(&format!("HELLO 3 AUTH writer \"{secret}\""))[..2], *"%7");
    assert_eq!((client.redis("SET a/k v"), &client.redis("GET a/k")[..7]), (r"+OK\r\n".to_owned(), "-NOPERM"));
    assert_eq!(client.redis("RESET"), r"+RESET\r\n");
    assert_eq!(client.redis("SET a/k v")[..7], *"-NOAUTH", "the relay connection of the previous user is not reused");
    // The leader cannot see whether a client's connection to another node is encrypted.
    let mut client = leader.connect();
    assert_eq!(client.redis("APEXKV RELAY-OPEN 2"), r"+OK\r\n");
    let refused = client.redis(&format!("AUTH reader \"{secret}\""));
    assert!(refused.contains("unencrypted"), "{refused}");
}
