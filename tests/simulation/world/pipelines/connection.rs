//! A connection at its client's node. Some have no timeout, so a fate that the log never reveals shows as a client that
//! a healed cluster leaves waiting.

use std::time::Duration;

use apexkv::forward::batch::answer_by_fate;
use apexkv::forward::outbound::leader_timeout_ms;
use apexkv::forward::outcomes::Fate;
use apexkv::forward::verdict::{BatchEnd, BatchStatus, RequestKind, Verdict, count_final};
use apexkv::runtime::deadline::Deadline;
use apexkv::service::fault::Fault;
use apexkv::service::replies::format::Encoded;
use apexkv::storage::files::feature::Feature;
use apexkv::storage::files::membership::LEVEL_MAX;
use apexkv::storage::index::own_origins::OriginReport;
use apexkv_client::protocol::Status;

use crate::simulation::oracles::pipelines::{OwnKeys, PipelineCommand};
use crate::simulation::world::World;
use crate::simulation::world::node::position_of;
use crate::simulation::world::pipelines::commands::{PipelineReply, draw, request_of};
use crate::simulation::world::pipelines::{COMMANDS_MAX, Forwarded, PipelineEvent, SentBatch};

pub(super) struct PipelineConnection {
    keys: OwnKeys,
    unanswered: Vec<PipelineCommand>,
    /// The batch that carries them now.
    batch: Option<usize>,
    deadline: Deadline,
    is_patient: bool,
}

impl PipelineConnection {
    pub(super) fn is_idle(&self) -> bool {
        self.unanswered.is_empty()
    }
}

impl World {
    pub(super) fn new_connection(&mut self, node: usize) -> PipelineConnection {
        let is_patient = self.random.per_mille(500);
        let timeout_ms = self.plan.pipelines.filter(|_| !is_patient).map_or(5_000, |plan| plan.timeout_ms);
        let deadline = Deadline::timeout_ms(self.instant(node), timeout_ms);
        let keys = OwnKeys::new(self.random.number());
        PipelineConnection { keys, unanswered: Vec::new(), batch: None, deadline, is_patient }
    }

    pub(super) fn connection_turn(&mut self, node: usize, connection: usize) {
        let plan = self.plan.pipelines.expect("the plan has pipelines");
        let pause = self.random.between(plan.think);
        self.schedule_step(node, pause, PipelineEvent::Turn { connection });
        let now = self.instant(node);
        let process = self.members[node].running_mut();
        let own = &mut process.pipelines.connections[connection];
        if own.is_patient || own.is_idle() {
            own.deadline = own.deadline.after_progress(now);
        }
        match own.batch {
            Some(batch) if self.random.per_mille(plan.hang_ups) => return self.reconnect(node, connection, batch),
            Some(batch) => return self.watch_link(node, connection, batch),
            None => self.oracle.check_own_keys(&own.keys),
        }
        if own.is_idle() && !self.quiet && Feature::Origins.is_available_at(process.read_queue.level()) {
            own.unanswered = match self.random.between((0, COMMANDS_MAX)) {
                0 => vec![PipelineCommand::EtcdPut],
                count => (0..count).map(|_| draw(&mut self.random, plan.script_ms)).collect(),
            };
        }
        let left = process.shared.long_work.time_left(own.deadline, now);
        if left.is_zero() {
            own.unanswered.clear();
            self.counts.pipelines_refused += 1;
        } else if !own.is_idle() {
            self.send_pipeline(node, connection, left);
        }
    }

    /// Hangs up. The batch may still take effect, so the client goes on with new keys.
    fn reconnect(&mut self, node: usize, connection: usize, batch: usize) {
        if let Some(run) = &self.sent_batches[batch].run {
            run.origin.replies.close();
        }
        if let Some(first) = self.sent_batches[batch].id(0) {
            self.pipelines_of(node).outcomes.close(first);
        }
        self.pipelines_of(node).connections[connection] = self.new_connection(node);
    }

    fn send_pipeline(&mut self, node: usize, connection: usize, left: Duration) {
        let core = self.members[node].running().replica().node();
        let term = core.term();
        let Some(leader) = core.leader().map(position_of) else { return };
        let link = (leader != node).then(|| self.forward_link(node, leader));
        let batch = self.sent_batches.len();
        let pipelines = self.pipelines_of(node);
        let own = &mut pipelines.connections[connection];
        own.batch = Some(batch);
        let timeout_ms = leader_timeout_ms(left);
        let requests: Vec<_> =
            own.unanswered.iter().map(|command| request_of(*command, &own.keys, timeout_ms)).collect();
        let forwarded =
            link.map(|link| Forwarded { link, first: pipelines.outcomes.open(term, requests.len() as u64) });
        self.sent_batches.push(SentBatch { forwarded, ..SentBatch::new(term, requests) });
        match link {
            Some(link) => self.send_on_link(link, leader, PipelineEvent::Run { batch }),
            None => self.run_pipeline(node, batch),
        }
    }

    /// Asks for a fence if the link of a batch has broken and its term goes on, and notices timeouts.
    fn watch_link(&mut self, node: usize, connection: usize, batch: usize) {
        let SentBatch { term, forwarded: Some(Forwarded { link, .. }), .. } = self.sent_batches[batch] else { return };
        let current = self.forward_link(node, link.to);
        if current != link && self.members[node].running_mut().replica().node().term() == term {
            self.ask_for_fence(current, term);
        }
        if self.reports_progress(link) {
            let now = self.instant(node);
            let own = &mut self.pipelines_of(node).connections[connection];
            own.deadline = own.deadline.after_progress(now);
        }
        self.settle_pipelines(node);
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
    pub(crate) fn report_origins(&mut self, node: usize, report: OriginReport) {
        self.pipelines_of(node).outcomes.learn(report);
        self.settle_pipelines(node);
    }

    fn settle_pipelines(&mut self, node: usize) {
        for connection in 0..self.pipelines_of(node).connections.len() {
            if let Some(batch) = self.pipelines_of(node).connections[connection].batch
                && let Some(replies) = self.take_replies(node, connection, batch)
            {
                self.answer_pipeline(node, connection, batch, &replies);
            }
        }
    }

    /// Returns the replies of a batch, once no verdict says to wait. Requests without a reply can be resent.
    fn take_replies(&mut self, node: usize, connection: usize, batch: usize) -> Option<Vec<PipelineReply>> {
        let sent = &self.sent_batches[batch];
        let mut replies: Vec<_> = sent.replies[..sent.received].iter().flatten().cloned().collect();
        let Some(Forwarded { link, first }) = sent.forwarded else {
            return (sent.received == sent.requests.len()).then_some(replies);
        };
        let end = self.open_link(link).is_none().then_some(BatchEnd::Broken);
        let now = self.instant(node);
        let sent = &self.sent_batches[batch];
        let process = self.members[node].running_mut();
        let own = &process.pipelines.connections[connection];
        let has_time = own.is_patient || !process.shared.long_work.time_left(own.deadline, now).is_zero();
        let status = BatchStatus { end, follows_log: true, has_partial_reply: false, has_time };
        let kinds = sent.requests[sent.received..].iter().map(|request| RequestKind::of(request, false));
        let fates = process.pipelines.outcomes.fates(first);
        let verdicts: Vec<_> = kinds.zip(fates).map(|(kind, fate)| status.verdict(kind, fate)).collect();
        assert!(!(has_time && verdicts.contains(&Verdict::Unknown)), "{first:?} is given up early: {verdicts:?}");
        let is_term_over = self.oracle.term_of(process.store.applied().max(1)) > sent.term;
        if verdicts.contains(&Verdict::Wait) {
            assert!(!is_term_over, "{node} has applied a later term, and does not know the fate of {first:?}");
            return None;
        }
        for (at, fate) in (sent.received..).zip(process.pipelines.outcomes.take_fates(first)) {
            match fate {
                Fate::Open => {}
                Fate::NotExecuted if is_term_over => self.counts.resent_after_term += 1,
                Fate::NotExecuted => self.counts.resent_after_fence += 1,
                _ => {
                    self.oracle.numbered.check_committed(sent.id(at).expect("it is forwarded"));
                    self.counts.replies_from_log += 1;
                }
            }
            let mut reply = Encoded::default();
            match verdicts[at - sent.received] {
                Verdict::Resend | Verdict::Refuse => sent.requests[at].answer(&Fault::NO_LEADER.into(), &mut reply),
                _ => answer_by_fate(&sent.requests[at], fate, &process.shared, LEVEL_MAX, &mut reply),
            }
            replies.push(PipelineReply { status: reply.last.status, bytes: reply.bytes });
        }
        replies.truncate(sent.received + count_final(&verdicts));
        Some(replies)
    }

    /// Checks the replies up to the last request that was not returned. The others are resent in the next turn.
    fn answer_pipeline(&mut self, node: usize, connection: usize, batch: usize, replies: &[PipelineReply]) {
        let now = self.instant(node);
        let sent = &self.sent_batches[batch];
        let own = &mut self.members[node].running_mut().pipelines.connections[connection];
        own.batch = None;
        let answered = replies.iter().rposition(|reply| reply.status != Status::NotLeader).map_or(0, |last| last + 1);
        for (at, reply) in replies[..answered].iter().enumerate() {
            match reply.status {
                Status::Ok => {
                    own.keys.check_reply(own.unanswered[at], &reply.bytes);
                    own.deadline = own.deadline.after_progress(now);
                    self.counts.pipelined += 1;
                }
                Status::Unknown => {
                    self.counts.pipelines_timed_out += 1;
                    return self.reconnect(node, connection, batch);
                }
                // The client gets an error, which is right only if a request of the batch was refused or timed out.
                Status::NotLeader => assert!(
                    sent.has_failure() || replies.iter().any(PipelineReply::is_failure),
                    "request {at} of {:?} has no reply, and cannot be resent: {replies:?}",
                    own.unanswered
                ),
                _ => {
                    if let Some(id) = sent.id(at).filter(|_| own.unanswered[at] == PipelineCommand::EtcdPut) {
                        self.oracle.numbered.note_resent(id);
                    }
                    self.counts.pipelines_refused += 1;
                }
            }
        }
        for id in (answered..sent.requests.len()).filter_map(|at| sent.id(at)) {
            self.oracle.numbered.note_resent(id);
        }
        own.unanswered.drain(..answered);
        self.oracle.check_own_keys(&own.keys);
    }
}
