//! Compares the documentation with the command tables.

use super::syntax::{Argument, ONE_OF, parse};
use super::{DOCUMENTS, Document};
use crate::commands;
use crate::protocols::resp::session::descriptions;
use crate::service::replies::reply::Reply;

/// Returns the fewest words that an argument takes, and whether it can take more.
fn words(argument: &Argument) -> (usize, bool) {
    let (fewest, varies) = if argument.kind == ONE_OF {
        let choices: Vec<_> = argument.children.iter().map(words).collect();
        let fewest = choices.iter().map(|(fewest, _)| *fewest).min().expect("there are alternatives");
        (fewest, choices.iter().any(|choice| *choice != (fewest, false)))
    } else if argument.children.is_empty() {
        (usize::from(!argument.is_pure_token()), false)
    } else {
        total_words(&argument.children)
    };
    if argument.is_optional {
        (0, true)
    } else {
        (fewest + usize::from(argument.token.is_some()), varies || argument.is_multiple)
    }
}

fn total_words(arguments: &[Argument]) -> (usize, bool) {
    arguments.iter().map(words).fold((0, false), |(sum, any), (fewest, varies)| (sum + fewest, any || varies))
}

/// Returns the arity that a syntax implies.
fn arity(document: &Document) -> isize {
    let (fewest, varies) = total_words(&document.arguments);
    let count = (document.name.split('|').count() + fewest) as isize;
    if varies { -count } else { count }
}

#[test]
fn every_command_has_one_line_whose_syntax_agrees_with_its_arity() {
    let documented = DOCUMENTS.iter().map(|document| match &*document.name {
        // COMMAND needs no subcommand, and QUIT ignores its arguments.
        name @ ("command" | "quit") => (name, -1),
        name if !document.subcommands.is_empty() => (name, -2),
        name => (name, arity(document)),
    });
    let documented: Vec<_> = documented.collect();
    let known: Vec<_> = descriptions().iter().map(|description| (description.name, description.arity)).collect();
    let missing: Vec<_> = known.iter().filter(|command| !documented.contains(command)).collect();
    let wrong: Vec<_> = documented.iter().filter(|command| !known.contains(command)).collect();
    assert!(
        missing.is_empty() && wrong.is_empty(),
        "command_docs/table.txt lacks {missing:?}, and should not have {wrong:?}"
    );
    assert_eq!(documented.len(), known.len(), "a line is repeated");
}

#[test]
fn declared_subcommands_have_lines_that_agree_with_their_arities() {
    for command in commands::all().filter(|command| !command.subcommands.is_empty()) {
        let document = DOCUMENTS.iter().find(|document| document.name == command.name).expect("it has a line");
        let mut documented: Vec<_> = document.subcommands.iter().map(|line| (line.name.clone(), arity(line))).collect();
        let mut declared: Vec<_> =
            command.subcommands.iter().map(|(name, arity)| (format!("{}|{name}", command.name), *arity)).collect();
        documented.sort();
        declared.sort();
        assert_eq!(documented, declared);
    }
}

fn show(reply: &Reply<'_>) -> String {
    match reply {
        Reply::Map(fields) => {
            format!("{{{}}}", fields.iter().map(|(_, value)| show(value)).collect::<Vec<_>>().join(" "))
        }
        Reply::Array(items) | Reply::Set(items) => items.iter().map(show).collect::<Vec<_>>().join(" "),
        Reply::Bytes(bytes) => bytes.escape_ascii().to_string(),
        Reply::Simple(flag) => format!("+{flag}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_syntax_becomes_the_tree_that_redis_uses() {
    for (syntax, tree) in [
        ("key... value", "{key key +multiple} {value string}"),
        ("[NX|EX seconds]", "{nx-or-ex oneof +optional {nx pure-token NX} {seconds integer EX}}"),
        ("(score member)...", "{score-member block +multiple {score double} {member string}}"),
        ("[LIMIT offset count]", "{offset-count block LIMIT +optional {offset integer} {count integer}}"),
        ("[GET pattern]...", "{pattern pattern GET +optional +multiple +multiple_token}"),
        ("[WEIGHTS weight...]", "{weight double WEIGHTS +optional +multiple}"),
        ("[FULL [COUNT count]]", "{full-count block +optional {full pure-token FULL} {count integer COUNT +optional}}"),
    ] {
        assert_eq!(show(&Reply::Array(parse(syntax).expect(syntax).iter().map(Argument::reply).collect())), tree);
    }
    for malformed in ["[a", "a]", "(a]", "a|b", "[]", "(a|)", "a..", "a  b"] {
        assert!(parse(malformed).is_none(), "{malformed}");
    }
}
