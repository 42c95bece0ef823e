//! Transactions over several keys that other clients keep busy.

use super::Leader;
use crate::keyspace::txn::{Stop, Txn};

const KEYS: [&[u8]; 6] = [b"a", b"b", b"c", b"d", b"e", b"f"];
const TRANSACTION: u64 = 1;

fn rewrite(txn: &mut Txn<'_>, key: &[u8]) -> Result<u64, Stop> {
    txn.get(key)?;
    txn.put(key, Vec::new(), 0).map(|()| 0)
}

impl Leader {
    fn commit_oldest(&mut self) {
        let later = self.in_flight.split_off(1);
        self.commit();
        self.in_flight = later;
    }

    fn add_transaction(&mut self, keys: Vec<&'static [u8]>) {
        self.add(move |txn| keys.iter().try_fold(TRANSACTION, |_, key| rewrite(txn, key).map(|_| TRANSACTION)));
    }
}

/// Each key gets a new writer as soon as the entry of its last writer is applied.
#[test]
fn transactions_over_busy_keys_finish_in_any_order_of_their_keys_and_hold_no_other_key_up() {
    let mut leader = Leader::new(2);
    for key in KEYS {
        leader.add(|txn| rewrite(txn, key));
        leader.run();
    }
    leader.add_transaction(KEYS.to_vec());
    leader.add_transaction(KEYS.into_iter().rev().collect());
    for key in KEYS.into_iter().cycle().take(3 * KEYS.len()) {
        leader.run();
        leader.commit_oldest();
        leader.add(|txn| rewrite(txn, key));
    }
    leader.run();
    let entries = leader.in_flight.len();
    leader.add(|txn| rewrite(txn, b"free"));
    leader.run();
    assert_eq!(leader.in_flight.len(), entries + 1);
    let finished = leader.finished.len();
    let results = leader.results();
    assert_eq!(results[..finished].iter().filter(|result| **result == Some(TRANSACTION)).count(), 2);
}
