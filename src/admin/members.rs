//! The members and join requests in STATUS, each with a short description.

use crate::admin::contacts::{Contacts, SILENT_AFTER, summarize};
use crate::admin::margin::{Impairment, LeaderProgress, Margin};
use crate::peers::Peers;
use crate::raft::{NodeId, RoleName};
use crate::replica::controller::{AutoJoinList, JoinMode, JoinRequest, MemberHealth, Quorum, SupportedLevels};
use crate::replica::position::Position;
use crate::storage::files::membership::{LEVEL_MAX, Member, Membership, Plan, Role};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// The membership, and this node's contact with each member.
pub(super) struct Members<'a> {
    peers: &'a Peers,
    progress: LeaderProgress,
    eligible: Arc<AutoJoinList>,
    position: &'a Position,
    membership: &'a Membership,
    contacts: Contacts<'a>,
    own: NodeId,
    levels: Arc<SupportedLevels>,
}

impl<'a> Members<'a> {
    /// Returns `None` until this node has opened its log. `uptime` is the age of this process, and the clock of
    /// `progress`.
    pub(super) fn new(
        peers: &'a Peers,
        uptime: Duration,
        progress: LeaderProgress,
        position: &'a Position,
    ) -> Option<Members<'a>> {
        let membership = &position.members.as_ref()?.membership;
        Some(Members {
            peers,
            progress,
            eligible: peers.eligible(),
            position,
            membership,
            contacts: Contacts::new(peers, uptime, position),
            own: peers.own(),
            levels: peers.supported_levels(),
        })
    }

    fn contact(&self, number: NodeId) -> MemberHealth {
        self.contacts.health_of(number)
    }

    pub(super) fn quorum(&self) -> Quorum {
        self.contacts.quorum()
    }

    pub(super) fn margin(&self) -> Margin {
        self.contacts.margin(&self.progress)
    }

    /// Returns the `quorum` field of STATUS.
    pub(super) fn quorum_json(&self) -> Value {
        let quorum = self.quorum();
        let Quorum { voters, live } = quorum;
        let needed = quorum.needed();
        let margin = self.margin();
        let id_of = |node| self.peers.id_of(node);
        let describe = |(node, impairment): &(NodeId, Impairment)| {
            let reason = impairment.describe(id_of);
            json!({ "number": node.0, "id": id_of(*node), "reason": reason })
        };
        json!({
            "voters": voters,
            "live": live,
            "needed": needed,
            "margin": margin.spare,
            "uncounted": margin.uncounted.iter().map(describe).collect::<Value>(),
            "text": summarize(quorum, &margin),
        })
    }

    /// Returns the `members` field of STATUS.
    pub(super) fn json(&self) -> Value {
        let members = self.membership.members.iter().map(|member| self.member(member));
        // The list of join requests may be older than the membership, so skip nodes that have been admitted since.
        let join_requests =
            self.position.outlook.applicants.iter().filter(|one| self.membership.with_uuid(one.uuid).is_none());
        members.chain(join_requests.map(|request| self.join_request(request))).collect()
    }

    fn member(&self, member: &Member) -> Value {
        let position = self.position;
        let contact = self.contact(member.number);
        let matched =
            position.matched.iter().find(|(peer, _)| *peer == member.number).map(|(_, matched)| matched.index);
        let leads = position.leader == Some(member.number);
        let own = position.role == Some(RoleName::Leader) && leads;
        json!({
            "number": member.number.0,
            "id": member.id,
            "disk": disk(member.uuid),
            "address": member.address,
            "state": if member.role == Role::Voter { "voter" } else { "learner" },
            "plan": if member.role == Role::Voter || member.plan != Plan::Stay { "vote" } else { "stay" },
            "replaces": member.replaces.map(|old| old.0),
            "match_index": if own { Some(position.last.index) } else { matched },
            "heard_ms": contact.silent_ms,
            "live": contact.live,
            "supported_level": if member.number == self.own { Some(LEVEL_MAX) } else { self.levels.of(member.number) },
            "reason": self.describe(member, contact),
        })
    }

    fn describe(&self, member: &Member, contact: MemberHealth) -> String {
        let replaced = member.replaces.filter(|old| self.membership.member(*old).is_some());
        let replacing = replaced.map_or(String::new(), |old| format!(" replacing {}", old.0));
        let mut text = match member.role {
            Role::Voter => "voter".to_owned(),
            Role::Learner if member.plan == Plan::Stay => "permanent learner".to_owned(),
            Role::Learner if contact.caught_up => format!("learner{replacing}, caught up"),
            Role::Learner if self.position.role == Some(RoleName::Leader) => {
                format!("learner{replacing} ({} %)", contact.percent)
            }
            Role::Learner => format!("learner{replacing}"),
        };
        if self.position.leader == Some(member.number) {
            text.push_str(", leader");
        } else if contact.silent_ms >= SILENT_AFTER.as_millis() as u64 {
            text.push_str(&format!(", silent for {} s", contact.silent_ms / 1000));
        } else if !contact.live && member.role == Role::Voter {
            text.push_str(", unavailable");
        }
        text
    }

    fn join_request(&self, applicant: &JoinRequest) -> Value {
        json!({
            "number": null,
            "id": applicant.id,
            "disk": disk(applicant.uuid),
            "address": applicant.address,
            "state": "applicant",
            "reason": self.describe_join_request(applicant),
        })
    }

    fn describe_join_request(&self, applicant: &JoinRequest) -> String {
        let id = &applicant.id;
        if !self.quorum().decides() {
            return "cannot be admitted without a majority".to_owned();
        }
        let replace_after_ms = self.position.outlook.replace_after_ms;
        let Some(old) = self.membership.members.iter().rev().find(|member| member.id == *id) else {
            let is_joining = replace_after_ms.is_some() && applicant.wish != JoinMode::Wait;
            return if is_joining {
                "joining".to_owned()
            } else {
                format!("asks to join: apexkv-client member add {id}")
            };
        };
        let number = old.number.0;
        let silent_ms = self.contact(old.number).silent_ms;
        if silent_ms < SILENT_AFTER.as_millis() as u64 {
            return format!("has the id of member {number}, which is alive: stop one of the two machines");
        }
        match replace_after_ms {
            Some(after_ms) if silent_ms < after_ms && self.eligible.contains(applicant) => {
                format!("replaces member {number} after {} s of silence", after_ms / 1000)
            }
            _ => format!("asks to replace member {number}: apexkv-client member replace {id}"),
        }
    }
}

/// Returns the public prefix of a data directory's uuid. The full uuid is a secret.
fn disk(uuid: u128) -> String {
    format!("{:08x}", (uuid >> 96) as u32)
}
