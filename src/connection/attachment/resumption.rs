//! What a new attachment asks of the log, and how it answers from the result. These decisions use no threads, sockets
//! or clocks, so the simulator runs them too.

use crate::connection::attachment::frames::Greeting;
use crate::connection::attachment::{Attachment, Exit};
use crate::dispatch::request::Request;
use crate::forward::batch::answer_by_fate;
use crate::forward::log_search::{FoundReplies, LoggedFate, Query};
use crate::forward::outcomes::Fate;
use crate::keyspace::command::flags::BLIND;
use crate::service::fault::Fault;
use crate::service::replies::format::{Encoded, StatusSet};
use crate::service::session::SharedState;

pub(crate) const GAP: Exit = Exit::End(
    "the leader's log lacks the entries that the connection has missed, after a restart or beyond --retain-log-bytes",
);
pub(crate) const DISAGREEMENT: Exit =
    Exit::End("this leader refuses a command that an earlier one has accepted; give all nodes the same limits");
const OVERTAKEN: &str = "the previous leader had no capacity for the request; nothing was done; try again";

impl Attachment {
    /// Fails if the connection has seen more of the log than this node has applied.
    pub(crate) fn check_position(&self, applied: u64) -> Result<(), Exit> {
        if self.cursor.delivered.max(self.floor.unwrap_or(0)) > applied { Err(GAP) } else { Ok(()) }
    }

    /// Whether requests of an earlier attachment may still commit. Those of earlier terms cannot.
    pub(crate) fn needs_fence(&self, greeting: &Greeting) -> bool {
        self.floor.is_some() && greeting.last_term == greeting.term
    }

    pub(crate) fn query(&self, greeting: &Greeting, connection: u64, through: u64) -> Query {
        Query {
            source: self.first_id.source,
            first_command: self.cursor.answered,
            floor: self.floor,
            last_term: greeting.last_term,
            connection,
            delivered: self.subscribed_at.map(|_| self.cursor.delivered),
            events: None,
            through,
        }
    }

    pub(crate) fn note_found(&mut self, found: FoundReplies) {
        self.found = Some(found).filter(|found| !found.fates.is_empty());
    }

    /// Whether the log names this command, or a later one. Such a command must not run: a refused `SET k 1` would
    /// follow a committed `SET k 2`.
    pub(crate) fn is_final(&self, number: u64) -> bool {
        self.found.as_ref().is_some_and(|found| found.fates.range(number..).next().is_some())
    }

    /// Whether the first command without a reply is final.
    pub(crate) fn answers_from_log(&self) -> bool {
        self.is_final(self.cursor.answered)
    }

    /// Takes the fate of the first command without a reply, if the log names that command.
    pub(crate) fn take_fate(&mut self) -> Option<LoggedFate> {
        let mut found = self.found.take()?;
        let fate = found.fates.remove(&self.cursor.answered);
        self.note_found(found);
        fate
    }
}

/// Returns the reply to a final command.
pub(crate) fn reply_from_log(
    request: &Request<'_>,
    fate: Option<Fate>,
    shared: &SharedState,
    level: u32,
) -> Result<Encoded, Exit> {
    let mut out = Encoded::default();
    match fate {
        Some(Fate::Applied(_)) if !request.has(BLIND) => return Err(DISAGREEMENT),
        Some(fate) => answer_by_fate(request, fate, shared, level, &mut out),
        None => request.answer(&Fault::overload(OVERTAKEN).into(), &mut out),
    }
    // Even UNKNOWN is final here.
    out.statuses = StatusSet::default();
    Ok(out)
}
