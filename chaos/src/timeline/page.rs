//! Renders the report as one self-contained HTML page, without external scripts, fonts or images. The page is also
//! well-formed XML, follows the reader's light or dark preference, and fits a phone.

use super::plot::{self, NODE_COLOURS, escape};
use super::{Timeline, availability_text};
use crate::load::report::RunReport;
use crate::screen::{short_endpoint, short_time};
use std::fmt::Write;

/// Widths of the two plots on the page. The style sheet shows the one that fits the screen.
const WIDE: f64 = 960.0;
const NARROW: f64 = 380.0;

const STYLE: &str = include_str!("page.css");

/// The heading of the page.
pub(crate) struct Heading {
    /// The title.
    pub(crate) subject: String,
    /// Time, seed, cluster and clients.
    pub(crate) facts: Vec<String>,
    /// The command that repeats the run.
    pub(crate) command: String,
}

/// Renders the page.
pub(crate) fn render(heading: &Heading, report: &RunReport, timeline: &Timeline) -> String {
    let outcome = if report.verdict.is_good() {
        "good"
    } else if report.verdict.is_violation() {
        "bad"
    } else {
        "open"
    };
    let mut page = String::new();
    let mut add = |text: &str| {
        page += text;
        page.push('\n');
    };
    let subject = escape(&heading.subject);
    add("<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\"/>");
    add("<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>\n<meta name=\"color-scheme\" \
         content=\"light dark\"/>");
    add(&format!("<title>{subject}</title>\n<style>\n{STYLE}</style>\n</head>\n<body>\n<main>"));
    add(&format!("<h1>{subject}</h1>\n<p class=\"facts\">{}</p>", escape(&heading.facts.join(" · "))));
    add(&format!("<p class=\"verdict {outcome}\">{}</p>", escape(&report.headline)));
    if !report.details.is_empty() {
        add(&format!("<pre>{}</pre>", escape(&report.details.join("\n"))));
    }
    add(&format!("<p><strong>Available</strong> {}</p>", escape(&availability_text(timeline.availability()))));
    add("<figure>\n<figcaption>Responses per second, leaders, faults and outages</figcaption>");
    add(&plot::draw(timeline, WIDE, "wide"));
    add(&plot::draw(timeline, NARROW, "narrow"));
    add(&format!("{}\n</figure>", legend(timeline)));
    add("<h2>Numbers</h2>\n<dl>");
    for row in &report.rows {
        let wrong = if row.is_bad { " class=\"wrong\"" } else { "" };
        add(&format!("<dt>{}</dt><dd{wrong}>{}</dd>", escape(row.label), escape(&row.lines.join("\n"))));
    }
    add("</dl>");
    add(&faults(timeline));
    add(&format!("<h2>Repeat this run</h2>\n<pre>{}</pre>", escape(&heading.command)));
    add("<p class=\"facts\">The seed decides the faults and their times, not their effect.</p>\n</main>\n</body>\n\
         </html>");
    page
}

fn legend(timeline: &Timeline) -> String {
    let node = |(number, endpoint): (usize, &String)| {
        let name = escape(short_endpoint(endpoint));
        format!("<span><i class=\"n{}\"></i>{} is {name}</span>", number % NODE_COLOURS, number + 1)
    };
    let mut entries: Vec<String> = timeline.nodes.iter().enumerate().map(node).collect();
    entries.push("<span><i class=\"fault-mark\"></i>fault</span>".to_owned());
    entries.push("<span><i class=\"outage-mark\"></i>outage</span>".to_owned());
    format!("<p class=\"legend\">{}</p>", entries.join(" "))
}

fn faults(timeline: &Timeline) -> String {
    if timeline.faults.is_empty() {
        return "<p>No faults were injected.</p>".to_owned();
    }
    let mut text = format!("<h2>Faults</h2>\n<details>\n<summary>All {}</summary>\n<table>\n", timeline.faults.len());
    text += "<tr><th>at</th><th>for</th><th>what</th></tr>\n";
    for fault in &timeline.faults {
        let at = fault.span.from.as_secs_f64();
        let time = short_time(fault.span.length());
        let what = escape(&fault.description);
        writeln!(text, "<tr><td>{at:.1} s</td><td>{time}</td><td>{what}</td></tr>")
            .expect("writing to a string does not fail");
    }
    text + "</table>\n</details>"
}

#[cfg(test)]
mod tests;
