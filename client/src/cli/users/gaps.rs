//! Warns of the users that still reach a confined user's keys, and of the nodes that lock that user out.

use super::old_secrets::{Survey, WARNING_TIME};
use crate::cli::output::warn;
use apexkv_client::Client;
use apexkv_client::user::Account;

pub(super) fn warn_of_gaps(client: &mut Client, name: &str) {
    let covers_all_keys = |account: &Account| {
        let has_empty_prefix = account.user().grants.iter().any(|grant| grant.prefix.is_empty());
        has_empty_prefix && account.database().is_none() && !account.user().admin && !account.user().disabled
    };
    let mut others = client.accounts().unwrap_or_default();
    others.retain(|entry| entry.account.as_ref().is_some_and(covers_all_keys));
    if !others.is_empty() {
        let names = others.iter().map(|entry| &*entry.name).collect::<Vec<_>>().join(", ");
        warn(&format!("these users reach the keys of {name} too, until you confine them with `user confine`: {names}"));
    }
    let Some(survey) = Survey::take_within(client, WARNING_TIME) else { return };
    if let old @ [_, ..] = &survey.old_members()[..] {
        warn(&format!("{name} is locked out while a node before 0.6.0 leads; upgrade {}", old.join(", ")));
    }
}
