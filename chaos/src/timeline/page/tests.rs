use super::super::tests::example;
use super::*;
use crate::load::report::{ReportRow, RunVerdict};

fn page(verdict: RunVerdict) -> String {
    let rows = vec![ReportRow {
        label: "Writes",
        lines: vec!["900 acknowledged".to_owned(), "and <none> lost".to_owned()],
        is_bad: false,
    }];
    let report = RunReport { verdict, headline: "lost = 0".to_owned(), details: vec!["a & b".to_owned()], rows };
    let heading = Heading {
        subject: "A <run>".to_owned(),
        facts: vec!["seed 7".to_owned()],
        command: "apexkv-chaos run --seed 7".to_owned(),
    };
    render(&heading, &report, &example())
}

/// Fails unless every element is closed in order and every attribute is quoted.
fn check_well_formed(page: &str) {
    let mut open: Vec<&str> = Vec::new();
    let mut rest = page.strip_prefix("<!DOCTYPE html>").expect("a document type");
    while let Some(start) = rest.find('<') {
        assert!(!rest[..start].contains('>'), "a > outside of a tag: {}", &rest[..start]);
        let end = start + rest[start..].find('>').expect("a tag that ends");
        let tag = &rest[start + 1..end];
        rest = &rest[end + 1..];
        assert!(tag.matches('"').count().is_multiple_of(2) && !tag.contains('<'), "{tag}");
        let name = tag.trim_start_matches('/').split([' ', '/', '\n']).next().expect("a name");
        if tag.starts_with('/') {
            assert_eq!(open.pop(), Some(name), "closed out of turn");
        } else if !tag.ends_with('/') {
            open.push(name);
        }
    }
    assert!(open.is_empty(), "never closed: {open:?}");
}

#[test]
fn the_page_is_well_formed_and_complete() {
    let page = page(RunVerdict::Passed);
    check_well_formed(&page);
    for expected in [
        "A &lt;run&gt;",
        "seed 7",
        "verdict good",
        "lost = 0",
        "a &amp; b",
        "and &lt;none&gt; lost",
        "--seed 7",
        ":9002",
    ] {
        assert!(page.contains(expected), "{expected} is missing");
    }
    assert!(page.contains("slow &lt;everything&gt; &amp; &quot;all&quot;"), "the faults, escaped");
    assert!(page.contains("100 % of the time between faults, 75 % during them"));
}

#[test]
fn the_page_loads_nothing_from_elsewhere() {
    let page = page(RunVerdict::Passed);
    for foreign in ["http", "//", "<script", "<link", "<img", "src=", "href=", "url(", "@import", "@font-face"] {
        assert!(!page.contains(foreign), "{foreign}");
    }
    assert!(page.contains("prefers-color-scheme: dark") && page.contains("name=\"viewport\""));
}

#[test]
fn the_colour_of_the_verdict_is_that_of_its_meaning() {
    assert!(page(RunVerdict::NotLinearizable).contains("verdict bad"));
    assert!(page(RunVerdict::Violated { keys: 1 }).contains("verdict bad"));
    assert!(page(RunVerdict::Undecided).contains("verdict open"));
}
