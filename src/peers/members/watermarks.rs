//! Peer watermarks: what a node durably remembers of each peer, stored in the file `marks`.
//!
//! A peer's identity and term are on disk before any of its messages count. Newer terms and acknowledgements are
//! written within a second, or when the link closes. That is enough to detect a rolled-back peer, because every running
//! node that counted its acknowledgement still has it in memory.
//!
//! The payload of the slot file is little-endian: version (2 bytes, 1), count (2), then for each peer: node (4), uuid
//! (16), boot (8), nonce (8), term seen (8), acknowledged term and index (8 + 8). It is empty until the first hello
//! from a peer.

use std::collections::BTreeMap;
use std::time::Instant;

use parking_lot::Mutex;

use crate::error::{Error, Result};
use crate::peers::members::identity::{IdentityError, IdentityVerdict, ThisNode, Watermark, judge};
use crate::peers::members::known_members::KnownMembers;
use crate::peers::wire::handshake::Hello;
use crate::raft::{NodeId, highest_term};
use crate::replica::position::PublishedPosition;
use crate::storage::files::fields::{Fields, Put};
use crate::storage::files::slots::SlotFile;

const VERSION: u16 = 1;

/// The watermarks of all peers. The table's lock is never held during I/O, so a stalled disk delays only the handshakes
/// that must write.
#[derive(Debug)]
pub struct Watermarks {
    own: NodeId,
    table: Mutex<WatermarkTable>,
    file: Mutex<SlotFile>,
    started: Instant,
    /// This node's durable term when it started.
    start_term: u64,
}

#[derive(Debug)]
struct WatermarkTable {
    now: BTreeMap<NodeId, Watermark>,
    stored: BTreeMap<NodeId, Watermark>,
}

impl Watermarks {
    /// Loads the watermarks from the newest payload of their slot file. `own` is this node's number and `term` its
    /// durable term.
    pub fn open(
        file: SlotFile,
        payload: &[u8],
        known_members: &KnownMembers,
        own: NodeId,
        term: u64,
    ) -> Result<Watermarks> {
        let stored = decode_stored(payload)?;
        let now = remembered(payload, known_members, own)?;
        Ok(Watermarks {
            own,
            table: Mutex::new(WatermarkTable { now, stored }),
            file: Mutex::new(file),
            started: Instant::now(),
            start_term: term,
        })
    }

    /// Adds new members and forgets those that have left.
    pub fn follow(&self, known_members: &KnownMembers) {
        sync_with_members(&mut self.table.lock().now, known_members, self.own);
    }

    /// Returns the highest term that an honest peer can have reached by now.
    pub fn highest_term(&self) -> u64 {
        highest_term(self.start_term, self.started.elapsed().as_secs())
    }

    /// Returns a peer's watermark, or `None` if it is not a member.
    pub fn of(&self, peer: Option<NodeId>, position: &PublishedPosition) -> Option<Watermark> {
        self.table.lock().current(peer, position).copied()
    }

    /// Checks a peer whose messages will count for quorums. If it is accepted, its identity and term are durable when
    /// this returns. Fails on a disk error, after which nothing from the peer may count.
    pub fn admit(
        &self,
        ours: ThisNode<'_>,
        peer: Option<NodeId>,
        hello: &Hello,
        position: &PublishedPosition,
    ) -> Result<IdentityVerdict> {
        let mut table = self.table.lock();
        if let Err(refusal) = judge(ours, table.current(peer, position), hello) {
            return Ok(Err(refusal));
        }
        let highest = self.highest_term();
        if hello.term > highest {
            return Ok(Err(IdentityError::Leap { id: hello.id.clone(), theirs: hello.term, highest }));
        }
        if let Some(mark) = peer.and_then(|peer| table.now.get_mut(&peer)) {
            mark.boot = hello.boot;
            mark.nonce = hello.nonce;
            mark.term_seen = mark.term_seen.max(hello.term);
        }
        drop(table);
        self.store_unless(|table| {
            let known = |watermarks: &BTreeMap<NodeId, Watermark>| {
                watermarks.get(&peer?).map(|mark| (mark.uuid, mark.boot, mark.nonce, mark.term_seen))
            };
            known(&table.now) == known(&table.stored)
        })?;
        Ok(Ok(()))
    }

    /// Records that the admitted `peer` has made `term` durable.
    pub fn note_term(&self, peer: NodeId, term: u64) {
        if let Some(mark) = self.table.lock().now.get_mut(&peer) {
            mark.term_seen = mark.term_seen.max(term);
        }
    }

    /// Makes all changes durable. Fails on a disk error.
    pub fn flush(&self, position: &PublishedPosition) -> Result<()> {
        {
            let mut table = self.table.lock();
            for (peer, mark) in &mut table.now {
                mark.acknowledged = mark.acknowledged.max(position.acknowledged(*peer));
            }
        }
        self.store_unless(|table| table.now == table.stored)
    }

    fn store_unless(&self, clean: impl Fn(&WatermarkTable) -> bool) -> Result<()> {
        if clean(&self.table.lock()) {
            return Ok(());
        }
        let mut file = self.file.lock();
        // Another thread may have stored the same state while this one waited for the file.
        if clean(&self.table.lock()) {
            return Ok(());
        }
        let watermarks = self.table.lock().now.clone();
        file.write(&encode(&watermarks))?;
        self.table.lock().stored = watermarks;
        Ok(())
    }
}

/// Decodes the watermarks in the file's payload, and adds initial ones for members that have never connected.
pub fn remembered(payload: &[u8], known_members: &KnownMembers, own: NodeId) -> Result<BTreeMap<NodeId, Watermark>> {
    let mut now = decode_stored(payload)?;
    sync_with_members(&mut now, known_members, own);
    Ok(now)
}

/// Adds watermarks for new members and removes those of former ones. If the entry that assigned a number was lost,
/// another disk may get the same number; that is safe, because no node has acted under it.
fn sync_with_members(watermarks: &mut BTreeMap<NodeId, Watermark>, known_members: &KnownMembers, own: NodeId) {
    watermarks.retain(|number, _| known_members.removal_of(*number).is_none());
    for member in known_members.members().filter(|member| member.number != own) {
        let mark = watermarks.entry(member.number).or_default();
        if mark.uuid != member.uuid {
            *mark = Watermark::new(member.uuid);
        }
    }
}

/// Resets the boot counter, nonce and term of the peer `id`, so that its next hello is treated as its first. Its uuid
/// and acknowledgement are kept. Returns the new payload and the previous watermark.
pub fn forget(payload: &[u8], known_members: &KnownMembers, own: NodeId, id: &str) -> Result<(Vec<u8>, Watermark)> {
    let mut watermarks = remembered(payload, known_members, own)?;
    let Some(mark) = known_members.named(id).and_then(|member| watermarks.get_mut(&member.number)) else {
        let peers: Vec<&str> =
            known_members.members().filter(|member| member.number != own).map(|member| member.id.as_str()).collect();
        let known =
            if peers.is_empty() { "it has none".to_owned() } else { format!("name one of {}", peers.join(", ")) };
        let own = known_members.member(own).map_or("this node", |member| &member.id);
        return Err(Error::Config(format!("{id} is not a peer of {own}: {known}")));
    };
    let before = *mark;
    *mark = Watermark { uuid: before.uuid, acknowledged: before.acknowledged, ..Watermark::default() };
    Ok((encode(&watermarks), before))
}

/// Checks that the payload of a `marks` file can be decoded.
pub fn check(payload: &[u8]) -> Result<()> {
    decode_stored(payload)?;
    Ok(())
}

fn decode_stored(payload: &[u8]) -> Result<BTreeMap<NodeId, Watermark>> {
    decode(payload).map_err(|error| Error::Corrupt {
        file: "marks".to_owned(),
        offset: 0,
        reason: format!("the slot is intact, but its payload does not follow this version's format: {error}"),
    })
}

impl WatermarkTable {
    fn current(&mut self, peer: Option<NodeId>, position: &PublishedPosition) -> Option<&Watermark> {
        let peer = peer?;
        let mark = self.now.get_mut(&peer)?;
        mark.acknowledged = mark.acknowledged.max(position.acknowledged(peer));
        Some(mark)
    }
}

fn encode(watermarks: &BTreeMap<NodeId, Watermark>) -> Vec<u8> {
    let mut out = VERSION.to_le_bytes().to_vec();
    out.put_u16(watermarks.len() as u16);
    for (node, mark) in watermarks {
        out.put_u32(node.0);
        out.put_u128(mark.uuid);
        for number in [mark.boot, mark.nonce, mark.term_seen] {
            out.put_u64(number);
        }
        out.put_entry_id(mark.acknowledged);
    }
    out
}

fn decode(payload: &[u8]) -> Result<BTreeMap<NodeId, Watermark>> {
    let mut watermarks = BTreeMap::new();
    if payload.is_empty() {
        return Ok(watermarks);
    }
    let mut fields = Fields::new(payload);
    let version = fields.u16()?;
    if version != VERSION {
        return Err(Error::Protocol(format!("version {version}, but this binary supports {VERSION}")));
    }
    for _ in 0..fields.u16()? {
        let node = NodeId(fields.u32()?);
        let mark = Watermark {
            uuid: fields.u128()?,
            boot: fields.u64()?,
            nonce: fields.u64()?,
            term_seen: fields.u64()?,
            acknowledged: fields.entry_id()?,
        };
        watermarks.insert(node, mark);
    }
    fields.end()?;
    Ok(watermarks)
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::Watermarks as Marks;

#[cfg(test)]
mod tests;
