//! Transactions that list, count or flush keys, and the plain writes that race with them.

use apexkv::keyspace::command::flags::WRITE;
use apexkv::keyspace::command::{Call, Command, KeySpec};
use apexkv::keyspace::txn::{Stop, Txn};
use apexkv::service::fault::{Fault, FaultKind};
use apexkv::service::replies::reply::Reply;

use crate::simulation::oracles::listings::{COUNTED, DATABASE, FLUSHED};
use crate::simulation::world::World;
use crate::simulation::world::requests::{Message, Recipient, args_in, call_in};

/// `LISTING key how then` counts the keys with the command `how`, and goes on as `then` says. Its reply, or the text of
/// its abort, is the count.
static LISTING: Command = Command::new("listing", 4, KeySpec::None, WRITE, |txn, args| {
    let txn = &mut txn.nested();
    let count = count_keys(txn, &args[2])?;
    match &args[3] {
        b"store" => {
            call_in(DATABASE, &[b"SET", &args[1], &[COUNTED, count as u8]]).run(txn)?;
        }
        b"flush" => {
            call_in(DATABASE, &[b"FLUSHDB"]).run(txn)?;
            call_in(DATABASE, &[b"SET", &args[1], FLUSHED]).run(txn)?;
        }
        b"abort" => return Err(Stop::Abort(count.to_string().into())),
        _ => {}
    }
    Ok(Reply::count(count))
});

fn count_keys(txn: &mut Txn<'_>, how: &[u8]) -> Result<usize, Stop> {
    let listing = if how == b"KEYS" { call_in(DATABASE, &[how, b"s*"]) } else { call_in(DATABASE, &[how]) };
    match listing.run(txn)? {
        Reply::Packed(names) => Ok(names.count()),
        Reply::Int(count) => Ok(count as usize),
        other => panic!("{listing:?} is answered with {other:?}"),
    }
}

impl World {
    /// Sometimes sends a few requests at once.
    pub(super) fn send_listings(&mut self, node: usize) {
        if self.quiet || !self.random.per_mille(250) {
            return;
        }
        for _ in 0..3 {
            let key = [b's', b'0' + self.random.below(8) as u8];
            let (floor, call) = match self.random.below(6) {
                0 => (None, call_in(DATABASE, &[b"MSET", &key, b"direct"])),
                1 => (None, call_in(DATABASE, &[b"DEL", &key])),
                2 => (None, call_in(DATABASE, &[b"GETSET", &key, b"executed"])),
                _ => {
                    let how = *self.random.pick(&["KEYS", "DBSIZE"]);
                    let then = *self.random.pick(&["store", "store", "flush", "abort", "reply"]);
                    let args = args_in(DATABASE, &[b"LISTING", &key, how.as_bytes(), then.as_bytes()]);
                    (Some(self.oracle.high_water), Call { command: &LISTING, args })
                }
            };
            self.send_request(node, Recipient::Listing(floor), Message::Call(call));
        }
    }

    /// Checks the count in a reply or an abort.
    pub(super) fn listing_answered(&self, floor: Option<u64>, reply: &Reply<'_>) {
        let Some(floor) = floor else { return };
        let count = match reply {
            Reply::Int(count) => *count as usize,
            Reply::Error(Fault { kind: FaultKind::Invalid, text, .. }) => text.parse().expect("a count"),
            Reply::Error(_) => return,
            other => panic!("a listing is answered with {other:?}"),
        };
        self.oracle.check_key_count(floor, count);
    }
}
