//! `move verify` in the Redis protocol, a page of keys at a time.

use super::digest::Digests;
use super::libraries;
use super::link::{Link, Scan};
use crate::cli::transfer::moving::differences::{Difference, Differences};
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::scope::Scope;
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::stop::Stop;
use std::time::Instant;

struct Comparison<'a> {
    source: Link,
    target: Link,
    scope: &'a Scope,
    progress: &'a Progress,
    differences: Differences,
}

pub(in crate::cli::transfer::moving) fn verify(route: &Route, progress: &Progress) -> Result<Differences, Stop> {
    let mut comparison = Comparison {
        source: Link::open(&route.source)?,
        target: Link::open(&route.target)?,
        scope: &route.scope,
        progress,
        differences: Differences::default(),
    };
    comparison.compare_keys()?;
    comparison.find_extra_keys()?;
    if route.scope.has_libraries {
        comparison.compare_libraries()?;
    }
    Ok(comparison.differences)
}

fn digests(link: &mut Link, database: u32, names: Vec<Bytes>, began: Instant) -> Result<Digests, Stop> {
    let mut digests = Digests::new(began);
    link.read_keys(database, names, &mut digests)?;
    Ok(digests)
}

impl Comparison<'_> {
    fn compare_keys(&mut self) -> Result<(), Stop> {
        self.progress.begin("comparing keys", self.source.scope_size(self.scope)?);
        let at_target = self.target.databases(self.scope)?;
        let mut dangling = 0;
        for database in self.source.databases(self.scope)? {
            let mut scan = Scan::new(database.source, &self.scope.prefix);
            while let Some(names) = self.source.next_names(&mut scan)? {
                self.progress.advance(names.len())?;
                let began = Instant::now();
                let originals = digests(&mut self.source, database.source, names.clone(), began)?;
                let copies = if at_target.contains(&database) {
                    digests(&mut self.target, database.target, names, began)?
                } else {
                    Digests::new(began)
                };
                dangling += originals.dangling;
                self.differences.keys += originals.keys.len() as u64;
                for (name, original) in &originals.keys {
                    if let Some(difference) = original.difference(copies.keys.get(name), began.elapsed()) {
                        self.differences.add_key(database.source, name, difference);
                    }
                }
            }
        }
        if dangling > 0 {
            self.progress.warn(&format!(
                "pending entries of streams that are not compared, because their entries are deleted: {dangling}"
            ));
        }
        Ok(())
    }

    fn find_extra_keys(&mut self) -> Result<(), Stop> {
        self.progress.begin("looking for extra keys", self.target.scope_size(self.scope)?);
        let at_source = self.source.databases(self.scope)?;
        for database in self.target.databases(self.scope)? {
            let mut scan = Scan::new(database.target, &self.scope.prefix);
            while let Some(names) = self.target.next_names(&mut scan)? {
                self.progress.advance(names.len())?;
                let began = Instant::now();
                let extra =
                    if at_source.contains(&database) { self.source.absent(database.source, names)? } else { names };
                for (name, digest) in digests(&mut self.target, database.target, extra, began)?.keys {
                    if !digest.may_be_absent(began.elapsed()) {
                        self.differences.add_key(database.target, &name, Difference::Extra);
                    }
                }
            }
        }
        Ok(())
    }

    /// The target may have further libraries, of other applications.
    fn compare_libraries(&mut self) -> Result<(), Stop> {
        let originals = libraries::list(&mut self.source)?;
        if originals.is_empty() {
            return Ok(());
        }
        let copies = libraries::list(&mut self.target)?;
        for (name, code) in originals {
            match copies.get(&name) {
                None => self.differences.add_library(&name, Difference::Missing),
                Some(copy) if *copy != code => self.differences.add_library(&name, Difference::Value),
                Some(_) => {}
            }
        }
        Ok(())
    }
}
