//! The status page. It is self-contained, and its Content Security Policy allows only its own script and style sheet,
//! so text reported by a node can never run as a script. The policy also forbids `style="…"` attributes, and parsing
//! strings as HTML except in the function `markup`, which never gets keys or values.

use crate::admin::http::HttpResponse;
use apexkv_client::text::base64;
use sha2::{Digest, Sha256};
use std::sync::LazyLock;

/// The page, with the style sheet and the script of the data browser after its own.
static PAGE: LazyLock<String> = LazyLock::new(|| {
    let page = include_str!("page.html").replacen("</style>", concat!(include_str!("browse/page.css"), "</style>"), 1);
    page.replacen("</script>", concat!(include_str!("browse/page.js"), "</script>"), 1)
});

static POLICY: LazyLock<String> = LazyLock::new(|| {
    let hash = |tag: &str| base64(&Sha256::digest(element_text(tag)));
    format!(
        "Content-Security-Policy: default-src 'none'; script-src 'sha256-{}'; style-src 'sha256-{}'; connect-src \
         'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; \
         trusted-types status\r\nReferrer-Policy: no-referrer\r\n",
        hash("script"),
        hash("style")
    )
});

pub(super) fn response() -> HttpResponse {
    HttpResponse::page("text/html; charset=utf-8", PAGE.clone()).with_headers(&POLICY)
}

/// Returns the content of the page's only `tag` element.
fn element_text(tag: &str) -> &'static str {
    let rest = PAGE.split_once(&format!("<{tag}>")).expect("the page has the element").1;
    rest.split_once(&format!("</{tag}>")).expect("the element ends").0
}

#[cfg(test)]
mod tests;
