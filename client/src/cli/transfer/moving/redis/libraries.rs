//! Copies the libraries of functions, whose changes no feed announces.

use super::link::Link;
use super::writer::Writer;
use crate::cli::exit::Exit;
use crate::cli::transfer::moving::ledger::conflict;
use crate::cli::transfer::moving::scope::Scope;
use crate::cli::transfer::moving::undo::Undo;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::resp::Reply;
use crate::cli::transfer::stop::Stop;
use std::collections::BTreeMap;

/// The source code of each library, by name.
type Codes = BTreeMap<Bytes, Bytes>;

pub(super) fn list(link: &mut Link) -> Result<Codes, Stop> {
    let may_have_some = if link.is_apexkv {
        link.move_info()?.number("feature_level") >= Some(4)
    } else {
        link.info("memory")?.number("number_of_libraries") > Some(0)
    };
    if !may_have_some {
        return Ok(Codes::new());
    }
    let libraries = link.require(&[b"FUNCTION", b"LIST", b"WITHCODE"])?.array().unwrap_or_default();
    let entry = |mut library: Reply| library.take("library_name").bytes().zip(library.take("library_code").bytes());
    Ok(libraries.into_iter().filter_map(entry).collect())
}

pub(super) struct Libraries {
    is_in_scope: bool,
    may_replace: bool,
    /// Whether the target keeps only the source's libraries.
    deletes_others: bool,
    /// The libraries that this run has brought to the target.
    loaded: Codes,
    /// The target's libraries that `--replace` may change; `None` until they are saved.
    saved: Option<Codes>,
}

/// What makes the target's libraries equal to the source's.
#[derive(Default)]
pub(super) struct LibraryChanges {
    deletions: Vec<Bytes>,
    loads: Codes,
}

impl Libraries {
    pub(super) fn new(scope: &Scope, may_replace: bool) -> Libraries {
        Libraries {
            is_in_scope: scope.has_libraries,
            may_replace,
            deletes_others: may_replace && scope.database.is_none(),
            loaded: Codes::new(),
            saved: None,
        }
    }

    pub(super) fn save(&mut self, target: &mut Link, undo: &mut Undo) -> Result<(), Stop> {
        if !self.is_in_scope {
            return Ok(());
        }
        let codes = match list(target) {
            // Libraries that cannot be listed are not changed either.
            Err(stop) if stop.exit != Exit::Unavailable => Codes::new(),
            listed => listed?,
        };
        for (name, code) in &codes {
            undo.add_library(name, code);
        }
        self.saved = Some(codes);
        Ok(())
    }

    /// Only reads. Fails if a change needs `--replace`.
    pub(super) fn plan(&self, source: &mut Link, target: &mut Link) -> Result<LibraryChanges, Stop> {
        if !self.is_in_scope {
            return Ok(LibraryChanges::default());
        }
        let mut changes = LibraryChanges { deletions: Vec::new(), loads: list(source)? };
        if changes.loads.is_empty() && self.loaded.is_empty() && !self.deletes_others {
            return Ok(changes);
        }
        for (name, code) in list(target)? {
            let is_own = self.loaded.get(&name) == Some(&code);
            let is_saved = self.may_replace && self.saved.as_ref().is_none_or(|saved| saved.get(&name) == Some(&code));
            match changes.loads.get(&name) {
                Some(original) if *original == code => {
                    changes.loads.remove(&name);
                }
                Some(_) if is_own || is_saved => changes.deletions.push(name),
                Some(_) if self.may_replace || self.loaded.contains_key(&name) => {
                    return Err(conflict(&format!("library '{}'", name.escape_ascii())));
                }
                Some(_) => {
                    let name = name.escape_ascii();
                    return Err(Stop::failed(format!(
                        "the target has another library named '{name}'; --replace overwrites it"
                    )));
                }
                None if is_own || (is_saved && self.deletes_others) => changes.deletions.push(name),
                None => {}
            }
        }
        Ok(changes)
    }

    pub(super) fn copy(&mut self, source: &mut Link, writer: &mut Writer) -> Result<(), Stop> {
        let changes = self.plan(source, &mut writer.link)?;
        // All deletions come first, because a function may have moved to another library.
        for name in changes.deletions {
            let reply = writer.run(&[b"FUNCTION", b"DELETE", &name])?;
            check(&name, reply)?;
        }
        for (name, code) in changes.loads {
            let mut reply = None;
            while reply.is_none() {
                reply = writer.run(&[b"FUNCTION", b"LOAD", b"REPLACE", &code])?;
            }
            check(&name, reply)?;
            self.loaded.insert(name, code);
        }
        Ok(())
    }
}

fn check(name: &[u8], reply: Option<Reply>) -> Result<(), Stop> {
    let Some(Reply::Error(error)) = reply else { return Ok(()) };
    Err(Stop::from_reply(&format!("the target refused the library '{}'", name.escape_ascii()), &error))
}
