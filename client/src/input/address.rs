//! Normalizes node addresses: `host:port`, possibly surrounded by whitespace or written as a URL.

use super::text::trim;

/// URL schemes that imply a plain TCP connection.
const PLAIN: [&str; 5] = ["apexkv", "http", "redis", "tcp", "valkey"];
/// URL schemes that imply TLS. They are rejected: ignoring one would send in plain text what the user believes is
/// encrypted.
const ENCRYPTED: [&str; 5] = ["https", "rediss", "ssl", "tls", "valkeys"];

/// Strips whitespace and the URL scheme from one entry of an address list. An empty entry stays empty. The caller
/// validates host and port.
pub fn address(text: &str) -> Result<String, String> {
    let text = trim(text);
    if text.split(|ch: char| ch.is_whitespace() || ch == ';').filter(|part| part.contains(':')).count() > 1 {
        return Err("separate addresses with commas, as in host:port,host:port".to_owned());
    }
    let Some((scheme, rest)) = text.split_once("://") else { return Ok(text.trim_end_matches('/').to_owned()) };
    let (address, database) = rest.split_once('/').unwrap_or((rest, ""));
    let scheme = scheme.to_ascii_lowercase();
    let problem = if address.contains('@') {
        "a URL cannot carry a login: write host:port, and log in with --user and --secret-file".to_owned()
    } else if ENCRYPTED.contains(&scheme.as_str()) {
        format!("the scheme {scheme}:// does not turn TLS on, --tls-dir does: write {address}")
    } else if !PLAIN.contains(&scheme.as_str()) || address.is_empty() {
        format!("a URL with the scheme {scheme}:// is not supported: write host:port")
    } else if !["", "0"].contains(&database) {
        format!("the URL has the path /{database}, but a cluster has one key space: write {address}")
    } else {
        return Ok(address.to_owned());
    };
    Err(problem)
}

#[cfg(test)]
mod tests;
