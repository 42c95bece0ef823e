use super::*;

fn reading(bytes: u64, is_complete: bool) -> MemoryLimits {
    let plan = MemoryPlan::of(bytes);
    MemoryLimits { plan, data: u64::MAX, address_space: u64::MAX, source: MemorySource::Machine, is_complete }
}

#[test]
fn ceilings_follow_each_reading_unless_an_incomplete_one_would_raise_them() {
    let sizes = [256 << 20, 1 << 30, 2 << 30];
    for before in sizes {
        for (read, is_complete) in sizes.into_iter().flat_map(|size| [(size, true), (size, false)]) {
            let limits = PublishedLimits::new(reading(before, true));
            let ceiling = limits.add_ceiling(Box::new(MemoryPlan::client_bytes));
            let half = limits.add_ceiling(Box::new(move |_| ceiling.get() / 2));
            let expected = MemoryPlan::of(if is_complete { read } else { read.min(before) });
            assert_eq!(limits.publish(reading(read, is_complete)), expected.physical != before);
            assert_eq!(limits.plan(), expected);
            assert_eq!([ceiling.get(), 2 * half.get()], [expected.client_bytes(); 2]);
        }
    }
}
