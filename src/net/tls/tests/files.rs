//! The files in `--tls-dir`, as people save them and mix them up: each form either works or gives an error that names
//! the file and the cause.

use crate::net::tls::{Mode, Tls};
use apexkv_client::text::base64;
use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa, KeyPair, SanType,
};
use std::sync::Arc;

const ID: &str = "a.example:8001";

/// A root CA, an intermediate one, and the key of a node.
struct Chain {
    root: CertifiedIssuer<'static, KeyPair>,
    intermediate: CertifiedIssuer<'static, KeyPair>,
    key: KeyPair,
}

impl Chain {
    fn new() -> Chain {
        let key = || KeyPair::generate().expect("a key");
        let ca = |name: &str| {
            let mut params = CertificateParams::default();
            params.distinguished_name.push(DnType::CommonName, name);
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            params
        };
        let root = CertifiedIssuer::self_signed(ca("root"), key()).expect("a CA");
        let intermediate = CertifiedIssuer::signed_by(ca("intermediate"), key(), &root).expect("a CA");
        Chain { root, intermediate, key: key() }
    }

    /// The certificate of the node, after `change`.
    fn leaf(&self, change: impl FnOnce(&mut CertificateParams)) -> rcgen::Certificate {
        let mut params = CertificateParams::new(["a.example".to_owned()]).expect("a host");
        params.subject_alt_names.push(SanType::URI(format!("apexkv://node/{ID}").try_into().expect("ASCII")));
        change(&mut params);
        params.signed_by(&self.key, &self.intermediate).expect("a certificate")
    }

    /// The content of `node.pem`, after `change`.
    fn pem(&self, change: impl FnOnce(&mut CertificateParams)) -> String {
        self.leaf(change).pem() + &self.intermediate.pem()
    }

    /// Opens a valid folder in which one file is replaced. Returns the warnings, or the error.
    fn open(&self, file: &str, content: impl AsRef<[u8]>) -> Result<Vec<String>, String> {
        let folder = tempfile::tempdir().expect("a scratch directory");
        let write =
            |name: &str, bytes: &[u8]| std::fs::write(folder.path().join(name), bytes).expect("the folder is writable");
        for (name, text) in self.files() {
            write(name, text.as_bytes());
        }
        write(file, content.as_ref());
        let tls = Tls::open(folder.path(), ID, Mode::Require, &Arc::default()).map_err(|error| error.to_string())?;
        tls.valid_until().map(|_| tls.warnings())
    }

    fn files(&self) -> [(&'static str, String); 3] {
        [("ca.pem", self.root.pem()), ("node.pem", self.pem(|_| ())), ("node.key", self.key.serialize_pem())]
    }

    #[track_caller]
    fn refuses(&self, file: &str, content: impl AsRef<[u8]>, cause: &str) {
        let error = self.open(file, content).expect_err(cause);
        assert!(error.contains(file) && error.contains(cause), "expected {file} and `{cause}`: {error}");
    }
}

fn pem(label: &str, bytes: &[u8]) -> String {
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", base64(bytes))
}

fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = u8::try_from(content.len()).expect("a short element");
    [&[tag][..], if length < 0x80 { &[] } else { &[0x81] }, &[length], &content].concat()
}

#[test]
fn files_as_editors_and_shells_save_them_work() {
    let chain = Chain::new();
    for (file, text) in chain.files() {
        let utf16 = |order: fn(u16) -> u16| {
            format!("\u{feff}{text}").encode_utf16().flat_map(|unit| order(unit).to_le_bytes()).collect()
        };
        let forms: [Vec<u8>; 7] = [
            text.replace("-----BEGIN", "\u{feff}-----BEGIN").into(),
            text.replace('\n', "\r\n").into(),
            utf16(std::convert::identity),
            utf16(u16::swap_bytes),
            text.replace("-----\n-----", "----------").trim_end().into(),
            format!("Bag Attributes\n    friendlyName: node\n{text}").into(),
            [b"caf\xe9\n", text.as_bytes()].concat(),
        ];
        for (number, form) in forms.iter().enumerate() {
            assert_eq!(chain.open(file, form), Ok(Vec::new()), "{file}, form {number}");
        }
    }
}

#[test]
fn a_file_of_another_format_is_named() {
    let chain = Chain::new();
    for (file, text) in chain.files() {
        chain.refuses(file, "", "is empty");
        chain.refuses(file, &text[..100], "is truncated");
        chain.refuses(file, text.replace('\n', "\\n"), "has lost its line breaks");
        chain.refuses(file, text.lines().map(|line| format!("  {line}\n")).collect::<String>(), "is indented");
        chain.refuses(file, base64(text.as_bytes()), "base64 -d");
        chain.refuses(file, der(0x30, &[&[2, 1, 3], &[0x30, 0]]), "is PKCS#12, not PEM");
        chain.refuses(file, [0xfe, 0xed, 0xfe, 0xed, 0], "Java key store");
        chain.refuses(file, pem("CERTIFICATE REQUEST", b"request"), "certificate request");
        chain.refuses(file, chain.key.public_key_pem(), "holds a public key");
    }
    chain.refuses("node.pem", chain.leaf(|_| ()).der(), "openssl x509 -inform der");
    chain.refuses("node.key", chain.key.serialize_der(), "openssl pkey -inform der");
    chain.refuses("node.pem", chain.key.serialize_pem(), "swapped");
    chain.refuses("node.key", chain.pem(|_| ()), "swapped");
    chain.refuses("node.pem", pem("PKCS7", b"bundle"), "openssl pkcs7");
    chain.refuses("ca.pem", pem("CERTIFICATE", b"no certificate"), "corrupt");
}

#[test]
fn a_key_that_cannot_be_used_is_named() {
    let chain = Chain::new();
    chain.refuses("node.key", pem("ENCRYPTED PRIVATE KEY", b"secret"), "encrypted with a passphrase");
    let headers = "-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\n";
    chain.refuses(
        "node.key",
        pem("RSA PRIVATE KEY", b"secret").replacen("-----\n", headers, 1),
        "encrypted with a passphrase",
    );
    let p521 = der(0x30, &[&[2, 1, 1], &der(4, &[&[1; 66]]), &der(0xa0, &[b"\x06\x05\x2b\x81\x04\x00\x23"])]);
    chain.refuses("node.key", pem("EC PRIVATE KEY", &p521), "the curve P-521 is not supported");
    let rsa = der(0x30, &[&[2, 1, 0], &der(2, &[&[0], &[0xff; 128]])]);
    chain.refuses("node.key", pem("RSA PRIVATE KEY", &rsa), "RSA key of 1024 bits");
    chain.refuses(
        "node.key",
        pem("PRIVATE KEY", &der(0x30, &[&[2, 1, 0], &[0x30, 0], &der(4, &[&rsa])])),
        "RSA key of 1024 bits",
    );
}

#[test]
fn a_certificate_that_nodes_would_refuse_is_explained() {
    let chain = Chain::new();
    let changed = |change: fn(&mut CertificateParams), cause: &str| chain.refuses("node.pem", chain.pem(change), cause);
    changed(|params| params.subject_alt_names.clear(), "without a host in its subject alternative names");
    changed(|params| params.subject_alt_names.clear(), "subjectAltName=DNS:a.example,URI:apexkv://node/a.example:8001");
    changed(
        |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth],
        "does not allow client authentication",
    );
    changed(
        |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth],
        "does not allow server authentication",
    );
    changed(|params| params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained), "it is a CA certificate");
    changed(|params| params.not_before = rcgen::date_time_ymd(4000, 1, 1), "not valid yet");
    changed(|params| params.not_after = rcgen::date_time_ymd(2000, 1, 1), "has expired");
    let leaf = chain.leaf(|_| ());
    chain.refuses("node.pem", leaf.pem(), "an intermediate certificate is missing");
    chain.refuses("node.pem", chain.intermediate.pem() + &leaf.pem(), "wrong order");
    chain.refuses("node.pem", Chain::new().pem(|_| ()), "do not match");
    let mut old = leaf.der().to_vec();
    let version = old.windows(5).position(|bytes| bytes == [0xa0, 3, 2, 1, 2]).expect("version 3");
    old[version + 4] = 0;
    chain.refuses("node.pem", pem("CERTIFICATE", &old), "X.509 v1");
}

#[test]
fn a_certificate_that_lacks_a_name_works_with_a_warning() {
    let chain = Chain::new();
    for (removed, warning) in
        [(0, "is not valid for the host a.example"), (1, "lacks the URI apexkv://node/a.example:8001")]
    {
        let pem = chain.pem(|params| {
            params.subject_alt_names.remove(removed);
        });
        let warnings = chain.open("node.pem", pem).expect("it can run");
        assert!(matches!(&warnings[..], [only] if only.contains(warning)), "{warnings:?}");
    }
}

#[test]
fn the_longest_lived_ca_that_verifies_the_node_decides_on_the_warning() {
    let chain = Chain::new();
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "root");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let expired = params.self_signed(chain.root.key()).expect("a CA").pem();
    let foreign = Chain::new().root.pem();
    for bundle in [expired.clone(), foreign + &expired] {
        let warnings = chain.open("ca.pem", bundle).expect("an expired CA only warns");
        assert!(warnings.len() == 1 && warnings[0].contains("has expired"), "{warnings:?}");
    }
    assert_eq!(chain.open("ca.pem", expired + &chain.root.pem()), Ok(Vec::new()));
}
