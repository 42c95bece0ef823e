//! The Prometheus text exposition format, version 0.0.4. A family is one metric name with all its label sets. The
//! format requires a family's samples to be contiguous.

use crate::runtime::metrics::{HistogramSnapshot, MetricSample, MetricValue};
use std::fmt::Write;

pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// Collects metric families, in the order of their first samples.
#[derive(Default)]
pub(crate) struct MetricsText {
    families: Vec<Family>,
}

struct Family {
    name: String,
    kind: &'static str,
    help: &'static str,
    samples: String,
}

impl MetricsText {
    /// Adds a counter. `metric` is a name with its labels. It gets the prefix `apexkv_` unless it starts with
    /// `process_`.
    pub(crate) fn counter(&mut self, metric: &str, help: &'static str, number: f64) {
        self.number("counter", metric, help, number);
    }

    pub(crate) fn gauge(&mut self, metric: &str, help: &'static str, number: f64) {
        self.number("gauge", metric, help, number);
    }

    /// Adds a metric, unless it appears only in STATUS.
    pub(super) fn metric(&mut self, figure: &MetricSample) {
        if let Some(metric) = figure.metric {
            self.value(metric, figure.help, &figure.value);
        }
    }

    pub(crate) fn value(&mut self, metric: &str, help: &'static str, value: &MetricValue) {
        match value {
            MetricValue::Total(number) => self.counter(metric, help, *number as f64),
            MetricValue::Level(number) => self.gauge(metric, help, *number as f64),
            MetricValue::Seconds(number) => self.gauge(metric, help, *number),
            MetricValue::Times(counts) => self.histogram(metric, help, counts),
        }
    }

    fn number(&mut self, kind: &'static str, metric: &str, help: &'static str, number: f64) {
        let (family, labels) = self.family(kind, metric, help);
        family.sample("", labels, number);
    }

    fn histogram(&mut self, metric: &str, help: &'static str, counts: &HistogramSnapshot) {
        let (family, labels) = self.family("histogram", metric, help);
        let comma = if labels.is_empty() { "" } else { "," };
        for (bound, count) in counts.cumulative() {
            let bound = if bound.is_finite() { bound.to_string() } else { "+Inf".to_owned() };
            family.sample("_bucket", &format!("{labels}{comma}le=\"{bound}\""), count as f64);
        }
        family.sample("_sum", labels, counts.seconds());
        family.sample("_count", labels, counts.count() as f64);
    }

    /// Finds or creates the family of `metric`. Also returns its labels, without the braces.
    fn family<'a>(&mut self, kind: &'static str, metric: &'a str, help: &'static str) -> (&mut Family, &'a str) {
        let (name, labels) = metric.split_once('{').unwrap_or((metric, ""));
        let name = if name.starts_with("process_") { name.to_owned() } else { format!("apexkv_{name}") };
        let at = self.families.iter().position(|family| family.name == name).unwrap_or(self.families.len());
        if at == self.families.len() {
            self.families.push(Family { name, kind, help: help.trim(), samples: String::new() });
        }
        (&mut self.families[at], labels.trim_end_matches('}'))
    }

    pub(crate) fn finish(self) -> String {
        let mut text = String::new();
        for Family { name, kind, help, samples } in self.families {
            // Writing to a string cannot fail.
            let _ = write!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{samples}");
        }
        text
    }
}

impl Family {
    fn sample(&mut self, suffix: &str, labels: &str, number: f64) {
        let (open, close) = if labels.is_empty() { ("", "") } else { ("{", "}") };
        // Writing to a string cannot fail.
        let _ = writeln!(self.samples, "{}{suffix}{open}{labels}{close} {number}", self.name);
    }
}

/// Escapes `text` for use as a label value.
pub(super) fn label(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

#[cfg(test)]
mod tests;
