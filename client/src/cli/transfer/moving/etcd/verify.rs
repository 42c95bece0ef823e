//! `move verify` in etcd's protocol. Leases are compared by their ids and granted TTLs, since a move renews them.

use super::leases::is_same_ttl;
use super::link::{KEYS_PER_TXN, Link, keys_of};
use crate::cli::transfer::etcd::messages::{KeyValue, LeaseTimeToLiveResponse, RangeRequest};
use crate::cli::transfer::etcd::pages::{Pages, prefix_range};
use crate::cli::transfer::moving::differences::{Difference, Differences, TTL_TOLERANCE};
use crate::cli::transfer::moving::mover::Setback;
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::stop::Stop;
use std::collections::{BTreeMap, BTreeSet};

type LeaseTimes = BTreeMap<i64, LeaseTimeToLiveResponse>;

pub(in crate::cli::transfer::moving) fn verify(route: &Route, progress: &Progress) -> Result<Differences, Stop> {
    compare(route, progress).map_err(Setback::into_stop)
}

fn compare(route: &Route, progress: &Progress) -> Result<Differences, Setback> {
    let prefix = &route.scope.prefix;
    let mut source = Link::open(&route.source, prefix)?;
    let mut target = Link::open(&route.target, prefix)?;
    let mut differences = Differences::default();
    progress.begin("comparing keys", Some(source.count(prefix)?));
    let mut pages = Pages::new(prefix_range(prefix));
    while let Some(page) = source.next_page(&mut pages)? {
        for originals in page.chunks(KEYS_PER_TXN) {
            compare_keys(&mut source, &mut target, originals, &mut differences)?;
            progress.advance(originals.len())?;
        }
    }
    progress.begin("looking for extra keys", Some(target.count(prefix)?));
    let mut pages = Pages::new(RangeRequest { keys_only: true, ..prefix_range(prefix) });
    while let Some(page) = target.next_page(&mut pages)? {
        for copies in page.chunks(KEYS_PER_TXN) {
            let leases = lease_times(&mut target, copies)?;
            for (copy, original) in copies.iter().zip(source.read(&keys_of(copies), 0, true)?) {
                if original.is_none() && !may_be_absent(copy, &leases) {
                    differences.add_key(0, &copy.key, Difference::Extra);
                }
            }
            progress.advance(copies.len())?;
        }
    }
    Ok(differences)
}

fn lease_times(link: &mut Link, pairs: &[KeyValue]) -> Result<LeaseTimes, Stop> {
    let ids: BTreeSet<i64> = pairs.iter().map(|pair| pair.lease).filter(|lease| *lease != 0).collect();
    let times = link.lease_times(&Vec::from_iter(ids.iter().copied()))?;
    Ok(ids.into_iter().zip(times).collect())
}

fn may_be_absent(pair: &KeyValue, leases: &LeaseTimes) -> bool {
    leases.get(&pair.lease).is_some_and(|lease| lease.ttl <= TTL_TOLERANCE.as_secs() as i64)
}

fn compare_keys(
    source: &mut Link,
    target: &mut Link,
    originals: &[KeyValue],
    differences: &mut Differences,
) -> Result<(), Setback> {
    let copies = target.read(&keys_of(originals), 0, false)?;
    let original_leases = lease_times(source, originals)?;
    let copied_leases = lease_times(target, originals)?;
    let mut redis_keys = BTreeMap::from_iter(source.redis_keys(originals.iter())?);
    redis_keys.extend(target.redis_keys(copies.iter().flatten())?);
    let has_other_ttl = |lease: &i64| {
        let ttl = |leases: &LeaseTimes| leases.get(lease).map(|times| times.granted_ttl).filter(|ttl| *ttl > 0);
        ttl(&original_leases).zip(ttl(&copied_leases)).is_some_and(|(original, copy)| !is_same_ttl(original, copy))
    };
    differences.keys += originals.len() as u64;
    for (original, copy) in originals.iter().zip(&copies) {
        let difference = match (copy, redis_keys.get(&original.key[..])) {
            (None, _) if may_be_absent(original, &original_leases) => continue,
            (None, _) => Difference::Missing,
            (_, Some(difference)) => *difference,
            (Some(copy), _) if copy.value != original.value => Difference::Value,
            (Some(copy), _) if copy.lease != original.lease || has_other_ttl(&copy.lease) => Difference::Lease,
            _ => continue,
        };
        differences.add_key(0, &original.key, difference);
    }
    Ok(())
}
