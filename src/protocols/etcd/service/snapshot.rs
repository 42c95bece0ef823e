//! Snapshot: streams a backup of this node's state, which a thread of its own reads.
//!
//! etcdctl accepts only the length that a database of etcd has with its checksum. So zeros follow up to a multiple of
//! 512 bytes, and then the SHA-256 of all before it.

use crate::dispatch::backup::{BackupPermit, BackupStream, IDLE_MAX, pin_applied};
use crate::protocols::etcd::call::{Call, Step};
use crate::protocols::etcd::messages::SnapshotResponse;
use crate::protocols::etcd::service::job::message;
use crate::protocols::etcd::service::unary::Sender;
use crate::protocols::etcd::status::{Code, Status, denial};
use crate::runtime::grants::account::LASTING_SHORTAGE;
use crate::runtime::grants::step;
use crate::runtime::memory::Claim;
use crate::runtime::threads;
use crate::service::fault::Fault;
use crate::service::limits::READ_STEP_BYTES;
use crate::service::users::audit::Act;
use apexkv_client::backup::Trailer;
use crossbeam_channel::Receiver;
use sha2::{Digest, Sha256};
use std::time::Instant;

const ALIGNMENT: u64 = 512;
/// The connection's thread encodes each blob without a grant.
const BLOB_BYTES: usize = 64 << 10;
const ABANDONED: Status = Status::constant(Code::Cancelled, "the snapshot was read too slowly; start another");

fn unavailable(fault: Fault) -> Status {
    Status::new(Code::Unavailable, fault.text)
}

fn check_permission(sender: &Sender) -> Result<(), Status> {
    sender.services.require_known_logins()?;
    if sender.principal.permissions().may_back_up() { Ok(()) } else { Err(denial(&sender.principal)) }
}

/// Starts the call, on a node that has caught up.
pub(super) fn start(sender: Sender) -> Result<Box<dyn Call>, Status> {
    check_permission(&sender)?;
    let permit = BackupPermit::take(sender.services.node()).map_err(unavailable)?;
    sender.principal.audit(Act::Backup, "a snapshot through the etcd API");
    let (steps, receiver) = crossbeam_channel::bounded(2);
    let mut output = SnapshotOutput { sender, steps, sha256: Sha256::new(), sent_bytes: 0, expected_bytes: 0 };
    let run = move || {
        let status = output.send_backup(permit).err().unwrap_or(Status::OK);
        // Ignore errors: the client has gone.
        let _ = output.send(Err(status));
    };
    threads::spawn("etcd-snapshot", run).map_err(|error| Status::new(Code::Unavailable, error.to_string()))?;
    Ok(Box::new(SnapshotCall(receiver)))
}

/// Waits for the memory of the next part, as BACKUP does. A node has few backups, and a refusal would end one.
fn read_part(stream: &mut BackupStream, records: &mut Vec<u8>) -> Result<u32, Status> {
    let _step = step::Step::begin();
    step::cover_or_go_on(Claim::Buffer, READ_STEP_BYTES, LASTING_SHORTAGE);
    stream.read(records).map_err(unavailable)
}

/// A reply, or the end of the call.
type SnapshotStep = Result<SnapshotResponse, Status>;

struct SnapshotOutput {
    sender: Sender,
    steps: crossbeam_channel::Sender<SnapshotStep>,
    sha256: Sha256,
    sent_bytes: u64,
    expected_bytes: u64,
}

impl SnapshotOutput {
    fn send_backup(&mut self, permit: BackupPermit) -> Result<(), Status> {
        let pinned = pin_applied(self.sender.services.node(), None).map_err(unavailable)?;
        let state = pinned.expect("only changes can be missing");
        let mut stream = BackupStream::of_state(permit, state).map_err(unavailable)?;
        self.expected_bytes = stream.bytes;
        let mut records = Vec::new();
        let mut count = read_part(&mut stream, &mut records)?;
        let header = stream.header.encode_before(&records);
        let mut trailer = Trailer::behind(&header);
        self.write(&header)?;
        while count > 0 {
            trailer.add(count.into(), &records);
            self.write(&records)?;
            if stream.is_abandoned() {
                return Err(ABANDONED);
            }
            records.clear();
            count = read_part(&mut stream, &mut records)?;
        }
        self.write(&trailer.encode())?;
        self.write(&vec![0; (self.sent_bytes.next_multiple_of(ALIGNMENT) - self.sent_bytes) as usize])?;
        let blob = self.sha256.finalize_reset().to_vec();
        self.send(Ok(SnapshotResponse { header: None, remaining_bytes: 0, blob }))
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), Status> {
        for blob in bytes.chunks(BLOB_BYTES) {
            check_permission(&self.sender)?;
            self.sha256.update(blob);
            self.sent_bytes += blob.len() as u64;
            // An estimate, but some clients stop at 0.
            let remaining_bytes = self.expected_bytes.saturating_sub(self.sent_bytes).max(1);
            self.send(Ok(SnapshotResponse { header: None, remaining_bytes, blob: blob.to_vec() }))?;
        }
        Ok(())
    }

    /// Waits for the client.
    fn send(&self, step: SnapshotStep) -> Result<(), Status> {
        self.steps.send_timeout(step, IDLE_MAX).map_err(|_| ABANDONED)?;
        (self.sender.wake)();
        Ok(())
    }
}

/// Its request has no fields.
struct SnapshotCall(Receiver<SnapshotStep>);

impl Call for SnapshotCall {
    fn wants_request(&self) -> bool {
        true
    }

    fn receive(&mut self, _: Vec<u8>) {}

    fn end_requests(&mut self) {}

    fn poll(&mut self, _: Instant) -> Step {
        match self.0.try_recv() {
            Ok(Ok(reply)) => Step::Message(message(&reply)),
            Ok(Err(status)) => Step::End(status),
            Err(error) if error.is_disconnected() => Step::End(ABANDONED),
            Err(_) => Step::Pending(None),
        }
    }

    fn cancel(&mut self) -> bool {
        false
    }
}
