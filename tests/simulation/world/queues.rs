//! A client of two lists. It does not wait for replies, so its commands share entries. The lists cross the inline
//! limit, and lose their heads to DEL, RENAME and COPY.

use apexkv::keyspace::command::flags::WRITE;
use apexkv::keyspace::command::{Call, Command, KeySpec};
use apexkv::keyspace::txn::Stop;
use apexkv::service::fault::{Fault, FaultKind};
use apexkv::service::replies::reply::Reply;

use crate::simulation::oracles::queues::{DATABASE, JOURNAL, LISTS, ListCommand};
use crate::simulation::world::operations::writer_of;
use crate::simulation::world::requests::{Message, Recipient, args_in, call_in};
use crate::simulation::world::{SimEvent, World};

/// `JOURNALED number command…` runs the command, and appends the number to the journal. An error of the command becomes
/// nil.
static JOURNALED: Command = Command::new("journaled", -3, KeySpec::None, WRITE, |txn, args| {
    let inner = call_in(DATABASE, &args.from(2).collect::<Vec<_>>());
    let reply = match inner.run(txn) {
        Err(Stop::Error(Fault { kind: FaultKind::Invalid, .. })) => Reply::Nil,
        reply => txn.detach(reply?)?,
    };
    call_in(DATABASE, &[b"APPEND", JOURNAL, &args[1]]).run(txn)?;
    Ok(reply)
});

impl World {
    /// Sends a few commands.
    pub(crate) fn queue_turn(&mut self) {
        let pause = self.random.between(self.plan.coordination.think);
        self.schedule(self.now + 2 * pause, SimEvent::QueueClient);
        let node = self.choose_server();
        self.send_listings(node);
        for _ in 0..if self.quiet { 0 } else { self.random.between((1, 3)) } {
            let list = self.random.below(2) as usize;
            let (recipient, call) = match self.random.below(40) {
                0 => (Recipient::Queue(None), call_in(DATABASE, &[b"DEL", LISTS[list]])),
                1 => (Recipient::Queue(None), call_in(DATABASE, &[b"DEL", JOURNAL])),
                2 | 3 => self.list_command(list, ListCommand::Rename),
                4 => self.list_command(list, ListCommand::Copy),
                5..10 => self.list_command(list, ListCommand::Move),
                10..22 => self.list_command(list, ListCommand::Pop),
                _ => self.list_command(list, ListCommand::Push),
            };
            self.send_request(node, recipient, Message::Call(call));
        }
    }

    fn list_command(&mut self, list: usize, command: ListCommand) -> (Recipient, Call<'static>) {
        let (number, source, destination) = (self.oracle.queues.begin(list, command), LISTS[list], LISTS[1 - list]);
        let bytes = number.to_le_bytes();
        let item = bytes.repeat(if self.random.per_mille(100) { 260 } else { 2 });
        let inner: &[&[u8]] = match command {
            ListCommand::Push => &[b"RPUSH", source, &item],
            ListCommand::Pop => &[b"LPOP", source],
            ListCommand::Move => &[b"RPOPLPUSH", source, destination],
            ListCommand::Rename => &[b"RENAME", source, destination],
            ListCommand::Copy => &[b"COPY", source, destination, b"REPLACE"],
        };
        let args = args_in(DATABASE, &[&[&b"JOURNALED"[..], &bytes], inner].concat());
        (Recipient::Queue(Some(number)), Call { command: &JOURNALED, args })
    }

    /// Checks the reply to a command in the journal.
    pub(crate) fn queue_answered(&mut self, number: u64, reply: &Reply<'_>) {
        let result = match reply {
            Reply::Error(Fault { kind: FaultKind::Unknown, .. }) => return,
            Reply::Error(_) => return self.oracle.queues.is_refused(number),
            Reply::Nil => 0,
            Reply::Simple(_) => 1,
            Reply::Int(count) => *count as u64,
            Reply::Bytes(item) => writer_of(item),
            other => panic!("list command {number} is answered with {other:?}"),
        };
        self.oracle.queues.is_done(number, result);
    }
}
