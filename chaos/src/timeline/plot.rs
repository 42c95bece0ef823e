//! The timeline as an inline SVG: bars of throughput, and below them a lane for the leaders, one for each kind of
//! fault, and one for outages. Colours are classes that the page's style sheet defines. The page holds two plots, for
//! wide and for narrow screens, because text in an SVG shrinks with it.

use super::Timeline;
use super::terminal::ticks;
use crate::faults::injected::Span;
use crate::screen::{grouped, short_endpoint, short_time};
use std::fmt::{Display, Write};
use std::time::Duration;

/// Height of the bars.
const BARS: f64 = 150.0;
/// Height of a lane.
const LANE: f64 = 24.0;
/// Space above the bars, and below the lanes for the times.
const ABOVE: f64 = 12.0;
const BELOW: f64 = 26.0;
/// Space for the names of lanes.
const LEFT: f64 = 78.0;
const RIGHT: f64 = 14.0;
/// Minimum width of a bar.
const BAR_MIN: f64 = 3.0;
/// Approximate width of a character.
const CHARACTER: f64 = 7.5;
/// Number of node colours in the style sheet; further nodes reuse them.
pub(super) const NODE_COLOURS: usize = 6;

/// A plot being drawn. One unit is one pixel at full size.
struct Plot<'a> {
    timeline: &'a Timeline,
    width: f64,
    height: f64,
    svg: String,
}

/// Draws a plot of this width; `class` is its class on the page.
pub(super) fn draw(timeline: &Timeline, width: f64, class: &str) -> String {
    let lanes = 2 + timeline.kinds().len();
    let height = ABOVE + BARS + lanes as f64 * LANE + BELOW;
    let mut plot = Plot { timeline, width, height, svg: String::new() };
    plot.add(format_args!(
        r#"<svg class="{class}" viewBox="0 0 {width} {height}" role="img" aria-label="Responses, leaders, faults and outages over time">"#
    ));
    plot.times();
    plot.background();
    plot.bars();
    plot.lanes();
    plot.add("</svg>");
    plot.svg
}

impl Plot<'_> {
    fn add(&mut self, text: impl Display) {
        writeln!(self.svg, "{text}").expect("writing to a string does not fail");
    }

    /// Returns the x coordinate of a time.
    fn x(&self, at: Duration) -> f64 {
        LEFT + at.as_secs_f64() / self.timeline.length.as_secs_f64() * (self.width - LEFT - RIGHT)
    }

    /// Draws a rectangle over a span, with a tooltip.
    fn block(&mut self, class: &str, span: Span, y: f64, height: f64, title: &str) {
        let x = self.x(span.from);
        // Short events stay visible.
        let width = (self.x(span.to) - x).max(1.5);
        let title = escape(title);
        self.add(format_args!(
            r#"<rect class="{class}" x="{x:.1}" y="{y:.1}" width="{width:.1}" height="{height:.1}"><title>{title}</title></rect>"#
        ));
    }

    /// Shades faults and outages in the background of the bars.
    fn background(&mut self) {
        let timeline = self.timeline;
        for fault in &timeline.faults {
            self.block("shade", fault.span, ABOVE, BARS, &fault.description);
        }
        for outage in &timeline.outages {
            self.block("dark", *outage, ABOVE, BARS, &outage_title(*outage));
        }
    }

    fn bars(&mut self) {
        let available = self.width - LEFT - RIGHT;
        let columns = self.timeline.slices.len().clamp(1, (available / BAR_MIN) as usize);
        let rates = self.timeline.rates(columns);
        let top = round_up(rates.iter().copied().fold(1.0, f64::max));
        for part in [0.0, 0.5, 1.0] {
            let y = ABOVE + BARS * (1.0 - part);
            let label = grouped((top * part) as u64);
            let end = self.width - RIGHT;
            self.add(format_args!(r#"<line class="grid" x1="{LEFT}" x2="{end}" y1="{y}" y2="{y}"/>"#));
            self.add(format_args!(r#"<text class="scale" x="{}" y="{}">{label}</text>"#, LEFT - 6.0, y + 4.0));
        }
        for (number, rate) in rates.iter().enumerate() {
            let width = available / columns as f64;
            let height = rate / top * BARS;
            let at = self.timeline.length.mul_f64(number as f64 / columns as f64).as_secs_f64();
            let x = LEFT + number as f64 * width;
            let y = ABOVE + BARS - height;
            let title = format!("{} per second at {at:.1} s", grouped(rate.round() as u64));
            // Slightly wider than its column, so that no gap shows between bars.
            let width = width + 0.3;
            self.add(format_args!(
                r#"<rect class="bar" x="{x:.1}" y="{y:.1}" width="{width:.1}" height="{height:.1}"><title>{title}</title></rect>"#
            ));
        }
    }

    fn lanes(&mut self) {
        let timeline = self.timeline;
        let mut y = ABOVE + BARS + 6.0;
        self.name_lane("leader", y);
        for (span, node) in &timeline.leaders {
            let name = short_endpoint(&timeline.nodes[*node]);
            let title = format!("{name} led from {:.1} s for {}", span.from.as_secs_f64(), short_time(span.length()));
            self.block(&format!("node n{}", node % NODE_COLOURS), *span, y, LANE - 6.0, &title);
            let x = self.x(span.from);
            let available = self.x(span.to) - x;
            if available > CHARACTER * (name.chars().count() as f64 + 1.0) {
                self.add(format_args!(
                    r#"<text class="name" x="{:.1}" y="{:.1}">{}</text>"#,
                    x + available / 2.0,
                    y + LANE / 2.0 + 1.0,
                    escape(name)
                ));
            }
        }
        for kind in timeline.kinds() {
            y += LANE;
            self.name_lane(kind.name(), y);
            for fault in timeline.faults.iter().filter(|fault| fault.kind == kind) {
                let from = fault.span.from.as_secs_f64();
                let title = format!("{} at {from:.1} s for {}", fault.description, short_time(fault.span.length()));
                self.block("fault", fault.span, y, LANE - 6.0, &title);
            }
        }
        y += LANE;
        self.name_lane("outages", y);
        for outage in &timeline.outages {
            self.block("outage", *outage, y, LANE - 6.0, &outage_title(*outage));
        }
    }

    fn name_lane(&mut self, name: &str, y: f64) {
        let end = self.width - RIGHT - LEFT;
        self.add(format_args!(r#"<rect class="lane" x="{LEFT}" y="{y}" width="{end}" height="{}"/>"#, LANE - 6.0));
        self.add(format_args!(r#"<text class="scale" x="{}" y="{}">{name}</text>"#, LEFT - 6.0, y + LANE / 2.0 + 1.0));
    }

    fn times(&mut self) {
        let count = if self.width < 600.0 { 4 } else { 10 };
        for (at, label) in ticks(self.timeline.length, count) {
            let x = self.x(at);
            let bottom = self.height - BELOW + 6.0;
            self.add(format_args!(r#"<line class="grid" x1="{x:.1}" x2="{x:.1}" y1="{ABOVE}" y2="{bottom}"/>"#));
            self.add(format_args!(r#"<text class="time" x="{x:.1}" y="{}">{label}</text>"#, bottom + 14.0));
        }
    }
}

fn outage_title(outage: Span) -> String {
    format!("nothing acknowledged from {:.2} s for {}", outage.from.as_secs_f64(), short_time(outage.length()))
}

/// Rounds up to the next round number whose half is also round.
fn round_up(number: f64) -> f64 {
    let power = 10f64.powf(number.log10().floor());
    let mut candidates = [1.0, 2.0, 4.0, 6.0, 8.0, 10.0].into_iter().map(|digit| digit * power);
    // Tolerate rounding errors of sums.
    candidates.find(|round| *round >= number * (1.0 - 1e-9)).unwrap_or(number).max(2.0)
}

/// Escapes text for HTML and SVG.
pub(super) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests;
