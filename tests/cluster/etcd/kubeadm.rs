//! A CA and client certificates as kubeadm makes them: an RSA key in PKCS#1, and a user only in the common name.

use super::{Etcd, exchange, pair};
use crate::harness::node::TIMEOUT;
use apexkv_client::tls::client_config;
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use apexkv_client::user::{Grant, User};
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};
use rustls::{ClientConnection, StreamOwned};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const USER: &str = "kube-apiserver-etcd-client";
const CA_CERTIFICATE: &str = include_str!("../../fixtures/kubeadm/ca.crt");
const CA_KEY: &str = include_str!("../../fixtures/kubeadm/ca.key");
/// The same key in the form that rcgen reads.
const CA_KEY_PKCS8: &str = include_str!("../../fixtures/kubeadm/ca.pkcs8");

fn write_files(folder: &Path, files: [(&str, &str); 2]) {
    std::fs::create_dir_all(folder).expect("the scratch directory is writable");
    for (name, text) in files {
        std::fs::write(folder.join(name), text).expect("the scratch directory is writable");
    }
}

fn started(flags: &[&str]) -> Etcd {
    let mut etcd = Etcd::new(3);
    etcd.cluster = etcd.cluster.with_flags(flags);
    let certs = etcd.cluster.scratch().join("certs");
    write_files(&certs, [("ca.crt", CA_CERTIFICATE), ("ca.key", CA_KEY)]);
    etcd.cluster.certify(Path::new(env!("CARGO_BIN_EXE_apexkv")));
    let etcd = etcd.start();
    let user = User { grants: Vec::from_iter(Grant::named("read-write", b"/registry/")), ..User::default() };
    etcd.cluster.client(TIMEOUT).put_user(USER, 0, &user).expect("root may");
    etcd.cluster.wait_caught_up(etcd.roles()[0]);
    etcd
}

/// Returns the folder of a new certificate.
fn issue(etcd: &Etcd, name: &str) -> PathBuf {
    let folder = etcd.cluster.scratch().join("certs").join(name);
    let issuer = KeyPair::from_pem(CA_KEY_PKCS8).and_then(|key| Issuer::from_ca_cert_pem(CA_CERTIFICATE, key));
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::OrganizationName, "system:masters");
    params.distinguished_name.push(DnType::CommonName, name);
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, &issuer.expect("the fixture is a CA")).expect("a certificate");
    write_files(&folder, [("user.pem", &certificate.pem()), ("user.key", &key.serialize_pem())]);
    folder
}

fn connect(etcd: &Etcd, node: usize, folder: &Path) -> impl Read + Write + use<> {
    let own = CertificateAndKey::read_user(folder).expect("it is readable");
    let ca = CaBundle::read(&etcd.cluster.scratch().join("certs")).expect("the CA is there");
    let config = Arc::new(client_config(&ca, own.as_ref()).expect("the files fit together"));
    let session = ClientConnection::new(config, "localhost".try_into().expect("a host name")).expect("it is valid");
    StreamOwned::new(session, TcpStream::connect(&etcd.addresses[node]).expect("the port is open"))
}

/// Returns the code of the error, if there is one.
fn put(etcd: &Etcd, node: usize, folder: &Path, key: &str) -> Option<i64> {
    exchange(connect(etcd, node, folder), "POST /v3/kv/put", "", &pair(key, "1").to_string())["code"].as_i64()
}

#[test]
fn with_the_flag_the_common_name_logs_in_and_nobody_connects_without_a_certificate() {
    let etcd = started(&["--client-cert-auth"]);
    let [apiserver, stranger, root] = [USER, "stranger", "root"].map(|name| issue(&etcd, name));
    for node in 0..3 {
        assert_eq!(put(&etcd, node, &apiserver, "/registry/a"), None);
        assert_eq!(put(&etcd, node, &apiserver, "/other"), Some(7));
    }
    assert_eq!(put(&etcd, 0, &stranger, "/registry/a"), Some(7));
    etcd.cluster.nodes[0].wait_logged("apexkv-client user add stranger --no-secret");
    assert_eq!(put(&etcd, 1, &root, "/registry/a"), Some(3));
    etcd.cluster.nodes[1].wait_logged("has the common name \"root\"");

    let mut anonymous = connect(&etcd, 2, etcd.cluster.scratch());
    let reply = anonymous.write_all(b"GET /version HTTP/1.1\r\n\r\n").and_then(|()| anonymous.read(&mut [0]));
    assert!(reply.is_err(), "{reply:?}");
    etcd.cluster.nodes[2].wait_logged("with --client-cert-auth so do the clients");
}

#[test]
fn without_the_flag_the_log_names_it() {
    let etcd = started(&[]);
    assert_eq!(put(&etcd, 0, &issue(&etcd, USER), "/registry/a"), Some(3));
    etcd.cluster.nodes[0].wait_logged("start all nodes with --client-cert-auth");
}
