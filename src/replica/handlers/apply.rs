//! Applies committed entries, and replies to the requests that wait for them.

use crate::replica::Replica;
use crate::replica::waiting::WaitingWrite;

impl<C: Clone> Replica<C> {
    /// Applies the entries up to `commit`, at most about `Limits::apply_turn` operations, and replies to their writes and lookups.
    pub(crate) fn apply(&mut self, commit: u64) {
        let mut left = self.limits.apply_turn;
        while self.applier.applied() < commit && left > 0 {
            left = left.saturating_sub(self.apply_slice(commit, left.min(self.limits.apply_slice)));
        }
    }

    /// Applies entries up to `commit` until `budget` operations are done, and returns the number done. An entry without operations counts
    /// as one, and so does each key that is looked up for a reply.
    fn apply_slice(&mut self, commit: u64, budget: u64) -> u64 {
        let mut slice = self.applier.slice();
        let mut done = 0;
        while slice.applied() < commit && done < budget {
            let waiter = self.waiting.take_write(slice.applied() + 1);
            if let Some(waiter) = &waiter {
                waiter.answer_lookups(|key| slice.lookup(key), &mut self.actions.replies);
            }
            let before = waiter.as_ref().map_or(Vec::new(), |waiter| waiter.read_before(|key| slice.lookup(key)));
            let applied = slice.apply_next();
            done += (applied.operations.max(1) + waiter.as_ref().map_or(0, WaitingWrite::lookups)) as u64;
            if let Some(waiter) = waiter {
                waiter.answer((applied.id, applied.effect), before, |key| slice.lookup(key), &mut self.actions.replies);
            }
        }
        done
    }
}
