//! The socket of an attachment. Each side learns of its end at its own time.

use std::collections::VecDeque;

use apexkv::connection::attachment::frames::{FrameKind, HEADER_BYTES, read_frame};

use super::ProxyFaults;
use crate::simulation::plan::{MILLISECOND, SECOND, Time};
use crate::simulation::world::World;

const DELAY_MAX: Time = 30 * MILLISECOND;

pub(super) struct Link {
    pub(super) node: usize,
    pub(super) incarnation: u64,
    pub(super) term: u64,
    /// Whether the proxy has closed its side.
    pub(super) is_abandoned: bool,
    pub(super) to_leader: Direction,
    pub(super) to_proxy: Direction,
}

impl Link {
    pub(super) fn new(world: &World, node: usize, term: u64) -> Link {
        Link {
            node,
            incarnation: world.members[node].incarnations,
            term,
            is_abandoned: false,
            to_leader: Direction::default(),
            to_proxy: Direction::default(),
        }
    }
}

#[derive(Default)]
pub(super) struct Direction {
    frames: VecDeque<(Time, FrameKind, Vec<u8>)>,
    /// Once this is set, further frames are lost.
    end: Option<Time>,
}

impl Direction {
    pub(super) fn send(&mut self, world: &mut World, faults: ProxyFaults, mut bytes: &[u8]) {
        while let Some((kind, payload)) = read_frame(bytes).expect("both sides write valid frames") {
            if kind == FrameKind::Output && faults.loses_replies {
                self.end_at(world.now + SECOND);
            }
            let longest = if world.random.per_mille(faults.breaks) { DELAY_MAX } else { MILLISECOND };
            if self.end.is_none() {
                self.frames.push_back((world.now + world.random.below(longest), kind, payload.to_vec()));
            }
            bytes = &bytes[HEADER_BYTES + payload.len()..];
        }
    }

    pub(super) fn receive(&mut self, now: Time) -> Option<(FrameKind, Vec<u8>)> {
        self.frames.pop_front_if(|(at, ..)| *at <= now).map(|(_, kind, payload)| (kind, payload))
    }

    pub(super) fn end_at(&mut self, time: Time) {
        self.end.get_or_insert(time);
    }

    pub(super) fn has_ended(&self, now: Time) -> bool {
        self.frames.is_empty() && self.end.is_some_and(|end| end <= now)
    }
}
