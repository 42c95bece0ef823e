//! The commands of pipelines as real calls, and the encoding of their replies.

use apexkv::dispatch::request::{Action, Request};
use apexkv::keyspace::command::flags::WRITE;
use apexkv::keyspace::command::{Call, Command, KeySpec};
use apexkv::keyspace::txn::{Stop, Txn};
use apexkv::service::fault::FaultKind;
use apexkv::service::replies::format::{ReplyFormat, ReplyWriter};
use apexkv::service::replies::reply::Reply;
use apexkv_client::protocol::Status;

use crate::simulation::oracles::pipelines::{DATABASE, OwnKeys, PipelineCommand, decimal};
use crate::simulation::plan::MILLISECOND;
use crate::simulation::random::Random;
use crate::simulation::world::executors::{EARLY_ENDS, WORKED};
use crate::simulation::world::requests::call_in;

pub(crate) const FORMAT: ReplyFormat = ReplyFormat::new(encode, 0);
const SHARED: &[u8] = b"shared";
pub(super) const ETCD_KEY: &[u8] = b"put";

static INCREMENT_SHARED: Command = Command::new("incrshared", 2, KeySpec::First, WRITE, |txn, args| {
    call(&[b"INCR", SHARED]).run(txn)?;
    let own = call(&[b"INCR", &args[1]]);
    let reply = own.run(txn)?;
    txn.detach(reply)
});

static SCRIPT: Command = Command::new("script", 3, KeySpec::First, WRITE, |txn, args| {
    let ms: u64 = args.text(2).parse().expect("a number");
    txn.in_database(0).get(ETCD_KEY)?;
    let left = txn.get(b"left")?.map(|entry| entry.version);
    work(txn, ms.min(20))?;
    if left != txn.get(b"right")?.map(|entry| entry.version) {
        work(txn, 1_000)?;
        return Ok(Reply::bytes("half of an MSET"));
    }
    work(txn, ms)?;
    call(&[b"INCR", &args[1]]).run(txn).and_then(|reply| txn.detach(reply))
});

fn work(txn: &mut Txn<'_>, ms: u64) -> Result<(), Stop> {
    for _ in 0..ms / 10 {
        WORKED.set(10 * MILLISECOND);
        txn.check_reads().inspect_err(|_| EARLY_ENDS.set(EARLY_ENDS.get() + 1))?;
    }
    Ok(())
}

/// An encoded reply. `NotLeader` means that the request is returned, and `Busy` that it is refused.
#[derive(Clone, Debug)]
pub(super) struct PipelineReply {
    pub(super) status: Status,
    pub(super) bytes: Vec<u8>,
}

impl PipelineReply {
    pub(super) fn of(reply: &Reply<'_>) -> PipelineReply {
        let mut bytes = Vec::new();
        let status = FORMAT.append(reply, &mut bytes);
        PipelineReply { status, bytes }
    }

    /// Whether the request was refused, or has timed out.
    pub(super) fn is_failure(&self) -> bool {
        matches!(self.status, Status::Busy | Status::Unknown)
    }
}

fn encode(out: &mut ReplyWriter<'_>, _: u64, reply: &Reply<'_>) -> Status {
    match reply {
        Reply::Error(fault) if fault.lacks_leader() => return Status::NotLeader,
        Reply::Error(fault) if matches!(fault.kind, FaultKind::Unknown) => return Status::Unknown,
        Reply::Error(fault) if matches!(fault.kind, FaultKind::Busy(_) | FaultKind::Failed | FaultKind::ReadOnly) => {
            return Status::Busy;
        }
        Reply::Nil => out.bytes.extend_from_slice(b"nil"),
        Reply::Simple(_) | Reply::Version(_) => out.bytes.extend_from_slice(b"OK"),
        Reply::Int(number) => out.bytes.extend_from_slice(number.to_string().as_bytes()),
        Reply::Bytes(bytes) => out.bytes.extend_from_slice(bytes),
        other => panic!("a command of a pipeline is answered with {other:?}"),
    }
    Status::Ok
}

/// Pops outnumber pushes, so that many find the list empty.
pub(super) fn draw(random: &mut Random, script_ms: u64) -> PipelineCommand {
    if random.per_mille(10) {
        return PipelineCommand::Script(random.between((0, script_ms)));
    }
    let value = random.below(1_000_000);
    *random.pick(&[
        PipelineCommand::Get,
        PipelineCommand::Set(value),
        PipelineCommand::SetIfAbsent(value),
        PipelineCommand::Delete,
        PipelineCommand::Increment,
        PipelineCommand::Push(value),
        PipelineCommand::Pop,
        PipelineCommand::Pop,
        PipelineCommand::IncrementShared,
        PipelineCommand::ResetShared,
        PipelineCommand::SetPair,
    ])
}

pub(super) fn request_of(command: PipelineCommand, keys: &OwnKeys, timeout_ms: u32) -> Request<'static> {
    let OwnKeys { number_key, list_key, .. } = keys;
    let call = match command {
        PipelineCommand::Get => call(&[b"GET", number_key]),
        PipelineCommand::Set(value) => call(&[b"SET", number_key, &decimal(value)]),
        PipelineCommand::SetIfAbsent(value) => call(&[b"SETNX", number_key, &decimal(value)]),
        PipelineCommand::Delete => call(&[b"DEL", number_key]),
        PipelineCommand::Increment => call(&[b"INCR", number_key]),
        PipelineCommand::Push(item) => call(&[b"RPUSH", list_key, &item.to_le_bytes()]),
        PipelineCommand::Pop => call(&[b"LPOP", list_key]),
        PipelineCommand::IncrementShared => Call { command: &INCREMENT_SHARED, ..call(&[b"INCR", number_key]) },
        PipelineCommand::ResetShared => call(&[b"SET", SHARED, b"0"]),
        PipelineCommand::Script(ms) => Call { command: &SCRIPT, ..call(&[b"INCRBY", number_key, &decimal(ms)]) },
        PipelineCommand::SetPair => call(&[b"MSET", b"left", b"", b"right", b""]),
        // Stands for a write that needs an executor. The leader runs a real Put in its place.
        PipelineCommand::EtcdPut => call(&[b"INCR", ETCD_KEY]),
    };
    Request { action: Action::Call(call), format: FORMAT, timeout_ms }
}

fn call(parts: &[&[u8]]) -> Call<'static> {
    call_in(DATABASE, parts)
}
