//! Observe: sends the first key of a queue, each of its later values, and then those of its successors.

use super::changes::{Change, Changes};
use super::queue::Queue;
use super::recipe::{Recipe, outwaits, parse_leader};
use crate::protocols::etcd::call::{Method, Step};
use crate::protocols::etcd::messages::{
    EventType, KeyValue, LeaderRequest, LeaderResponse, RangeResponse, ResponseHeader, WatchCreateRequest, decode,
};
use crate::protocols::etcd::service::job::message;
use crate::protocols::etcd::service::unary::{Sender, Unary, UnaryStep};
use crate::protocols::etcd::status::Status;
use prost::Message as _;
use std::time::Instant;

pub(super) struct Observer {
    sender: Sender,
    queue: Queue,
    phase: Phase,
    /// That of the last read.
    header: ResponseHeader,
    /// The key that was sent last, without its value.
    leader: Option<KeyValue>,
}

enum Phase {
    Reading(Unary),
    /// Watches the leader's key, or the whole queue while that is empty.
    Watching(Changes),
}

impl Observer {
    pub(super) fn new(sender: Sender, request: &[u8]) -> Result<Observer, Status> {
        let queue = Queue::named(&decode::<LeaderRequest>(request)?.name);
        let phase = read(&sender, &queue)?;
        Ok(Observer { sender, queue, phase, header: ResponseHeader::default(), leader: None })
    }

    fn watch(&self, first: Option<&KeyValue>) -> Result<Phase, Status> {
        let (key, range_end) = match first {
            Some(first) => (first.key.clone(), Vec::new()),
            None => (self.queue.start.clone(), self.queue.end.clone()),
        };
        let start_revision = self.header.revision + 1;
        let request = WatchCreateRequest { key, range_end, start_revision, ..WatchCreateRequest::default() };
        Ok(Phase::Watching(Changes::watch(&self.sender, vec![request])?))
    }

    fn send(&mut self, kv: KeyValue) -> Step {
        self.leader = Some(KeyValue { key: kv.key.clone(), mod_revision: kv.mod_revision, ..KeyValue::default() });
        let header = ResponseHeader { revision: self.header.revision.max(kv.mod_revision), ..self.header.clone() };
        Step::Message(message(&LeaderResponse { header: Some(header), kv: Some(kv) }))
    }

    fn read_again(&mut self) -> Result<(), Status> {
        self.phase = read(&self.sender, &self.queue)?;
        Ok(())
    }

    fn has_sent(&self, kv: &KeyValue) -> bool {
        self.leader.as_ref().is_some_and(|sent| sent.key == kv.key && sent.mod_revision == kv.mod_revision)
    }
}

fn read(sender: &Sender, queue: &Queue) -> Result<Phase, Status> {
    Ok(Phase::Reading(Unary::new(sender.clone(), Method::Range, queue.first().encode_to_vec())?))
}

impl Recipe for Observer {
    fn is_evicted(&self) -> bool {
        matches!(&self.phase, Phase::Watching(changes) if changes.is_evicted())
    }

    fn poll(&mut self, now: Instant) -> Result<Step, Status> {
        loop {
            match &mut self.phase {
                Phase::Watching(changes) => match changes.poll(now)? {
                    Change::Pending(time) => return Ok(Step::Pending(time)),
                    Change::Event(event) => {
                        let is_put = event.r#type == i32::from(EventType::Put);
                        let kv = event.kv.unwrap_or_default();
                        // The first key of an empty queue leads.
                        let is_leader = self.leader.as_ref().is_none_or(|leader| leader.key == kv.key);
                        if is_leader && is_put {
                            return Ok(self.send(kv));
                        }
                        if is_leader {
                            self.read_again()?;
                        }
                    }
                    Change::Unknown => self.read_again()?,
                },
                Phase::Reading(call) => {
                    let mut reply: RangeResponse = match call.poll(now) {
                        UnaryStep::Pending(time) => return Ok(Step::Pending(Some(time))),
                        UnaryStep::Done(Err(status)) if outwaits(&self.sender, &status) => {
                            self.read_again()?;
                            continue;
                        }
                        UnaryStep::Done(result) => parse_leader(&result?)?,
                    };
                    let first = reply.kvs.pop();
                    self.header = reply.header.unwrap_or_default();
                    self.phase = self.watch(first.as_ref())?;
                    match first {
                        Some(first) if self.has_sent(&first) => {}
                        Some(first) => return Ok(self.send(first)),
                        None => self.leader = None,
                    }
                }
            }
        }
    }
}
