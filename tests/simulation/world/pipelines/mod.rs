//! Redis clients that stay at their node and send pipelines, which it runs itself or forwards.
//!
//! The executors, deadlines, reservations, `Outcomes`, fences and the verdict on resending are the real code. The
//! threads that wait around them in the server are events here.
//!
//! | module | contents |
//! |---|---|
//! | `commands` | the commands and their replies |
//! | `connection` | the client's node: sends a batch, learns its fate, and resends |
//! | `links` | forwarding links that delay, fall silent and break |
//! | `leader` | the node that runs a batch, or proposes a fence |
//! | `proxied` | clients behind a proxy, whose batches the leader runs alike |

pub(crate) mod commands;
mod connection;
mod leader;
mod links;
pub(crate) mod proxied;

use std::collections::BTreeMap;
use std::sync::Arc;

use apexkv::dispatch::request::Request;
use apexkv::executor::numbered::NumberedBatch;
use apexkv::forward::outcomes::Outcomes;
use apexkv::replica::event::Slot;
use apexkv::storage::files::origin::RequestId;

use crate::simulation::plan::Time;
use crate::simulation::world::pipelines::commands::PipelineReply;
use crate::simulation::world::pipelines::connection::PipelineConnection;
use crate::simulation::world::pipelines::leader::BatchRun;
use crate::simulation::world::pipelines::links::{ForwardLink, LinkId};
use crate::simulation::world::{ProcessEvent, World};

/// The client ids of the requests of pipelines, and of fences.
pub(crate) const PIPELINES: u64 = u64::MAX - 10;
pub(crate) const FENCES: u64 = u64::MAX - 11;
const CONNECTIONS_PER_NODE: usize = 2;
/// The maximum length of a pipeline.
const COMMANDS_MAX: u64 = 5;

/// A step of a thread of one process. Batches and connections are given by their positions.
pub(crate) enum PipelineEvent {
    Turn {
        connection: usize,
    },
    Run {
        batch: usize,
    },
    /// The link has brought the first `count` replies.
    Replies {
        batch: usize,
        count: usize,
    },
    Fence {
        term: u64,
        id: RequestId,
    },
}

/// A batch, as both of its ends see it.
pub(crate) struct SentBatch {
    term: u64,
    requests: Vec<Request<'static>>,
    /// `None` if it runs on its client's node.
    forwarded: Option<Forwarded>,
    /// Set if it comes from a proxy.
    attached: Option<Attached>,
    /// Set once it has arrived.
    run: Option<BatchRun>,
    /// The replies that the leader has made.
    replies: Vec<Option<PipelineReply>>,
    /// How many of them the client's node has.
    received: usize,
    /// Whether the Raft thread has refused a direct write. The leader may die before it makes that reply.
    has_refused_write: bool,
}

#[derive(Clone, Copy)]
struct Forwarded {
    link: LinkId,
    first: RequestId,
}

struct Attached {
    first: RequestId,
    numbered: Arc<NumberedBatch>,
    /// The chance that the leader has no capacity for direct writes, per mille.
    refusals: u64,
}

impl SentBatch {
    fn new(term: u64, requests: Vec<Request<'static>>) -> SentBatch {
        let replies = vec![None; requests.len()];
        SentBatch {
            term,
            requests,
            forwarded: None,
            attached: None,
            run: None,
            replies,
            received: 0,
            has_refused_write: false,
        }
    }

    /// Whether the leader has refused a request, or let one time out.
    fn has_failure(&self) -> bool {
        self.has_refused_write || self.replies.iter().flatten().any(PipelineReply::is_failure)
    }

    fn id(&self, at: usize) -> Option<RequestId> {
        let first = self.forwarded.map(|sent| sent.first).or(self.attached.as_ref().map(|sent| sent.first));
        first.map(|first| RequestId { number: first.number + at as u64, ..first })
    }
}

/// The part of a process that serves pipelines.
pub(crate) struct NodePipelines {
    pub(crate) outcomes: Outcomes,
    connections: Vec<PipelineConnection>,
    links: BTreeMap<usize, ForwardLink>,
    /// For each fence that has its outcome, whether it was applied.
    fences: BTreeMap<Slot, bool>,
}

impl NodePipelines {
    pub(crate) fn new(source: u64) -> NodePipelines {
        NodePipelines {
            outcomes: Outcomes::new(source),
            connections: Vec::new(),
            links: BTreeMap::new(),
            fences: BTreeMap::new(),
        }
    }
}

impl World {
    /// Connects the clients of a process that has just started.
    pub(crate) fn connect_pipelines(&mut self, node: usize) {
        if self.plan.pipelines.is_none() {
            return;
        }
        for connection in 0..CONNECTIONS_PER_NODE {
            let new = self.new_connection(node);
            self.pipelines_of(node).connections.push(new);
            self.schedule_step(node, 1, PipelineEvent::Turn { connection });
        }
    }

    /// The node must be running.
    pub(crate) fn pipeline_step(&mut self, node: usize, step: PipelineEvent) {
        match step {
            PipelineEvent::Turn { connection } => self.connection_turn(node, connection),
            PipelineEvent::Run { batch } => self.run_pipeline(node, batch),
            PipelineEvent::Replies { batch, count } => self.receive_replies(node, batch, count),
            PipelineEvent::Fence { term, id } => self.propose_fence(node, term, id),
        }
    }

    fn schedule_step(&mut self, node: usize, delay: Time, step: PipelineEvent) {
        self.schedule_on(node, self.now + delay, ProcessEvent::Pipeline(step));
    }

    fn pipelines_of(&mut self, node: usize) -> &mut NodePipelines {
        &mut self.members[node].running_mut().pipelines
    }
}

/// Whether all clients have their replies, except at nodes that cannot follow the log.
pub(crate) fn pipelines_are_answered(world: &World, isolated: u64) -> bool {
    let members = world.members.iter().enumerate();
    let healthy = members.filter(|(node, member)| isolated >> node & 1 == 0 && !member.gone && !member.is_corrupt());
    let mut processes = healthy.filter_map(|(_, member)| member.process.as_ref());
    processes.all(|process| process.pipelines.connections.iter().all(PipelineConnection::is_idle))
}
