//! The membership record: who belongs to the cluster, and whether each learner is to be promoted. It is the payload of
//! a [`Kind::Config`](crate::storage::files::record::Kind::Config) record. Encoding only, no I/O.
//!
//! ```text
//!  size field
//!     4 level          feature level of the cluster; never decreases
//!     4 last number    the highest number ever assigned to a member; never decreases
//!     2 members        1 to 16, in ascending order of number, 1 to 9 of them voters
//!                      ---- for each member ----
//!     4 number
//!     1 role           0 learner, 1 voter
//!     1 plan           of a learner: 0 never promote, 1 promote if useful, 2 promote once caught up; 0 for a voter
//!     4 replaces       the number of the member that it replaces, 0 for none
//!    16 uuid           of the member's data directory; distinct
//!     … id, address    strings, each prefixed with its length as u16
//! ```
//!
//! A member number identifies one admission of one data directory and is never reused. A replacement is therefore never
//! held to the votes or acknowledgements of a lost disk.

use crate::raft::{Config, EntryId, NodeId};
use crate::storage::files::fields::{Fields, Malformed, Put};
use crate::storage::files::identity::{BootstrapRecord, InitialMember};
use std::sync::Arc;

/// Maximum number of members, learners included.
pub const MEMBERS_MAX: usize = 16;
/// Maximum number of voters.
pub const VOTERS_MAX: usize = 9;
/// The feature level of an initial membership, and the only one that release 0.1.0 supports. Only a log entry raises a
/// cluster's level.
pub const LEVEL: u32 = 1;
/// The highest feature level that this release supports. `feature.rs` lists what each level adds.
pub(crate) const LEVEL_MAX: u32 = 4;
/// Longest id or address in bytes.
const TEXT_MAX: usize = 300;
/// Longest record.
const RECORD_MAX: usize = 10 + MEMBERS_MAX * (26 + 2 * (2 + TEXT_MAX));
/// Maximum size of an encoded [`MembershipEntry`].
pub(in crate::storage) const ENTRY_MAX: usize = 16 + 2 + RECORD_MAX;

/// Whether a member votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It receives the log and does not count for any quorum.
    Learner,
    /// It votes and its acknowledgements count.
    Voter,
}

/// Whether and when a learner is promoted to voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plan {
    /// It stays a learner. All voters have this plan, too.
    Stay,
    /// It is promoted if that is useful: the number of voters becomes odd, or it replaces a member that is gone.
    VoteIfUseful,
    /// It is promoted as soon as it has caught up.
    Vote,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its Raft node id, unique to this admission of this data directory.
    pub number: NodeId,
    /// Whether it votes.
    pub role: Role,
    /// Whether and when it is promoted.
    pub plan: Plan,
    /// The member that it replaces, which may have left already.
    pub replaces: Option<NodeId>,
    /// The uuid of its data directory. Only members may know it.
    pub uuid: u128,
    /// Its `--id`.
    pub id: String,
    /// The address at which other nodes reach it; usually its id.
    pub address: String,
}

/// All members of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// The feature level of the cluster: which kinds of records may be written.
    pub level: u32,
    /// The highest number ever assigned to a member.
    pub last_number: u32,
    /// The members, sorted by number.
    pub members: Vec<Member>,
}

impl Membership {
    /// The initial membership of a cluster: the members of the bootstrap record, numbered in order, all of them voters.
    pub fn founded(bootstrap: &BootstrapRecord) -> Membership {
        let member = |(number, member): (u32, &InitialMember)| Member {
            number: NodeId(number),
            role: Role::Voter,
            plan: Plan::Stay,
            replaces: None,
            uuid: member.uuid,
            id: member.id.clone(),
            address: member.id.clone(),
        };
        let members: Vec<Member> = (1..).zip(&bootstrap.members).map(member).collect();
        Membership { level: LEVEL, last_number: members.len() as u32, members }
    }

    /// Whether the two memberships differ at most in their feature level. Numbers are never reused, so no other member
    /// has been in the cluster between them.
    pub(crate) fn has_members_of(&self, other: &Membership) -> bool {
        self.last_number == other.last_number && self.members == other.members
    }

    /// What the Raft core needs to know: the numbers of voters and learners.
    pub fn config(&self) -> Config {
        let numbers =
            |role| self.members.iter().filter(|member| member.role == role).map(|member| member.number).collect();
        Config { voters: numbers(Role::Voter), learners: numbers(Role::Learner) }
    }

    /// The member with this number.
    pub fn member(&self, number: NodeId) -> Option<&Member> {
        self.members.iter().find(|member| member.number == number)
    }

    /// Whether this member is the only voter.
    pub fn is_sole_voter(&self, number: NodeId) -> bool {
        self.config().voters == [number]
    }

    /// The member whose data directory has this uuid.
    pub fn with_uuid(&self, uuid: u128) -> Option<&Member> {
        self.members.iter().find(|member| member.uuid == uuid)
    }

    /// Encodes the record. Panics if the membership is invalid; the caller must check it with [`Membership::fault`]
    /// first.
    pub fn encode(&self) -> Vec<u8> {
        assert_eq!(self.fault(), None, "{self:?}");
        let mut out = Vec::new();
        out.put_u32(self.level);
        out.put_u32(self.last_number);
        out.put_u16(self.members.len() as u16);
        for member in &self.members {
            out.put_u32(member.number.0);
            out.push(member.role as u8);
            out.push(member.plan as u8);
            out.put_u32(member.replaces.map_or(0, |number| number.0));
            out.put_u128(member.uuid);
            out.put_blob(member.id.as_bytes());
            out.put_blob(member.address.as_bytes());
        }
        out
    }

    /// Decodes a record. Fails if it is malformed or the membership is invalid.
    pub fn decode(bytes: &[u8]) -> Result<Membership, Malformed> {
        let mut fields = Fields::new(bytes);
        let mut membership = Membership { level: fields.u32()?, last_number: fields.u32()?, members: Vec::new() };
        for _ in 0..fields.u16()? {
            membership.members.push(Member {
                number: NodeId(fields.u32()?),
                role: if fields.flag()? { Role::Voter } else { Role::Learner },
                plan: match fields.u8()? {
                    0 => Plan::Stay,
                    1 => Plan::VoteIfUseful,
                    2 => Plan::Vote,
                    other => return Err(Malformed(format!("an unknown plan {other} for a member"))),
                },
                replaces: Some(NodeId(fields.u32()?)).filter(|number| number.0 != 0),
                uuid: fields.u128()?,
                id: fields.text(TEXT_MAX)?,
                address: fields.text(TEXT_MAX)?,
            });
        }
        fields.end()?;
        match membership.fault() {
            Some(fault) => Err(Malformed(fault.to_owned())),
            None => Ok(membership),
        }
    }

    /// Returns the first rule of the format that the membership violates, if any.
    pub fn fault(&self) -> Option<&'static str> {
        let voters = self.members.iter().filter(|member| member.role == Role::Voter).count();
        let repeated = |member: &Member| self.members.iter().filter(|other| other.uuid == member.uuid).count() > 1;
        let is_long = |member: &Member| member.id.len().max(member.address.len()) > TEXT_MAX;
        let faults = [
            (self.level == 0, "a membership without a level"),
            (self.members.len() > MEMBERS_MAX, "a membership with too many members"),
            (voters == 0 || voters > VOTERS_MAX, "a membership with no voters or too many"),
            (!self.members.is_sorted_by(|a, b| a.number < b.number), "a membership whose numbers are not ascending"),
            (self.members.first().is_some_and(|member| member.number.0 == 0), "a member with the number 0"),
            (
                self.members.last().is_some_and(|member| member.number.0 > self.last_number),
                "a member whose number was not assigned yet",
            ),
            (self.members.iter().any(is_long), "a member with an id or an address of more than 300 bytes"),
            (self.members.iter().any(repeated), "a membership in which a uuid occurs twice"),
            (
                self.members.iter().any(|member| member.role == Role::Voter && member.plan != Plan::Stay),
                "a voter with a plan",
            ),
        ];
        faults.into_iter().find_map(|(broken, text)| broken.then_some(text))
    }
}

/// A membership, and the log entry that introduced it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MembershipEntry {
    /// Zero for the initial membership, which has no entry. Of two memberships of a cluster, the one with the greater
    /// id is newer.
    pub id: EntryId,
    /// The members.
    pub membership: Arc<Membership>,
}

impl MembershipEntry {
    /// The initial membership of a cluster.
    pub fn founded(bootstrap: &BootstrapRecord) -> MembershipEntry {
        MembershipEntry { id: EntryId::default(), membership: Arc::new(Membership::founded(bootstrap)) }
    }

    /// Whether this is the initial membership.
    pub fn is_first(&self) -> bool {
        self.id == EntryId::default()
    }

    /// Appends the term, the index and the length-prefixed record to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_entry_id(self.id);
        out.put_blob(&self.membership.encode());
    }

    /// Decodes what [`MembershipEntry::encode`] wrote.
    pub fn decode(fields: &mut Fields<'_>) -> Result<MembershipEntry, Malformed> {
        let id = fields.entry_id()?;
        let record = fields.blob(RECORD_MAX)?;
        Ok(MembershipEntry { id, membership: Arc::new(Membership::decode(record)?) })
    }
}

#[cfg(test)]
mod tests;
