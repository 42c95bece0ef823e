//! Draws the timeline as text, 80 columns wide. Returns lines with their colours and prints nothing.

use super::Timeline;
use crate::faults::injected::Span;
use crate::screen::{Colour, grouped, short_endpoint};
use std::time::Duration;

/// Columns of the labels.
const LABEL: usize = 10;
/// Columns of the time axis.
const COLUMNS: usize = 68;
/// Columns of a whole line.
const WIDTH: usize = LABEL + COLUMNS;
/// Lines of the bars.
const BAR_LINES: usize = 3;
/// Characters of a bar from empty to full.
const EIGHTHS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
const NOTHING: char = '·';
/// The symbol of each node, by index.
const SYMBOLS: &[u8] = b"123456789abcdefghijklmnopqrstuvwxyz";

/// A line and its colour.
pub(crate) type ColouredLine = (Option<Colour>, String);

/// Draws a timeline.
pub(crate) fn draw(timeline: &Timeline) -> Vec<ColouredLine> {
    let mut lines = vec![(None, axis(timeline.length))];
    lines.extend(bars(&timeline.rates(COLUMNS)).into_iter().map(|line| (None, line)));
    lines.push((Some(Colour::Cyan), line("leader", timeline, |column| leader_in(timeline, column))));
    for kind in timeline.kinds() {
        let mark = |column: Span| {
            let fault = timeline.faults.iter().find(|fault| fault.kind == kind && fault.span.overlaps(&column))?;
            Some(if let [node] = fault.victims[..] { symbol_of(node) } else { '*' })
        };
        lines.push((Some(Colour::Yellow), line(kind.name(), timeline, mark)));
    }
    let down = |column: Span| timeline.outages.iter().any(|outage| outage.overlaps(&column)).then_some('!');
    let colour = (!timeline.outages.is_empty()).then_some(Colour::Red);
    lines.push((colour, line("outages", timeline, down)));
    lines.extend(legend(timeline).into_iter().map(|line| (None, line)));
    lines
}

/// Draws one line. `character` maps the span of each column to its character.
fn line(label: &str, timeline: &Timeline, character: impl Fn(Span) -> Option<char>) -> String {
    let part = timeline.length / COLUMNS as u32;
    let column = |number: u32| Span { from: part * number, to: part * (number + 1) };
    let text: String = (0..COLUMNS as u32).map(|number| character(column(number)).unwrap_or(NOTHING)).collect();
    format!("{label:<LABEL$}{text}")
}

/// Returns the symbol of the node that was leader for the longest part of the column.
fn leader_in(timeline: &Timeline, column: Span) -> Option<char> {
    let common = |span: &Span| span.to.min(column.to).saturating_sub(span.from.max(column.from));
    let inside = timeline.leaders.iter().filter(|(span, _)| span.overlaps(&column));
    inside.max_by_key(|(span, _)| common(span)).map(|(_, node)| symbol_of(*node))
}

fn symbol_of(node: usize) -> char {
    SYMBOLS.get(node).map_or('?', |mark| char::from(*mark))
}

/// Draws the time axis.
fn axis(length: Duration) -> String {
    let mut text = format!("{:<LABEL$}", "Timeline");
    for (at, label) in ticks(length, 7) {
        let column = LABEL + (at.as_secs_f64() / length.as_secs_f64() * COLUMNS as f64).round() as usize;
        // The last label must end within the line.
        let column = column.min(WIDTH - label.len());
        if column >= text.len() {
            text = format!("{text:<column$}{label}");
        }
    }
    text
}

/// Draws the throughput bars, with their scale in the label column.
fn bars(rates: &[f64]) -> Vec<String> {
    let top = rates.iter().copied().fold(0.0, f64::max);
    // Every rate above zero shows at least the smallest bar. The subtraction tolerates rounding errors of sums.
    let scale = |rate: f64| if top > 0.0 { (rate / top * (BAR_LINES * 8) as f64 - 1e-6).ceil() as usize } else { 0 };
    let labels = [grouped(top.round() as u64), "answers".to_owned(), "a second".to_owned()];
    let line = |number: usize| {
        let below = (BAR_LINES - 1 - number) * 8;
        let text: String = rates.iter().map(|rate| EIGHTHS[scale(*rate).saturating_sub(below).min(8)]).collect();
        format!("{:<LABEL$}{}", labels[number], text).trim_end().to_owned()
    };
    (0..BAR_LINES).map(line).collect()
}

/// Draws the legend, which maps symbols to node addresses.
fn legend(timeline: &Timeline) -> Vec<String> {
    let mut entries: Vec<String> = timeline
        .nodes
        .iter()
        .enumerate()
        .map(|(node, endpoint)| format!("{} {}", symbol_of(node), short_endpoint(endpoint)))
        .collect();
    if timeline.faults.iter().any(|fault| fault.victims.len() != 1) {
        entries.push("* several".to_owned());
    }
    let mut lines = Vec::new();
    let mut text = format!("{:<LABEL$}", "nodes");
    for entry in entries {
        if text.len() > LABEL && text.len() + 3 + entry.chars().count() > WIDTH {
            lines.push(text);
            text = " ".repeat(LABEL);
        }
        if text.len() > LABEL {
            text += "   ";
        }
        text += &entry;
    }
    lines.push(text);
    lines
}

/// Returns round times and their labels for an axis: the start and at most `count` more.
pub(super) fn ticks(length: Duration, count: u32) -> Vec<(Duration, String)> {
    let rounds = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 21_600, 86_400, 604_800];
    let step =
        rounds.into_iter().find(|step| length.as_secs() / step <= u64::from(count)).unwrap_or(length.as_secs().max(1));
    let label = |seconds: u64| match step {
        ..60 => format!("{seconds} s"),
        60..3_600 => format!("{} min", seconds / 60),
        _ => format!("{} h", seconds / 3_600),
    };
    (0..=length.as_secs() / step).map(|number| (Duration::from_secs(number * step), label(number * step))).collect()
}

#[cfg(test)]
mod tests;
