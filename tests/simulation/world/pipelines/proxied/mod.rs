//! Applications behind one `apexkv proxy`.
//!
//! The real code is the proxy's `Resumable` and `ClusterView`, the frames, the leader's `Attachment`, the search of the
//! log, and all that pipelines use. The threads around them take turns here. RESP, the preamble, blocked commands and
//! subscribers are left to `tests/cluster/proxied`.
//!
//! | module | contents |
//! |---|---|
//! | this file | the proxy's threads, and the status reports |
//! | `application` | sends commands, and checks their replies |
//! | `link` | the two directions of an attachment |
//! | `attachment` | the leader's thread of an attachment |

mod application;
mod attachment;
mod link;

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use apexkv::connection::attachment::frames::{OPENING, Report, Service};
use apexkv::dispatch::node::NodeContext;
use apexkv::executor::fixture::time;
use apexkv::storage::files::feature::Feature;
use apexkv::tools::proxy::resumable::{Close, Resumable};
use apexkv::tools::proxy::view::{ClusterView, NodeAddress, Target};

use self::application::Application;
use self::attachment::{AttachmentThread, NodeSearch};
use self::link::Link;
use crate::simulation::plan::{MILLISECOND, ProxyPlan, SECOND, Time};
use crate::simulation::random::Random;
use crate::simulation::world::node::number_of;
use crate::simulation::world::{SimEvent, World};

const CLUSTER: u128 = 1;
const CONNECTIONS: usize = 3;
const PATIENCE: Duration = Duration::from_secs(3_600);

/// All chances are per mille.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProxyFaults {
    /// The chance that a link breaks at a frame; also that of a long delay.
    pub(crate) breaks: u64,
    pub(crate) late_reports: u64,
    /// The chance that a leader has no capacity for direct writes.
    pub(crate) refusals: u64,
    /// Whether a link falls silent at its next reply.
    pub(crate) loses_replies: bool,
    pub(crate) timeout_ms: u32,
}

impl ProxyFaults {
    pub(crate) fn draw(random: &mut Random) -> ProxyFaults {
        ProxyFaults {
            breaks: random.between((5, 100)),
            late_reports: random.below(600),
            refusals: random.below(400),
            loses_replies: false,
            timeout_ms: *random.pick(&[40, 100, 5_000]),
        }
    }
}

struct Connection {
    application: Application,
    state: Resumable,
    /// Its attachments that either side still has, oldest first.
    attachments: Vec<(Link, AttachmentThread)>,
}

/// What one process does for the proxy.
#[derive(Default)]
struct ServingProcess {
    incarnation: u64,
    reported: Option<(Service, u64)>,
    report_at: Time,
    search: NodeSearch,
}

pub(crate) struct SimulatedProxy {
    pub(crate) faults: ProxyFaults,
    pause: (Time, Time),
    view: ClusterView,
    connections: Vec<Connection>,
    processes: Vec<ServingProcess>,
    /// Each with its time of arrival and its node. Reports overtake each other, as those of different links do.
    reports: Vec<(Time, usize, Report)>,
    /// Attachments need a node, but their decisions do not read it.
    context: Arc<NodeContext>,
}

impl Connection {
    fn new(world: &mut World) -> Connection {
        let state = Resumable::new(world.random.number().into());
        Connection { application: Application::new(world), state, attachments: Vec::new() }
    }

    /// The proxy's thread, as in `tools/proxy/connection.rs`.
    fn turn(&mut self, world: &mut World, view: &ClusterView, faults: ProxyFaults) -> Result<(), Close> {
        let state = &mut self.state;
        let mut out = Vec::new();
        let Some((link, _)) = self.attachments.last_mut().filter(|(link, _)| !link.is_abandoned) else {
            if let Target::Leader(address) = &view.route.target
                && state.needs_attachment()
            {
                state.forget_surviving_leaders(view);
                state.attach(CLUSTER, view.route.term, "proxy", &mut out)?;
                let mut link = Link::new(world, address.resolved.port().into(), view.route.term);
                link.to_leader.send(world, faults, &out[OPENING.len()..]);
                self.attachments.push((link, AttachmentThread::default()));
            }
            return Ok(());
        };
        // The thread may hear of a new term only after it has read that term's commit index.
        let mut ends = link.term != view.route.term && world.random.per_mille(500);
        while !ends && let Some((kind, payload)) = link.to_proxy.receive(world.now) {
            state.receive(kind, &payload, &mut out)?;
            ends = world.random.per_mille(faults.breaks);
        }
        state.pass_input(view.progress.committed.fetch_max(state.floor(), SeqCst), &mut out)?;
        link.to_leader.send(world, faults, &out);
        if ends || link.to_proxy.has_ended(world.now) {
            link.is_abandoned = true;
            link.to_leader.end_at(world.now + world.random.spread((1, SECOND)));
            state.detach()?;
        }
        Ok(())
    }
}

impl SimulatedProxy {
    fn new(world: &mut World, ProxyPlan { pause, faults }: ProxyPlan) -> SimulatedProxy {
        SimulatedProxy {
            faults,
            pause,
            view: ClusterView::new(time(0)),
            connections: (0..CONNECTIONS).map(|_| Connection::new(world)).collect(),
            processes: Vec::new(),
            reports: Vec::new(),
            context: NodeContext::without_log(Arc::default(), 1 << 30),
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.connections.iter().all(|connection| connection.application.is_idle())
    }

    /// Returns the latest term whose leader has got a command.
    pub(crate) fn term_with_input(&self) -> u64 {
        self.connections.iter().map(|connection| connection.application.last_term).max().unwrap_or(0)
    }

    /// Gives each thread a turn.
    fn turn(&mut self, world: &mut World) {
        self.processes.resize_with(world.members.len(), ServingProcess::default);
        for node in 0..self.processes.len() {
            if world.members[node].process.is_some() && world.is_awake(node) {
                self.serve(world, node);
            }
        }
        self.learn(world);
        for connection in &mut self.connections {
            let Connection { application, attachments, state } = connection;
            for at in 0..attachments.len() {
                let search = &mut self.processes[attachments[at].0.node].search;
                let surroundings = attachment::Surroundings {
                    world,
                    search,
                    application,
                    context: &self.context,
                    faults: self.faults,
                };
                attachment::turn(attachments, at, surroundings);
            }
            attachments.retain(|(link, thread)| !link.is_abandoned || !thread.has_ended());
            application.write(world, state);
            let turn = connection.turn(world, &self.view, self.faults);
            connection.application.read(world, &mut connection.state);
            if let Err(close) = turn {
                connection.application.check_close(world, &close);
                world.counts.proxy_closes += 1;
                *connection = Connection::new(world);
            }
        }
    }

    /// A node's status link, and its search of the log.
    fn serve(&mut self, world: &mut World, node: usize) {
        let own = &mut self.processes[node];
        let incarnation = world.members[node].incarnations;
        if own.incarnation != incarnation {
            *own = ServingProcess { incarnation, ..ServingProcess::default() };
            own.search.commit_at_start = world.oracle.commit();
        }
        own.search.turn(world, node);

        let process = world.members[node].running();
        let (service, term) = match process.read_queue.serving() {
            0 => (Service::None, process.replica().node().term()),
            term if Feature::Origins.is_available_at(process.read_queue.level()) => (Service::Attachments, term),
            term => (Service::Plain, term),
        };
        if own.reported == Some((service, term)) && world.now < own.report_at {
            return;
        }
        own.reported = Some((service, term));
        own.report_at = world.now + SECOND;
        let report = Report {
            cluster: CLUSTER,
            node: number_of(node),
            process: incarnation << 8 | node as u64,
            term,
            applied: process.position.latest().applied,
            service,
            members: Vec::new(),
        };
        // The answer of an endpoint repeats a report, and may be the later one.
        for _ in 0..2 {
            let longest = if world.random.per_mille(self.faults.late_reports) { SECOND } else { MILLISECOND };
            self.reports.push((world.now + world.random.below(longest), node, report.clone()));
        }
    }

    fn learn(&mut self, world: &mut World) {
        let now = time(0) + Duration::from_micros(world.now);
        for (_, node, report) in self.reports.extract_if(.., |(at, ..)| *at <= world.now) {
            if report.service == Service::Attachments && report.term < self.view.route.term {
                world.counts.proxy_late_reports += 1;
            }
            let address = NodeAddress { name: node.to_string(), resolved: ([127, 0, 0, 1], node as u16).into() };
            self.view.learn(&report, &address, true, now);
        }
        self.view.tick(now, PATIENCE);
    }
}

impl World {
    pub(crate) fn connect_proxy(&mut self, plan: ProxyPlan) {
        self.proxy = Some(SimulatedProxy::new(self, plan));
        self.schedule(self.now, SimEvent::Proxy);
    }

    pub(crate) fn proxy_turn(&mut self) {
        let mut proxy = self.proxy.take().expect("turns do not nest");
        proxy.turn(self);
        let pause = self.random.between(proxy.pause);
        self.schedule(self.now + pause, SimEvent::Proxy);
        self.proxy = Some(proxy);
    }

    /// Whether the threads of a node's clients can run.
    fn is_awake(&self, node: usize) -> bool {
        self.members[node].paused_until <= self.now && !self.is_partial(node)
    }
}
