//! Admin requests that the Raft thread answers directly. They hold no in-flight memory, so a handover does not wait
//! for them. Otherwise a request for a leadership transfer would wait for itself.

use crate::dispatch::node::NodeContext;
use crate::dispatch::pipeline::Pipeline;
use crate::executor::inbox::RaftInbox;
use crate::replica::control::Control;
use crate::replica::controller::commands::{CommandVerdict, MembershipCommand};
use crate::replica::event::{BackupRequest, Event, MembershipRequest, send_control};
use crate::replica::outcome::Outcome;
use crate::replica::read_lease::shared::ReadLeaseCommand;
use crate::runtime::mailbox::bounded;
use crate::service::fault::Fault;
use crate::service::replies::format::Encoded;
use crate::service::replies::reply_queue::Closed;
use crate::service::replies::slots::{ReplySlot, Wait, fault};
use crate::service::users::audit::Act;
use crate::storage::compaction::backup::StateAt;
use std::time::Duration;

/// The Raft thread answers much sooner, unless it is overloaded.
const ORDER_TIMEOUT: Duration = Duration::from_secs(2);

/// What an operator asks of the membership controller.
#[derive(Debug)]
pub(crate) enum MemberAction {
    Change(MembershipCommand),
    /// Raise the feature level.
    Upgrade,
    ReadLeases(ReadLeaseCommand),
}

impl MemberAction {
    /// Returns the act and its detail for the audit log.
    pub(crate) fn describe(&self) -> (Act, String) {
        let detail = match self {
            MemberAction::Upgrade => return (Act::Upgrade, "raise the feature level".to_owned()),
            MemberAction::ReadLeases(ReadLeaseCommand::Off) => return (Act::Config, "read-leases off".to_owned()),
            MemberAction::ReadLeases(ReadLeaseCommand::On(_)) => return (Act::Config, "read-leases on".to_owned()),
            MemberAction::Change(MembershipCommand::Add { id, .. }) => format!("add {id}"),
            MemberAction::Change(MembershipCommand::Remove { member, .. }) => format!("remove member {}", member.0),
            MemberAction::Change(MembershipCommand::Promote(member)) => format!("promote member {}", member.0),
            MemberAction::Change(MembershipCommand::Replace { member, id }) => {
                format!("replace member {} {id}", member.0)
            }
            MemberAction::Change(MembershipCommand::Transfer(member)) => format!("transfer to member {}", member.0),
        };
        (Act::Member, detail)
    }
}

/// Submits a membership request, and returns the leader's verdict. These requests are idempotent, so one that timed out
/// can be repeated.
pub(crate) fn request_membership_change(node: &NodeContext, action: MemberAction) -> Result<CommandVerdict, Fault> {
    let attached =
        node.attached.get().ok_or(Fault::overload("this node has no data yet; try again, or ask another node"))?;
    let (reply_to, replies) = bounded(1);
    let RaftInbox { events, read_index, .. } = &attached.raft;
    match action {
        MemberAction::Change(order) => {
            // Ignore errors: the process is stopping, and no answer comes.
            let _ = events.send(Event::Order(MembershipRequest { order, answer: reply_to }));
        }
        MemberAction::Upgrade => send_control(events, read_index, Control::Upgrade(reply_to)),
        MemberAction::ReadLeases(command) => {
            send_control(events, read_index, Control::SetReadLeases(command, reply_to))
        }
    }
    let verdict = replies
        .recv_timeout(ORDER_TIMEOUT)
        .map_err(|_| Fault::overload("this node is too busy to handle the request; try again"))?;
    verdict.map_err(|leader| fault(&Outcome::NotLeader { leader }, false, node.outlet.cluster.as_ref()))
}

/// Pins the state for a backup. Like a read, it includes all earlier writes of the client.
pub(crate) fn pin_state(pipeline: &mut Pipeline, deadline_ms: u32) -> Result<Result<StateAt, Fault>, Closed> {
    pipeline.wait_for_replies()?;
    let Some(attached) = pipeline.node.attached.get() else { return Ok(Err(Fault::NO_LEADER)) };
    let replies = &pipeline.replies;
    let slot = replies.next_slot();
    let (state, pinned) = bounded(1);
    replies.push([ReplySlot::Awaited { cost: 0 }], |_| ());
    let request = BackupRequest { client: pipeline.reply_to(), slot, deadline_ms, state };
    if attached.raft.events.send(Event::Backup(request)).is_err() {
        // The process is stopping.
        replies.complete([(slot, Outcome::NotLeader { leader: None })]);
    }
    replies.wait(Wait::Writes)?;
    let (_, outcome) = replies.with(|slots| {
        slots.fill(slot, Encoded::default());
        slots.take_outcomes().pop().expect("the slot is answered")
    });
    Ok(match outcome {
        Outcome::Proceed => Ok(pinned.try_recv().expect("the Raft thread pins the state before it answers")),
        failed => Err(fault(&failed, false, pipeline.node.outlet.cluster.as_ref())),
    })
}
