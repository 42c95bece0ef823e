//! `move check` for an etcd: its alarms, revision, leases and keys.

use super::fence::real_alarms;
use super::link::Link;
use super::{revisions, v2};
use crate::cli::transfer::etcd::messages::KeyValue;
use crate::cli::transfer::etcd::pages::{Pages, prefix_range};
use crate::cli::transfer::moving::capacity::{self, Capacity};
use crate::cli::transfer::moving::findings::Findings;
use crate::cli::transfer::moving::mover::Setback;
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::redis;
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::record::{Contents, Record, quote};
use crate::cli::transfer::stop::Stop;

pub(in crate::cli::transfer::moving) fn check(route: &Route, progress: &Progress) -> Result<Findings, Stop> {
    let prefix = &route.scope.prefix;
    let mut source = Link::open(&route.source, prefix)?;
    let mut cluster = Link::open(&route.target, prefix)?;
    cluster.require_admin()?;
    let capacity = Capacity::new(redis::Link::open(&route.target)?.move_info()?);
    let mut findings = Findings::default();
    findings.note_target_keys(cluster.count(prefix)?);
    for alarm in real_alarms(&mut source)? {
        findings.obstacles.push(format!("the source is not healthy: {alarm}"));
    }
    findings.obstacles.extend(revisions::obstacle(&mut source, &mut cluster)?);
    if let Some(id) = source.leases()?.first().filter(|id| **id < 0) {
        findings.obstacles.push(format!(
            "the source has the lease {id}, and ApexKV takes only positive ids: let the server choose them"
        ));
    }
    if source.session.has_authentication()? {
        findings.warnings.push("users and roles are not copied: create them with `apexkv-client user add`".to_owned());
    }
    findings.warnings.extend(v2::warning(&source));
    findings.warnings.push(revisions::side_effects(&cluster));
    progress.begin("reading keys", Some(source.count(prefix)?));
    let mut pages = Pages::new(prefix_range(prefix));
    while let Some(page) = source.next_page(&mut pages).map_err(Setback::into_stop)? {
        progress.advance(page.len())?;
        for KeyValue { key, value, lease, .. } in page {
            // A lease takes as much memory as any TTL.
            let ttl_ms = (lease != 0).then_some(1);
            let record =
                Record { database: 0, key, ttl_ms, is_first: true, is_last: true, contents: Contents::String(value) };
            if let Some(objection) = capacity.objection(&record) {
                findings.refuse_key(&quote(0_u8, &record.key), &objection);
            }
            capacity::estimate(&record, &mut findings);
        }
    }
    capacity.judge(&mut findings);
    Ok(findings)
}
