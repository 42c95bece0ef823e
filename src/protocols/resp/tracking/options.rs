//! The options of CLIENT TRACKING ON.

use crate::commands::numbers::integer;
use crate::keyspace::args::{Args, OptionReader, SYNTAX};
use crate::service::fault::Fault;
use crate::service::tracking::KeyName;
use std::collections::BTreeSet;

/// Which keys a client caches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Selection {
    Reads,
    OptIn,
    OptOut,
    /// BCAST.
    Prefixes,
}

impl Selection {
    pub(super) fn check_switch(self, new: Selection) -> Result<(), Fault> {
        let mode = match (self, new) {
            (Selection::OptIn, Selection::OptOut) | (Selection::OptOut, Selection::OptIn) => "OPTIN/OPTOUT mode",
            _ if (self == Selection::Prefixes) != (new == Selection::Prefixes) => "BCAST mode on/off",
            _ => return Ok(()),
        };
        let remedy = "before disabling tracking for this client, and then re-enabling it with a different mode.";
        Err(format!("You can't switch {mode} {remedy}").into())
    }
}

pub(crate) struct TrackingOptions {
    pub(crate) redirect: Option<i64>,
    pub(super) selection: Selection,
    pub(super) prefixes: BTreeSet<KeyName>,
    pub(super) omits_own_writes: bool,
}

impl TrackingOptions {
    pub(crate) fn parse(args: &Args<'_>) -> Result<TrackingOptions, Fault> {
        let mut options = TrackingOptions {
            redirect: None,
            selection: Selection::Reads,
            prefixes: BTreeSet::new(),
            omits_own_writes: false,
        };
        let mut rest = OptionReader::new(args, 3);
        while let Some(option) = rest.option() {
            match &*option {
                "REDIRECT" if options.redirect.is_some() => {
                    return Err("A client can only redirect to a single other client".into());
                }
                "REDIRECT" => options.redirect = Some(integer(rest.value()?)?),
                "BCAST" => options.select(Selection::Prefixes)?,
                "OPTIN" => options.select(Selection::OptIn)?,
                "OPTOUT" => options.select(Selection::OptOut)?,
                "NOLOOP" => options.omits_own_writes = true,
                "PREFIX" => {
                    let prefix = KeyName::from(rest.value()?);
                    check_overlap(&prefix, &options.prefixes, "another provided")?;
                    options.prefixes.insert(prefix);
                }
                _ => return Err(SYNTAX.into()),
            }
        }
        if options.selection != Selection::Prefixes && !options.prefixes.is_empty() {
            return Err("PREFIX option requires BCAST mode to be enabled".into());
        }
        Ok(options)
    }

    fn select(&mut self, new: Selection) -> Result<(), Fault> {
        if self.selection == Selection::Reads || self.selection == new {
            self.selection = new;
            Ok(())
        } else if [self.selection, new].contains(&Selection::Prefixes) {
            Err("OPTIN and OPTOUT are not compatible with BCAST".into())
        } else {
            Err("You can't specify both OPTIN mode and OPTOUT mode".into())
        }
    }
}

/// Fails if `prefix` begins with one of `others`, or the reverse. `which` describes them.
pub(super) fn check_overlap(prefix: &KeyName, others: &BTreeSet<KeyName>, which: &str) -> Result<(), Fault> {
    let shorter = others.range::<KeyName, _>(..prefix).next_back().filter(|other| prefix.starts_with(other));
    let longer = others.range::<KeyName, _>(prefix..).next().filter(|other| other.starts_with(prefix));
    let Some(other) = shorter.or(longer) else { return Ok(()) };
    let [prefix, other] = [prefix, other].map(|name| String::from_utf8_lossy(name));
    let rule = "Prefixes for a single client must not overlap.";
    Err(format!("Prefix '{prefix}' overlaps with {which} prefix '{other}'. {rule}").into())
}
