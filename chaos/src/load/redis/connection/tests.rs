use super::*;
use crate::load::proxied::IncidentKind;
use std::net::TcpListener;

#[test]
fn a_proxied_connection_records_every_error_and_its_close() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("an address").to_string();
    let stream = Connector::default().connect(&address, PROXY_TIMEOUT).expect("a listener");
    let (mut proxy, _) = listener.accept().expect("a client");
    proxy.write_all(b"+info\r\n-NOLEADER retry\r\n*2\r\n:1\r\n-UNKNOWN outcome\r\n").expect("an open socket");
    proxy.shutdown(Shutdown::Write).expect("an open socket");

    let incidents = Arc::default();
    let mut connection = RedisConnection::greet(stream, Some(Witness::new(Arc::clone(&incidents)))).expect("a reply");
    connection.call(&[&["GET", "a"], &["EXEC"]]).expect("two replies");
    connection.call_or_hang_up(&["BRPOP", "a", "1"]).expect_err("a close");

    let incidents = incidents.lock();
    let seen: Vec<_> = incidents.iter().map(|incident| (incident.commands.as_str(), incident.kind.clone())).collect();
    let error = |text: &str| ("GET, EXEC", IncidentKind::Error(text.to_owned()));
    assert_eq!(seen, [error("NOLEADER retry"), error("UNKNOWN"), ("BRPOP", IncidentKind::Closed)]);
}
