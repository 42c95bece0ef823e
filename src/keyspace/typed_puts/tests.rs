use super::*;
use crate::keyspace::blind::BlindView;
use crate::keyspace::txn::Txn;
use crate::replica::permissions::Permissions;
use crate::runtime::fixture::{rounds, seed};
use crate::service::replies::reply::Reply;
use crate::service::session::SharedState;
use crate::storage::files::record;
use crate::storage::fixture;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

fn blind_record(operations: &[Operation<'_>], level: u32) -> Vec<u8> {
    let shared = SharedState::default();
    let mut view = BlindView::new(&shared.time);
    view.level = level;
    Txn::new(&mut view, &Permissions::Root, &shared).write(operations, |_| Reply::OK).expect_err("it is proposed");
    view.records
}

#[test]
fn typed_puts_have_the_effect_of_plain_puts_and_bound_the_cost_of_a_read() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let mut plain = fixture::open();
    let mut typed = fixture::open();
    let keys: Vec<[u8; 1]> = (0..30).map(|number| [number]).collect();
    let bytes: Vec<u8> = (0..600).map(|_| random.random()).collect();
    for _ in 0..rounds(100, 1_000) {
        let mut operations = Vec::new();
        for key in &keys[random.random_range(0..keys.len())..] {
            let value = &bytes[random.random_range(0..bytes.len())..];
            let version = plain.store.index().version(key) + u64::from(random.random_ratio(1, 15));
            operations.push(match random.random_range(0..5) {
                0 => Operation::Set { key, value },
                1 => Operation::SetWithLife { key, value, life: random.random_range(1..1 << 40) },
                2 => Operation::CompareAndSet { key, expected: version, value },
                3 => Operation::Check { key, version },
                _ => Operation::Remove { key },
            });
        }
        let at_level_1 = blind_record(&operations, 1);
        assert!(record::ops(record::view(&at_level_1).0.payload).flatten().all(|op| op.typed().is_none()));
        fixture::apply(&mut plain, &at_level_1);
        fixture::apply(&mut typed, &blind_record(&operations, 2));
        for key in &keys {
            let [expected, found] = [&plain.store, &typed.store].map(|store| {
                let located = store.lookup(key)?;
                let mut value = Vec::new();
                store.read(key, &located, &mut value).expect("it is intact");
                Some((located.version, located.life, value))
            });
            assert_eq!(found, expected);
            if let Some(located) = typed.store.lookup(key) {
                assert!(located.verified_bytes() <= located.value_bytes as usize + PASSED_BYTES_MAX + 64);
            }
        }
    }
}

#[test]
fn a_record_that_fits_only_with_plain_puts_keeps_them() {
    let value = vec![0; MAX_VALUE];
    let ops = [Operation::Set { key: b"a", value: &value }, Operation::Set { key: b"b", value: b"" }].map(Op::from);
    assert!(are_due(ops.into_iter(), 0, 2) && convert(ops.into_iter(), 2).is_none());
}
