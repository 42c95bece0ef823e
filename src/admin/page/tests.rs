use super::*;

#[test]
fn the_page_has_one_script_and_one_style_and_loads_nothing() {
    for tag in ["<script", "<style"] {
        assert_eq!(PAGE.matches(tag).count(), 1, "{tag}");
    }
    for forbidden in ["style=\"", "http:", "https:", "src=", "@import", "url(", " on"] {
        let found = PAGE.split(forbidden).nth(1).map(|rest| &rest[..rest.len().min(40)]);
        // An attribute such as onclick would need a policy of its own.
        let handler = |rest: &str| {
            rest.split_once('=').is_some_and(|(name, _)| name.bytes().all(|byte| byte.is_ascii_lowercase()))
        };
        assert!(found.is_none_or(|behind| forbidden == " on" && !handler(behind)), "{forbidden}{found:?}");
    }
    assert!(PAGE.contains("<noscript>") && POLICY.matches("'sha256-").count() == 2);
}
