//! The watchers. Each has two watches in one stream, and keeps moving it to another node, where it resumes from the
//! revisions that it was sent. A progress request follows the two creations, so it often meets watches that are still
//! catching up.

use super::calls::random_keys;
use super::history::{Delivery, Event, KEYS};
use super::round::Round;
use crate::tls;
use apexkv_chaos::etcd::{Error, list, number};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};
use std::ops::Range;
use std::time::{Duration, Instant};

/// How often a quiet stream looks whether the round has ended, and the pause after an error.
const POLL: Duration = Duration::from_millis(50);
/// The nodes inherit these.
const HISTORY_VARIABLES: [&str; 3] = ["APEXKV_HISTORY_BYTES", "APEXKV_HISTORY_DISK_BYTES", "APEXKV_SEGMENT_BYTES"];

struct Watch {
    keys: Range<u8>,
    /// It has everything up to this revision.
    position: i64,
    /// The nodes in a row that have lacked its history.
    compactions: usize,
}

/// Watches until it has everything up to the end of the round, or the timeout has passed.
pub(super) fn run(round: &Round<'_>, mut node: usize, mut rng: ChaCha8Rng) {
    let mut watches =
        [0..KEYS, random_keys(&mut rng)].map(|keys| Watch { keys, position: round.start, compactions: 0 });
    while !watches.iter().all(|watch| round.has_ended_at(watch.position)) {
        if round.is_overdue() {
            round.findings.lock().behind += 1;
            return;
        }
        if let Err(error) = watch_at(round, node, &mut watches, &mut rng) {
            round.expect_unavailable(node, &error);
            std::thread::sleep(POLL);
        }
        if round.is_calling() {
            // Fall behind.
            std::thread::sleep(Duration::from_millis(rng.random_range(0..150)));
        }
        node = (node + 1) % round.session.settings.etcd_endpoints.len();
    }
}

/// Uses one stream for a while.
fn watch_at(round: &Round<'_>, node: usize, watches: &mut [Watch; 2], rng: &mut ChaCha8Rng) -> Result<(), Error> {
    let settings = &round.session.settings;
    // The second watch sometimes starts wherever the node is.
    let starts_anywhere = rng.random_bool(0.2) && round.is_calling();
    let starts = [watches[0].position + 1, if starts_anywhere { 0 } else { watches[1].position + 1 }];
    let create = |at: usize| {
        let fields =
            json!({"watch_id": at + 1, "start_revision": starts[at], "prev_kv": true, "progress_notify": true});
        json!({"create_request": round.range(&watches[at].keys, fields)})
    };
    let requests = [create(0), create(1), json!({"progress_request": {}})];
    let mut stream =
        tls::etcd_client(&settings.etcd_endpoints[node], settings.attempt_timeout).stream("watch", &requests)?;
    round.findings.lock().streams += 1;
    let was_calling = round.is_calling();
    let until = Instant::now() + Duration::from_millis(rng.random_range(200..1_500));
    let mut is_open = [false; 2];
    while Instant::now() < until
        && was_calling == round.is_calling()
        && !watches.iter().all(|watch| round.has_ended_at(watch.position))
    {
        let Some(reply) = stream.receive_within(POLL)? else { continue };
        let id = number(&reply["watch_id"]);
        let revision = number(&reply["header"]["revision"]);
        let compacted = number(&reply["compact_revision"]);
        let is_canceled_without_reason = reply["canceled"] == true && compacted == 0;
        if ![-1, 1, 2].contains(&id) || is_canceled_without_reason {
            round.violated(format!("node {} sent an unexpected reply to a watch: {reply}", node + 1));
            return Ok(());
        }
        for (at, watch) in watches.iter_mut().enumerate() {
            // The id -1 means all open watches.
            let is_addressed = id == at as i64 + 1 || (id == -1 && is_open[at]);
            if !is_addressed {
                continue;
            }
            if reply["created"] == true {
                is_open[at] = true;
                if starts[at] == 0 {
                    watch.position = revision;
                }
            } else if compacted > 0 {
                skip_if_compacted_everywhere(round, node, watch, compacted);
                return Ok(());
            } else {
                deliver(round, node, watch, revision, list(&reply["events"]));
            }
        }
    }
    Ok(())
}

/// Nobody compacts, so only a budget that the user has lowered shortens a history. Another node may still have it.
fn skip_if_compacted_everywhere(round: &Round<'_>, node: usize, watch: &mut Watch, compacted: i64) {
    let has_own_budget = HISTORY_VARIABLES.iter().any(|name| std::env::var_os(name).is_some());
    if compacted <= watch.position + 1 || !has_own_budget {
        round.violated(format!(
            "node {} canceled a watch at revision {} as compacted up to {compacted}",
            node + 1,
            watch.position
        ));
    }
    watch.compactions += 1;
    if watch.compactions >= round.session.settings.etcd_endpoints.len() {
        watch.position = compacted - 1;
        watch.compactions = 0;
        round.findings.lock().compactions += 1;
    }
}

fn deliver(round: &Round<'_>, node: usize, watch: &mut Watch, reached: i64, events: &[Value]) {
    let received = round.session.microseconds();
    let mut parsed = Vec::new();
    for event in events {
        let pair = round.parse_pair(&event["kv"]);
        let previous = event.get("prev_kv").map(|pair| round.parse_pair(pair));
        if (event["type"] == "DELETE") != (pair.version == 0) {
            round.violated(format!("node {} sent an event of the wrong type: {event}", node + 1));
        }
        parsed.push(Event { pair, previous });
    }
    let delivery = Delivery { node, keys: watch.keys.clone(), from: watch.position, reached, events: parsed, received };
    watch.position = reached;
    watch.compactions = 0;
    round.history.lock().deliveries.push(delivery);
}
