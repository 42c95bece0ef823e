use super::*;
use crate::net::tls::ca::{CERTIFICATE_TIME, CertificateAuthority, Signed};
use apexkv_client::tls::provider;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::version::TLS13;
use rustls::{CipherSuiteCommon, ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection};
use rustls::{SupportedCipherSuite, Tls13CipherSuite};
use std::net::TcpListener;

/// A provider that updates its keys after a few records instead of millions, so that a test sees many key updates.
fn frequent_rekeying() -> Arc<CryptoProvider> {
    let usual = provider();
    let suite = usual.cipher_suites[0].tls13().expect("TLS 1.3 is preferred");
    let common = CipherSuiteCommon { confidentiality_limit: 16, ..suite.common };
    let suite: &'static Tls13CipherSuite = Box::leak(Box::new(Tls13CipherSuite { common, ..*suite }));
    Arc::new(CryptoProvider { cipher_suites: vec![SupportedCipherSuite::Tls13(suite)], ..(*usual).clone() })
}

/// Both sides of a new session.
fn sessions() -> (Connection, Connection) {
    let (ca, Signed { certificate, .. }) = CertificateAuthority::create().expect("a CA");
    let signed =
        ca.sign_node("127.0.0.1:1", &[], std::time::SystemTime::now() + CERTIFICATE_TIME).expect("a certificate");
    let read = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).expect("a certificate");
    let mut roots = RootCertStore::empty();
    roots.add(read(&certificate)).expect("a CA");
    let near =
        ClientConfig::builder_with_provider(frequent_rekeying()).with_protocol_versions(&[&TLS13]).expect("TLS 1.3");
    let near = near.with_root_certificates(roots).with_no_client_auth();
    let far =
        ServerConfig::builder_with_provider(frequent_rekeying()).with_protocol_versions(&[&TLS13]).expect("TLS 1.3");
    let key = PrivateKeyDer::from_pem_slice(signed.key.as_bytes()).expect("a key");
    let mut far =
        far.with_no_client_auth().with_single_cert(vec![read(&signed.certificate)], key).expect("they fit together");
    far.send_tls13_tickets = 0;
    let near =
        ClientConnection::new(Arc::new(near), "127.0.0.1".try_into().expect("an address")).expect("valid settings");
    (near.into(), ServerConnection::new(Arc::new(far)).expect("valid settings").into())
}

fn pair() -> (Stream, Stream) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let near = Stream::from(TcpStream::connect(listener.local_addr().expect("bound")).expect("connect"));
    let far = Stream::from(listener.accept().expect("accept").0);
    let (client, server) = sessions();
    std::thread::scope(|scope| {
        scope.spawn(|| near.handshake(client, Duration::from_secs(20)).expect("a session"));
        far.handshake(server, Duration::from_secs(20)).expect("a session");
    });
    (near, far)
}

/// On a link between nodes the receiver writes nothing, although the sender's session asks for a reply at every key
/// update.
#[test]
fn a_link_outlives_its_keys_although_the_receiver_never_answers() {
    let (near, far) = pair();
    let numbers = 0..5_000_u32;
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in numbers.clone() {
                // Alternate between writing like the Raft thread and like a link's worker.
                if number % 2 == 0 {
                    assert_eq!(near.offer(&number.to_le_bytes()).expect("an open link").0, 4);
                } else {
                    (&near).write_all(&number.to_le_bytes()).expect("an open link");
                }
            }
            (&near).flush().expect("an open link");
            near.shutdown(Shutdown::Write).expect("an open link");
        });
        let mut received = Vec::new();
        (&far).read_to_end(&mut received).expect("an orderly end");
        assert!(
            received == numbers.clone().flat_map(u32::to_le_bytes).collect::<Vec<u8>>(),
            "{} bytes",
            received.len()
        );
    });
    (&far).write_all(b"the other direction").expect("half an open link");
    let mut last = [0; 19];
    (&near).read_exact(&mut last).expect("half an open link");
    assert_eq!(&last, b"the other direction");
}

#[test]
fn every_write_is_encrypted_across_key_updates() {
    let (near, far) = pair();
    std::thread::scope(|scope| {
        scope.spawn(|| (&far).read_to_end(&mut Vec::new()).expect("an orderly end"));
        let session = near.session.get().expect("it is encrypted");
        for _ in 0..200 {
            let mut tls = session.tls.lock();
            assert_eq!(tls.seal(b"part").expect("an open session"), 4);
            tls.flush(&mut &near.socket).expect("an open connection");
        }
        near.shutdown(Shutdown::Write).expect("an open connection");
    });
}

/// Encrypts `bytes` and returns the TLS record without sending it.
fn encrypted(stream: &Stream, bytes: &[u8], is_last: bool) -> Vec<u8> {
    let mut tls = stream.session.get().expect("it is encrypted").tls.lock();
    assert_eq!(tls.seal(bytes).expect("an open session"), bytes.len());
    if is_last {
        tls.end();
    }
    let mut record = Vec::new();
    tls.flush(&mut record).expect("memory");
    record
}

#[test]
fn a_record_that_trickles_in_does_not_extend_a_deadline() {
    let (near, far) = pair();
    let record = encrypted(&near, &[7; 1000], false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for byte in &record {
                if (&near.socket).write_all(&[*byte]).is_err() {
                    break;
                }
                std::thread::sleep(Duration::from_millis(5));
            }
        });
        let read = WithDeadline::new(&far, Duration::from_millis(100)).read_exact(&mut [0]);
        assert!(read.is_err(), "the deadline passes before the record is complete");
        far.shutdown(Shutdown::Both).expect("an open connection");
    });
}

#[test]
fn the_end_is_seen_if_it_comes_with_the_last_bytes() {
    let (near, far) = pair();
    (&near.socket).write_all(&encrypted(&near, b"last", true)).expect("an open connection");
    far.socket.set_read_timeout(Some(Duration::from_secs(20))).expect("an option");
    let mut received = Vec::new();
    (&far).read_to_end(&mut received).expect("the end, although the socket stays open");
    assert_eq!(received, b"last");
}

#[test]
fn a_full_socket_takes_nothing_and_is_no_error() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let plain = Stream::from(TcpStream::connect(listener.local_addr().expect("bound")).expect("connect"));
    let (encrypted, _far) = pair();
    for stream in [plain, encrypted] {
        let mut offers = std::iter::repeat_with(|| stream.offer(&[0; 1 << 16]).expect("the connection is open"));
        assert_eq!(offers.find(|(taken, _)| *taken == 0), Some((0, false)));
    }
}
