//! Black-box tests of the admin port. Each limit and each status code has a row in `ROWS`.

use super::*;
use crate::raft::{EntryId, Fork};
use crate::replica::position::Position;
use crate::runtime::metrics::Metrics;
use apexkv_client::user::Hash;
use apexkv_kit::wait_for;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

/// Exceeded only if the port hangs.
const DEADLINE: Duration = Duration::from_secs(60);
/// The port's timeout for a request head. An idle connection that is closed earlier was evicted.
const HEAD_TIMEOUT: Duration = Duration::from_secs(1);

fn started() -> (SocketAddr, Arc<StatusView>) {
    started_with(&Arc::default())
}

fn started_with(users: &Arc<Users>) -> (SocketAddr, Arc<StatusView>) {
    let status = Arc::new(StatusView::new("n1.example:1", std::path::Path::new("/"), Arc::new(Metrics::default())));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound");
    start(&[listener], &["n1.example:1", "front:2"], None, users, &status).expect("the port starts");
    (address, status)
}

fn send(address: SocketAddr, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).expect("it listens");
    stream.set_read_timeout(Some(DEADLINE)).expect("an option");
    stream.write_all(request.as_bytes()).expect("sent");
    stream
}

/// Reads to the end of the stream. Returns an empty string after a reset.
fn read(mut stream: &TcpStream) -> String {
    let mut answer = String::new();
    match stream.read_to_string(&mut answer) {
        Ok(_) => answer,
        Err(error) if error.kind() == ErrorKind::WouldBlock => panic!("the connection is still open after {answer:?}"),
        Err(_) => String::new(),
    }
}

fn exchange(address: SocketAddr, request: &str) -> String {
    read(&send(address, request))
}

#[test]
fn unauthenticated_clients_get_only_health_checks() {
    let users = Arc::new(Users::new(Some(Hash::of(b"secret")), false));
    let (address, _) = started_with(&users);
    let get = |path: &str, login: &str| {
        exchange(address, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{login}\r\n"))[9..12].to_owned()
    };
    for path in ["/", "/status", "/cluster", "/metrics", "/slow", "/none"] {
        assert_eq!(get(path, ""), "401", "{path}");
        assert_eq!(get(path, "Authorization: Basic cm9vdDp3cm9uZw==\r\n"), "401", "{path}, with a wrong secret");
    }
    assert_eq!(get("/livez", ""), "200");
    assert_eq!(get("/status", "Authorization: Basic cm9vdDpzZWNyZXQ=\r\n"), "200");
}

#[test]
fn a_node_that_awaits_its_users_serves_only_root_and_health_checks() {
    for root in [None, Some(Hash::of(b"secret"))] {
        let mut users = Users::new(root, false);
        users.attach(Arc::default());
        users.has_lost_files = true.into();
        users.is_login_required_elsewhere = true.into();
        let (address, _) = started_with(&Arc::new(users));
        let get = |path: &str, login: &str| {
            exchange(address, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n{login}\r\n"))
        };
        for path in ROUTES.iter().filter(|path| !path.is_public) {
            let answer = get(path.name, "");
            assert!(answer.starts_with("HTTP/1.1 503") && answer.contains(AWAITS_RECORDS), "{}: {answer}", path.name);
        }
        assert_eq!(&get("/livez", "")[9..12], "200");
        let as_root = get("/status", "Authorization: Basic cm9vdDpzZWNyZXQ=\r\n");
        assert_eq!(&as_root[9..12], if root.is_some() { "200" } else { "503" });
    }
}

const LIVE: &str = "GET /livez HTTP/1.1\r\n\r\n";
const WAIT: &str = "GET /readyz?wait=300s HTTP/1.1\r\n\r\n";

/// Returns four clients whose requests are waiting, and the response to a fifth, which proves that they are.
fn waiting(address: SocketAddr) -> (Vec<TcpStream>, String) {
    let mut clients: Vec<TcpStream> = (0..5).map(|_| send(address, WAIT)).collect();
    let fifth = wait_for("one of five requests does not wait", DEADLINE, || {
        clients.iter().position(|client| !is_pending(client))
    });
    let mut fifth = clients.remove(fifth);
    let answer = read(&fifth);
    // The server discards only so much input. Once it has reset the connection, the fifth client has no slot.
    wait_for("the server resets the fifth connection", DEADLINE, || fifth.write_all(&[0; 1 << 16]).err());
    (clients, answer)
}

/// Whether the server has neither answered nor closed the connection.
fn is_pending(stream: &TcpStream) -> bool {
    use rustix::net::{RecvFlags, recv};
    recv(stream, &mut [0], RecvFlags::PEEK | RecvFlags::DONTWAIT).is_err_and(|error| error == rustix::io::Errno::AGAIN)
}

/// A test case: name, action, expected start of the response, and minimum duration in seconds.
type Case = (&'static str, fn(SocketAddr) -> String, &'static str, f32);

const ROWS: [Case; 20] = [
    ("GET", |at| exchange(at, LIVE), "HTTP/1.1 200 OK\r\n", 0.0),
    ("another method", |at| exchange(at, "POST /livez HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc"), "HTTP/1.1 405 ", 0.0),
    ("no HTTP", |at| exchange(at, "\r\nhello\r\n"), "HTTP/1.1 400 ", 0.0),
    (
        "half a head",
        |at| {
            let stream = send(at, "GET /livez HTTP/1.1\r\n");
            stream.shutdown(std::net::Shutdown::Write).expect("open");
            read(&stream)
        },
        "HTTP/1.1 400 ",
        0.0,
    ),
    (
        "two hosts",
        |at| exchange(at, "GET /status HTTP/1.1\r\nHost: localhost\r\nHost: evil\r\n\r\n"),
        "HTTP/1.1 400 ",
        0.0,
    ),
    ("no host", |at| exchange(at, "GET /status HTTP/1.1\r\n\r\n"), "HTTP/1.1 400 ", 0.0),
    (
        "a long head",
        |at| exchange(at, &format!("GET / HTTP/1.1\r\nlong: {}\r\n\r\n", "a".repeat(500_000))),
        "HTTP/1.1 431 ",
        0.0,
    ),
    (
        "65 headers",
        |at| exchange(at, &format!("GET / HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(65))),
        "HTTP/1.1 431 ",
        0.0,
    ),
    ("a foreign host", |at| exchange(at, "GET /status HTTP/1.1\r\nHost: evil.example:1\r\n\r\n"), "HTTP/1.1 403 ", 0.0),
    (
        "a foreign host and an unknown path",
        |at| exchange(at, "GET /else HTTP/1.1\r\nHost: evil\r\n\r\n"),
        "HTTP/1.1 403 ",
        0.0,
    ),
    ("an unknown path", |at| exchange(at, "GET /else HTTP/1.1\r\nHost: [::1]\r\n\r\n"), "HTTP/1.1 404 ", 0.0),
    ("an unknown check", |at| exchange(at, "GET /readyz?exclude=log,moon HTTP/1.1\r\n\r\n"), "HTTP/1.1 400 ", 0.0),
    ("a wait that is too long", |at| exchange(at, "GET /readyz?wait=6m HTTP/1.1\r\n\r\n"), "HTTP/1.1 400 ", 0.0),
    (
        "a wait that overflows",
        |at| exchange(at, "GET /readyz?wait=18446744073709551615s1000ms HTTP/1.1\r\n\r\n"),
        "HTTP/1.1 400 ",
        0.0,
    ),
    ("a head that does not end", |at| read(&send(at, "GET /livez")), "", 0.9),
    (
        "a client that does not close",
        |at| {
            let stream = send(at, LIVE);
            let answer = read(&stream);
            // The server has shut down its sending side. It discards input until the timeout, then resets the
            // connection.
            wait_for("the server resets the connection", DEADLINE, || (&stream).write_all(b"x").err());
            answer
        },
        "HTTP/1.1 200 ",
        4.8,
    ),
    (
        "a request that waits longer than all others may take",
        |at| exchange(at, "GET /readyz?wait=5300ms HTTP/1.1\r\n\r\n"),
        "HTTP/1.1 503 ",
        5.2,
    ),
    ("a fifth request that waits", |at| waiting(at).1, "HTTP/1.1 503 ", 0.0),
    (
        "waiting clients that have left",
        |at| {
            drop(waiting(at));
            wait_for("a request waits again", DEADLINE, || {
                let began = Instant::now();
                let answer = exchange(at, "GET /readyz?wait=2s HTTP/1.1\r\n\r\n");
                (began.elapsed() >= Duration::from_secs(2)).then_some(answer)
            })
        },
        "HTTP/1.1 503 ",
        2.0,
    ),
    (
        "the seventeenth client, after four that wait and twelve silent ones",
        |at| {
            let (waiting, _) = waiting(at);
            let opened = Instant::now();
            let silent: Vec<TcpStream> = (0..12).map(|_| send(at, "")).collect();
            let answer = exchange(at, LIVE);
            assert_eq!(read(&silent[0]), "", "the oldest silent one is closed");
            assert!(is_pending(&silent[1]) || opened.elapsed() >= HEAD_TIMEOUT, "only one is evicted");
            assert!(waiting.iter().all(is_pending), "a request that waits was evicted");
            answer
        },
        "HTTP/1.1 200 ",
        0.0,
    ),
];

#[test]
fn each_request_gets_its_response_in_time() {
    std::thread::scope(|threads| {
        for (what, act, expected, min_seconds) in ROWS {
            threads.spawn(move || {
                let (address, _) = started();
                let began = Instant::now();
                let answer = act(address);
                let took = began.elapsed().as_secs_f32();
                let right = if expected.is_empty() { answer.is_empty() } else { answer.starts_with(expected) };
                assert!(right && took >= min_seconds, "{what}: after {took} s {answer:?}");
                if answer.starts_with("HTTP") {
                    let always = [
                        "Date: ",
                        "Content-Length: ",
                        "Cache-Control: no-store",
                        "X-Content-Type-Options: nosniff",
                        "Connection: close",
                    ];
                    for header in always {
                        assert!(answer.contains(&format!("\r\n{header}")), "{what}: {answer}");
                    }
                }
            });
        }
    });
}

#[test]
fn refusals_name_the_remedy() {
    let (address, _) = started();
    let cases = [
        ("POST /livez HTTP/1.1\r\n\r\n", "\r\nAllow: GET, HEAD\r\n\r\n"),
        (
            "GET /else HTTP/1.1\r\nHost: localhost\r\n\r\n",
            "\r\n\r\nunknown path; the paths are /, /livez, /readyz, /health, /cluster, /status, /metrics, /slow",
        ),
        ("GET /status HTTP/1.1\r\nHost: evil.example:10001\r\n\r\n", "\r\n\r\nthis node is not called evil.example\n"),
        (
            "GET /readyz?exclude=moon HTTP/1.1\r\n\r\n",
            "unknown check `moon`; the checks are leader, member, log, applied, forward, running\n",
        ),
    ];
    for (request, part) in cases {
        let answer = exchange(address, request);
        assert!(answer.contains(part), "{request}: {answer}");
    }
}

#[test]
fn parameters_are_decoded_and_bad_values_are_refused_with_their_cause() {
    let (address, _) = started();
    let all = "exclude=leader%2Cmember%2clog&exclude=applied";
    let cases = [
        (all, "200", "ok"),
        (&format!("{all}&wait=1m%2030s&verb%6Fse&cache=1"), "200", "[+] forward\n[+] running"),
        (
            &format!("{all}&failure%2Dtolerance=0"),
            "503",
            "[+] forward\n[+] running\n[-] failure-tolerance: this node does not know the members yet",
        ),
        ("failure-tolerance", "400", "`failure-tolerance=` is not a number of nodes, such as failure-tolerance=1"),
        ("failure-tolerance=-1", "400", "`failure-tolerance=-1` is not a number of nodes, such as failure-tolerance=1"),
        (
            "failure-tolerance=1%0A",
            "400",
            "`failure-tolerance=1\\n` is not a number of nodes, such as failure-tolerance=1",
        ),
        ("failure-tolerance=0&failure-tolerance=1", "400", "`failure-tolerance` is given more than once"),
        ("failure_tolerance=1", "400", "unknown parameter `failure_tolerance`; write failure-tolerance=1"),
        ("wait=%C3%A9", "400", "`wait=é` is not a duration of at most 300 s, such as wait=60s"),
    ];
    for (query, code, text) in cases {
        let answer = exchange(address, &format!("GET /readyz?{query} HTTP/1.1\r\n\r\n"));
        assert!(&answer[9..12] == code && answer.ends_with(&format!("\r\n\r\n{text}\n")), "{query}: {answer}");
    }
}

#[test]
fn a_node_is_ready_when_all_checks_hold_that_are_asked_for() {
    let (address, status) = started();
    let get = |path: &str| exchange(address, &format!("GET {path} HTTP/1.1\r\nHost: evil.example\r\n\r\n"));
    let all = get("/readyz");
    let list = "\r\n\r\n[-] leader: none is known\n[-] member: this node is not a member yet; see its log\n[-] log: is \
                not open yet\n[-] applied: no leader has reported its commit index yet\n[+] forward\n[+] running\n";
    assert!(all.starts_with("HTTP/1.1 503 ") && all.ends_with(list), "{all}");
    assert!(get("/health").ends_with(list));
    let waiting =
        std::thread::spawn(move || exchange(address, "GET /readyz?exclude=log,member&wait=60s HTTP/1.1\r\n\r\n"));
    let position =
        |applied| Position { leader: Some(crate::raft::NodeId(1)), to_apply: Some(7), applied, ..Position::default() };
    status.position.publish(Arc::new(position(6)));
    assert!(get("/readyz?exclude=log,member").contains("[-] applied: 6 of 7 entries\n"));
    status.position.publish(Arc::new(position(7)));
    let answer = waiting.join().expect("it is answered");
    assert!(answer.starts_with("HTTP/1.1 200 ") && answer.ends_with("\r\n\r\nok\n"), "{answer}");
    assert!(
        get("/readyz?exclude=log,member&verbose")
            .ends_with("\r\n\r\n[+] leader\n[+] applied\n[+] forward\n[+] running\n")
    );
    let head = exchange(address, "HEAD /readyz?exclude=log,member HTTP/1.1\r\n\r\n");
    assert!(
        head.starts_with("HTTP/1.1 200 ") && head.contains("Content-Length: 3\r\n") && head.ends_with("\r\n\r\n"),
        "{head}"
    );
    status.stop.store(true, std::sync::atomic::Ordering::SeqCst);
    assert!(get("/readyz?exclude=log,member").contains("[-] running: this node is stopping\n"));
}

#[test]
fn a_node_is_not_ready_while_its_log_is_repaired() {
    let (address, status) = started();
    let leader = Some(crate::raft::NodeId(1));
    let position =
        Position { leader, to_apply: Some(7), applied: 7, damage: Some("a lost sector".into()), ..Position::default() };
    status.position.publish(Arc::new(position));
    let answer = exchange(address, "GET /readyz HTTP/1.1\r\n\r\n");
    assert!(
        answer.starts_with("HTTP/1.1 503 ") && answer.contains("[-] log: is being repaired from the other nodes\n"),
        "{answer}"
    );
}

#[test]
fn a_fork_shows_in_readiness_and_in_the_metrics() {
    let (address, status) = started();
    let fork = Fork { committed: EntryId { term: 1, index: 7 }, from_leader: EntryId { term: 2, index: 5 } };
    for fork in [Some(fork), None] {
        status.position.publish_fork(fork);
        for (path, line) in [
            ("/readyz", "[-] log: is forked"),
            ("/metrics", "apexkv_state_diverged 1"),
            ("/metrics", "apexkv_problem{cause=\"divergence\"} 3"),
        ] {
            let answer = exchange(address, &format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n"));
            assert_eq!(answer.contains(line), fork.is_some(), "{line}: {answer}");
        }
    }
}

#[test]
fn a_health_check_does_not_wait_for_requests_that_wait() {
    let (address, _) = started();
    let (waiting, _) = waiting(address);
    assert!(exchange(address, LIVE).starts_with("HTTP/1.1 200 "));
    assert!(waiting.iter().all(is_pending), "they wait still");
}

#[test]
fn a_node_is_live_unless_its_raft_thread_is_stuck() {
    let is_live = |turn: Option<u64>| health::live(turn.map(Duration::from_secs)) == HttpResponse::text("200 OK", "ok");
    assert!(is_live(None) && is_live(Some(9)) && !is_live(Some(11)));
}

#[test]
fn only_addresses_and_own_names_are_accepted_as_host() {
    let names = ["n1.example".to_owned(), "[::2]".to_owned()];
    for host in
        ["localhost", "LOCALHOST:1", "127.0.0.1:10001", "192.0.2.1", "[::1]", "[2001:db8::1]:80", "N1.example:10001"]
    {
        assert!(means_this_node(host, &names), "{host}");
    }
    for host in [
        "",
        ":80",
        "evil.example",
        "n1.example.evil.example",
        "localhost.evil",
        "1.2.3.4.evil",
        "[evil]",
        "localhost:80:evil",
    ] {
        assert!(!means_this_node(host, &names), "{host}");
    }
}

#[test]
fn health_checks_succeed_despite_a_hundred_silent_connections() {
    let (address, _) = started();
    let _silent: Vec<TcpStream> = (0..100).map(|_| send(address, "")).collect();
    assert!(exchange(address, LIVE).starts_with("HTTP/1.1 200 "));
}

/// Without eviction no connection is ever closed before its timeout. A slow machine only needs more rounds.
#[test]
fn a_seventeenth_silent_connection_evicts_the_oldest() {
    let (address, _) = started();
    let open = || (Instant::now(), send(address, ""));
    let mut silent: std::collections::VecDeque<_> = (0..16).map(|_| open()).collect();
    let mut evicted = 0;
    wait_for("twenty connections are evicted", DEADLINE, || {
        silent.push_back(open());
        let (opened, oldest) = silent.pop_front().expect("seventeen are open");
        assert_eq!(read(&oldest), "");
        if opened.elapsed() < HEAD_TIMEOUT {
            evicted += 1;
        }
        (evicted == 20).then_some(())
    });
}
