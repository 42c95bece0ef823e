//! A read from a span must return what a read of the value alone returns, also from a damaged file.

use super::*;
use crate::runtime::fixture::{rounds, seed};
use crate::storage::files::record::{Op, TypedPut};
use crate::storage::files::reserved::element_prefix;
use crate::storage::files::value_type::ValueKind;
use crate::storage::index::element_page::{ElementPage, SpanReader};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

fn put_some(engine: &mut Engine, random: &mut ChaCha8Rng, numbers: std::ops::Range<u8>) {
    let keys: Vec<_> = numbers.map(|number| [&element_prefix(1)[..], &[number]].concat()).collect();
    let length = if random.random_ratio(1, 20) { 9_000 } else { random.random_range(0..200) };
    let value = vec![random.random::<u8>(); length];
    let kind = ValueKind::default();
    let ops: Vec<_> = keys
        .iter()
        .map(|key| Op::Typed(TypedPut { key, value: &value, expires_at: 0, kind, shrinks: false }))
        .collect();
    let mut record = Vec::new();
    record::encode_ops(&mut record, &ops);
    record::seal(&mut record, EntryId { term: 1, index: engine.last().index + 1 });
    engine.stage(&record).expect("staged");
    engine.log.freeze();
}

#[test]
fn a_span_verifies_each_value_and_each_header() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let mut refused = 0;
    for _ in 0..rounds(20, 400) {
        let device = SimulatedDisk::new(1);
        let mut engine = Engine::open_with(device.boot(), 64 << 10).expect("opened");
        engine.set_term(1).expect("stored");
        let mut next = 0_u8;
        for _ in 0..40 {
            if random.random_ratio(1, 8) {
                engine.flush().expect("flushed");
            }
            let first = if random.random_ratio(1, 8) { random.random_range(0..=next) } else { next };
            next = first + random.random_range(1..5);
            put_some(&mut engine, &mut random, first..next);
        }
        engine.apply_to(engine.last().index);
        let mut page = ElementPage::default();
        let count = engine.store.index().element_count(1);
        let positions = page.extend(&engine.store.index(), 0..count);
        for _ in 0..5 {
            let (file, offset) = page.pin(random.random_range(positions.clone())).file_and_offset();
            device.rot(&file, offset + random.random_range(0..70), 1).expect("the file exists");
        }
        for is_reversed in [false, true] {
            let mut reader = SpanReader::default();
            for at in positions.clone().map(|at| if is_reversed { positions.end - 1 - at } else { at }) {
                if !reader.holds(&page, at) {
                    let Some(span) = page.span_from(at, is_reversed) else { continue };
                    reader.load(&page, span);
                }
                let mut alone = Vec::new();
                let is_intact = engine.store.read(page.key(at), &page.pin(at), &mut alone).is_ok();
                assert_eq!(reader.value(&page, at).ok(), is_intact.then_some(&alone[..]));
                refused += usize::from(!is_intact);
            }
        }
    }
    assert!(refused > 0);
}
