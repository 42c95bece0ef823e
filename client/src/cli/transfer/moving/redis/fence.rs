//! The fences of a Redis and of the cluster. CLIENT PAUSE would be none: paused writes run later.

use super::link::Link;
use super::replicas;
use crate::cli::output::warn;
use crate::cli::transfer::moving::fence::{Fence, ReplicaFences};
use crate::cli::transfer::moving::marker;
use crate::cli::transfer::moving::scope::Scope;
use crate::cli::transfer::moving::side::Side;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::redis::info::Info;
use crate::cli::transfer::stop::Stop;
use apexkv_client::text::escape;
use std::thread;

const MIN_REPLICAS: &str = "min-replicas-to-write";
/// The fence adds this to the setting, so that any later run knows the old value.
const ADDED_REPLICAS: u64 = 99;
const READ_ONLY_LEVEL: u64 = 4;

pub(in crate::cli::transfer::moving) fn open_fence(side: &Side, prefix: &[u8]) -> Result<Box<dyn Fence>, Stop> {
    let link = Link::open(side)?;
    let absent_key = marker::absent_key(prefix);
    Ok(if link.is_apexkv {
        Box::new(ReadOnly { link, absent_key })
    } else {
        Box::new(MinReplicas { link, absent_key, replica_fences: ReplicaFences::new() })
    })
}

fn count_keys_outside(link: &mut Link, scope: &Scope) -> Result<u64, Stop> {
    if scope.prefix.is_empty() && scope.database.is_none() {
        return Ok(0);
    }
    let inside = match link.scope_size(scope)? {
        Some(size) => size,
        None => link.count_keys(scope, u64::MAX)?,
    };
    Ok(link.size(None)?.saturating_sub(inside))
}

fn refuses_delete(link: &mut Link, key: &[u8], code: &str) -> Result<bool, Stop> {
    Ok(link.call(&[b"DEL", key])?.error().is_some_and(|error| error.starts_with(code)))
}

fn min_replicas(link: &mut Link) -> Result<u64, Stop> {
    let setting = link.setting(MIN_REPLICAS)?;
    let number = setting.and_then(|text| text.parse().map_err(|_| format!("{MIN_REPLICAS} is no number")));
    number.map_err(|reason| Stop::failed(format!("cannot read the fence of {}: {reason}", link.side)))
}

fn fenced_min_replicas(link: &mut Link) -> Result<u64, Stop> {
    let replicas = min_replicas(link)?;
    Ok(if replicas < ADDED_REPLICAS { replicas + ADDED_REPLICAS } else { replicas })
}

fn set_min_replicas(link: &mut Link, replicas: u64) -> Result<(), Stop> {
    link.require(&[b"CONFIG", b"SET", MIN_REPLICAS.as_bytes(), replicas.to_string().as_bytes()]).map(drop)
}

fn obstacle_at(link: &mut Link) -> Result<Option<String>, Stop> {
    if link.is_before_redis_7 {
        return Ok(Some(format!("before Redis 7, scripts write in spite of {MIN_REPLICAS}")));
    }
    Ok(match link.setting("min-replicas-max-lag")? {
        Ok(lag) if lag == "0" => Some(format!("its min-replicas-max-lag is 0, which turns {MIN_REPLICAS} off")),
        Ok(_) => link.setting(MIN_REPLICAS)?.err(),
        Err(reason) => Some(reason),
    })
}

fn raise_at(link: &mut Link) -> Result<(), Stop> {
    let replicas = fenced_min_replicas(link)?;
    set_min_replicas(link, replicas)
}

fn lift_at(link: &mut Link) -> Result<bool, Stop> {
    let Some(before) = min_replicas(link)?.checked_sub(ADDED_REPLICAS) else { return Ok(false) };
    set_min_replicas(link, before)?;
    // The fence is lifted, so a failure here must not make the caller think otherwise.
    if let Ok(info) = link.info("server")
        && let Some(file) = info.field("config_file").filter(|file| !file.is_empty())
    {
        warn(&format!(
            "{} is unfenced, but Sentinel or CONFIG REWRITE may have saved the fence in its settings file {}. Run \
             CONFIG REWRITE there, or its next restart may fence it again",
            link.side,
            escape(file.as_bytes())
        ));
    }
    Ok(true)
}

/// Dials a replica that the primary's `info` lists. Behind a tunnel or NAT, its address may lead to an unrelated server.
fn dial_listed(primary: &Side, info: &Info, address: &str) -> Result<Link, Stop> {
    let (link, own) = replicas::dial(primary, address)?;
    if own.field("master_replid").is_none_or(|id| Some(id) != info.field("master_replid")) {
        return Err(Stop::failed("the server at that address does not have the primary's replication id"));
    }
    if own.field("role") != Some("slave") {
        return Err(Stop::failed("that address leads to the primary itself"));
    }
    Ok(link)
}

/// Adds the replicas of that replica to `chained`.
fn raise_at_replica(mut link: Link, chained: &mut Vec<String>) -> Result<(), Stop> {
    chained.extend(replicas::listed(&link.info("replication")?));
    match obstacle_at(&mut link)? {
        Some(obstacle) => Err(Stop::failed(obstacle)),
        None => raise_at(&mut link),
    }
}

/// Only warns of a failure. Returns whether the replica was fenced.
fn lift_at_replica(address: &str, dialed: Result<Link, Stop>) -> bool {
    match dialed.and_then(|mut link| lift_at(&mut link)) {
        Ok(was_raised) => was_raised,
        Err(stop) => {
            warn(&format!(
                "cannot make sure that the replica {address} is unfenced ({}). If a move has fenced it, name it in \
                 `apexkv-client move unfence --from`",
                stop.message
            ));
            false
        }
    }
}

/// Makes a Redis wait for more replicas than it has. Settings are not replicated, so each replica needs its own fence.
struct MinReplicas {
    link: Link,
    absent_key: Bytes,
    /// The replicas that this run has tried to fence since the last lift.
    replica_fences: ReplicaFences,
}

impl Fence for MinReplicas {
    fn obstacle(&mut self) -> Result<Option<String>, Stop> {
        obstacle_at(&mut self.link)
    }

    fn probe(&mut self) -> Result<Option<String>, Stop> {
        if let Some(obstacle) = self.obstacle()? {
            return Ok(Some(obstacle));
        }
        // Writing back the fence's own setting could undo what another run does meanwhile.
        let lag = self.link.setting("min-replicas-max-lag")?.unwrap_or_default();
        if let Some(error) = self.link.call(&[b"CONFIG", b"SET", b"min-replicas-max-lag", lag.as_bytes()])?.error() {
            return Ok(Some(format!("it refuses CONFIG SET ({error})")));
        }
        let deleted = self.link.call(&[b"DEL", &self.absent_key])?;
        let refusal = deleted.error().filter(|error| !error.starts_with("NOREPLICAS"));
        Ok(refusal.map(|error| format!("it refuses the DEL of an absent key, which tests the fence ({error})")))
    }

    fn describe(&mut self) -> Result<(String, &'static [&'static str]), Stop> {
        let effects = &[
            "Writes fail with NOREPLICAS. Reads, PUBLISH and expiry go on.",
            "Its replicas get the same setting, so that they refuse writes after a failover.",
            "A restart without CONFIG REWRITE unfences only that server. Stop this Redis and its replicas afterwards.",
        ];
        Ok((format!("`CONFIG SET {MIN_REPLICAS} {}`", fenced_min_replicas(&mut self.link)?), effects))
    }

    fn count_keys_outside(&mut self, scope: &Scope) -> Result<u64, Stop> {
        count_keys_outside(&mut self.link, scope)
    }

    fn is_raised(&mut self) -> Result<bool, Stop> {
        Ok(self.link.setting(MIN_REPLICAS)?.ok().and_then(|text| text.parse().ok()) >= Some(ADDED_REPLICAS))
    }

    fn raise(&mut self) -> Result<(), Stop> {
        raise_at(&mut self.link)
    }

    fn holds(&mut self) -> Result<bool, Stop> {
        refuses_delete(&mut self.link, &self.absent_key, "NOREPLICAS")
    }

    fn lift(&mut self) -> Result<bool, Stop> {
        let side = self.link.side.clone();
        let fences = std::mem::take(&mut self.replica_fences);
        let lift_own = || {
            for (address, _) in fences.iter().filter(|(_, result)| result.is_ok()) {
                lift_at_replica(address, replicas::dial(&side, address).map(|(link, _)| link));
            }
        };
        // A promoted replica must not wait for a dead primary, nor the primary for a dead replica.
        let was_raised = thread::scope(|scope| {
            if thread::Builder::new().name("replicas".to_owned()).spawn_scoped(scope, lift_own).is_err() {
                lift_own();
            }
            lift_at(&mut self.link)
        })?;
        Ok(self.lift_on_replicas()? || was_raised)
    }

    fn raise_on_replicas(&mut self) -> Result<ReplicaFences, Stop> {
        let mut chained = Vec::new();
        let info = self.link.info("replication")?;
        for address in replicas::listed(&info) {
            self.replica_fences.entry(address).or_insert_with_key(|address| {
                dial_listed(&self.link.side, &info, address)
                    .and_then(|link| raise_at_replica(link, &mut chained))
                    .map_err(|stop| stop.message)
            });
        }
        for address in chained {
            self.replica_fences.entry(address).or_insert_with(|| Err("it follows another replica".to_owned()));
        }
        Ok(self.replica_fences.clone())
    }

    fn fenced_replicas(&mut self) -> Result<Vec<String>, Stop> {
        let info = self.link.info("replication")?;
        let is_fenced = |address: &String| {
            let replicas = dial_listed(&self.link.side, &info, address).and_then(|mut link| min_replicas(&mut link));
            replicas.is_ok_and(|replicas| replicas >= ADDED_REPLICAS)
        };
        Ok(replicas::listed(&info).into_iter().filter(is_fenced).collect())
    }

    fn lift_on_replicas(&mut self) -> Result<bool, Stop> {
        // No move can have fenced a service that refuses CONFIG.
        if self.link.setting(MIN_REPLICAS)?.is_err() {
            return Ok(false);
        }
        let info = self.link.info("replication")?;
        if info.field("role") == Some("master")
            && info.number("repl_backlog_active") == Some(1)
            && replicas::listed(&info).is_empty()
        {
            warn(&format!(
                "{} has lost its replicas, or has served `redis-cli --rdb`. If a move has fenced replicas, run {} once \
                 they are back",
                self.link.side,
                self.link.side.unfence_command()
            ));
        }
        let mut was_raised = false;
        for address in replicas::listed(&info) {
            was_raised |= lift_at_replica(&address, dial_listed(&self.link.side, &info, &address));
        }
        Ok(was_raised)
    }
}

/// The cluster setting `read-only`.
struct ReadOnly {
    link: Link,
    absent_key: Bytes,
}

impl ReadOnly {
    fn set(&mut self, value: &[u8]) -> Result<(), Stop> {
        self.link.require(&[b"CONFIG", b"SET", b"read-only", value]).map(drop)
    }
}

impl Fence for ReadOnly {
    fn obstacle(&mut self) -> Result<Option<String>, Stop> {
        let info = self.link.move_info()?;
        Ok(if info.number("feature_level") < Some(READ_ONLY_LEVEL) {
            Some(format!(
                "the setting read-only needs feature level {READ_ONLY_LEVEL}, which `apexkv-client upgrade` sets"
            ))
        } else if info.number("is_admin") != Some(1) {
            Some("only an admin may change the setting read-only".to_owned())
        } else {
            None
        })
    }

    fn describe(&mut self) -> Result<(String, &'static [&'static str]), Stop> {
        let effects = &[
            "Writes fail with READONLY in all protocols, and leases cannot be renewed. Reads, PUBLISH and expiry go on.",
            "The fence survives failovers and restarts. A cluster that is restored from a backup has none.",
        ];
        Ok(("`CONFIG SET read-only yes`".to_owned(), effects))
    }

    fn count_keys_outside(&mut self, scope: &Scope) -> Result<u64, Stop> {
        count_keys_outside(&mut self.link, scope)
    }

    fn is_raised(&mut self) -> Result<bool, Stop> {
        Ok(self.link.move_info()?.field("read_only") == Some("yes"))
    }

    fn raise(&mut self) -> Result<(), Stop> {
        self.set(b"yes")
    }

    fn holds(&mut self) -> Result<bool, Stop> {
        refuses_delete(&mut self.link, &self.absent_key, "READONLY")
    }

    fn lift(&mut self) -> Result<bool, Stop> {
        // The last round may have overrun because the leader hangs.
        self.link.disconnect();
        let was_raised = self.is_raised()?;
        self.set(b"no")?;
        Ok(was_raised)
    }
}
