//! Unlock, Proclaim, Resign and Leader: one KV call each.

use super::queue::{self, Queue};
use super::recipe::{Recipe, parse, parse_leader};
use crate::protocols::etcd::call::{Method, ReplyMessage, Step};
use crate::protocols::etcd::messages::{
    DeleteRangeRequest, DeleteRangeResponse, HeaderResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    PutRequest, RangeResponse, Request, ResignRequest, TxnResponse, UnlockRequest, decode,
};
use crate::protocols::etcd::service::job::message;
use crate::protocols::etcd::service::unary::{Sender, Unary, UnaryStep};
use crate::protocols::etcd::status::{Code, Status};
use prost::Message as _;
use std::time::Instant;

const NO_LEADER_KEY: Status = Status::constant(Code::Unknown, "\"leader\" field must be provided");
const NOT_LEADER: Status = Status::constant(Code::Unknown, "election: not leader");
const NO_LEADER: Status = Status::constant(Code::Unknown, "election: no leader");

pub(super) struct Single {
    method: Method,
    call: Unary,
}

impl Single {
    pub(super) fn new(sender: Sender, method: Method, request: &[u8]) -> Result<Single, Status> {
        let (kv_method, kv_request) = match method {
            Method::Unlock => {
                let UnlockRequest { key } = decode(request)?;
                let key = queue::shortened(&key).to_vec();
                (Method::DeleteRange, DeleteRangeRequest { key, ..DeleteRangeRequest::default() }.encode_to_vec())
            }
            Method::Proclaim => {
                let ProclaimRequest { leader, value } = decode(request)?;
                let LeaderKey { key, rev, lease, .. } = leader.ok_or(NO_LEADER_KEY)?;
                let key = queue::shortened(&key).to_vec();
                let put = Request::RequestPut(PutRequest { key: key.clone(), value, lease, ..PutRequest::default() });
                (Method::Txn, queue::if_created_at(key, rev, put).encode_to_vec())
            }
            Method::Resign => {
                let LeaderKey { key, rev, .. } = decode::<ResignRequest>(request)?.leader.ok_or(NO_LEADER_KEY)?;
                let key = queue::shortened(&key).to_vec();
                (Method::Txn, queue::if_created_at(key.clone(), rev, queue::delete(key)).encode_to_vec())
            }
            _ => (Method::Range, Queue::named(&decode::<LeaderRequest>(request)?.name).first().encode_to_vec()),
        };
        Ok(Single { method, call: Unary::new(sender, kv_method, kv_request)? })
    }

    fn translate(&self, reply: &ReplyMessage) -> Result<ReplyMessage, Status> {
        let header = match self.method {
            Method::Unlock => parse::<DeleteRangeResponse>(reply)?.header,
            Method::Proclaim | Method::Resign => {
                let TxnResponse { header, succeeded, .. } = parse(reply)?;
                if !succeeded && self.method == Method::Proclaim {
                    return Err(NOT_LEADER);
                }
                header
            }
            _ => {
                let RangeResponse { header, mut kvs, .. } = parse_leader(reply)?;
                let leader = kvs.pop().ok_or(NO_LEADER)?;
                return Ok(message(&LeaderResponse { header, kv: Some(leader) }));
            }
        };
        Ok(message(&HeaderResponse { header }))
    }
}

impl Recipe for Single {
    fn poll(&mut self, now: Instant) -> Result<Step, Status> {
        Ok(match self.call.poll(now) {
            UnaryStep::Pending(time) => Step::Pending(Some(time)),
            UnaryStep::Done(result) => Step::Message(self.translate(&result?)?),
        })
    }
}
