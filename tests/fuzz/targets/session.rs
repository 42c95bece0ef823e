//! An established TLS session with a client. Whatever arrives, the node must decrypt only what the client has
//! encrypted.

use super::memory::bounded;
use apexkv::net::tls::ca::{CERTIFICATE_TIME, CertificateAuthority};
use apexkv::net::tls::{Callers, Mode, Tls};
use apexkv_client::tls::session::TlsSession;
use std::os::unix::net::UnixStream;
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

/// Returns the TLS state of a node with its own CA. The certificate files are removed after loading.
fn node() -> &'static Arc<Tls> {
    static NODE: OnceLock<Arc<Tls>> = OnceLock::new();
    NODE.get_or_init(|| {
        let folder = std::env::temp_dir().join(format!("apexkv-fuzz-{}", std::process::id()));
        let (ca, own) = CertificateAuthority::create().expect("a CA");
        let node = ca.sign_node("127.0.0.1:1", &[], SystemTime::now() + CERTIFICATE_TIME).expect("a certificate");
        std::fs::create_dir_all(&folder).expect("a scratch directory");
        for (name, text) in [("ca.pem", own.certificate), ("node.pem", node.certificate), ("node.key", node.key)] {
            std::fs::write(folder.join(name), text).expect("the scratch directory is writable");
        }
        let opened = Tls::open(&folder, "127.0.0.1:1", Mode::Require, &Arc::default());
        std::fs::remove_dir_all(&folder).expect("the scratch directory is ours");
        opened.expect("the folder is complete")
    })
}

/// Returns the client's and the node's side of a new session.
fn sessions() -> (TlsSession, TlsSession) {
    let (mut near, mut far) = UnixStream::pair().expect("a descriptor is left");
    let accepted = std::thread::spawn(move || node().shake_hands(Callers::Clients, &mut far).expect("a session"));
    let session = node().session_to("127.0.0.1").expect("an address");
    let client =
        TlsSession::shake_hands(session, |session| session.process_new_packets(), &mut near).expect("a session");
    (client, accepted.join().expect("no panic"))
}

/// The input is a list of steps: kind (1 byte), length (1 byte), bytes. Depending on its kind, a step encrypts and
/// sends the bytes, replays the last record, or injects the bytes unencrypted, as an attacker on the path could.
pub(crate) fn sealed_requests(data: &[u8]) {
    let (mut client, mut node) = sessions();
    bounded((256 << 10) + 16 * data.len(), || {
        let (mut sent, mut opened, mut record, mut rest) = (Vec::new(), Vec::new(), Vec::new(), data);
        // Injected bytes may look like the start of a long record, which later records then seem to continue.
        let mut disturbed = false;
        while let Some((&[kind, length], more)) = rest.split_first_chunk() {
            let (part, more) = more.split_at(usize::from(length).min(more.len()));
            rest = more;
            let honest = kind % 4 < 2 && !part.is_empty();
            if honest {
                record.clear();
                assert_eq!(client.seal(part).expect("an open session"), part.len());
                client.flush(&mut record).expect("memory");
                sent.extend_from_slice(part);
            }
            let arrives = if honest || kind % 4 == 2 { &record } else { part };
            disturbed |= !honest && !arrives.is_empty();
            let is_open = node.open(arrives, |bytes| opened.extend_from_slice(bytes));
            assert!(sent.starts_with(&opened), "the node decrypted bytes that the client did not encrypt");
            match is_open {
                Ok(true) => assert!(!honest || disturbed || opened == sent, "a record is missing"),
                Ok(false) | Err(_) => return,
            }
        }
    });
}
