use super::*;
use crate::storage::files::record::{Operation, encode_operations};
use SpaceUse::{Accumulating, Bookkeeping, Consuming, Producing};
use Verdict::{Admit, LastResort, Refuse, Wait};

const PRICE: Price = Price { cost: Cost { room: 10, weight: 10 }, floor: 0 };

fn voter(room: i64, slack: i64) -> VoterRoom {
    let report = SpaceReport { room, slack, exit: 100, ..SpaceReport::default() };
    VoterRoom { report, free: 1_000, headroom: 400, unreported: Cost::default() }
}

#[test]
fn each_kind_of_write_leaves_its_slack() {
    for (space_use, slack_min) in [(Producing, 500), (Accumulating, 410), (Bookkeeping, 310), (Consuming, 110)] {
        let claim = Claim::Addition(space_use);
        assert_eq!(voter(10, slack_min).judge(&PRICE, claim), Admit, "{space_use:?}");
        assert_eq!(voter(10, slack_min - 1).judge(&PRICE, claim), Refuse, "{space_use:?}");
        let lagging = VoterRoom { unreported: Cost { room: 0, weight: 1 }, ..voter(10, slack_min) };
        assert_eq!(lagging.judge(&PRICE, claim), Wait, "{space_use:?}");
    }
}

#[test]
fn a_removal_needs_only_room_and_waits_while_cleaning_may_give_it() {
    let [small, large] = [true, false].map(|is_small| Claim::Removal { is_small });
    assert_eq!(voter(10, -5).judge(&PRICE, large), Admit);
    let mut full = voter(9, -5);
    assert_eq!([small, large].map(|claim| full.judge(&PRICE, claim)), [LastResort, Refuse]);
    full.report.is_cleaning = true;
    assert_eq!([small, large].map(|claim| full.judge(&PRICE, claim)), [Wait, Wait]);
    assert_eq!(full.judge(&Price { floor: 1_000, ..PRICE }, large), Refuse);
    assert_eq!(full.judge(&PRICE, Claim::Addition(Consuming)), Refuse);
}

#[test]
fn a_minority_limits_nobody() {
    assert_eq!(verdict_of_majority(&mut [Admit, Refuse, Admit], 2), Admit);
    assert_eq!(verdict_of_majority(&mut [Admit, Refuse], 2), Refuse);
    assert_eq!(verdict_of_majority(&mut [Admit, Refuse, Wait], 2), Wait);
    assert_eq!(verdict_of_majority(&mut [Wait, LastResort], 2), Wait);
}

#[test]
fn the_shortest_operations_cost_no_more_than_the_bound() {
    for operation in [Operation::Set { key: b"k", value: b"" }, Operation::Remove { key: b"k" }] {
        let mut records = Vec::new();
        encode_operations(&mut records, &[operation; 1_000]);
        let cost = Price::of(&records, u64::MAX).cost;
        let bound = Cost::at_most(records.len() as u64);
        assert!(cost.room <= bound.room && cost.weight <= bound.weight, "{cost:?} exceeds {bound:?}");
    }
}
