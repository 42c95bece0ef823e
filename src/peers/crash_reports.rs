//! Tells the peers which request is crashing this node. Allocates only for TLS, because the heap may be damaged.

use crate::peers::direct_send::SendOutcome;
use crate::peers::links::{LinkHandle, LinkWork};
use crate::peers::shared::PeerContext;
use crate::peers::wire::crash_report;
use std::sync::atomic::Ordering;
use std::thread::sleep;
use std::time::Duration;

/// A link that stays busy for this many milliseconds gets no report, so that the other links still do.
const BUSY_MS_MAX: u32 = 100;
/// The time for a peer to read a report that has arrived. A CPU limit pauses a container for up to 100 ms.
const READING_TIME: Duration = Duration::from_millis(200);

/// Sends the report, and waits until the peers should have read it: the client retries once this process has ended.
pub(super) fn send(shared: &PeerContext, fingerprint: u64) {
    let mut longest_round_trip = Duration::ZERO;
    for (peer, links) in shared.links.0.read().iter() {
        if links.control.connected.load(Ordering::SeqCst) && links.control.takes_crash_reports.load(Ordering::SeqCst) {
            send_on(&links.control, fingerprint);
            let round_trip = shared.stats.of(*peer).and_then(|stats| stats.round_trip);
            longest_round_trip = longest_round_trip.max(round_trip.unwrap_or_default());
        }
    }
    sleep(longest_round_trip / 2 + READING_TIME);
}

fn send_on(link: &LinkHandle, fingerprint: u64) {
    for _ in 0..BUSY_MS_MAX {
        match link.direct.try_send(|out| crash_report::encode(out, fingerprint).is_ok()) {
            SendOutcome::Complete => return,
            SendOutcome::Partial => {
                // If the queue is full, the worker writes the rest with its next message.
                let _ = link.queue.try_send(LinkWork::Finish);
                return;
            }
            SendOutcome::Nothing => sleep(Duration::from_millis(1)),
        }
    }
}
