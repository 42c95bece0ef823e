//! Notices that a side has evicted keys or has failed over.
//!
//! A primary that Sentinel has deposed calls itself master for some more seconds. The earlier sign is that a replica has
//! left, so this file remembers every replica that INFO has listed.

use super::link::Link;
use super::replicas;
use crate::cli::transfer::moving::mover::Inquiry;
use crate::cli::transfer::moving::side::Side;
use crate::cli::transfer::progress::keys;
use crate::cli::transfer::redis::info::Info;
use crate::cli::transfer::role::Role;
use crate::cli::transfer::stop::Stop;
use std::collections::BTreeMap;
use std::time::Instant;

/// A backlog without replicas has these two causes, which INFO cannot tell apart.
const DESERTED: &str = "has served `redis-cli --rdb`, or has lost a replica, before the move";

#[derive(Default)]
struct Replica {
    /// The primary's replication id when it last listed this replica.
    history: String,
    left_at: Option<Instant>,
    is_unreachable: bool,
    /// Whether the primary has listed several replicas with this address, as behind NAT.
    is_shared: bool,
}

pub(super) struct Health {
    side: Side,
    replicas: BTreeMap<String, Replica>,
    /// The start of the move, if a backlog shows that the primary had lost its replicas by then, and none has returned.
    deserted_at: Option<Instant>,
    /// The last count of evicted keys of each run of a server.
    eviction_counts: BTreeMap<String, u64>,
    evicted: u64,
}

impl Health {
    pub(super) fn new(link: &mut Link) -> Result<Health, Stop> {
        let info = link.info("default")?;
        let has_backlog = !link.is_apexkv && info.number("repl_backlog_active") == Some(1);
        let mut health = Health {
            side: link.side.clone(),
            replicas: BTreeMap::new(),
            deserted_at: has_backlog.then(Instant::now),
            eviction_counts: BTreeMap::new(),
            evicted: 0,
        };
        health.note(&info);
        Ok(health)
    }

    /// Takes the default sections of INFO.
    pub(super) fn note(&mut self, info: &Info) {
        let count = info.number("evicted_keys").unwrap_or(0);
        let before = self.eviction_counts.insert(info.field("run_id").unwrap_or_default().to_owned(), count);
        self.evicted += count.saturating_sub(before.unwrap_or(count));
        if info.field("apexkv_version").is_some() {
            return;
        }
        for replica in self.replicas.values_mut() {
            replica.left_at.get_or_insert_with(Instant::now);
        }
        let silent = replicas::silent(info);
        let online = replicas::online(info);
        for address in &online {
            let is_silent = silent.contains(address);
            let replica = self.replicas.entry(address.clone()).or_default();
            replica.is_shared |= online.iter().filter(|other| *other == address).count() > 1;
            replica.history = info.field("master_replid").unwrap_or_default().to_owned();
            replica.left_at = is_silent.then(|| replica.left_at.unwrap_or_else(Instant::now));
            self.deserted_at = None;
        }
    }

    /// Reads INFO. Fails if a Redis is a replica, or if a target has evicted keys.
    pub(super) fn observe(&mut self, link: &mut Link) -> Result<Info, Stop> {
        let info = link.info("default")?;
        self.note(&info);
        let side = &self.side;
        if !link.is_apexkv && info.field("role") == Some("slave") {
            return Err(replica_refusal(side));
        }
        if side.role == Role::Target && self.evicted > 0 {
            return Err(Stop::failed(format!("{side} has evicted keys during the move: give it more memory")));
        }
        Ok(info)
    }

    /// Fails if a replica has been promoted and written to. Returns why a failover may be under way.
    pub(super) fn judge(&mut self, link: &mut Link, inquiry: Inquiry) -> Result<Option<String>, Stop> {
        self.observe(link)?;
        let side = &self.side;
        // A primary that is cut off from a replica still lists that replica for a while.
        for (address, replica) in &mut self.replicas {
            if replica.is_unreachable && inquiry == Inquiry::Reachable {
                continue;
            }
            let dialed = replicas::dial(side, address);
            replica.is_unreachable = dialed.is_err();
            if dialed.is_ok_and(|(_, info)| has_taken_over(&info, &replica.history)) {
                return Err(Stop::failed(format!(
                    "{side} has failed over: its replica {address} is a primary now, and has taken writes. Name the new \
                     primary in {}",
                    side.role.flag()
                )));
            }
        }
        let describe = |(loss, since): (String, Instant)| {
            let left = side.patience().checked_sub(since.elapsed())?;
            Some(format!("{loss}, as in a failover; the move waits up to {} s for its return", left.as_secs() + 1))
        };
        Ok(self.losses().into_iter().find_map(describe))
    }

    /// Describes each replica that has left, with the time.
    fn losses(&self) -> Vec<(String, Instant)> {
        let side = &self.side;
        let mut losses = Vec::from_iter(self.deserted_at.map(|at| (format!("{side} {DESERTED}"), at)));
        for (address, replica) in &self.replicas {
            losses.extend(replica.left_at.map(|at| (format!("{side} has lost its replica {address}"), at)));
        }
        losses
    }

    /// Announces the wait for a replica that may be lost, so that writers are not stopped for it.
    pub(super) fn desertion_warning(&self) -> Option<String> {
        let side = &self.side;
        self.deserted_at.map(|_| {
            format!(
                "{side} {DESERTED}. That may be a failover, so `move copy` cuts over no sooner than {} s after its \
                 start. Stop no writers before then",
                side.patience().as_secs()
            )
        })
    }

    pub(super) fn eviction_caveat(&self) -> Option<String> {
        let side = &self.side;
        (self.evicted > 0)
            .then(|| format!("{side} has evicted {} while it was read, for lack of memory", keys(self.evicted)))
    }

    pub(super) fn caveats(&self) -> Vec<String> {
        let risk = match self.side.role {
            Role::Source => "That replica is not fenced, and the move lacks any writes to it",
            Role::Target => "That replica may lack the moved keys",
        };
        let describe = |(loss, _)| format!("{loss}. {risk}: make sure that it is not promoted");
        let mut caveats: Vec<String> = self.losses().into_iter().map(describe).collect();
        for (address, _) in self.replicas.iter().filter(|(_, replica)| replica.is_shared) {
            caveats.push(format!(
                "{} lists several replicas as {address}, so the move cannot watch or fence each: make sure that none is \
                 promoted",
                self.side
            ));
        }
        caveats.extend(self.eviction_caveat());
        caveats
    }
}

pub(super) fn replica_refusal(side: &Side) -> Stop {
    Stop::failed(format!("{side} is a replica, whose data may be old: name its primary"))
}

/// Whether a server has been promoted out of the replication `history`, and has added to it.
fn has_taken_over(info: &Info, history: &str) -> bool {
    let has_written =
        info.number("second_repl_offset").is_some_and(|first| info.number("master_repl_offset") >= Some(first));
    info.field("role") == Some("master") && info.field("master_replid2") == Some(history) && has_written
}
