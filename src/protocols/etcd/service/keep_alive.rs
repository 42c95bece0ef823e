//! The keep-alive stream. Each request is a unary call of its own. They run side by side, and are answered in their
//! order.

use crate::protocols::etcd::call::{Call, Method, ReplyMessage, Step};
use crate::protocols::etcd::service::unary::{Sender, Unary, UnaryStep};
use crate::protocols::etcd::status::{Code, Status};
use crate::service::limits::ETCD_KEEP_ALIVES_MAX;
use std::collections::VecDeque;
use std::time::Instant;

pub(super) struct KeepAlives {
    sender: Sender,
    renewals: VecDeque<Renewal>,
    has_ended: bool,
}

enum Renewal {
    Running(Box<Unary>),
    Done(Result<ReplyMessage, Status>),
}

impl KeepAlives {
    pub(super) fn new(sender: Sender) -> KeepAlives {
        KeepAlives { sender, renewals: VecDeque::new(), has_ended: false }
    }
}

impl Call for KeepAlives {
    fn wants_request(&self) -> bool {
        self.renewals.len() < ETCD_KEEP_ALIVES_MAX
    }

    fn receive(&mut self, message: Vec<u8>) {
        let call = Unary::new(self.sender.clone(), Method::LeaseKeepAlive, message);
        self.renewals
            .push_back(call.map_or_else(|status| Renewal::Done(Err(status)), |call| Renewal::Running(Box::new(call))));
    }

    fn end_requests(&mut self) {
        self.has_ended = true;
    }

    fn poll(&mut self, now: Instant) -> Step {
        let mut next = None;
        for renewal in &mut self.renewals {
            let Renewal::Running(call) = renewal else { continue };
            match call.poll(now) {
                UnaryStep::Pending(time) => next = Some(next.map_or(time, |next: Instant| next.min(time))),
                UnaryStep::Done(result) => *renewal = Renewal::Done(result),
            }
        }
        match self.renewals.pop_front_if(|renewal| matches!(renewal, Renewal::Done(_))) {
            Some(Renewal::Done(Ok(message))) => Step::Message(message),
            // The lease may still exist, and this code makes the client try again.
            Some(Renewal::Done(Err(Status { code: Code::ResourceExhausted | Code::Internal, message }))) => {
                Step::End(Status { code: Code::Unavailable, message })
            }
            Some(Renewal::Done(Err(status))) => Step::End(status),
            _ if self.has_ended && self.renewals.is_empty() => Step::End(Status::OK),
            _ => Step::Pending(next),
        }
    }

    fn cancel(&mut self) -> bool {
        self.renewals.retain(|renewal| matches!(renewal, Renewal::Running(call) if call.cancel()));
        !self.renewals.is_empty()
    }
}
