//! A connection at its client's node, as in `connection/client.rs` and `forward/batch.rs`. It has no timeout of its
//! own, so a fate that the log never reveals shows as a client that a healed cluster leaves waiting.

use apexkv::dispatch::write::reply_by_result;
use apexkv::forward::outcomes::Fate;
use apexkv::storage::files::feature::Feature;
use apexkv::storage::files::membership::LEVEL_MAX;
use apexkv_client::protocol::Status;

use crate::simulation::oracles::pipelines::{OwnKeys, PipelineCommand};
use crate::simulation::world::World;
use crate::simulation::world::node::position_of;
use crate::simulation::world::pipelines::commands::{PipelineReply, call_of, draw};
use crate::simulation::world::pipelines::{COMMANDS_MAX, Forwarded, PipelineEvent, SentBatch};

pub(super) struct PipelineConnection {
    keys: OwnKeys,
    unanswered: Vec<PipelineCommand>,
    /// The batch that carries them now.
    batch: Option<usize>,
}

impl PipelineConnection {
    pub(super) fn new(id: u64) -> PipelineConnection {
        PipelineConnection { keys: OwnKeys::new(id), unanswered: Vec::new(), batch: None }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.unanswered.is_empty()
    }
}

impl World {
    pub(super) fn connection_turn(&mut self, node: usize, connection: usize) {
        let pause = self.random.between(self.plan.pipelines.expect("the plan has pipelines").think);
        self.schedule_step(node, pause, PipelineEvent::Turn { connection });
        let process = self.members[node].running_mut();
        let own = &mut process.pipelines.connections[connection];
        if let Some(batch) = own.batch {
            return self.watch_link(node, batch);
        }
        self.oracle.check_own_keys(&own.keys);
        if own.is_idle() && !self.quiet && Feature::Origins.is_available_at(process.read_queue.level()) {
            let count = self.random.between((1, COMMANDS_MAX));
            own.unanswered = (0..count).map(|_| draw(&mut self.random)).collect();
        }
        if !own.is_idle() {
            self.send_pipeline(node, connection);
        }
    }

    fn send_pipeline(&mut self, node: usize, connection: usize) {
        let core = self.members[node].running_mut().replica.node();
        let term = core.term();
        let Some(leader) = core.leader().map(position_of) else { return };
        let link = (leader != node).then(|| self.forward_link(node, leader));
        let batch = self.sent_batches.len();
        let pipelines = self.pipelines_of(node);
        let own = &mut pipelines.connections[connection];
        own.batch = Some(batch);
        let calls: Vec<_> = own.unanswered.iter().map(|command| call_of(*command, &own.keys)).collect();
        let forwarded = link.map(|link| Forwarded { link, first: pipelines.outcomes.open(term, calls.len() as u64) });
        let replies = vec![None; calls.len()];
        self.sent_batches.push(SentBatch { term, calls, forwarded, run: None, replies, received: 0 });
        match link {
            Some(link) => self.send_on_link(link, leader, PipelineEvent::Run { batch }),
            None => self.run_pipeline(node, batch),
        }
    }

    /// Asks for a fence if the link of a batch has broken, and its term goes on.
    fn watch_link(&mut self, node: usize, batch: usize) {
        let SentBatch { term, forwarded: Some(Forwarded { link, .. }), .. } = self.sent_batches[batch] else { return };
        let current = self.forward_link(node, link.to);
        if current != link && self.members[node].running_mut().replica.node().term() == term {
            self.ask_for_fence(current, term);
        }
    }

    pub(super) fn receive_replies(&mut self, node: usize, batch: usize, count: usize) {
        if count <= self.sent_batches[batch].received {
            return;
        }
        if let Some(Forwarded { link, first }) = self.sent_batches[batch].forwarded {
            if self.open_link(link).is_none() {
                return;
            }
            self.pipelines_of(node).outcomes.note_answered(first, count as u64);
        }
        self.sent_batches[batch].received = count;
        self.settle_pipelines(node);
    }

    /// Reports what a node has applied, as its Raft thread does. Its connections act at once, the worst case.
    pub(crate) fn report_origins(&mut self, node: usize) {
        let Some(process) = &mut self.members[node].process else { return };
        if let Some(report) = process.replica.applier.origins.take_report() {
            process.pipelines.outcomes.learn(report);
            self.settle_pipelines(node);
        }
    }

    fn settle_pipelines(&mut self, node: usize) {
        for connection in 0..self.pipelines_of(node).connections.len() {
            if let Some(batch) = self.pipelines_of(node).connections[connection].batch
                && let Some(replies) = self.take_replies(node, batch)
            {
                self.answer_pipeline(node, connection, batch, &replies);
            }
        }
    }

    /// Returns all replies of a batch, once the link and the log together show them.
    fn take_replies(&mut self, node: usize, batch: usize) -> Option<Vec<PipelineReply>> {
        let sent = &self.sent_batches[batch];
        let mut replies: Vec<_> = sent.replies[..sent.received].iter().flatten().cloned().collect();
        let Some(Forwarded { first, .. }) = sent.forwarded else {
            return (sent.received == sent.calls.len()).then_some(replies);
        };
        let process = self.members[node].running_mut();
        let is_term_over = self.oracle.term_of(process.store.applied().max(1)) > sent.term;
        if process.pipelines.outcomes.fates(first).any(|fate| *fate == Fate::Open) {
            assert!(!is_term_over, "{node} has applied a later term, and does not know the fate of {first:?}");
            return None;
        }
        for (at, fate) in (sent.received..).zip(process.pipelines.outcomes.take_fates(first)) {
            if fate != Fate::NotExecuted {
                self.oracle.numbered.check_committed(sent.id(at).expect("it is forwarded"));
                self.counts.replies_from_log += 1;
            } else if is_term_over {
                self.counts.resent_after_term += 1;
            } else {
                self.counts.resent_after_fence += 1;
            }
            replies.push(match fate {
                Fate::NotExecuted => PipelineReply::RETURNED,
                Fate::Replied { status, bytes, .. } => PipelineReply { status: Status::from_byte(status), bytes },
                Fate::Applied(result) => {
                    let reply = reply_by_result(&self.frontend.shared, LEVEL_MAX, &sent.calls[at], result);
                    PipelineReply::of(&reply.expect("only a direct write has no recorded reply"))
                }
                Fate::Open | Fate::ReplyOmitted => panic!("{first:?} is decided, and request {at} is {fate:?}"),
            });
        }
        Some(replies)
    }

    /// Checks the replies up to the last request that was not returned. The others are resent in the next turn.
    fn answer_pipeline(&mut self, node: usize, connection: usize, batch: usize, replies: &[PipelineReply]) {
        let sent = &self.sent_batches[batch];
        let own = &mut self.members[node].running_mut().pipelines.connections[connection];
        own.batch = None;
        let answered = replies.iter().rposition(|reply| reply.status != Status::NotLeader).map_or(0, |last| last + 1);
        for (at, reply) in replies[..answered].iter().enumerate() {
            match reply.status {
                Status::Ok => {
                    own.keys.check_reply(own.unanswered[at], &reply.bytes);
                    self.counts.pipelined += 1;
                }
                // The leader's end has checked that the time was up. The client goes on with new keys.
                Status::Unknown => {
                    *own = PipelineConnection::new(self.random.number());
                    self.counts.pipelines_timed_out += 1;
                    return;
                }
                // Its client gets an error, which is right only if the leader has refused a request of the batch.
                Status::NotLeader => assert!(
                    sent.replies.iter().flatten().any(|made| matches!(made.status, Status::Busy | Status::Unknown)),
                    "request {at} of {:?} has no reply, and cannot be resent: {replies:?}",
                    own.unanswered
                ),
                _ => {}
            }
        }
        for id in (answered..replies.len()).filter_map(|at| sent.id(at)) {
            self.oracle.numbered.note_resent(id);
        }
        own.unanswered.drain(..answered);
        self.oracle.check_own_keys(&own.keys);
    }
}
