//! Which cluster a proxy takes, at its start and after an outage. After a restore, its endpoints may lead to two.

use super::view::NodeAddress;
use crate::connection::attachment::frames::Report;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// After the first answer, the other endpoints get this long.
const SURVEY_TIME: Duration = Duration::from_secs(1);

/// The latest report of an endpoint.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) report: Report,
    pub(super) address: NodeAddress,
    /// Whether its cluster has a leader. That is only asked once a second cluster has answered.
    pub(super) has_leader: Option<bool>,
}

#[derive(Debug)]
pub(super) enum Decision {
    Wait,
    Take(Answer),
    /// Both of these clusters serve.
    Refuse(u128, u128),
}

#[derive(Default)]
pub(super) struct Choice {
    /// By endpoint; `None` if it has given no report.
    answers: BTreeMap<String, Option<Answer>>,
    first_answer_at: Option<Instant>,
}

impl Choice {
    pub(super) fn knows_other_than(&self, cluster: u128) -> bool {
        self.answers.values().flatten().any(|answer| answer.report.cluster != cluster)
    }

    pub(super) fn record(&mut self, endpoint: &str, answer: Option<Answer>, now: Instant) {
        if answer.is_some() {
            self.first_answer_at.get_or_insert(now);
        }
        self.answers.insert(endpoint.to_owned(), answer);
    }

    pub(super) fn decide(&self, endpoints: &[String], now: Instant) -> Decision {
        let is_complete = endpoints.iter().all(|endpoint| self.answers.contains_key(endpoint));
        if !is_complete && self.first_answer_at.is_none_or(|first| now < first + SURVEY_TIME) {
            return Decision::Wait;
        }
        let answers = || self.answers.values().flatten();
        let Some(first) = answers().next() else { return Decision::Wait };
        if !self.knows_other_than(first.report.cluster) {
            return Decision::Take(first.clone());
        }
        let serving = || answers().filter(|answer| answer.has_leader == Some(true));
        let clusters = BTreeSet::from_iter(serving().map(|answer| answer.report.cluster));
        match Vec::from_iter(clusters)[..] {
            [one, other, ..] => Decision::Refuse(one, other),
            _ if answers().any(|answer| answer.has_leader.is_none()) => Decision::Wait,
            _ => serving().next().cloned().map_or(Decision::Wait, Decision::Take),
        }
    }
}

#[cfg(test)]
mod tests;
