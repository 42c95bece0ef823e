//! The timeline of a finished run (throughput, leaders, faults and outages) and the availability derived from it. No
//! I/O. [`terminal`] draws it as text, [`page`] renders the HTML report, and [`plot`] draws the report's SVG.

pub(crate) mod page;
pub(crate) mod plot;
pub(crate) mod terminal;

use crate::faults::injected::{InjectedFault, Span};
use crate::faults::schedule::FaultType;
use crate::load::threads::Evidence;
use crate::load::throughput::SLICE;
use std::time::{Duration, Instant};

/// The timeline of one run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Timeline {
    pub(crate) length: Duration,
    /// Client addresses, by node index.
    pub(crate) nodes: Vec<String>,
    /// Number of responses in each slice.
    pub(crate) slices: Vec<u32>,
    /// The index of the leader in each span. Gaps are outages and the time before the first acknowledgement.
    pub(crate) leaders: Vec<(Span, usize)>,
    pub(crate) faults: Vec<InjectedFault>,
    pub(crate) outages: Vec<Span>,
}

/// The fraction of time in which writes were acknowledged, from 0 to 1. A field is `None` if the run had no such
/// period.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Availability {
    /// While no fault was active.
    pub(crate) between: Option<f64>,
    /// While a fault was active.
    pub(crate) during: Option<f64>,
}

impl Timeline {
    /// Builds the timeline of a run. `nodes` are the client addresses, by node index.
    pub(crate) fn of(evidence: &Evidence, nodes: &[String], faults: Vec<InjectedFault>) -> Timeline {
        let at = |instant: Instant| instant.saturating_duration_since(evidence.started);
        let length = at(evidence.ended).max(SLICE);
        let mut outages: Vec<Span> = evidence
            .outages
            .iter()
            .map(|outage| Span { from: at(outage.since), to: at(outage.until).min(length) })
            .collect();
        if let Some(time) = evidence.down_for {
            // An outage that lasts until the end of the run.
            outages.push(Span { from: length.saturating_sub(time), to: length });
        }
        outages.retain(|outage| outage.from < outage.to);
        // A leader that is not among the endpoints gets the next number.
        let mut nodes = nodes.to_vec();
        let mut leaders = Vec::new();
        for (number, (since, endpoint)) in evidence.leaders.iter().enumerate() {
            let node = nodes.iter().position(|node| node == endpoint).unwrap_or(nodes.len());
            if node == nodes.len() {
                nodes.push(endpoint.clone());
            }
            let end = evidence.leaders.get(number + 1).map_or(length, |(next, _)| at(*next));
            leaders.extend(without(Span { from: at(*since), to: end.min(length) }, &outages).map(|span| (span, node)));
        }
        let slices = evidence.throughput.slices().to_vec();
        Timeline { length, nodes, slices, leaders, faults, outages }
    }

    /// Returns the responses per second in each of `columns` equal parts of the run.
    pub(crate) fn rates(&self, columns: usize) -> Vec<f64> {
        let slice = SLICE.as_secs_f64();
        let column = self.length.as_secs_f64() / columns as f64;
        let mut sums = vec![0.0; columns];
        for (number, count) in self.slices.iter().enumerate() {
            let from = number as f64 * slice;
            let to = (number + 1) as f64 * slice;
            let first = (from / column) as usize;
            // A slice that spans several columns is divided among them.
            for (position, sum) in sums.iter_mut().enumerate().skip(first) {
                let column_from = position as f64 * column;
                let column_to = (position + 1) as f64 * column;
                if column_from >= to {
                    break;
                }
                let overlap = to.min(column_to) - from.max(column_from);
                *sum += f64::from(*count) * (overlap / slice).max(0.0);
            }
        }
        sums.into_iter().map(|sum| sum / column).collect()
    }

    /// Returns the fraction of time in which writes were acknowledged.
    pub(crate) fn availability(&self) -> Availability {
        let whole = Span { from: Duration::ZERO, to: self.length };
        let faults: Vec<Span> = self.faults.iter().map(|fault| fault.span).collect();
        let quiet: Vec<Span> = without(whole, &faults).collect();
        // An outage begins after an acknowledgement. A cluster that never answered has no outage and was never
        // available.
        let answered = self.slices.iter().any(|count| *count > 0);
        let share = |spans: &[Span]| {
            let time: Duration = spans.iter().map(Span::length).sum();
            if time.is_zero() {
                return None;
            }
            if !answered {
                return Some(0.0);
            }
            let up: Duration =
                spans.iter().flat_map(|span| without(*span, &self.outages)).map(|span| span.length()).sum();
            Some(up.as_secs_f64() / time.as_secs_f64())
        };
        let broken: Vec<Span> = without(whole, &quiet).collect();
        Availability { between: share(&quiet), during: share(&broken) }
    }

    /// Returns the distinct kinds of fault in the run.
    pub(crate) fn kinds(&self) -> Vec<FaultType> {
        FaultType::ALL
            .into_iter()
            .chain(FaultType::EXTRA)
            .filter(|kind| self.faults.iter().any(|fault| fault.kind == *kind))
            .collect()
    }
}

/// Returns the parts of a span that `others` do not cover.
fn without(span: Span, others: &[Span]) -> impl Iterator<Item = Span> + use<> {
    let mut others: Vec<Span> = others.iter().filter(|other| other.overlaps(&span)).copied().collect();
    others.sort_by_key(|other| other.from);
    let mut left = Vec::new();
    let mut from = span.from;
    for other in others {
        left.push(Span { from, to: other.from });
        from = from.max(other.to);
    }
    left.push(Span { from, to: span.to });
    left.into_iter().filter(|span| span.from < span.to)
}

/// Formats a fraction as a percentage, rounded down so that only exactly 1 shows as 100 %.
pub(crate) fn percent(share: f64) -> String {
    let hundredths = (share * 10_000.0).floor() / 100.0;
    if hundredths == hundredths.trunc() { format!("{hundredths:.0} %") } else { format!("{hundredths:.2} %") }
}

/// Formats the availability as a sentence.
pub(crate) fn availability_text(availability: Availability) -> String {
    match (availability.between.map(percent), availability.during.map(percent)) {
        (Some(between), None) => format!("{between} of the time"),
        (Some(between), Some(during)) => format!("{between} of the time between faults, {during} during them"),
        (None, Some(during)) => format!("{during} of the time, all of it during faults"),
        (None, None) => "unknown".to_owned(),
    }
}

#[cfg(test)]
pub(crate) mod tests;
