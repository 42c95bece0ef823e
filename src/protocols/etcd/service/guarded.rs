//! Applies bans to watches, locks and elections. Other calls do that themselves, because they move between threads.

use crate::protocols::etcd::call::{Call, Method, Step};
use crate::protocols::etcd::status::Status;
use crate::runtime::crash;
use crate::service::bans::{Bans, RequestLabel};
use crate::service::users::caller::Principal;
use std::sync::Arc;
use std::time::Instant;

/// A call that ends at a banned request, and blames a crash on its latest request.
pub(super) struct GuardedCall {
    call: Box<dyn Call>,
    method: Method,
    principal: Arc<Principal>,
    bans: Arc<Bans>,
    fingerprint: u64,
    refusal: Option<Status>,
}

impl GuardedCall {
    pub(super) fn wrap(
        call: Box<dyn Call>,
        method: Method,
        principal: Arc<Principal>,
        bans: &Arc<Bans>,
    ) -> Box<dyn Call> {
        Box::new(GuardedCall { call, method, principal, bans: Arc::clone(bans), fingerprint: 0, refusal: None })
    }
}

impl Call for GuardedCall {
    fn wants_request(&self) -> bool {
        self.refusal.is_none() && self.call.wants_request()
    }

    fn receive(&mut self, message: Vec<u8>) {
        let label = RequestLabel { permissions: &self.principal.permissions(), command: self.method.name() };
        self.fingerprint = label.fingerprint(0, [&message[..]]);
        if let Err(fault) = self.bans.guard(label, &|| self.fingerprint, || self.call.receive(message)) {
            self.refusal = Some(Status::banned(fault));
        }
    }

    fn end_requests(&mut self) {
        self.call.end_requests();
    }

    fn poll(&mut self, now: Instant) -> Step {
        match &self.refusal {
            Some(status) => Step::End(status.clone()),
            None => crash::blaming(&|| self.fingerprint, || self.call.poll(now)),
        }
    }

    fn cancel(&mut self) -> bool {
        self.call.cancel()
    }

    fn wind_down(&mut self) -> bool {
        self.call.wind_down()
    }

    fn is_evicted(&self) -> bool {
        self.call.is_evicted()
    }
}
