//! Searches for an order of one key's operations that explains all responses: depth first, with memoisation.
//!
//! An operation is *taken* when it is appended to the order. It is *open* if it is a write of unknown outcome. These
//! rules prune the search without changing its result:
//!
//! * An operation that may come next and changes nothing is taken immediately.
//! * Writes with known versions are taken in version order.
//! * An open operation is taken only directly before an operation that observes it. If it were taken earlier, and
//!   overwritten or not observed, it could equally be left out or taken later.
//! * Open operations with the same effect are interchangeable.
//! * A state that was reached before with fewer open operations taken is not searched again.

use super::model::{Compiled, Register, Step};
use std::collections::{BTreeMap, HashMap};

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SearchOutcome {
    Linearizable,
    Violation,
    Undecided,
}

/// Searches for at most `steps` steps. `operations` are in call order. Also returns how far the search got: the latest
/// call time of the operations that it could try next.
pub(super) fn search(operations: &[Compiled], steps: u64) -> (SearchOutcome, u64) {
    let mut search = Search::new(operations);
    let outcome = search.run(steps);
    (outcome, search.furthest)
}

/// An operation that was or may be taken: one with a response, or the next of a group of equal open ones.
#[derive(Clone, Copy)]
enum Move {
    Answered(usize),
    Open(usize),
}

/// A choice point of the search.
struct Frame {
    moves: std::vec::IntoIter<Move>,
    /// Operations taken in this frame: the move that led here, then those that change nothing.
    taken: Vec<Move>,
    /// The state before the moves.
    register: Register,
    unseen: Option<Register>,
}

struct Answered {
    invoked: u64,
    returned: u64,
    step: Step,
}

/// Open operations with the same effect, in call order. The first `taken` of them are taken.
struct OpenGroup {
    step: Step,
    invoked: Vec<u64>,
    taken: usize,
}

impl OpenGroup {
    /// Returns whether an operation called at or before `called_by` is not taken yet.
    fn has_one(&self, called_by: u64) -> bool {
        self.invoked.get(self.taken).is_some_and(|invoked| *invoked <= called_by)
    }
}

/// The memoisation key: the set of answered operations taken, the register, and the register before an open operation
/// that has yet to be observed.
type MemoKey = (u128, Register, Option<Register>);

struct Search {
    answered: Vec<Answered>,
    open: Vec<OpenGroup>,
    /// The answered operations not yet taken, as a circular doubly linked list in call order. Node n is operation n -
    /// 1; node 0 is the sentinel.
    next: Vec<usize>,
    previous: Vec<usize>,
    /// The answered writes, ordered by version, and how many of them are taken.
    by_version: Vec<usize>,
    versions_taken: usize,
    /// A Zobrist hash of the set of answered operations taken: the XOR of a pseudo-random word for each. With 128 bits,
    /// collisions do not occur in practice.
    taken: u128,
    /// How many open operations of each group are taken; groups without any are left out.
    open_taken: BTreeMap<usize, usize>,
    register: Register,
    /// If the last operation taken is an open one, which the next must observe: the register before it.
    unseen: Option<Register>,
    /// The states already searched, each with the open operations that were taken.
    visited: HashMap<MemoKey, Vec<BTreeMap<usize, usize>>>,
    furthest: u64,
}

impl Search {
    fn new(operations: &[Compiled]) -> Search {
        let mut answered: Vec<Answered> = Vec::new();
        let mut open: Vec<OpenGroup> = Vec::new();
        let mut alike: HashMap<Step, usize> = HashMap::new();
        for Compiled { invoked, returned, step } in operations.iter().copied() {
            match returned {
                Some(returned) => answered.push(Answered { invoked, returned: returned.max(invoked), step }),
                None => {
                    let at = *alike.entry(step).or_insert(open.len());
                    if at == open.len() {
                        open.push(OpenGroup { step, invoked: Vec::new(), taken: 0 });
                    }
                    open[at].invoked.push(invoked);
                }
            }
        }
        let mut by_version: Vec<usize> =
            (0..answered.len()).filter(|at| answered[*at].step.created_version().is_some()).collect();
        by_version.sort_by_key(|at| answered[*at].step.created_version());
        let nodes = answered.len() + 1;
        Search {
            next: (0..nodes).map(|node| (node + 1) % nodes).collect(),
            previous: (0..nodes).map(|node| (node + nodes - 1) % nodes).collect(),
            answered,
            open,
            by_version,
            versions_taken: 0,
            taken: 0,
            register: Register::EMPTY,
            open_taken: BTreeMap::new(),
            unseen: None,
            visited: HashMap::new(),
            furthest: 0,
        }
    }

    fn run(&mut self, steps: u64) -> SearchOutcome {
        let mut stack = Vec::new();
        let mut lead: Option<Move> = None;
        for _ in 0..steps {
            let mut taken = Vec::from_iter(lead);
            self.take_read_only(&mut taken);
            if self.next[0] == 0 {
                return SearchOutcome::Linearizable;
            }
            let moves = if self.visit() { self.moves() } else { Vec::new() };
            stack.push(Frame { moves: moves.into_iter(), taken, register: self.register, unseen: self.unseen });
            lead = self.backtrack(&mut stack);
            let Some(chosen) = lead else { return SearchOutcome::Violation };
            self.take(chosen);
        }
        SearchOutcome::Undecided
    }

    /// Goes back to the newest choice point that has a move left, and returns that move.
    fn backtrack(&mut self, stack: &mut Vec<Frame>) -> Option<Move> {
        loop {
            let frame = stack.last_mut()?;
            if let Some(chosen) = frame.moves.next() {
                self.register = frame.register;
                self.unseen = frame.unseen;
                return Some(chosen);
            }
            for taken in frame.taken.iter().rev() {
                self.undo(*taken);
            }
            stack.pop();
        }
    }

    /// Records the current state. Returns false if it was already searched with the same or fewer open operations
    /// taken.
    fn visit(&mut self) -> bool {
        let earlier = self.visited.entry((self.taken, self.register, self.unseen)).or_default();
        let now = &self.open_taken;
        let no_more = |taken: &BTreeMap<usize, usize>| {
            taken.iter().all(|(at, count)| now.get(at).is_some_and(|more| more >= count))
        };
        let new = !earlier.iter().any(no_more);
        if new {
            earlier.push(self.open_taken.clone());
        }
        new
    }

    fn step_of(&self, operation: Move) -> Step {
        match operation {
            Move::Answered(at) => self.answered[at].step,
            Move::Open(at) => self.open[at].step,
        }
    }

    /// Takes an operation that [`Search::moves`] returned.
    fn take(&mut self, operation: Move) {
        let step = self.step_of(operation);
        let before = self.register;
        self.register = before.after(step).expect("only steps that are possible in this state are taken");
        match operation {
            Move::Answered(at) => {
                self.taken ^= zobrist_word(at);
                let previous = self.previous[at + 1];
                let next = self.next[at + 1];
                self.next[previous] = next;
                self.previous[next] = previous;
                if step.created_version().is_some() {
                    self.versions_taken += 1;
                }
            }
            Move::Open(at) => {
                self.open[at].taken += 1;
                self.open_taken.insert(at, self.open[at].taken);
            }
        }
        self.unseen = matches!(operation, Move::Open(_)).then_some(before);
    }

    /// Undoes [`Search::take`], in reverse order. The caller restores the register.
    fn undo(&mut self, operation: Move) {
        match operation {
            Move::Answered(at) => {
                self.taken ^= zobrist_word(at);
                let previous = self.previous[at + 1];
                let next = self.next[at + 1];
                self.next[previous] = at + 1;
                self.previous[next] = at + 1;
                if self.answered[at].step.created_version().is_some() {
                    self.versions_taken -= 1;
                }
            }
            Move::Open(at) => {
                self.open[at].taken -= 1;
                match self.open[at].taken {
                    0 => self.open_taken.remove(&at),
                    taken => self.open_taken.insert(at, taken),
                };
            }
        }
    }

    /// Returns the answered operations that may come next because no other one precedes them, and the latest call time
    /// that an operation may have to come next.
    fn candidates(&self) -> (Vec<usize>, u64) {
        let mut found = Vec::new();
        let mut node = self.next[0];
        let mut first_return = u64::MAX;
        while node != 0 && self.answered[node - 1].invoked <= first_return {
            found.push(node - 1);
            first_return = first_return.min(self.answered[node - 1].returned);
            node = self.next[node];
        }
        (found, first_return)
    }

    fn take_read_only(&mut self, taken: &mut Vec<Move>) {
        loop {
            let (candidates, _) = self.candidates();
            let unchanged = |at: &usize| self.register.after(self.answered[*at].step) == Some(self.register);
            let found: Vec<usize> = candidates.into_iter().filter(unchanged).collect();
            if found.is_empty() {
                return;
            }
            for at in found {
                self.take(Move::Answered(at));
                taken.push(Move::Answered(at));
            }
        }
    }

    /// Returns the operations that may be taken now, the most likely first.
    fn moves(&mut self) -> Vec<Move> {
        let (mut candidates, called_by) = self.candidates();
        self.furthest = self.furthest.max(called_by);
        if candidates.iter().any(|at| self.register.has_missed(self.answered[*at].step)) {
            return Vec::new();
        }
        candidates.sort_by_key(|at| self.answered[*at].returned);
        let next_version = self.by_version.get(self.versions_taken).copied();
        let allowed = |at: &usize| {
            let step = self.answered[*at].step;
            let in_order = step.created_version().is_none() || next_version == Some(*at);
            in_order && observes(step, self.register, self.unseen)
        };
        let mut moves: Vec<Move> = candidates.iter().copied().filter(allowed).map(Move::Answered).collect();
        moves.extend(self.open_moves(&candidates, called_by).into_iter().map(Move::Open));
        moves
    }

    /// Returns the open operations that another operation could observe directly.
    fn open_moves(&self, candidates: &[usize], called_by: u64) -> Vec<usize> {
        let may_be_taken = |at: &usize| {
            let OpenGroup { step, .. } = self.open[*at];
            // Of the open operations, only a compare-and-set observes another open one.
            let useless = self.unseen.is_some() && !matches!(step, Step::CompareAndSet { .. });
            if useless || !self.open[*at].has_one(called_by) || !observes(step, self.register, self.unseen) {
                return false;
            }
            let before = Some(self.register);
            let register = self.register.after(step).unwrap_or(self.register);
            let is_open_observer = |other: &OpenGroup| {
                let compares = matches!(other.step, Step::CompareAndSet { .. });
                compares && other.has_one(called_by) && observes(other.step, register, before)
            };
            let is_answered_observer = |candidate: &usize| observes(self.answered[*candidate].step, register, before);
            candidates.iter().any(is_answered_observer) || self.open.iter().any(is_open_observer)
        };
        (0..self.open.len()).filter(may_be_taken).collect()
    }
}

/// Returns whether a step is possible in `register`. If an open operation led there from `before`, the step must also
/// observe it: its result must differ from its result in `before`.
fn observes(step: Step, register: Register, before: Option<Register>) -> bool {
    let after = register.after(step);
    after.is_some() && before.is_none_or(|before| !step.is_blind() && before.after(step) != after)
}

/// Returns the pseudo-random word of an operation (SplitMix64's finalizer, twice).
fn zobrist_word(at: usize) -> u128 {
    let mix = |salt: u64| {
        let mut word = (at as u64).wrapping_add(salt).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        word ^ (word >> 31)
    };
    u128::from(mix(0x1234_5678_9abc_def1)) << 64 | u128::from(mix(0xfedc_ba98_7654_3211))
}
