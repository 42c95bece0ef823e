//! Keeps a busy machine from looking like a fault: a node blames nobody for the time in which it did not listen, and
//! stretches its election timeout by the delays that it sees.

use crate::replica::Replica;

impl<C: Clone> Replica<C> {
    /// Like [`Replica::tick`], for a host whose thread may run late. `elapsed` milliseconds have passed since the last
    /// tick, and the thread meant to wait for `planned` at most. The host must call [`Replica::set_clock`] before it
    /// hands over the events of this turn.
    pub(crate) fn tick_after_wait(&mut self, elapsed: u64, planned: u64) {
        let now = self.age.now;
        let heartbeat = u64::from(self.node.settings().heartbeat_ticks);
        let configured = self.configured_timeout();
        if self.node.is_leader() && elapsed >= configured {
            self.contact.note_pause();
        }
        let silence = self.contact.update(&mut self.node, now);
        self.lateness.record(silence.saturating_sub(heartbeat), now);
        self.lateness.record(elapsed.saturating_sub(planned), now);
        self.lateness.note_term(self.node.term(), now);
        self.node.set_stretch(self.lateness.stretch(configured, now) as u32);
        // TTLs run in real time.
        self.clock.time.tick(elapsed);
        self.advance_timers(elapsed.min(heartbeat));
    }

    /// The election timeout of a calm machine, in milliseconds.
    pub(crate) fn configured_timeout(&self) -> u64 {
        self.node.settings().election_ticks.into()
    }
}
