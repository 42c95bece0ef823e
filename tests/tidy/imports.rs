//! Finds which modules of a crate import which, and the cycles among them.
//!
//! A module imports another when one of its paths, in a `use` or in code, names an item that the other defines. Paths
//! are followed through `crate`, `super`, `self`, groups, renames, globs and re-exports. Re-exporting a named item from
//! a module's own subtree is no import: whoever uses that name imports the module that defines it.

use std::collections::{BTreeMap, BTreeSet};

/// The names from the crate's root down; empty for the root.
pub(crate) type Module = Vec<String>;
/// Pairs of a module and one that it imports.
pub(crate) type Imports = BTreeSet<(Module, Module)>;

/// Words, `::` and single signs, without comments and literals.
fn tokens(text: &str) -> Vec<&str> {
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let (mut found, mut rest) = (Vec::new(), text.trim_start());
    while let Some(first) = rest.chars().next() {
        let through = |from: usize, end: &str| rest[from..].find(end).map_or(rest.len(), |at| from + at + end.len());
        let word = rest.find(|letter| !is_word(letter)).unwrap_or(rest.len());
        let hashes = rest[word..].len() - rest[word..].trim_start_matches('#').len();
        let (length, is_token) = match first {
            '/' if rest.starts_with("//") => (through(2, "\n"), false),
            '/' if rest.starts_with("/*") => (through(2, "*/"), false),
            _ if ["r", "br"].contains(&&rest[..word]) && rest[word + hashes..].starts_with('"') => {
                (through(word + hashes + 1, &format!("\"{}", "#".repeat(hashes))), false)
            }
            '"' => {
                let mut end = 1;
                while rest.as_bytes()[end] != b'"' {
                    end += if rest.as_bytes()[end] == b'\\' { 2 } else { 1 };
                }
                (end + 1, false)
            }
            '\'' if rest.starts_with("'\\") => (through(3, "'"), false),
            '\'' if rest.chars().nth(2) == Some('\'') => (through(1, "'"), false),
            ':' if rest.starts_with("::") => (2, true),
            _ => (word.max(first.len_utf8()), true),
        };
        found.extend(is_token.then_some(&rest[..length]));
        rest = rest[length..].trim_start();
    }
    found
}

/// A path as it is written.
struct Mention<'a> {
    path: Vec<&'a str>,
    /// The name that a `use` gives it, or `*`.
    binds: Option<&'a str>,
    is_reexport: bool,
}

/// Reads the path or the tree of paths at the start of `rest`: each path with the name that a `use` would give it.
fn tree<'a>(rest: &mut &[&'a str], is_use: bool, mut path: Vec<&'a str>, found: &mut Vec<(Vec<&'a str>, &'a str)>) {
    if let ["{", tail @ ..] = *rest {
        *rest = tail;
        while rest[0] != "}" {
            tree(rest, is_use, path.clone(), found);
            *rest = rest.trim_prefix(&[","]);
        }
        *rest = &rest[1..];
        return;
    }
    if rest[0] != "self" || path.is_empty() {
        path.push(rest[0]);
    }
    *rest = &rest[1..];
    match *rest {
        ["::", next, ..] if *next != "<" => {
            *rest = &rest[1..];
            tree(rest, is_use, path, found);
        }
        ["as", name, "," | "}" | ";", ..] if is_use => {
            found.push((path, name));
            *rest = &rest[2..];
        }
        _ => found.push((path.clone(), path[path.len() - 1])),
    }
}

/// The paths of a file. A module within the file counts as a part of it, and `mod tests` not at all.
fn mentions(text: &str) -> Vec<Mention<'_>> {
    let tokens = tokens(text);
    let (mut rest, mut found, mut depth) = (&tokens[..], Vec::new(), 0);
    let mut inline: Vec<(&str, usize)> = Vec::new();
    while let Some(token) = rest.first() {
        let before = &tokens[..tokens.len() - rest.len()];
        let is_use = before.ends_with(&["use"]) && *token != "<";
        if let ["mod", name, "{", ..] = rest {
            inline.push((name, depth));
        }
        let is_name = token.starts_with(|letter: char| letter.is_alphabetic() || letter == '_');
        let is_field = before.ends_with(&["."]) && !before.ends_with(&[".", "."]);
        if !is_use && (!is_name || is_field) {
            depth = depth + usize::from(*token == "{") - usize::from(*token == "}");
            inline.retain(|(_, opened)| *token != "}" || *opened < depth);
            rest = &rest[1..];
            continue;
        }
        let mut paths = Vec::new();
        tree(&mut rest, is_use, Vec::new(), &mut paths);
        let is_reexport = is_use && (before.ends_with(&["pub", "use"]) || before.ends_with(&[")", "use"]));
        for (mut path, name) in paths.into_iter().filter(|_| inline.iter().all(|(name, _)| *name != "tests")) {
            let within = path.iter().take(inline.len()).take_while(|part| **part == "super").count();
            path.drain(..within);
            found.push(Mention { path, binds: is_use.then_some(name), is_reexport });
        }
    }
    found
}

/// What a path names.
enum Target {
    Module(Module),
    ItemOf(Module),
}

/// Each module with its `use` declarations.
struct Crate<'a>(BTreeMap<&'a Module, Vec<&'a Mention<'a>>>);

impl Crate<'_> {
    /// `None` for what lies outside the crate. `fuel` ends the search where names lead back to themselves.
    fn resolve(&self, from: &Module, path: &[&str], fuel: u8) -> Option<Target> {
        let mut at = Target::Module(from.clone());
        for (position, name) in path.iter().enumerate() {
            let Target::Module(module) = at else { break };
            at = match *name {
                "crate" => Target::Module(Vec::new()),
                "super" => Target::Module(module.split_last()?.1.to_vec()),
                "self" => Target::Module(module),
                _ => match self.lookup(&module, name, position + 1 < path.len(), fuel) {
                    Some(found) => found?,
                    None if position == 0 => return None,
                    None => Target::ItemOf(module),
                },
            };
        }
        Some(at)
    }

    /// What `name` means in `module` if that is a submodule or has a `use` there.
    fn lookup(&self, module: &Module, name: &str, is_prefix: bool, fuel: u8) -> Option<Option<Target>> {
        let (fuel, mentions) = (fuel.checked_sub(1)?, self.0.get(module)?);
        let child = [&module[..], &[name.to_owned()]].concat();
        let bound = mentions.iter().find(|mention| mention.binds == Some(name));
        // A function may have the name of a module.
        if self.0.contains_key(&child) && (is_prefix || bound.is_none()) {
            return Some(Some(Target::Module(child)));
        }
        if let Some(mention) = bound {
            return Some(self.resolve(module, &mention.path, fuel));
        }
        let globs =
            mentions.iter().filter(|mention| is_prefix && mention.binds == Some("*") && mention.path[0] != name);
        globs.into_iter().find_map(|glob| match self.resolve(module, &glob.path[..glob.path.len() - 1], fuel)? {
            Target::Module(source) => self.lookup(&source, name, is_prefix, fuel),
            Target::ItemOf(_) => None,
        })
    }
}

/// The imports of a crate, from the text of each file and its name below `src/`.
pub(crate) fn imports<'a>(files: impl IntoIterator<Item = (&'a str, &'a str)>) -> Imports {
    let mut modules = BTreeMap::<Module, Vec<Mention>>::new();
    for (name, text) in files {
        let parts = name
            .trim_end_matches(".rs")
            .split('/')
            .filter(|part| *part != "mod" && name != "lib.rs" && name != "main.rs");
        modules.entry(parts.map(str::to_owned).collect()).or_default().extend(mentions(text));
    }
    let uses = modules
        .iter()
        .map(|(module, mentions)| (module, mentions.iter().filter(|mention| mention.binds.is_some()).collect()));
    let (all, mut found) = (Crate(uses.collect()), Imports::new());
    for (module, mentions) in &modules {
        for mention in mentions {
            let (path, is_glob) =
                mention.path.strip_suffix(&["*"]).map_or((&mention.path[..], false), |path| (path, true));
            let other = match all.resolve(module, path, 8) {
                Some(Target::ItemOf(other)) => other,
                Some(Target::Module(other)) if is_glob => other,
                _ => continue,
            };
            if other != *module && !(mention.is_reexport && !is_glob && other.starts_with(module)) {
                found.insert((module.clone(), other));
            }
        }
    }
    found
}

/// An import as its innermost common folder sees it: from one entry of that folder to another. A subfolder is one entry
/// with all that it contains. The folder's own `mod.rs` is an entry beside them.
fn between_siblings((from, to): &(Module, Module)) -> (&[String], &[String]) {
    let common = from.iter().zip(to).take_while(|(a, b)| a == b).count();
    (&from[..from.len().min(common + 1)], &to[..to.len().min(common + 1)])
}

/// The imports that are a part of a cycle among the entries of some folder, at any depth.
pub(crate) fn cycles(imports: &Imports) -> Vec<String> {
    let folder = |(from, to): (&[String], &[String])| from.len().max(to.len());
    let edges: BTreeSet<_> = imports.iter().map(between_siblings).collect();
    let is_in_cycle = |edge: (&[String], &[String])| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![edge.1]);
        while let Some(entry) = next.pop() {
            let onward = edges.iter().filter(|other| other.0 == entry && folder(**other) == folder(edge));
            next.extend(onward.map(|other| other.1).filter(|entry| seen.insert(*entry)));
        }
        seen.contains(edge.0)
    };
    let cyclic: BTreeSet<_> = edges.iter().copied().filter(|edge| is_in_cycle(*edge)).collect();
    let name = |module: &Module| if module.is_empty() { "crate".to_owned() } else { module.join("::") };
    imports
        .iter()
        .filter(|import| cyclic.contains(&between_siblings(import)))
        .map(|(a, b)| format!("{} -> {}", name(a), name(b)))
        .collect()
}

fn cycles_of(files: &[(&str, &str)]) -> Vec<String> {
    cycles(&imports(files.iter().copied().chain([("lib.rs", "")])))
}

#[test]
fn every_way_to_write_an_import_is_seen() {
    let with = |text| {
        let (other, facade) =
            (("f/b.rs", "use super::a::A;"), ("f/mod.rs", "pub use b::B; pub(crate) use self::b::C as D;"));
        cycles_of(&[("f/a.rs", text), other, facade, ("g.rs", "")])
    };
    let imports = [
        "use crate::f::b::B;",
        "use crate::{g::G, f::{\n    b::{self, B as E},\n}};",
        "use super::{b as c}; fn f() { c::f() }",
        "use crate::{f, g}; fn f() -> Vec<f::b::B> {}",
        "fn f() { (super::super::f::b::f::<u8>)() }",
        "use super::b::*;",
        "use super::B;",
        "use crate::f::D;",
        "fn f() { S { ..super::b::S } }",
        "mod inner { use super::super::b::B; }",
        "mod tests { fn f() {} } const Q: [char; 3] = ['\"', '\\'', 'é']; fn f<'a>(_: &'a super::B) {}",
    ];
    for text in imports {
        assert_eq!(with(text), ["f::a -> f::b", "f::b -> f::a"], "{text}");
    }
    for text in [
        "// use super::B;",
        r##"const S: [&str; 2] = ["\" super::B", r#"" super::B"#];"##,
        "mod tests { use crate::f::B; }",
        "use b::B;",
    ] {
        assert_eq!(with(text), [""; 0], "{text}");
    }
}

#[test]
fn folders_form_cycles_although_their_files_do_not() {
    let files = [
        ("a/x.rs", "use crate::b::x::X;"),
        ("a/y.rs", ""),
        ("b/x.rs", ""),
        ("b/mod.rs", "use crate::a::y::Y;"),
        ("a/mod.rs", ""),
    ];
    assert_eq!(cycles_of(&files), ["a::x -> b::x", "b -> a::y"]);
}

#[test]
fn a_mod_rs_is_an_entry_of_its_folder() {
    let with = |text| cycles_of(&[("a/mod.rs", text), ("a/x.rs", "use super::A;")]);
    assert_eq!(with("mod x; pub use x::X;"), [""; 0]);
    assert_eq!(with("mod x; fn f() { x::f() }"), ["a -> a::x", "a::x -> a"]);
    assert_eq!(with("mod x; pub use x::X; struct A(X);"), ["a -> a::x", "a::x -> a"]);
}
