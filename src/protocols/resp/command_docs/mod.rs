//! COMMAND DOCS, from which `redis-cli` and other tools take their help and their hints. The texts are in `table.txt`.

mod syntax;

use crate::protocols::resp::command_docs::syntax::{Argument, arguments_field};
use crate::service::replies::reply::Reply;
use std::sync::LazyLock;

/// The documentation of a command or a subcommand.
struct Document {
    /// Like `get`, or `xgroup|create`.
    name: String,
    /// `redis-cli` 7.0 prints this even if it is missing, as `(null)`.
    since: &'static str,
    group: &'static str,
    summary: &'static str,
    arguments: Vec<Argument>,
    subcommands: Vec<Document>,
}

static DOCUMENTS: LazyLock<Vec<Document>> = LazyLock::new(|| {
    let mut documents = Vec::<Document>::new();
    let mut group = "";
    for line in include_str!("table.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(name) = line.strip_prefix('@') {
            group = name;
            continue;
        }
        let document = Document::parse(line, group).ok_or(line).expect("each line of the table is well-formed");
        match documents.last_mut() {
            Some(last) if document.name.split_once('|').is_some_and(|(parent, _)| parent == last.name) => {
                last.subcommands.push(document)
            }
            _ => documents.push(document),
        }
    }
    documents
});

impl Document {
    fn parse(line: &'static str, group: &'static str) -> Option<Document> {
        let [name, since, syntax, summary] = line.split(" |").map(str::trim).collect::<Vec<_>>().try_into().ok()?;
        Some(Document {
            name: name.replace(' ', "|"),
            since,
            group,
            summary,
            arguments: syntax::parse(syntax)?,
            subcommands: Vec::new(),
        })
    }

    fn entry(&self) -> (Reply<'static>, Reply<'static>) {
        let texts = [("summary", self.summary), ("since", self.since), ("group", self.group)];
        let mut fields = Vec::from(texts.map(|(field, text)| (Reply::bytes(field), Reply::bytes(text))));
        fields.extend(arguments_field(&self.arguments));
        if !self.subcommands.is_empty() {
            fields.push((
                Reply::bytes("subcommands"),
                Reply::Map(self.subcommands.iter().map(Document::entry).collect()),
            ));
        }
        (Reply::bytes(&self.name), Reply::Map(fields))
    }
}

pub(super) fn all() -> Reply<'static> {
    Reply::Map(DOCUMENTS.iter().map(Document::entry).collect())
}

/// Leaves out unknown names, and repeated ones so that the reply stays small.
pub(super) fn named<'a>(names: impl Iterator<Item = &'a [u8]>) -> Reply<'static> {
    let mut unsent: Vec<&Document> =
        DOCUMENTS.iter().flat_map(|document| std::iter::once(document).chain(&document.subcommands)).collect();
    let mut entries = Vec::new();
    for name in names {
        if let Some(at) = unsent.iter().position(|document| document.name.as_bytes().eq_ignore_ascii_case(name)) {
            entries.push(unsent.swap_remove(at).entry());
        }
    }
    Reply::Map(entries)
}

/// `name` has the form `client|id`.
pub(super) fn has_subcommand(name: &str) -> bool {
    DOCUMENTS.iter().flat_map(|document| &document.subcommands).any(|subcommand| subcommand.name == name)
}

#[cfg(test)]
mod tests;
