//! Random calls in random interleavings, against the model.

use super::model::{Model, State};
use super::*;
use crate::runtime::fixture::{rounds, seed};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// The last three lie on both sides of the reserved keys.
const KEYS: [&[u8]; 8] = [b"\0", b"a", b"a\0", b"b", b"c", b"\xffapexkv", b"\xffapexkv\x01", b"\xff\xff"];

struct Generator {
    random: ChaCha8Rng,
    keys: Vec<Vec<u8>>,
    applied: i64,
}

impl Generator {
    fn key(&mut self) -> Vec<u8> {
        self.keys.choose(&mut self.random).expect("there are keys").clone()
    }

    fn bounds(&mut self) -> (Vec<u8>, Vec<u8>) {
        let among_reserved = lease_key(2).to_vec();
        match self.random.random_range(0..12) {
            0 => (among_reserved, self.key()),
            1 => (self.key(), among_reserved),
            2 | 3 => (self.key(), vec![0]),
            4..7 => (self.key(), self.key()),
            _ => (self.key(), Vec::new()),
        }
    }

    fn value(&mut self) -> Vec<u8> {
        vec![self.random.random_range(0..3); self.random.random_range(0..3) * 70]
    }

    /// Returns a recent revision with this probability, else 0.
    fn revision(&mut self, probability: f64) -> i64 {
        if self.random.random_bool(probability) {
            self.random.random_range((self.applied - 30).max(1)..=self.applied)
        } else {
            0
        }
    }

    fn range(&mut self) -> RangeRequest {
        let (key, range_end) = self.bounds();
        let is_sorted = self.random.random_bool(0.4);
        RangeRequest {
            key,
            range_end,
            limit: self.random.random_range(-1..=self.keys.len() as i64 / 2),
            revision: if self.random.random_bool(0.02) { i64::MAX } else { self.revision(0.4) },
            sort_order: if is_sorted { self.random.random_range(0..3) } else { 0 },
            sort_target: if is_sorted { self.random.random_range(0..5) } else { 0 },
            serializable: false,
            keys_only: self.random.random_bool(0.2),
            count_only: self.random.random_bool(0.1),
            min_mod_revision: self.revision(0.1),
            max_mod_revision: self.revision(0.1),
            min_create_revision: self.revision(0.1),
            max_create_revision: self.revision(0.1),
        }
    }

    fn compare(&mut self) -> Compare {
        let (key, range_end) = self.bounds();
        let target = self.random.random_range(0..5);
        let operand = match target {
            0 => TargetUnion::Version(self.random.random_range(0..3)),
            1 => TargetUnion::CreateRevision(self.revision(0.6)),
            2 => TargetUnion::ModRevision(self.revision(0.6)),
            3 => TargetUnion::Value(self.value()),
            _ => TargetUnion::Lease(self.random.random_range(0..3)),
        };
        Compare { result: self.random.random_range(0..4), target, key, range_end, target_union: Some(operand) }
    }

    fn request(&mut self, depth: usize) -> Request {
        match self.random.random_range(0..if depth < 3 { 12 - 2 * depth } else { 7 }) {
            0 | 1 => Request::RequestRange(self.range()),
            2 => {
                let (key, range_end) = self.bounds();
                Request::RequestDeleteRange(DeleteRangeRequest { key, range_end, prev_kv: self.random.random() })
            }
            3..7 => {
                let ignore_value = self.random.random_bool(0.1);
                let ignore_lease = self.random.random_bool(0.1);
                let lease = if ignore_lease {
                    0
                } else {
                    [0, 0, 0, 0, 1, 1, 1, 2, 2, 2, 3, -1][self.random.random_range(0..12)]
                };
                let key = self.key();
                let value = if ignore_value { Vec::new() } else { self.value() };
                Request::RequestPut(PutRequest {
                    key,
                    value,
                    lease,
                    prev_kv: self.random.random(),
                    ignore_value,
                    ignore_lease,
                })
            }
            _ => {
                let compares = (0..self.random.random_range(0..3)).map(|_| self.compare()).collect();
                let success = self.branch(depth + 1);
                let failure = self.branch(depth + 1);
                txn(compares, success, failure)
            }
        }
    }

    fn branch(&mut self, depth: usize) -> Vec<Request> {
        (0..self.random.random_range(0..4)).map(|_| self.request(depth)).collect()
    }
}

/// A node with its model.
struct Pair {
    node: Node,
    model: Model,
    generator: Generator,
}

impl Pair {
    fn new(random: ChaCha8Rng, keys: Vec<Vec<u8>>) -> Pair {
        let node = Node::new();
        let model = Model(vec![State::new(); node.applied() as usize + 1]);
        let applied = node.applied() as i64;
        Pair { node, model, generator: Generator { random, keys, applied } }
    }

    /// Adds the state after an entry; `None` if it is unchanged.
    fn advance(&mut self, state: Option<State>) {
        self.model.0.push(state.unwrap_or_else(|| self.model.0[self.model.0.len() - 1].clone()));
        self.generator.applied += 1;
        assert_eq!(self.generator.applied as u64, self.node.applied());
    }

    /// Sets and removes keys as another protocol does.
    fn write_directly(&mut self, count: usize) {
        let mut changes = std::collections::BTreeMap::new();
        for _ in 0..count {
            let key = self.generator.key();
            let value = if self.generator.random.random_bool(0.7) { Some(self.generator.value()) } else { None };
            changes.insert(key, value);
        }
        let operations = changes.iter().map(|(key, value)| {
            value.as_ref().map_or(Operation::Remove { key }, |value| Operation::Set { key, value })
        });
        let revision = self.node.direct(&operations.collect::<Vec<_>>()) as i64;
        let mut state = self.model.0[self.model.0.len() - 1].clone();
        for (key, value) in changes {
            state.remove(&key);
            if let Some(value) = value {
                let kv = KeyValue {
                    key: key.clone(),
                    create_revision: revision,
                    mod_revision: revision,
                    version: 1,
                    value,
                    lease: 0,
                };
                state.insert(key, kv);
            }
        }
        self.advance(Some(state));
    }

    fn check_read(&mut self, request: &Request) {
        assert_eq!(
            self.node.call(request),
            self.model.run(request, self.node.applied()).map(|(response, _)| response),
            "{request:?}"
        );
    }
}

struct OpenCall {
    request: Request,
    pending: Pending,
    /// The applied revision when it was sent.
    sent: u64,
    /// The replies that it may get, once it is finished.
    allowed: Option<Vec<Result<Response, Status>>>,
}

/// Applies or confirms one group. An entry that takes effect must equal its request at exactly that revision. A call
/// without one must change nothing at some revision during the call.
fn commit(pair: &mut Pair, open: &mut [OpenCall]) -> Option<Outcome> {
    let before = pair.node.applied();
    let is_barrier = pair.node.is_barrier_next();
    let outcome = pair.node.commit()?;
    let finished = open.iter_mut().find(|call| call.allowed.is_none() && call.pending.lock().is_some());
    match (&outcome, finished) {
        (Outcome::Refused { .. }, None) => pair.advance(None),
        (Outcome::Written { .. }, None) if is_barrier => pair.advance(None),
        (Outcome::Written { .. }, Some(call)) => {
            let (response, state) =
                pair.model.run(&call.request, before).unwrap_or_else(|status| panic!("{status:?}: {:?}", call.request));
            assert!(state.is_some(), "an entry changes nothing: {:?}", call.request);
            pair.advance(state);
            call.allowed = Some(vec![Ok(response)]);
        }
        (Outcome::Proceed, Some(call)) => {
            let runs = (call.sent..=before).map(|revision| pair.model.run(&call.request, revision));
            call.allowed = Some(
                runs.filter(|run| !matches!(run, Ok((_, Some(_)))))
                    .map(|run| run.map(|(response, _)| response))
                    .collect(),
            );
        }
        _ => panic!("{outcome:?} finishes the wrong calls"),
    }
    Some(outcome)
}

#[test]
fn concurrent_calls_match_a_model_that_runs_them_one_by_one() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let mut conflicts = 0;
    let mut answered = 0;
    for _ in 0..rounds(4, 200) {
        let mut pair = Pair::new(ChaCha8Rng::from_rng(&mut random), KEYS.map(Vec::from).into());
        let mut open = Vec::<OpenCall>::new();
        for step in 0.. {
            match random.random_range(if step < 3_000 { 0..12 } else { 5..12 }) {
                0..4 if open.len() < 6 => {
                    let request = pair.generator.request(0);
                    match plan_of(&request) {
                        Ok(Plan::Read(_)) => pair.check_read(&request),
                        Ok(write) => open.push(OpenCall {
                            request,
                            pending: pair.node.submit(write),
                            sent: pair.node.applied(),
                            allowed: None,
                        }),
                        Err(status) => assert_eq!(status, Status::DUPLICATE_KEY),
                    }
                }
                4 => pair.write_directly(1),
                5 | 6 => {
                    pair.node.batch();
                }
                7..11 => {
                    if let Some(Outcome::Refused { .. }) = commit(&mut pair, &mut open) {
                        conflicts += 1;
                    }
                }
                _ if step >= 3_000 && open.is_empty() => break,
                _ => {
                    for OpenCall { request, pending, allowed, .. } in open.extract_if(.., |call| call.allowed.is_some())
                    {
                        let response = pair.node.response(&request, &pending);
                        let allowed = allowed.unwrap_or_default();
                        assert!(allowed.contains(&response), "{request:?}\ngot {response:?}\nnot one of {allowed:?}");
                        answered += 1;
                    }
                }
            }
            assert!(step < 10_000, "calls are stuck");
        }
        assert!(pair.node.scheduler().is_idle() && !pair.node.output.is_above(usize::MAX), "nothing stays reserved");
    }
    assert!(conflicts > 0 && answered > 500, "{conflicts} conflicts in {answered} writes");
}

#[test]
fn ranges_of_many_pages_match_the_model_at_earlier_revisions() {
    let keys = (0..2_500).map(|number| format!("{number:04}").into_bytes()).collect();
    let mut pair = Pair::new(ChaCha8Rng::seed_from_u64(seed()), keys);
    for _ in 0..60 {
        pair.write_directly(80);
    }
    for _ in 0..rounds(100, 2_000) {
        let range = RangeRequest { key: b"0".into(), range_end: b"24".into(), ..pair.generator.range() };
        pair.check_read(&Request::RequestRange(range));
    }
}
