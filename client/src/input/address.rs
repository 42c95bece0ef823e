//! Normalizes node addresses: `host:port`, possibly surrounded by whitespace or written as a URL.

use super::text::trim;

/// URL schemes that imply a plain TCP connection.
const PLAIN: [&str; 5] = ["apexkv", "http", "redis", "tcp", "valkey"];
/// URL schemes that imply TLS. They are rejected: ignoring one would send in plain text what the user believes is encrypted.
const ENCRYPTED: [&str; 5] = ["https", "rediss", "ssl", "tls", "valkeys"];

/// Strips whitespace and the URL scheme from one entry of an address list. An empty entry stays empty. The caller validates host and port.
pub fn address(text: &str) -> Result<String, String> {
    let text = trim(text);
    if text.split(|letter: char| letter.is_whitespace() || letter == ';').filter(|part| part.contains(':')).count() > 1 {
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
mod tests {
    use super::*;

    #[test]
    fn ordinary_forms_give_the_clean_address() {
        for text in ["a:1", " a:1\r", "\u{feff}a:1", "a:1/", "http://a:1", "HTTP://a:1/", "redis://a:1/0", "tcp://a:1"] {
            assert_eq!(address(text).as_deref(), Ok("a:1"), "{text:?}");
        }
        assert_eq!(address("redis://[::1]:1").as_deref(), Ok("[::1]:1"));
        assert_eq!(address(" ").as_deref(), Ok(""));
    }

    #[test]
    fn unsupported_forms_are_rejected_with_the_cause() {
        for (text, cause) in [
            ("https://a:1", "--tls-dir does: write a:1"),
            ("rediss://a:1", "--tls-dir does: write a:1"),
            ("redis://shop:secret@a:1", "--secret-file"),
            ("redis://a:1/3", "the path /3"),
            ("unix:///run/a.sock", "scheme unix://"),
            ("a:1 b:1", "commas"),
            ("a:1;b:1", "commas"),
        ] {
            assert!(address(text).is_err_and(|reason| reason.contains(cause)), "{text}: {:?}", address(text));
        }
    }
}
