use super::*;
use crate::net::tls::ca::CertificateAuthority;
use rcgen::{CertificateParams, KeyPair, SanType};
use rustls::pki_types::pem::PemObject;

fn certificate(hosts: &[&str], uris: &[&str]) -> CertificateDer<'static> {
    let mut params =
        CertificateParams::new(hosts.iter().map(|host| (*host).to_owned()).collect::<Vec<_>>()).expect("hosts");
    params.subject_alt_names.extend(uris.iter().map(|uri| SanType::URI((*uri).try_into().expect("ASCII"))));
    params.self_signed(&KeyPair::generate().expect("a key")).expect("a certificate").der().clone()
}

#[test]
fn the_uri_of_an_ipv6_node_is_valid_and_every_spelling_of_it_is_accepted() {
    assert_eq!(node_uri("a.example:8001"), "apexkv://node/a.example:8001");
    assert_eq!(node_uri("[::1]:8001"), "APEXKV://node/%5B::1%5D:8001");
    for (uri, is_invalid) in [
        ("APEXKV://node/%5B::1%5D:8001", false),
        ("apexkv://node/%5b::1%5d:8001", false),
        ("apexkv://node/[::1]:8001", true),
    ] {
        let certificate = certificate(&["::1"], &[uri]);
        assert_eq!(
            (nodes_of(&certificate), has_invalid_uri(&certificate)),
            (vec!["[::1]:8001".to_owned()], is_invalid)
        );
        assert_eq!(check(Some(&certificate), "[::1]:8001"), Ok(()));
        assert!(check(Some(&certificate), "[::1]:8002").is_err(), "{uri}");
    }
    assert_eq!(["%", "a%5", "%zz", "%ff", "%€"].map(decode), ["%", "a%5", "%zz", "%ff", "%€"]);
}

#[test]
fn a_host_certificate_is_valid_for_any_node_on_that_host_but_names_none() {
    let host = certificate(&["a.example", "10.0.0.1"], &["spiffe://company/web"]);
    assert_eq!((check(Some(&host), "a.example:1"), names_node(&host, "a.example:1")), (Ok(()), false));
    let refusal = "b.example:1 shows a certificate of another host (a.example, 10.0.0.1)";
    assert_eq!(check(Some(&host), "b.example:1"), Err(refusal.to_owned()));
    let user = certificate(&["a.example"], &["apexkv://user/shop"]);
    assert_eq!(
        check(Some(&user), "a.example:1"),
        Err("a.example:1 shows a certificate of apexkv://user/shop".to_owned())
    );
}

#[test]
fn the_loopback_names_of_a_certificate_make_it_no_other_node() {
    let (ca, _) = CertificateAuthority::create().expect("a CA");
    for id in ["a.example:8001", "[fd00::1]:8001"] {
        let signed = ca.sign_node(id, &[], std::time::SystemTime::now()).expect("a certificate");
        let certificate = CertificateDer::from_pem_slice(signed.certificate.as_bytes()).expect("PEM");
        for other in ["localhost:8001", "127.0.0.1:8001", "[::1]:8001"] {
            assert!(covers_host(&certificate, other), "{other}");
            assert!(check(Some(&certificate), other).is_err(), "{other}");
        }
    }
}
