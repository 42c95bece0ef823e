//! The Lock and Election services. The client's node runs the recipes of etcd's `concurrency` package on the client's
//! behalf, as KV calls and watches with its permissions. So they exclude all other users of these recipes, and a change
//! of leader is as invisible as for those calls.
//!
//! A name has a *queue*: the keys `NAME/LEASE`, in the order of their creation. The first one holds the lock, or leads.
//!
//! | file | contents |
//! |---|---|
//! | `recipe` | what all calls share |
//! | `queue` | the KV requests on a queue |
//! | `changes` | waits for a key to change |
//! | `contender` | Lock and Campaign |
//! | `observer` | Observe |
//! | `single` | Unlock, Proclaim, Resign and Leader, which are one KV call each |

mod changes;
mod contender;
mod observer;
mod queue;
mod recipe;
mod single;

use crate::protocols::etcd::call::{Call, Method, Step};
use crate::protocols::etcd::service::unary::{Origin, Sender};
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::grants::step::{FREE_STEP_BYTES, poll_cover};
use recipe::{Recipe, Shortage};
use std::time::Instant;

/// Starts a call of these services. Its request follows.
pub(super) fn open(mut sender: Sender, method: Method) -> Box<dyn Call> {
    if let Origin::Client { is_grpc, .. } = &mut sender.origin {
        // The replies to the steps are decoded here, so they must arrive whole.
        *is_grpc = false;
    }
    Box::new(RecipeCall { method, step_bytes: 0, shortage: Shortage::default(), stage: Stage::Open(sender) })
}

struct RecipeCall {
    method: Method,
    /// The memory that a poll may take, to start the next KV call.
    step_bytes: usize,
    shortage: Shortage,
    stage: Stage,
}

enum Stage {
    Open(Sender),
    Running(Box<dyn Recipe>),
    Ended(Status),
}

fn start(sender: Sender, method: Method, request: &[u8]) -> Result<Box<dyn Recipe>, Status> {
    Ok(match method {
        Method::Lock | Method::Campaign => Box::new(contender::Contender::new(sender, method, request)?),
        Method::Observe => Box::new(observer::Observer::new(sender, request)?),
        _ => Box::new(single::Single::new(sender, method, request)?),
    })
}

/// In these services etcd gives no error a code. Those on which clients log in or try again keep theirs.
fn as_in_etcd(status: Status) -> Status {
    if status == Status::LEASE_NOT_FOUND || status == Status::EMPTY_KEY {
        Status { code: Code::Unknown, ..status }
    } else {
        status
    }
}

impl Call for RecipeCall {
    fn wants_request(&self) -> bool {
        matches!(self.stage, Stage::Open(_))
    }

    fn receive(&mut self, message: Vec<u8>) {
        if let Stage::Open(sender) = &self.stage {
            self.step_bytes = if self.method.waits() { self.method.recipe_bytes(message.len()) } else { 0 };
            self.stage = start(sender.clone(), self.method, &message).map_or_else(Stage::Ended, Stage::Running);
        }
    }

    fn end_requests(&mut self) {
        if self.wants_request() {
            self.stage = Stage::Ended(Status::NO_REQUEST);
        }
    }

    fn poll(&mut self, now: Instant) -> Step {
        let step = match &mut self.stage {
            Stage::Open(_) => Ok(Step::Pending(None)),
            Stage::Running(_) if self.step_bytes > FREE_STEP_BYTES && !poll_cover(self.step_bytes) => {
                self.shortage.next_try(now).map(|time| Step::Pending(Some(time)))
            }
            Stage::Running(recipe) => {
                self.shortage.end();
                recipe.poll(now)
            }
            Stage::Ended(status) => Err(status.clone()),
        };
        step.unwrap_or_else(|status| Step::End(as_in_etcd(status)))
    }

    fn cancel(&mut self) -> bool {
        false
    }

    fn is_evicted(&self) -> bool {
        matches!(&self.stage, Stage::Running(recipe) if recipe.is_evicted())
    }
}
