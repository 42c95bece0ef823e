//! What scripts and monitoring rely on, as a set of lines such as `apexkv dump: flag --log`. The lines of each release
//! are kept in `interface/`, and the present programs must still have all of them.
//!
//! To record a release, add it to `RELEASES`, and run the tests with `released` in their name, with `APEXKV_RECORD` set
//! to the folder of its programs.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The facts about one program.
pub(crate) type Facts = BTreeSet<String>;

/// The releases that have lists. `APEXKV_RECORD` writes those of the last one.
const RELEASES: [&str; 6] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0"];

/// Defaults of limits that were raised on purpose. Whatever succeeded within them still does.
const RAISED: [&str; 2] = ["--redis-timeout defaults to 900ms", "--max-value-bytes defaults to 16MiB"];

/// Fails unless `collect` finds each fact that any release had for `program`. Their lists are `STEM-RELEASE.txt`, and
/// each holds what its release has added.
pub(crate) fn assert_kept(program: &str, stem: &Path, collect: impl Fn(&Path) -> Facts) {
    let lists = RELEASES.map(|release| PathBuf::from(format!("{}-{release}.txt", stem.display())));
    let read = |lists: &[PathBuf]| -> String {
        lists.iter().map(|list| std::fs::read_to_string(list).expect("the list is there")).collect()
    };
    if let Some(folder) = std::env::var_os("APEXKV_RECORD") {
        let released = PathBuf::from(folder).join(Path::new(program).file_name().expect("a program has a name"));
        let [earlier @ .., last] = &lists;
        let earlier: Facts = read(earlier).lines().map(str::to_owned).collect();
        let lines: String = collect(&released).difference(&earlier).map(|fact| format!("{fact}\n")).collect();
        std::fs::write(last, lines).expect("the sources are writable");
    }
    let (kept, found) = (read(&lists), collect(Path::new(program)));
    assert!(kept.lines().count() > 50, "the lists of {} are incomplete", stem.display());
    let is_raised = |fact: &str| RAISED.iter().any(|raised| fact.ends_with(raised));
    let gone: Vec<&str> = kept.lines().filter(|fact| !found.contains(*fact) && !is_raised(fact)).collect();
    assert!(gone.is_empty(), "a release had these, so they must stay: {gone:#?}");
}

/// The subcommands, flags, variables, values, defaults and exit codes that the help of `program ARGUMENTS` names, and
/// that of its subcommands.
pub(crate) fn command_line(program: &Path, words: &[&str]) -> Facts {
    let name = program.file_name().expect("a program has a name").display().to_string();
    let scope = [&[name.as_str()], words].concat().join(" ");
    let output = Command::new(program).env_clear().args(words).arg("--help").output().expect("the program starts");
    assert!(output.status.success(), "{scope} --help: {output:?}");
    let help = String::from_utf8(output.stdout).expect("help is text");

    let (mut facts, mut section, mut argument) = (Facts::from([format!("{scope}: command")]), "", "");
    for line in help.lines().filter(|line| !line.trim().is_empty()) {
        let (text, indent) = (line.trim(), line.len() - line.trim_start().len());
        let first = text.split([' ', ',', '=', '[']).find(|word| !word.is_empty()).unwrap_or_default();
        let mut add = |fact: String| facts.extend([format!("{scope}: {fact}")]);
        if indent == 0 {
            section = text;
        } else if section == "Commands:" || section.ends_with(" commands:") {
            if indent == 2 && first != "help" {
                facts.extend(command_line(program, &[words, &[first]].concat()));
            }
        } else if indent <= 6 && text.starts_with('-') {
            let takes = if text.contains("[=") {
                " [=VALUE]"
            } else if text.split("  ").next().is_some_and(|usage| usage.contains('<')) {
                " VALUE"
            } else {
                ""
            };
            for flag in
                text.split([' ', ',', '[']).filter(|word| !word.is_empty()).take_while(|word| word.starts_with('-'))
            {
                add(format!("flag {flag}{takes}"));
                argument = flag;
            }
        } else if section == "Arguments:" && indent == 2 {
            argument = "argument";
        } else if let Some((value, _)) = text.strip_prefix("- ").and_then(|rest| rest.split_once(':')) {
            add(format!("{argument} takes {value}"));
        } else if let Some((kind, rest)) =
            text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')?.split_once(": "))
        {
            match kind {
                "env" => add(format!("{argument} reads {}", rest.trim_end_matches('='))),
                "default" if !rest.contains(' ') => add(format!("{argument} defaults to {rest}")),
                "possible values" => rest.split(", ").for_each(|value| add(format!("{argument} takes {value}"))),
                _ => {}
            }
        }
    }
    if let Some((_, codes)) = help.split_once("Exit codes:") {
        let codes = codes.split("\n\n").next().unwrap_or_default().split(';');
        let codes = codes.filter_map(|code| code.split_whitespace().next()?.parse::<u8>().ok());
        facts.extend(codes.map(|code| format!("{scope}: exit code {code}")));
    }
    facts
}
