//! The calls of one connection.

use crate::protocols::etcd::call::{Call, Head, Method, Service, Step};
use crate::protocols::etcd::service::catch_up::AfterCatchUp;
use crate::protocols::etcd::service::guarded::GuardedCall;
use crate::protocols::etcd::service::keep_alive::KeepAlives;
use crate::protocols::etcd::service::login::{self, Logins};
use crate::protocols::etcd::service::node::Services;
use crate::protocols::etcd::service::unary::{Origin, Sender, Unary, UnaryStep};
use crate::protocols::etcd::service::{cluster, concurrency, snapshot, token};
use crate::protocols::etcd::status::Status;
use crate::protocols::etcd::watch::WatchCall;
use crate::runtime::promise::Waker;
use crate::service::cluster::standing::Standing;
use crate::service::users::caller::{Caller, Principal};
use crate::watch::notifier::refresh;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// Long enough for a client to reconnect, and shorter than the second that it waits after a failure.
const SHUN_TIME: Duration = Duration::from_millis(500);

impl Services {
    /// Returns the service for a new connection, whose `caller` is the user of its certificate. The service logs it in
    /// when a call has a valid token, because an unauthenticated connection gets little memory and is evicted first.
    pub(crate) fn connect(self: &Arc<Self>, caller: Arc<Caller>, address: IpAddr) -> Box<dyn Service> {
        let logins = Arc::new(Logins::new(caller, Arc::clone(&self.tokens)));
        Box::new(Connection { services: Arc::clone(self), logins, address })
    }

    pub(super) fn watch(
        &self,
        principal: Arc<Principal>,
        wake: Waker,
        requires_leader: bool,
        is_grpc: bool,
    ) -> Result<Box<WatchCall>, Status> {
        // The Go client resumes its watches after any error of this code but "no leader".
        let unavailable = if requires_leader { Status::NO_LEADER } else { Status::TIMED_OUT };
        let Some((watches, headers)) = self.host.watches().zip(self.headers.get()) else {
            // A member of etcd lets gRPC clients wait until it has started.
            return Err(if is_grpc { Status::TIMED_OUT } else { unavailable });
        };
        if self.standing() == Standing::Withdrawn && !watches.may_serve(refresh(watches)) {
            return Err(unavailable);
        }
        let metrics = Arc::clone(&self.node().outlet.metrics);
        let headers = Arc::clone(headers);
        Ok(Box::new(WatchCall::new(Arc::clone(watches), principal, headers, metrics, wake, requires_leader, is_grpc)))
    }
}

#[derive(Clone)]
struct Connection {
    services: Arc<Services>,
    logins: Arc<Logins>,
    address: IpAddr,
}

impl Connection {
    fn sender(&self, head: &Head, principal: Arc<Principal>) -> Sender {
        let Head { deadline, requires_leader, leaves_at, is_grpc, .. } = *head;
        let origin = Origin::Client { deadline, requires_leader, leaves_at, is_grpc };
        Sender { services: Arc::clone(&self.services), principal, origin, wake: Arc::clone(&head.wake) }
    }

    fn start(&self, mut head: Head) -> Result<Box<dyn Call>, Status> {
        let method = head.method;
        let principal = self.logins.principal(head.token.take(), method)?;
        let bans = &self.services.node().shared.bans;
        if method == Method::Watch {
            let watch = self.services.watch(Arc::clone(&principal), head.wake, head.requires_leader, head.is_grpc)?;
            return Ok(GuardedCall::wrap(watch, method, principal, bans));
        }
        let sender = self.sender(&head, principal);
        if method == Method::LeaseKeepAlive {
            return Ok(Box::new(KeepAlives::new(sender)));
        }
        if method == Method::Snapshot {
            return AfterCatchUp::open(sender.clone(), method, Box::new(move || snapshot::start(sender)));
        }
        if method.is_recipe() {
            let principal = Arc::clone(&sender.principal);
            return Ok(GuardedCall::wrap(concurrency::open(sender, method), method, principal, bans));
        }
        let login = (method == Method::Authenticate).then(|| (Arc::clone(&self.logins), Arc::clone(&sender.principal)));
        Ok(Box::new(UnaryCall { method, stage: Stage::Open(sender), login }))
    }
}

impl Service for Connection {
    fn open(&mut self, mut head: Head) -> Result<Box<dyn Call>, Status> {
        // Without its data this node knows no users, and would deny a large request.
        if head.method != Method::Watch && self.services.member().is_none() && self.standing() >= head.leaves_at {
            return Err(Status::NO_LEADER);
        }
        // A client that logs in again may still send its old token.
        if head.method == Method::Authenticate {
            head.token = None;
        }
        let lacks_key = head.token.as_deref().is_some_and(token::is_encrypted) && !login::load_key(&self.services);
        if !lacks_key {
            return self.start(head);
        }
        if head.method == Method::Watch && self.services.member().is_none() {
            // It fails in the way that makes its client resume it.
            return self.start(head);
        }
        let sender = self.sender(&head, self.logins.principal(None, head.method)?);
        let method = head.method;
        let connection = self.clone();
        let start = move || {
            login::load_key(&connection.services);
            connection.start(head)
        };
        AfterCatchUp::open(sender, method, Box::new(start))
    }

    fn must_close(&self) -> bool {
        self.logins.has_failed_too_often()
    }

    fn lacks_memory(&self) -> bool {
        self.services.waiting_readers.load(Relaxed) > 0
    }

    fn version(&self) -> String {
        cluster::version()
    }

    fn health(&self, is_serializable: bool) -> Result<(), String> {
        let check = if is_serializable { cluster::local_health } else { cluster::health };
        check(&self.services).map_err(|status| status.message.into_owned())
    }

    fn standing(&self) -> Standing {
        self.services.standing()
    }

    fn shun(&self) {
        let now = Instant::now();
        let mut shunned = self.services.shunned.lock();
        shunned.retain(|_, until| now < *until);
        shunned.insert(self.address, now + SHUN_TIME);
    }

    fn is_shunned(&self) -> bool {
        self.services.shunned.lock().get(&self.address).is_some_and(|until| Instant::now() < *until)
    }

    fn count_denial(&self) {
        self.services.node().outlet.metrics.responses_denied.increment();
        if let Some(remedy) = self.logins.certificate_remedy()
            && let Some(left_out) = self.services.refused_certificates.allow()
        {
            log::warn!(target: "certificate_refused", "etcd port: the certificate of {} {remedy}{left_out}", self.address);
        }
    }
}

/// A call with one request and one reply.
struct UnaryCall {
    method: Method,
    stage: Stage,
    /// For Authenticate: the logins of the connection, and the principal to check.
    login: Option<(Arc<Logins>, Arc<Principal>)>,
}

enum Stage {
    Open(Sender),
    Running(Unary),
    Ended(Status),
}

impl UnaryCall {
    fn start(&mut self, sender: Sender, message: Vec<u8>) -> Result<Unary, Status> {
        let Some((logins, principal)) = &mut self.login else { return Unary::new(sender, self.method, message) };
        *principal = logins.requested(&message)?;
        // The request has the secret, and other nodes get only its hash.
        Unary::new(Sender { principal: Arc::clone(principal), ..sender }, self.method, Vec::new())
    }
}

impl Call for UnaryCall {
    fn wants_request(&self) -> bool {
        matches!(self.stage, Stage::Open(_))
    }

    fn receive(&mut self, message: Vec<u8>) {
        self.stage = match std::mem::replace(&mut self.stage, Stage::Ended(Status::OK)) {
            Stage::Open(sender) => self.start(sender, message).map_or_else(Stage::Ended, Stage::Running),
            other => other,
        };
    }

    fn end_requests(&mut self) {
        if self.wants_request() {
            self.stage = Stage::Ended(Status::NO_REQUEST);
        }
    }

    fn poll(&mut self, now: Instant) -> Step {
        let result = match &mut self.stage {
            Stage::Open(_) => return Step::Pending(None),
            Stage::Ended(status) => return Step::End(status.clone()),
            Stage::Running(call) => match call.poll(now) {
                UnaryStep::Pending(time) => return Step::Pending(Some(time)),
                UnaryStep::Done(result) => result,
            },
        };
        self.stage = Stage::Ended(Status::OK);
        let result = match &self.login {
            Some((logins, principal)) => logins.finish(principal, result),
            None => result,
        };
        result.map_or_else(Step::End, Step::Message)
    }

    fn cancel(&mut self) -> bool {
        matches!(&self.stage, Stage::Running(call) if call.cancel())
    }
}
