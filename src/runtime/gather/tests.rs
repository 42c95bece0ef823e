//! Runs the gatherer against a model of a server with one commit in flight, in steps of 10 microseconds.

use super::*;

const STEP: u64 = 10;
const RUN: u64 = 3_000_000;

#[derive(Clone, Copy)]
enum Load {
    /// These clients send their next request when they have a reply, one every 20 microseconds.
    Closed(usize),
    /// Requests arrive at this interval, whatever the replies.
    Open(u64),
}

#[derive(Debug, Default, PartialEq)]
struct Totals {
    requests: u64,
    commits: u64,
    latency: u64,
}

fn run(load: Load, commit_time: u64, gathers: bool) -> Totals {
    let start = Instant::now();
    let mut gatherer = Gatherer::default();
    let mut gather: Option<Gather> = None;
    // The arrival times of the requests in the inbox, and of those taken.
    let mut inbox = Vec::new();
    let mut taken = VecDeque::new();
    let mut totals = Totals::default();
    // When the commit in flight is done, and its number of requests.
    let mut commit: Option<(u64, usize)> = None;
    let mut answered = if let Load::Closed(clients) = load { clients } else { 0 };
    for now in (0..RUN).step_by(STEP as usize) {
        match load {
            Load::Closed(_) if answered > 0 && now % 20 == 0 => {
                answered -= 1;
                inbox.push(now);
            }
            Load::Open(interval) if now % interval == 0 => inbox.push(now),
            _ => {}
        }
        let time = start + Duration::from_micros(now);
        let committed = commit.take_if(|(done, _)| *done <= now);
        let is_open = gatherer.poll(inbox.len(), time).is_none();
        let is_due = is_open && gather.is_some();
        let count = if is_open { inbox.len() } else { 0 };
        if committed.is_none() && count == 0 && !is_due {
            continue;
        }
        taken.extend(inbox.drain(..count));
        for arrived in taken.drain(..committed.map_or(0, |(_, requests)| requests)) {
            totals.requests += 1;
            totals.latency += now - arrived;
            answered += 1;
        }
        if commit.is_none() && !taken.is_empty() {
            commit = Some((now + commit_time, taken.len()));
            totals.commits += 1;
        }
        let turn = Turn {
            taken: count,
            queued: inbox.len(),
            submitted: totals.requests + taken.len() as u64,
            answered: totals.requests,
        };
        if gathers {
            gather = gatherer.after(turn, time);
        }
    }
    totals
}

#[test]
fn few_clients_and_low_rates_are_never_delayed() {
    for commit_time in [200, 1_200, 10_000] {
        for load in [Load::Closed(1), Load::Closed(CROWD - 1), Load::Open(commit_time / 2), Load::Open(3 * commit_time)]
        {
            assert_eq!(run(load, commit_time, true), run(load, commit_time, false));
        }
    }
}

#[test]
fn many_waiting_clients_share_fewer_commits() {
    for (clients, commit_time) in [(32, 300), (64, 600), (64, 1_500), (64, 5_000), (64, 11_000)] {
        let [with, without] = [true, false].map(|gathers| run(Load::Closed(clients), commit_time, gathers));
        assert!(
            3 * with.commits * without.requests < 2 * without.commits * with.requests,
            "{clients}: {with:?} and {without:?}"
        );
    }
}

#[test]
fn all_clients_share_each_slow_commit() {
    let Totals { requests, commits, .. } = run(Load::Closed(64), 2_500, true);
    assert!(requests >= 63 * commits, "{requests} requests in {commits} commits");
}

#[test]
fn requests_that_arrive_at_their_own_pace_are_hardly_delayed() {
    for (interval, commit_time) in
        [(20, 300), (50, 600), (100, 1_200), (200, 1_800), (200, 5_000), (500, 11_000), (500, 40_000)]
    {
        let [with, without] = [true, false].map(|gathers| run(Load::Open(interval), commit_time, gathers));
        assert!(100 * with.latency < 103 * without.latency, "every {interval}: {with:?} and {without:?}");
    }
}

#[test]
fn a_commit_that_never_ends_holds_no_request_for_long() {
    let mut gatherer = Gatherer::default();
    let start = Instant::now();
    let stuck = Turn { taken: 0, queued: 0, submitted: 100, answered: 0 };
    let gather = gatherer.after(Turn { taken: 100, ..stuck }, start);
    assert_eq!(gather, Some(Gather { count: usize::MAX, until: start + COMMIT_WAIT_MIN }));
    assert_eq!(gatherer.after(stuck, start + COMMIT_WAIT_MIN / 2), gather, "other events do not extend the wait");
    assert_eq!(gatherer.after(stuck, start + COMMIT_WAIT_MIN), None);
    // A new leader replaces the entries.
    assert_eq!(gatherer.after(Turn { submitted: 50, ..stuck }, start + 2 * COMMIT_WAIT_MIN), None);
}

#[test]
fn refused_requests_take_no_memory_while_an_entry_stays_unanswered() {
    let mut gatherer = Gatherer::default();
    let start = Instant::now();
    let cut_off = Turn { taken: 1, queued: 0, submitted: 100, answered: 99 };
    for ms in 0..1_000 {
        gatherer.after(cut_off, start + Duration::from_millis(ms));
    }
    assert_eq!(gatherer.turns.len(), 1);
    gatherer.after(Turn { answered: 100, ..cut_off }, start + Duration::from_secs(1));
    assert_eq!((gatherer.turns.len(), gatherer.in_flight), (0, 0));
}

#[test]
fn the_wait_follows_the_usual_commit_and_not_a_stalled_one() {
    let mut gatherer = Gatherer::default();
    let mut now = Instant::now();
    let mut waits = Vec::new();
    for (entry, ms) in (1..).zip([3, 3, 3, 900, 3, 10, 10, 50, 50, 50]) {
        gatherer.after(Turn { taken: 1, queued: 0, submitted: entry, answered: entry - 1 }, now);
        now += Duration::from_millis(ms);
        gatherer.after(Turn { taken: 0, queued: 0, submitted: entry, answered: entry }, now);
        waits.push(gatherer.commit_wait.as_millis());
    }
    assert_eq!(waits, [4, 4, 9, 9, 9, 9, 25, 25, 25, 4]);
}
