//! The KV service on a real store and the real scheduler. The tests choose when a batch runs, when an entry is applied,
//! and when a reply is built.

mod cases;
mod model;
mod random;
mod redis;

use super::fixture::{CLUSTER, Node, Pending};
use super::*;
use crate::protocols::etcd::messages::*;
use crate::replica::outcome::Outcome;
use crate::service::users::identity::ClientIdentity;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::lease_key;
use crate::storage::fixture;
use prost::Message as _;

impl Node {
    fn new() -> Node {
        Node::on(fixture::open())
    }

    fn set(&mut self, key: &str, value: &str) -> u64 {
        self.direct(&[Operation::Set { key: key.as_bytes(), value: value.as_bytes() }])
    }

    fn start(&mut self, request: &Request) -> Pending {
        self.submit(plan_of(request).expect("the shape is valid"))
    }

    fn response(&self, request: &Request, pending: &Pending) -> Result<Response, Status> {
        let executed = pending.lock();
        Ok(response_to(request, &self.reply(|context| executed.as_ref().expect("it is finished").answer(context))?))
    }

    fn call(&mut self, request: &Request) -> Result<Response, Status> {
        match plan_of(request)? {
            Plan::Read(read) => Ok(response_to(request, &self.reply(|context| read.answer(&self.principal, context))?)),
            write => {
                let pending = self.submit(write);
                self.settle();
                self.response(request, &pending)
            }
        }
    }
}

fn plan_of(request: &Request) -> Result<Plan, Status> {
    let (method, bytes) = match request {
        Request::RequestRange(range) => (Method::Range, range.encode_to_vec()),
        Request::RequestPut(put) => (Method::Put, put.encode_to_vec()),
        Request::RequestDeleteRange(delete) => (Method::DeleteRange, delete.encode_to_vec()),
        Request::RequestTxn(txn) => (Method::Txn, txn.encode_to_vec()),
    };
    plan(method, &bytes, &Limits::default())
}

fn response_to(request: &Request, bytes: &[u8]) -> Response {
    let decoded = match request {
        Request::RequestRange(_) => RangeResponse::decode(bytes).map(Response::ResponseRange),
        Request::RequestPut(_) => PutResponse::decode(bytes).map(Response::ResponsePut),
        Request::RequestDeleteRange(_) => DeleteRangeResponse::decode(bytes).map(Response::ResponseDeleteRange),
        Request::RequestTxn(_) => TxnResponse::decode(bytes).map(Response::ResponseTxn),
    };
    decoded.expect("the reply is valid protobuf")
}

fn txn(compare: Vec<Compare>, success: Vec<Request>, failure: Vec<Request>) -> Request {
    let operations =
        |branch: Vec<Request>| branch.into_iter().map(|request| RequestOp { request: Some(request) }).collect();
    Request::RequestTxn(TxnRequest { compare, success: operations(success), failure: operations(failure) })
}
