//! The links of the Markdown files, and the paths that they name, lead somewhere.

use std::path::Path;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The name and the text of each page, without its code blocks.
fn pages() -> Vec<(String, String)> {
    let mut pages = super::files(&["docs", "client", "chaos", "tests"], "md");
    pages.extend(["README.md", "CHANGELOG.md"].map(|name| (name.to_owned(), read(&root().join(name)))));
    pages.into_iter().map(|(name, text)| (name, prose(&text))).collect()
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

fn prose(page: &str) -> String {
    page.split("```").step_by(2).collect()
}

/// The anchors of a page's headings, as GitHub makes them.
fn anchors(page: &str) -> Vec<String> {
    let anchor = |title: &str| {
        title.trim().to_lowercase().replace(' ', "-").replace(|c: char| !c.is_alphanumeric() && !"-_".contains(c), "")
    };
    prose(page).lines().filter(|line| line.starts_with('#')).map(|line| anchor(line.trim_start_matches('#'))).collect()
}

#[test]
fn links_lead_to_existing_files_and_headings() {
    let (mut count, mut broken) = (0, Vec::new());
    for (name, text) in pages() {
        for link in
            text.split("](").skip(1).filter_map(|rest| rest.split(')').next()).filter(|link| !link.contains(':'))
        {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { root().join(&name) } else { root().join(&name).with_file_name(file) };
            if !target.exists() || !anchor.is_empty() && !anchors(&read(&target)).iter().any(|found| found == anchor) {
                broken.push(format!("{name}: {link}"));
            }
            count += 1;
        }
    }
    assert!(count > 100 && broken.is_empty(), "of {count} links, these are broken: {broken:#?}");
}

#[test]
fn the_paths_that_pages_name_exist() {
    let is_path =
        |code: &&str| ["src/", "client/", "chaos/", "tests/", "docs/"].iter().any(|top| code.starts_with(top));
    let mut missing = Vec::new();
    for (name, text) in pages() {
        let paths =
            text.split('`').skip(1).step_by(2).filter(is_path).filter_map(|code| code.split_whitespace().next());
        missing.extend(paths.filter(|path| !root().join(path).exists()).map(|path| format!("{name}: {path}")));
    }
    assert!(missing.is_empty(), "these paths do not exist: {missing:#?}");
}

#[test]
fn the_readme_links_to_every_page_of_the_manual() {
    let readme = read(&root().join("README.md"));
    let pages = super::files(&["docs"], "md");
    let unlisted: Vec<&String> =
        pages.iter().map(|(name, _)| name).filter(|name| !readme.contains(&format!("]({name})"))).collect();
    assert!(!pages.is_empty() && unlisted.is_empty(), "add these to the manual in README.md: {unlisted:?}");
}
