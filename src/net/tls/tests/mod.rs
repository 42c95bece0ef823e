//! Tests of the TLS configuration.

mod files;

use super::*;
use crate::net::tls::ca::{CERTIFICATE_TIME, CertificateAuthority};
use std::os::unix::net::UnixStream;

#[test]
fn client_handshakes_run_one_at_a_time_and_do_not_block_peers() {
    let folder = tempfile::tempdir().expect("a scratch directory");
    let (ca, own) = CertificateAuthority::create().expect("a CA");
    let node = ca.sign_node("127.0.0.1:1", &[], SystemTime::now() + CERTIFICATE_TIME).expect("a certificate");
    for (name, text) in [("ca.pem", own.certificate), ("node.pem", node.certificate), ("node.key", node.key)] {
        std::fs::write(folder.path().join(name), text).expect("the scratch directory is writable");
    }
    let tls = Tls::open(folder.path(), "127.0.0.1:1", Mode::Require, &Arc::default()).expect("the folder is complete");
    let shake = |callers: Callers| {
        let (mut near, mut far) = UnixStream::pair().expect("a descriptor is left");
        let session = tls.session_to("127.0.0.1").expect("an address");
        std::thread::scope(|scope| {
            let accepted = scope.spawn(|| {
                tls.shake_hands(callers, &mut far).expect("a session");
            });
            TlsSession::shake_hands(session, Connection::process_new_packets, &mut near).expect("a session");
            accepted.join().expect("no panic");
        });
    };
    std::thread::scope(|scope| {
        let turn = tls.handshake_locks[Callers::Clients as usize].lock();
        let client = scope.spawn(|| shake(Callers::Clients));
        // Takes long enough for the client to finish if it were not blocked.
        for _ in 0..20 {
            shake(Callers::Peers);
        }
        assert!(!client.is_finished());
        drop(turn);
        client.join().expect("its turn comes");
    });
}
