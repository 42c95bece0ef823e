//! The status page. It is self-contained, and its Content Security Policy allows only its own script and style sheet, so text reported by a
//! node can never run as a script. The policy also forbids `style="…"` attributes.

use crate::admin::http::HttpResponse;
use apexkv_client::text::base64;
use sha2::{Digest, Sha256};
use std::sync::LazyLock;

const PAGE: &str = include_str!("page.html");

static POLICY: LazyLock<String> = LazyLock::new(|| {
    let hash = |tag: &str| base64(&Sha256::digest(element_text(tag)));
    format!(
        "Content-Security-Policy: default-src 'none'; script-src 'sha256-{}'; style-src 'sha256-{}'; connect-src 'self'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'\r\n",
        hash("script"),
        hash("style")
    )
});

pub(super) fn response() -> HttpResponse {
    HttpResponse::page("text/html; charset=utf-8", PAGE.to_owned()).with_headers(&POLICY)
}

/// Returns the content of the page's only `tag` element.
fn element_text(tag: &str) -> &'static str {
    let rest = PAGE.split_once(&format!("<{tag}>")).expect("the page has the element").1;
    rest.split_once(&format!("</{tag}>")).expect("the element ends").0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_one_script_and_one_style_and_loads_nothing() {
        for tag in ["<script", "<style"] {
            assert_eq!(PAGE.matches(tag).count(), 1, "{tag}");
        }
        for forbidden in ["style=\"", "http:", "https:", "src=", "@import", "url(", " on"] {
            let found = PAGE.split(forbidden).nth(1).map(|rest| &rest[..rest.len().min(40)]);
            // An attribute such as onclick would need a policy of its own.
            let handler = |rest: &str| rest.split_once('=').is_some_and(|(name, _)| name.bytes().all(|byte| byte.is_ascii_lowercase()));
            assert!(found.is_none_or(|behind| forbidden == " on" && !handler(behind)), "{forbidden}{found:?}");
        }
        assert!(PAGE.contains("<noscript>") && POLICY.matches("'sha256-").count() == 2);
    }
}
