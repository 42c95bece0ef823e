//! The state machine of one exactly-once write. Uses no sockets and no clock.
//!
//! Every attempt expects the same version of the session, and applying one changes that version, so at most one is ever
//! applied. The write is *in doubt* while an attempt without a known outcome exists. It may then be reported as failed,
//! or move to another session, only after a proof that no such attempt was applied or still can be.

use std::time::Duration;

/// A session, as its client knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Session {
    pub(super) id: u64,
    /// The version of its last write.
    pub(super) version: u64,
}

/// The request to send next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Step {
    Open,
    Write(Session),
    /// An empty write that competes with the attempts in doubt.
    Fence(Session),
    /// Asks which request has changed the session.
    Query(Session),
}

/// The outcome of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Reply {
    Opened(Session),
    /// The write or the fence was applied at this version.
    Applied(u64),
    /// The result of a query.
    Found {
        version: u64,
        request_id: u64,
    },
    /// This attempt had no effect, and another would get the same response: a failed condition, a missing permission,
    /// and so on.
    Refused,
    /// This attempt had no effect, and another may succeed.
    NotNow,
    /// No response, or `UNKNOWN`.
    Lost,
    /// This attempt had no effect, because the session has this other version. 0 means that it is gone.
    Repeated(u64),
    /// No response, but meanwhile the session was seen to have this other version.
    Overtaken(u64),
    /// The cluster has no sessions, as after the restore of an older backup.
    Unsupported,
}

/// How a write ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Verdict {
    /// The last attempt was applied.
    Applied,
    /// An earlier attempt was applied, at this version.
    Recovered(u64),
    /// The last refusal of the write stands. No attempt was applied, or ever will be.
    Refused,
    /// No attempt was applied, or ever will be.
    NotApplied,
    /// An attempt may have been applied. Holds the reason why the client cannot find out.
    Unknown(&'static str),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Machine {
    step: Step,
    request_id: u64,
    ttl: Duration,
    /// When the first attempt in the current session was sent.
    first_sent: Option<Duration>,
    in_doubt: bool,
    /// The write was refused while in doubt.
    is_refused: bool,
}

impl Machine {
    /// Starts a write. It uses the request ids `request_id` and `request_id ^ 1`, which no other write in the session
    /// may use.
    pub(super) fn new(session: Option<Session>, request_id: u64, ttl: Duration) -> Machine {
        Machine {
            step: session.map_or(Step::Open, Step::Write),
            request_id,
            ttl,
            first_sent: None,
            in_doubt: false,
            is_refused: false,
        }
    }

    pub(super) fn step(&self) -> Step {
        self.step
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.in_doubt
    }

    /// After a verdict, returns the session for the next write.
    pub(super) fn session(&self) -> Option<Session> {
        if let Step::Write(session) = self.step { Some(session) } else { None }
    }

    /// Records that the step is about to be sent, and returns its request id.
    pub(super) fn send(&mut self, now: Duration) -> u64 {
        match self.step {
            Step::Write(_) => {
                self.first_sent.get_or_insert(now);
                self.request_id
            }
            Step::Open | Step::Fence(_) | Step::Query(_) => self.request_id ^ 1,
        }
    }

    /// Takes the reply to the step, which arrived before `now`. Without a verdict, the caller sends the next step or
    /// gives up.
    pub(super) fn receive(&mut self, reply: Reply, now: Duration) -> Option<Verdict> {
        match (self.step, reply) {
            (Step::Open, Reply::Opened(session)) => self.go_to(Step::Write(session)),
            (Step::Open, _) | (_, Reply::NotNow) | (Step::Fence(_) | Step::Query(_), Reply::Lost) => None,
            (Step::Write(_), Reply::Lost) => {
                self.in_doubt = true;
                None
            }
            (Step::Write(session), Reply::Applied(version)) => {
                self.end(Session { version, ..session }, Verdict::Applied)
            }
            (Step::Write(session), Reply::Refused) if self.in_doubt => {
                self.is_refused = true;
                self.go_to(Step::Fence(session))
            }
            (Step::Write(session), Reply::Refused) => self.end(session, Verdict::Refused),
            (Step::Write(_), Reply::Unsupported) if !self.in_doubt => self.start_over(),
            (Step::Fence(session), Reply::Applied(version)) => {
                self.end(Session { version, ..session }, Verdict::Refused)
            }
            (Step::Write(session) | Step::Fence(session), Reply::Repeated(version)) => {
                self.session_changed(session, version, now)
            }
            (Step::Write(session) | Step::Fence(session), Reply::Overtaken(version)) => {
                self.in_doubt = true;
                self.session_changed(session, version, now)
            }
            (Step::Query(session), Reply::Found { version, request_id }) if version > session.version => {
                match request_id ^ self.request_id {
                    0 => self.end(Session { version, ..session }, Verdict::Recovered(version)),
                    1 if self.is_refused => self.end(Session { version, ..session }, Verdict::Refused),
                    // A copy of this client, such as a forked process, has taken the session.
                    _ => self.start_over(),
                }
            }
            (Step::Query(_), Reply::Found { .. } | Reply::Repeated(_)) => {
                self.unknown("its session ended before the client could ask")
            }
            _ => self.unknown("the node refused to tell what became of it"),
        }
    }

    /// Ends the write without a further reply.
    pub(super) fn give_up(&mut self) -> Verdict {
        if !self.in_doubt {
            return Verdict::NotApplied;
        }
        // An attempt may still be applied, which would take the next write's version.
        self.step = Step::Open;
        Verdict::Unknown("no leader could tell in time what became of it")
    }

    fn session_changed(&mut self, session: Session, version: u64, now: Duration) -> Option<Verdict> {
        if version > session.version {
            self.in_doubt = true;
            return self.go_to(Step::Query(session));
        }
        // An applied attempt would have kept the session alive for a whole TTL. Half of it allows for clocks that run
        // at different rates.
        let none_applied = version == 0 && self.first_sent.is_some_and(|sent| now.saturating_sub(sent) < self.ttl / 2);
        if self.in_doubt && !none_applied {
            return self.unknown("its session has expired, or the cluster was restored from a backup");
        }
        let verdict = self.is_refused.then_some(Verdict::Refused);
        self.start_over();
        verdict
    }

    fn go_to(&mut self, step: Step) -> Option<Verdict> {
        self.step = step;
        None
    }

    fn start_over(&mut self) -> Option<Verdict> {
        *self = Machine::new(None, self.request_id, self.ttl);
        None
    }

    fn end(&mut self, session: Session, verdict: Verdict) -> Option<Verdict> {
        self.step = Step::Write(session);
        Some(verdict)
    }

    fn unknown(&mut self, reason: &'static str) -> Option<Verdict> {
        self.step = Step::Open;
        Some(Verdict::Unknown(reason))
    }
}

#[cfg(test)]
mod tests;
