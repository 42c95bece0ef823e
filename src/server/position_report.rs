//! Reports the changes of this node's position in the log output and in the metrics.

use crate::peers::Peers;
use crate::raft::RoleName;
use crate::replica::position::Position;
use crate::runtime::metrics::Metrics;
use crate::storage::files::membership::Role;

/// A new term is announced only once it is durable.
pub(super) fn report(before: &Position, now: &Position, is_term_durable: bool, metrics: &Metrics, peers: &Peers) {
    // A change between learner and follower is not logged.
    let follows = |role| matches!(role, Some(RoleName::Learner | RoleName::Follower));
    let is_same_role = now.role == before.role || (follows(now.role) && follows(before.role));
    let has_changed = !is_same_role || now.leader != before.leader || now.term != before.term;
    if has_changed && is_term_durable {
        log_role_change(before, now, metrics, peers);
    }
    if before.role == Some(RoleName::Leader) && now.role != before.role {
        metrics.step_downs.increment();
    }
    metrics.entries_applied.add(now.applied - before.applied);
    metrics.state_hash_alarms.add(now.state_hash_alarms - before.state_hash_alarms);
    metrics.read_rounds.add(now.read_rounds - before.read_rounds);
    log_membership_changes(before, now);
}

/// Logs committed membership changes: members added, promoted or removed, and upgrades.
fn log_membership_changes(before: &Position, now: &Position) {
    let Some(committed) = &now.committed_members else { return };
    let Some(earlier) = before.committed_members.as_ref().filter(|earlier| earlier.id != committed.id) else { return };
    let entry = committed.id.index;
    if committed.membership.level > earlier.membership.level {
        log::info!(
            target: "feature_level",
            "the cluster is at feature level {} (entry {entry})",
            committed.membership.level
        );
    }
    for member in &earlier.membership.members {
        if committed.membership.member(member.number).is_none() {
            log::info!(
                target: "members",
                "{} has left the cluster (member {}, entry {entry})",
                member.id,
                member.number.0
            );
        }
    }
    for member in &committed.membership.members {
        let old = earlier.membership.member(member.number);
        if old.is_some_and(|old| old.role == member.role) {
            continue;
        }
        let change = match (member.role, member.replaces) {
            (Role::Voter, _) => "is a voter".to_owned(),
            (Role::Learner, Some(other)) => format!("is a learner, replacing member {}", other.0),
            (Role::Learner, None) => "is a learner".to_owned(),
        };
        log::info!(target: "members", "{} {change} (member {}, entry {entry})", member.id, member.number.0);
    }
}

fn log_role_change(before: &Position, now: &Position, metrics: &Metrics, peers: &Peers) {
    match now.role {
        Some(RoleName::Leader) => {
            metrics.elections_won.increment();
            log::info!(target: "leads", "this node is the leader in term {}", now.term);
        }
        Some(RoleName::Candidate) if before.role == now.role => {
            metrics.elections_started.increment();
            log::info!(target: "campaigns", "this node starts an election in term {}", now.term);
        }
        Some(RoleName::Candidate) => {
            log::info!(target: "no_leader", "this node hears no leader in term {}, and starts a pre-vote", now.term);
        }
        _ => match now.leader {
            Some(leader) => {
                log::info!(target: "follows", "this node follows {} in term {}", peers.id_of(leader), now.term)
            }
            None => log::info!(target: "no_leader", "this node knows no leader in term {}", now.term),
        },
    }
}
