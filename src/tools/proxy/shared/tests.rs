use super::*;
use crate::net::accept::OpenConnection;
use std::net::TcpListener;

const MEMORY_MAX: usize = 1 << 20;

fn proxy_with_four_connections() -> (Proxy, [OpenConnection<Application>; 4]) {
    let settings =
        Settings { name: String::new(), endpoints: Vec::new(), memory_max: MEMORY_MAX, patience: Duration::ZERO };
    // This leaves the allocator of the test program as it is.
    let proxy = Proxy { has_lacked_memory: true.into(), ..Proxy::new(settings) };
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let applications = std::array::from_fn(|_| {
        let socket = TcpStream::connect(listener.local_addr().expect("bound")).expect("connect");
        proxy.connections.open(|_| Application::new(socket))
    });
    proxy.share_memory(0);
    (proxy, applications)
}

#[test]
fn a_lowered_limit_returns_gradually() {
    let (proxy, _applications) = proxy_with_four_connections();
    proxy.buffers_max.store(MEMORY_MAX / 4, SeqCst);
    for quarters in [2, 3, 4, 4] {
        proxy.share_memory(MEMORY_MAX / 4);
        assert_eq!(proxy.buffers_max.load(SeqCst), quarters * MEMORY_MAX / 4);
        assert_eq!(proxy.read_ahead_bytes(), PAYLOAD_BYTES_MAX.min(quarters * MEMORY_MAX / 64));
    }
}

#[test]
fn the_largest_connection_is_evicted_and_far_above_the_limit_each_that_grows_beyond_its_share() {
    let (proxy, applications) = proxy_with_four_connections();
    let charge = |number: usize, kib: usize| {
        proxy.charge(&applications[number], kib << 10);
        applications.each_ref().map(|application| application.is_evicted.load(SeqCst))
    };
    assert_eq!(charge(0, 624), [false; 4]);
    assert_eq!(charge(1, 400), [false; 4]);
    assert_eq!(proxy.read_ahead_bytes(), 0);
    assert_eq!(charge(1, 410), [true, false, false, false]);
    // The evicted connection still holds its memory.
    assert_eq!(charge(2, 256), [true, false, false, false]);
    assert_eq!(charge(1, 411), [true, true, false, false]);
}

#[test]
fn arriving_jobs_are_spared_up_to_half_of_the_limit() {
    let (proxy, applications) = proxy_with_four_connections();
    let charged_kib = |number: usize, job_kib: usize| {
        proxy.charge_sparing_job(&applications[number], (job_kib + 1) << 10, job_kib << 10);
        applications.each_ref().map(|application| application.memory.load(SeqCst) >> 10)
    };
    assert_eq!(charged_kib(0, 400), [1, 0, 0, 0]);
    assert_eq!(charged_kib(1, 112), [1, 1, 0, 0]);
    assert_eq!(charged_kib(1, 122), [1, 11, 0, 0]);
    assert_eq!(charged_kib(2, 30), [1, 11, 31, 0]);
    // A connection that ends leaves its room to the others.
    proxy.charge(&applications[0], 0);
    assert_eq!(charged_kib(2, 30), [0, 11, 1, 0]);
    assert_eq!(proxy.memory_in_use(), (154 << 10) + 4 * CONNECTION_BYTES);
}
