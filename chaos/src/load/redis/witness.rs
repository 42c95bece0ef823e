//! Records the incidents of a connection to the proxy, whichever workload uses that connection.

use super::reply::RedisReply;
use crate::load::proxied::{Incident, IncidentKind};
use parking_lot::Mutex;
use std::io::{Error, ErrorKind};
use std::sync::Arc;
use std::time::Instant;

pub(super) struct Witness {
    incidents: Arc<Mutex<Vec<Incident>>>,
    commands: String,
    sent_at: Instant,
}

impl Witness {
    pub(super) fn new(incidents: Arc<Mutex<Vec<Incident>>>) -> Witness {
        Witness { incidents, commands: "a new connection".to_owned(), sent_at: Instant::now() }
    }

    pub(super) fn note_sent<C: AsRef<[A]>, A: AsRef<str>>(&mut self, commands: &[C]) {
        let names: Vec<&str> = commands.iter().filter_map(|command| command.as_ref().first()).map(A::as_ref).collect();
        self.commands = names.join(", ");
        self.sent_at = Instant::now();
    }

    pub(super) fn note_reply(&self, reply: &RedisReply) {
        match reply {
            RedisReply::Unknown => self.note(IncidentKind::Error("UNKNOWN".to_owned())),
            RedisReply::Refused(text) => self.note(IncidentKind::Error(text.clone())),
            RedisReply::List(replies) => {
                for reply in replies {
                    self.note_reply(reply);
                }
            }
            // The workloads judge these.
            RedisReply::Nil | RedisReply::Text(_) | RedisReply::Number(_) | RedisReply::Error(_) => {}
        }
    }

    pub(super) fn note_error(&self, error: &Error) {
        self.note(match error.kind() {
            ErrorKind::WouldBlock | ErrorKind::TimedOut => IncidentKind::Silence,
            _ => IncidentKind::Closed,
        });
    }

    fn note(&self, kind: IncidentKind) {
        let incident = Incident { kind, commands: self.commands.clone(), during: self.sent_at..Instant::now() };
        self.incidents.lock().push(incident);
    }
}
