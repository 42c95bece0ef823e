use super::*;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

const MIB: i64 = 1 << 20;
const MARGIN: i64 = 64 * MIB;
const CLAIMS: [Claim; 7] =
    [Claim::Credit, Claim::Client, Claim::Input, Claim::Command, Claim::Request, Claim::Read, Claim::Buffer];

/// A process whose threads use their whole grants, and keep a random part.
struct Process {
    ledger: Ledger<Demand>,
    limit: i64,
    running: Vec<Demand>,
    kept: Vec<i64>,
    /// Whether the ledger has measured since the limit changed.
    knows_limit: bool,
    seed: u64,
}

impl Process {
    fn measure(&mut self) {
        self.ledger.measured(self.limit - self.kept.iter().sum::<i64>(), MARGIN);
        self.knows_limit = true;
    }

    fn start(&mut self, demand: Demand) {
        let is_lone_small_step =
            demand.bytes <= SMALL_STEP_BYTES && !self.running.iter().any(|other| other.claim.is_step());
        let is_lone_small_batch =
            demand.bytes <= SMALL_STEP_BYTES && self.running.iter().all(|other| other.claim != Claim::Credit);
        self.running.push(demand);
        let used: i64 = self.running.iter().map(|demand| &demand.bytes).chain(&self.kept).sum();
        let leaves = match demand.claim {
            Claim::Credit if is_lone_small_batch => return,
            Claim::Read if is_lone_small_step => return,
            Claim::Request if is_lone_small_step => MARGIN / 8,
            claim => claim.part_of(MARGIN),
        };
        assert!(!self.knows_limit || used + leaves <= self.limit, "seed {}: {demand:?} does not fit", self.seed);
    }

    fn serve(&mut self) {
        while let Some(demand) = self.ledger.grant_next() {
            self.start(demand);
        }
    }
}

#[test]
fn no_crowd_gets_more_than_is_free_and_every_waiter_gets_its_turn() {
    for seed in 0..100 {
        let mut random = StdRng::seed_from_u64(seed);
        let mut process = Process {
            ledger: Ledger::new(),
            limit: 256 * MIB,
            running: Vec::new(),
            kept: Vec::new(),
            knows_limit: false,
            seed,
        };
        process.measure();
        for _ in 0..2_000 {
            match random.random_range(0..100) {
                0 => {
                    process.limit = random.random_range(128..512) * MIB;
                    process.knows_limit = false;
                }
                1..5 => process.measure(),
                5..25 => process.kept.truncate(process.kept.len().saturating_sub(1)),
                25..60 if !process.running.is_empty() => {
                    let demand = process.running.swap_remove(random.random_range(0..process.running.len()));
                    let spent = random.random_range(0..=demand.bytes);
                    process.kept.push(spent);
                    process.ledger.settle(demand.claim, demand.bytes, spent);
                }
                _ => {
                    let demand = Demand {
                        claim: CLAIMS[random.random_range(0..CLAIMS.len())],
                        bytes: 1 << random.random_range(16..=26),
                    };
                    if process.ledger.try_grant(demand) {
                        process.start(demand);
                    } else {
                        process.ledger.enqueue(demand, demand);
                    }
                }
            }
            process.serve();
        }
        process.kept.clear();
        process.measure();
        process.serve();
        while let Some(demand) = process.running.pop() {
            process.ledger.settle(demand.claim, demand.bytes, 0);
            process.serve();
        }
        assert_eq!((process.ledger.waiters().len(), process.ledger.granted()), (0, 0), "seed {seed}");
    }
}

#[test]
fn replication_goes_first_and_steps_pass_only_a_waiter_that_their_end_would_not_help() {
    let demand = |claim, mib| Demand { claim, bytes: mib * MIB };
    let mut ledger = Ledger::new();
    ledger.measured(100 * MIB, 0);
    ledger.enqueue("too large", demand(Claim::Request, 101));
    assert!(ledger.try_grant(demand(Claim::Read, 10)));
    ledger.enqueue("large", demand(Claim::Request, 95));
    assert!(!ledger.try_grant(demand(Claim::Read, 1)));
    ledger.enqueue("small", demand(Claim::Read, 1));
    ledger.enqueue("replication", demand(Claim::Buffer, 2));
    assert_eq!([ledger.grant_next(), ledger.grant_next()], [Some("replication"), None]);
    ledger.settle(Claim::Read, 10 * MIB, 0);
    assert_eq!([ledger.grant_next(), ledger.grant_next()], [Some("large"), None]);
    ledger.settle(Claim::Request, 95 * MIB, 0);
    assert_eq!([ledger.grant_next(), ledger.grant_next()], [Some("small"), None]);
}
