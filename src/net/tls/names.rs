//! The names in certificates. A user's certificate has the URI `apexkv://user/NAME`, and a node's has
//! `apexkv://node/HOST:PORT`.
//!
//! A certificate from another CA may lack such a URI. It is then valid for any node on its host, but does not let a
//! node join a cluster by itself, and does not pass for a member that has shown its URI (`uris`).

use apexkv_client::user::{ROOT, check_name};
use rustls::pki_types::{CertificateDer, ServerName};
use webpki::EndEntityCert;

/// The prefix of node and user URIs.
const SCHEME: &str = "apexkv://";

/// The host of an id, without brackets.
pub(crate) fn host_of(id: &str) -> &str {
    let host = id.rsplit_once(':').map_or(id, |(host, _)| host);
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

/// Parses a host name or IP address for a certificate.
pub(crate) fn parse_host(text: &str) -> Result<String, String> {
    let valid = ServerName::try_from(text).is_ok();
    if valid { Ok(text.to_owned()) } else { Err("expected a host name or an address, without a port".to_owned()) }
}

/// The URI of a node. RFC 3986 allows no brackets in a path, so those of an IPv6 id are percent-encoded.
///
/// Release 0.1.0 does not decode URIs and would refuse such a certificate. An encoded URI therefore has an upper-case
/// scheme: the URI is equivalent, but 0.1.0 ignores it and checks the host instead.
pub(crate) fn node_uri(id: &str) -> String {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~:".contains(&byte);
    let path: String = id
        .bytes()
        .map(|byte| if is_allowed(byte) { char::from(byte).into() } else { format!("%{byte:02X}") })
        .collect();
    let scheme = if path == id { SCHEME.to_owned() } else { SCHEME.to_ascii_uppercase() };
    format!("{scheme}node/{path}")
}

/// The URI of a user.
pub(crate) fn user_uri(name: &str) -> String {
    format!("{SCHEME}user/{name}")
}

/// The ApexKV URIs of a certificate, without their scheme.
fn paths(certificate: &CertificateDer<'_>) -> Vec<String> {
    let Ok(parsed) = EndEntityCert::try_from(certificate) else { return Vec::new() };
    let parts = parsed.valid_uri_names().filter_map(|uri| uri.split_at_checked(SCHEME.len()));
    parts.filter(|(scheme, _)| scheme.eq_ignore_ascii_case(SCHEME)).map(|(_, path)| path.to_owned()).collect()
}

/// Decodes percent-encoding. Malformed text is returned unchanged.
fn decode(text: &str) -> String {
    let mut parts = text.split('%');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        let Some((hex, rest)) = part.split_at_checked(2) else { return text.to_owned() };
        let Ok(byte) = u8::from_str_radix(hex, 16) else { return text.to_owned() };
        bytes.push(byte);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).unwrap_or_else(|_| text.to_owned())
}

/// Returns the user that a certificate names. Root cannot have a certificate: it authenticates with the root secret, a
/// file on each node.
pub(crate) fn user_of(certificate: &CertificateDer<'_>) -> Option<String> {
    let [path] = &paths(certificate)[..] else { return None };
    let name = check_name(path.strip_prefix("user/")?.as_bytes()).ok()?;
    (name != ROOT).then(|| name.to_owned())
}

/// Returns the common name of a certificate that has no ApexKV URI.
pub(crate) fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    if !paths(certificate).is_empty() {
        return None;
    }
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    // Of several, Go takes the last.
    let name = parsed.subject().iter_common_name().last()?;
    name.as_str().ok().map(str::to_owned)
}

/// The ids of the nodes that a certificate names.
pub(crate) fn nodes_of(certificate: &CertificateDer<'_>) -> Vec<String> {
    paths(certificate).iter().filter_map(|path| path.strip_prefix("node/")).map(decode).collect()
}

/// Whether a certificate has the URI of the node `id`.
pub(crate) fn names_node(certificate: &CertificateDer<'_>, id: &str) -> bool {
    nodes_of(certificate).iter().any(|named| named == id)
}

/// Whether a URI of the certificate has literal brackets, as release 0.1.0 wrote them for IPv6 ids.
pub(crate) fn has_invalid_uri(certificate: &CertificateDer<'_>) -> bool {
    paths(certificate).iter().any(|path| path.contains('['))
}

/// Whether a certificate is valid for the host of `id`.
pub(crate) fn covers_host(certificate: &CertificateDer<'_>, id: &str) -> bool {
    let Ok(parsed) = EndEntityCert::try_from(certificate) else { return false };
    let Ok(host) = ServerName::try_from(host_of(id)) else { return false };
    parsed.verify_is_valid_for_subject_name(&host).is_ok()
}

/// The host names and addresses of a certificate.
pub(crate) fn hosts_of(certificate: &CertificateDer<'_>) -> Vec<String> {
    // The library lists addresses only in the error for a name that does not match.
    let absent = ServerName::try_from("invalid").expect("a host name");
    let checked =
        EndEntityCert::try_from(certificate).and_then(|parsed| parsed.verify_is_valid_for_subject_name(&absent));
    let Err(webpki::Error::CertNotValidForName(context)) = checked else { return Vec::new() };
    let hosts =
        context.presented.iter().filter_map(|name| name.strip_prefix("DnsName(").or(name.strip_prefix("IpAddress(")));
    hosts.map(|host| host.trim_matches(['"', ')']).to_owned()).collect()
}

/// Returns the subject alternative names that the certificate of the node `id` needs, in OpenSSL's notation.
pub(crate) fn required_names(id: &str) -> String {
    let host = host_of(id);
    let kind = if host.parse::<std::net::IpAddr>().is_ok() { "IP" } else { "DNS" };
    format!("subjectAltName={kind}:{host},URI:{}", node_uri(id))
}

/// Checks that the holder of a certificate may call itself the node `id`. The error is text for the log and for
/// refusals.
pub(crate) fn check(certificate: Option<&CertificateDer<'_>>, id: &str) -> Result<(), String> {
    let Some(certificate) = certificate else { return Err(format!("{} shows no certificate", id.escape_debug())) };
    EndEntityCert::try_from(certificate).map_err(|error| format!("the certificate cannot be read: {error}"))?;
    let fits = if paths(certificate).is_empty() { covers_host(certificate, id) } else { names_node(certificate, id) };
    if fits { Ok(()) } else { Err(format!("{} shows a certificate {}", id.escape_debug(), describe(certificate))) }
}

/// Describes whom a certificate names, for error messages.
fn describe(certificate: &CertificateDer<'_>) -> String {
    let uris: Vec<String> = paths(certificate).iter().map(|path| format!("{SCHEME}{path}")).collect();
    if !uris.is_empty() {
        return format!("of {}", uris.join(" and ").escape_debug());
    }
    let hosts = hosts_of(certificate);
    if hosts.is_empty() {
        return "without a host in its subject alternative names (SAN); the common name does not count".to_owned();
    }
    format!("of another host ({})", hosts.join(", ").escape_debug())
}

#[cfg(test)]
mod tests;
