//! The responder threads of a node with many processors. They deliver the outcomes of a turn late, so that the outcomes
//! of later turns overtake them.

use apexkv::replica::outcome::Reply;

use crate::simulation::world::{ProcessEvent, World};

impl World {
    pub(super) fn send_outcomes(&mut self, node: usize, outcomes: Vec<Reply<u64>>) {
        if let Some(longest) = self.plan.responder_delay
            && !outcomes.is_empty()
            && self.random.per_mille(500)
        {
            self.counts.late_outcomes += outcomes.len() as u64;
            outcomes.iter().for_each(|outcome| self.note_late_outcome(node, outcome));
            let delay = self.random.spread((1, longest));
            self.schedule_on(node, self.now + delay, ProcessEvent::Respond(outcomes));
        } else {
            self.deliver_outcomes(node, outcomes);
        }
    }

    pub(super) fn deliver_outcomes(&mut self, node: usize, outcomes: Vec<Reply<u64>>) {
        for outcome in outcomes {
            self.answer(node, outcome);
        }
    }
}
