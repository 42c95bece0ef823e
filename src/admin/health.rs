//! Health checks. `/livez` reports whether the node needs a restart. `/readyz` reports whether it can serve clients
//! and, with `failure-tolerance`, whether a node can be stopped safely. Quorum loss, a full disk or a missing leader
//! never fail `/livez`, because a restart would not help.

use crate::admin::http::{HttpConnection, HttpRequest, HttpResponse};
use crate::admin::query::Query;
use crate::admin::status::StatusView;
use crate::admin::tolerance::{SURVEY_TIMEOUT, Survey, ToleranceVerdict};
use crate::peers::wire::node_stats::NodeStats;
use crate::raft::RoleName;
use crate::replica::position::Position;
use crate::service::budgets::space::PublishedSpace;
use crate::service::cluster::drain::DrainPhase;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::time::{Duration, Instant};

/// The Raft thread's loop runs at least ten times per second. After a pause this long, `/livez` reports it as stuck.
const LIVENESS_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum value of the `wait` parameter.
const WAIT_MAX: Duration = Duration::from_secs(300);
/// A node whose Raft thread has not run for this long does not count towards the quorum.
const STUCK_AFTER: Duration = Duration::from_secs(3);
/// Name of the query parameter, and of the check that it enables.
const TOLERANCE: &str = "failure-tolerance";

/// Handles `/livez`. `since_tick` is the time since the Raft thread's loop last ran. It is `None` until that thread
/// starts, because recovering or repairing the log may take a long time.
pub(super) fn live(since_tick: Option<Duration>) -> HttpResponse {
    match since_tick.filter(|elapsed| *elapsed > LIVENESS_TIMEOUT) {
        None => HttpResponse::text("200 OK", "ok"),
        Some(elapsed) => {
            let text = format!("the Raft thread has been stuck for {} s; restart this node", elapsed.as_secs());
            HttpResponse::text("503 Service Unavailable", text)
        }
    }
}

/// The query parameters of `/readyz`.
pub(super) struct ReadyOptions<'a> {
    excluded: Vec<&'a str>,
    wait: Duration,
    /// Number of voter failures that the cluster must be able to survive.
    tolerance: Option<usize>,
    verbose: bool,
    /// `draining=404`. After a 404, HAProxy sends no new clients, but keeps the open connections.
    drains_as_404: bool,
}

impl ReadyOptions<'_> {
    /// Ignores unknown parameters, because load balancers add their own. A misspelt `failure-tolerance` is an error: a
    /// 200 without that check would tell the operator that a restart is safe.
    pub(super) fn parse(query: &Query) -> Result<ReadyOptions<'_>, String> {
        let excluded: Vec<&str> = query.values("exclude").flat_map(|names| names.split(',')).collect();
        if let Some(unknown) = excluded.iter().find(|name| !CHECKS.iter().any(|(check, _)| check == *name)) {
            return Err(format!(
                "unknown check `{}`; the checks are {}",
                unknown.escape_debug(),
                CHECKS.map(|(name, _)| name).join(", ")
            ));
        }
        if let Some(name) = query.names().find(|name| *name != TOLERANCE && name.to_ascii_lowercase().contains("toler"))
        {
            return Err(format!("unknown parameter `{}`; write {TOLERANCE}=1", name.escape_debug()));
        }
        if query.values(TOLERANCE).count() > 1 {
            return Err(format!("`{TOLERANCE}` is given more than once"));
        }
        let tolerance = |text: &str| {
            let invalid =
                |_| format!("`{TOLERANCE}={}` is not a number of nodes, such as {TOLERANCE}=1", text.escape_debug());
            text.parse().map_err(invalid)
        };
        let wait = |text: &str| {
            if let Ok(wait) = apexkv_client::input::duration(text)
                && wait <= WAIT_MAX
            {
                return Ok(wait);
            }
            Err(format!(
                "`wait={}` is not a duration of at most {} s, such as wait=60s",
                text.escape_debug(),
                WAIT_MAX.as_secs()
            ))
        };
        Ok(ReadyOptions {
            excluded,
            wait: query.values("wait").next().map(wait).transpose()?.unwrap_or_default(),
            tolerance: query.values(TOLERANCE).next().map(tolerance).transpose()?,
            drains_as_404: query.values("draining").any(|status| status == "404"),
            verbose: query.values("verbose").next().is_some(),
        })
    }
}

/// The results of one run of the readiness checks.
#[derive(Default)]
struct ReadyReport {
    lines: Vec<String>,
    has_failed: bool,
    /// The only reason for the failure is that some node stats have not arrived yet.
    is_undecided: bool,
}

impl ReadyReport {
    fn collect(status: &StatusView, options: &ReadyOptions<'_>, survey: &mut Survey) -> ReadyReport {
        let mut report = ReadyReport::default();
        for (name, check) in CHECKS.iter().filter(|(name, _)| !options.excluded.contains(name)) {
            match check(status) {
                None => report.lines.push(format!("[+] {name}")),
                Some(failure) => report.fail(name, &failure),
            }
        }
        let Some(failures) = options.tolerance else { return report };
        match survey.evaluate(status, &own_health(status), failures) {
            ToleranceVerdict::Tolerated(text) => report.lines.push(format!("[+] {TOLERANCE}: {text}")),
            ToleranceVerdict::NotTolerated(text) => report.fail(TOLERANCE, &text),
            ToleranceVerdict::Undecided(text) => {
                report.is_undecided = !report.has_failed;
                report.fail(TOLERANCE, &text);
            }
        }
        report
    }

    fn fail(&mut self, check: &str, reason: &str) {
        self.has_failed = true;
        self.lines.push(format!("[-] {check}: {reason}"));
    }
}

/// Handles `/readyz` with its parameters `verbose`, `exclude`, `wait`, `draining` and `failure-tolerance`.
pub(super) fn ready(status: &StatusView, request: &HttpRequest, connection: &HttpConnection) -> HttpResponse {
    let options = match ReadyOptions::parse(&request.query) {
        Ok(options) => options,
        Err(reason) => return HttpResponse::text("400 Bad Request", reason),
    };
    let began = Instant::now();
    let mut survey = Survey::begin();
    let mut report = ReadyReport::collect(status, &options, &mut survey);
    let is_final =
        |report: &ReadyReport| !report.has_failed || (!report.is_undecided && began.elapsed() >= options.wait);
    if !is_final(&report) {
        // A survey gets its full time even without `wait`.
        let limit = if options.tolerance.is_some() { options.wait.max(SURVEY_TIMEOUT) } else { options.wait };
        let has_waited = connection.wait_until(limit, || {
            // Start a new survey, so that voters are compared with a recent commit index. Near the deadline, keep the
            // current one: an unfinished survey would blame every voter.
            if survey.is_over() && began.elapsed() + SURVEY_TIMEOUT <= limit {
                survey = Survey::begin();
            }
            report = ReadyReport::collect(status, &options, &mut survey);
            is_final(&report)
        });
        if !has_waited && report.is_undecided {
            return HttpResponse::text("503 Service Unavailable", "too many requests are waiting; try again");
        }
    }
    if report.has_failed && options.drains_as_404 && running(status).is_some() {
        HttpResponse::text("404 Not Found", report.lines.join("\n"))
    } else if report.has_failed {
        HttpResponse::text("503 Service Unavailable", report.lines.join("\n"))
    } else if options.verbose {
        HttpResponse::text("200 OK", report.lines.join("\n"))
    } else {
        HttpResponse::text("200 OK", "ok")
    }
}

/// Returns the node stats that determine whether this node counts towards the quorum.
pub(crate) fn own_health(status: &StatusView) -> NodeStats {
    let position = status.position.latest();
    let turn = status.metrics.raft_turn.elapsed();
    let is_ready = CHECKS.iter().all(|(_, check)| check(status).is_none());
    let space = status.member.get().map(|member| &member.shared.space);
    health_at(&position, space, turn, is_ready)
}

/// `turn` is the time since the Raft thread's loop last ran.
pub(crate) fn health_at(
    position: &Position,
    space: Option<&PublishedSpace>,
    turn: Option<Duration>,
    is_ready: bool,
) -> NodeStats {
    let lacks_segment_room = space.is_some_and(|space| space.lacks_segment_room.load(Relaxed));
    // If a commit needed this disk, the producers that are admitted now would be refused.
    let disks = space.map(|space| *space.disks.lock()).unwrap_or_default();
    let is_fuller_than_majority = disks.refuses_producers && !disks.majority.is_in_headroom();
    NodeStats {
        leads: position.role == Some(RoleName::Leader),
        live: position.able && position.role != Some(RoleName::Learner) && turn.is_some_and(|turn| turn < STUCK_AFTER),
        ready: is_ready,
        short_of_room: position.no_room.is_some() || lacks_segment_room || is_fuller_than_majority,
        applied: position.applied,
        term: position.term,
        ..NodeStats::default()
    }
}

/// Returns the reason if the check fails.
type ReadinessCheck = fn(&StatusView) -> Option<String>;

const CHECKS: [(&str, ReadinessCheck); 6] = [
    ("leader", leader),
    ("member", member),
    ("log", log),
    ("applied", applied),
    ("forward", StatusView::forward_failure),
    ("running", running),
];

fn leader(status: &StatusView) -> Option<String> {
    if status.current().leader.is_some() {
        return None;
    }
    let waits = status.member.get().is_some_and(|member| member.peers.succession().waits());
    let reason =
        if waits { "this node waits, because another cluster serves in place of its own" } else { "none is known" };
    Some(reason.to_owned())
}

fn member(status: &StatusView) -> Option<String> {
    if status.member.get().is_none() {
        return Some("this node is not a member yet; see its log".to_owned());
    }
    let position = status.position.latest();
    let awaits_promotion = position.role == Some(RoleName::Learner) && !status.is_permanent_learner(&position);
    awaits_promotion.then(|| "this node is not a voter yet".to_owned())
}

fn log(status: &StatusView) -> Option<String> {
    if let Some(fork) = status.position.fork() {
        return Some(format!("is forked: {fork}; `apexkv-client status` names the remedy"));
    }
    let position = status.position.latest();
    let Some(member) = status.member.get() else {
        let reason =
            if position.damage.is_some() { "is being repaired from the other nodes" } else { "is not open yet" };
        return Some(reason.to_owned());
    };
    if position.without_state {
        return Some(
            "is open, but the state is not loaded: this node restarts itself once another node has all data".to_owned(),
        );
    }
    if position.damage.is_some() && !position.is_sole_voter() {
        return Some("is corrupt: this node repairs it once the other nodes can continue without it".to_owned());
    }
    if position.floor.term > 0 {
        return Some(format!("is being fetched again: {} of {} entries", position.last.index, position.floor.index));
    }
    member.peers.receives_snapshot().then(|| "a snapshot is being received".to_owned())
}

fn applied(status: &StatusView) -> Option<String> {
    let position = status.position.latest();
    match position.to_apply {
        Some(goal) if position.applied >= goal => stuck(status),
        Some(goal) => Some(format!("{} of {goal} entries", position.applied)),
        None => Some("no leader has reported its commit index yet".to_owned()),
    }
}

/// A follower that gets no entries still forwards commands, but refuses subscribers and watches.
fn stuck(status: &StatusView) -> Option<String> {
    let position = status.current();
    let follows = position.leader.is_some() && position.role != Some(RoleName::Leader);
    let is_stuck = follows && status.member.get()?.shared.time.is_stuck();
    is_stuck.then(|| format!("this node is behind the leader, and stuck at entry {}; check its disk", position.applied))
}

fn running(status: &StatusView) -> Option<String> {
    if status.stop.load(SeqCst) {
        return Some("this node is stopping".to_owned());
    }
    (status.drain_phase() != DrainPhase::None).then(|| "this node is being removed".to_owned())
}
