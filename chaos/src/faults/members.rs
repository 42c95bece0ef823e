//! Membership changes under load, one at a time. Either a node loses its disk and is replaced by an empty one, or it is
//! removed and added again. A change takes as long as the cluster needs, and other faults continue meanwhile.

use crate::cluster::scratch::ScratchCluster;
use crate::cluster::status::{self, MemberStatus};
use crate::error::Error;
use crate::tls;
use apexkv_client::MemberRequest;
use std::time::Duration;

/// Timeout of a membership request. It can be short because the request is retried.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(300);

/// A membership change in progress.
pub(crate) struct MembershipChange {
    /// The node's index.
    pub(crate) node: usize,
    id: String,
    /// Its member number before the change. With a new disk it gets a new number.
    number: u32,
    stage: ChangeStage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ChangeStage {
    /// The cluster is removing the node, whose process then exits on its own.
    Leaving,
    /// The process was killed, and its disk is lost.
    Down,
    /// The node is running with an empty disk. If `added` is set it was removed and must be added again; otherwise it
    /// replaces its old self.
    Rejoining { added: bool },
}

impl MembershipChange {
    /// Starts a change of a running node. Returns `None` if no leader currently lists the node as a voter.
    pub(crate) fn begin(
        scratch: &mut ScratchCluster,
        node: usize,
        leaves: bool,
    ) -> Result<Option<MembershipChange>, Error> {
        let id = scratch.id(node);
        let members = members_at_leader(scratch);
        let Some(member) = members.into_iter().find(|member| member.id == id && member.is_voter) else {
            return Ok(None);
        };
        let stage = if leaves { ChangeStage::Leaving } else { ChangeStage::Down };
        if leaves {
            scratch.allow_exit(node);
        } else {
            scratch.kill(&[node]);
            scratch.wipe(node)?;
        }
        Ok(Some(MembershipChange { node, id, number: member.number, stage }))
    }

    /// Restarts a node that lost its disk. Does nothing while the node is still being removed.
    pub(crate) fn restart_empty(&mut self, scratch: &mut ScratchCluster) -> Result<(), Error> {
        if self.stage == ChangeStage::Down {
            scratch.restart(self.node)?;
            self.stage = ChangeStage::Rejoining { added: false };
        }
        Ok(())
    }

    /// Returns whether the node has exited after its removal, and has not been started again yet.
    pub(crate) fn has_left(&self, scratch: &ScratchCluster) -> bool {
        self.stage == ChangeStage::Leaving && !scratch.is_running(self.node)
    }

    /// Advances the change. Returns true when it is complete: the node is a voter again, with its new disk.
    pub(crate) fn advance(&mut self, scratch: &mut ScratchCluster) -> Result<bool, Error> {
        match self.stage {
            ChangeStage::Leaving => {
                if !scratch.is_running(self.node) {
                    scratch.wipe(self.node)?;
                    scratch.restart(self.node)?;
                    self.stage = ChangeStage::Rejoining { added: true };
                } else {
                    send_request(scratch, &MemberRequest::Remove { number: self.number, consent: true });
                }
                Ok(false)
            }
            ChangeStage::Down => Ok(false),
            ChangeStage::Rejoining { added } => {
                if added {
                    send_request(scratch, &MemberRequest::Add { id: self.id.clone(), learner: false });
                }
                let members = members_at_leader(scratch);
                Ok(members.iter().any(|member| member.id == self.id && member.number > self.number && member.is_voter))
            }
        }
    }
}

/// Returns the members that the leader lists; none if there is no leader.
fn members_at_leader(scratch: &ScratchCluster) -> Vec<MemberStatus> {
    status::find_leader(&scratch.endpoints()).map(|(_, status)| status.members).unwrap_or_default()
}

/// Sends a membership request and ignores the response: the request is retried until STATUS shows its effect.
fn send_request(scratch: &ScratchCluster, request: &MemberRequest) {
    let client = tls::client().endpoints(scratch.endpoints()).timeout(REQUEST_TIMEOUT).build();
    if let Ok(mut client) = client {
        let _ = client.member(request);
    }
}
