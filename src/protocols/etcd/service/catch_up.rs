//! A call that starts only once this node has applied every write that was acknowledged before it arrived.

use crate::protocols::etcd::call::{Call, Method, Step};
use crate::protocols::etcd::messages::MemberListRequest;
use crate::protocols::etcd::service::unary::{Sender, Unary, UnaryStep};
use crate::protocols::etcd::status::Status;
use prost::Message as _;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(2);

type Start = Box<dyn FnOnce() -> Result<Box<dyn Call>, Status>>;

pub(super) struct AfterCatchUp {
    sender: Sender,
    method: Method,
    stage: CatchUpStage,
    start: Option<Start>,
    /// What the client has sent meanwhile.
    request: Option<Vec<u8>>,
    has_all_requests: bool,
}

enum CatchUpStage {
    /// A linearizable read that needs no permission.
    Asking(Box<Unary>),
    Applying {
        revision: u64,
        deadline: Instant,
    },
    Started(Box<dyn Call>),
}

impl AfterCatchUp {
    pub(super) fn open(sender: Sender, method: Method, start: Start) -> Result<Box<dyn Call>, Status> {
        let read = MemberListRequest { linearizable: true }.encode_to_vec();
        let stage = CatchUpStage::Asking(Box::new(Unary::new(sender.clone(), Method::MemberList, read)?));
        Ok(Box::new(AfterCatchUp { sender, method, stage, start: Some(start), request: None, has_all_requests: false }))
    }

    fn advance(&mut self, now: Instant) -> Result<Step, Status> {
        loop {
            let services = &self.sender.services;
            self.stage = match &mut self.stage {
                CatchUpStage::Asking(read) => {
                    match read.poll(now) {
                        UnaryStep::Pending(time) => return Ok(Step::Pending(Some(time))),
                        // The Go client resumes a watch after any error of this code but "no leader".
                        UnaryStep::Done(Err(status)) if status == Status::NO_LEADER && self.method == Method::Watch => {
                            return Err(Status::TIMED_OUT);
                        }
                        UnaryStep::Done(result) => result?,
                    };
                    let (_, headers) = services.member().ok_or(Status::NO_LEADER)?;
                    let deadline = now + services.node().shared.limits.request_timeout;
                    CatchUpStage::Applying { revision: headers.revision(), deadline }
                }
                CatchUpStage::Applying { revision, deadline } => {
                    let (attached, headers) = services.member().ok_or(Status::NO_LEADER)?;
                    // Until this node has compared its log with a leader's, it may be forked without knowing.
                    let has_compared = headers.position.latest().to_apply.is_some();
                    if has_compared && attached.values.store.applied() >= *revision {
                        CatchUpStage::Started(self.start()?)
                    } else if now < *deadline {
                        return Ok(Step::Pending(Some(now + POLL_INTERVAL)));
                    } else {
                        return Err(Status::TIMED_OUT);
                    }
                }
                CatchUpStage::Started(call) => return Ok(call.poll(now)),
            };
        }
    }

    fn start(&mut self) -> Result<Box<dyn Call>, Status> {
        let start = self.start.take().ok_or(Status::TIMED_OUT)?;
        let mut call = start()?;
        if let Some(request) = self.request.take() {
            call.receive(request);
        }
        if self.has_all_requests {
            call.end_requests();
        }
        // Further requests may be waiting in the transport.
        (self.sender.wake)();
        Ok(call)
    }
}

impl Call for AfterCatchUp {
    fn wants_request(&self) -> bool {
        if let CatchUpStage::Started(call) = &self.stage { call.wants_request() } else { self.request.is_none() }
    }

    fn receive(&mut self, message: Vec<u8>) {
        match &mut self.stage {
            CatchUpStage::Started(call) => call.receive(message),
            _ => self.request = Some(message),
        }
    }

    fn end_requests(&mut self) {
        match &mut self.stage {
            CatchUpStage::Started(call) => call.end_requests(),
            _ => self.has_all_requests = true,
        }
    }

    fn poll(&mut self, now: Instant) -> Step {
        self.advance(now).unwrap_or_else(Step::End)
    }

    fn cancel(&mut self) -> bool {
        match &mut self.stage {
            CatchUpStage::Asking(read) => read.cancel(),
            CatchUpStage::Applying { .. } => false,
            CatchUpStage::Started(call) => call.cancel(),
        }
    }

    fn wind_down(&mut self) -> bool {
        if let CatchUpStage::Started(call) = &mut self.stage { call.wind_down() } else { false }
    }

    fn is_evicted(&self) -> bool {
        matches!(&self.stage, CatchUpStage::Started(call) if call.is_evicted())
    }
}
