use super::*;

#[test]
fn every_row_is_found_by_its_name_in_any_case() {
    for command in all() {
        assert!(find(command.name.to_uppercase().as_bytes()).is_some_and(|found| std::ptr::eq(found, command)), "{command:?}");
    }
}

#[test]
fn the_example_in_the_documentation_is_the_real_code() {
    let example: Vec<&str> = include_str!("mod.rs").lines().skip_while(|line| *line != "//! ```text").skip(1).collect();
    let example = example.iter().take_while(|line| **line != "//! ```").map(|line| line.get(4..).unwrap_or_default());
    let example = example.collect::<Vec<_>>().join("\n");
    let (row, function) = example.split_once("\n\n").expect("a row and a function");
    assert!(include_str!("mod.rs").contains(&format!("\n    {row}\n")) && include_str!("keys.rs").contains(function));
}
