use super::*;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;

/// A name, a formula, and its results at 256 MiB, 1 GiB and 16 GiB.
type Row = (&'static str, fn(&MemoryPlan) -> u64, [u64; 3]);

const fn mib(small: u64, medium: u64, large: u64) -> [u64; 3] {
    [small * MIB, medium * MIB, large * MIB]
}

fn clients(plan: &MemoryPlan) -> ClientShares {
    plan.client_shares(plan.client_bytes())
}

const OF_PHYSICAL: &[Row] = &[
    ("index", |plan| plan.index_bytes(0), [161_061_270, 644_245_092, 10_307_921_508]),
    ("command", MemoryPlan::command_bytes, mib(384, 384, 2_048)),
    ("clients", |plan| plan.client_bytes() as u64, mib(64, 256, 1_024)),
    ("input", |plan| clients(plan).input as u64, mib(16, 64, 256)),
    ("output", |plan| clients(plan).output as u64, mib(24, 96, 384)),
    ("session", |plan| clients(plan).session as u64, mib(16, 64, 256)),
    ("watch", |plan| clients(plan).watch as u64, mib(8, 32, 128)),
    ("message", |plan| clients(plan).message as u64, mib(16, 64, 128)),
    ("connections", |plan| plan.connections() as u64, [1_506, 6_026, 96_420]),
];

const OF_USABLE: &[Row] = &[
    ("in flight", |plan| clients(plan).in_flight as u64, mib(8, 32, 128)),
    ("margin", MemoryPlan::margin, mib(64, 160, 512)),
    ("floor", |plan| plan.floor() as u64, mib(4, 10, 32)),
    ("ample", |plan| plan.is_ample().into(), [0, 0, 1]),
    ("queue", |plan| plan.scaled(32 * MIB), mib(2, 8, 32)),
    ("entry", MemoryPlan::entry_bytes_max, mib(32, 128, 2_048)),
    ("window", MemoryPlan::window_bytes_max, mib(4, 16, 256)),
    ("cache", MemoryPlan::cache_bytes_max, mib(4, 16, 256)),
    ("history", |plan| plan.history_bytes_max(false), mib(16, 64, 1_024)),
    ("history with etcd", |plan| plan.history_bytes_max(true), mib(32, 128, 2_048)),
    ("history reserve", MemoryPlan::history_reserve_max, mib(32, 128, 2_048)),
    ("history on disk", MemoryPlan::history_disk_bytes_max, mib(512, 2_048, 32_768)),
    ("hint", MemoryPlan::hint_bytes_max, mib(4, 16, 256)),
    ("hint buffer", MemoryPlan::hint_buffer_bytes_max, mib(16, 64, 1_024)),
    ("retained entries", MemoryPlan::retained_entries_max, [838_860, 3_355_443, 53_687_091]),
    ("page cache", MemoryPlan::page_cache_bytes, mib(128, 512, 8_192)),
];

#[test]
fn the_shares_of_a_small_a_medium_and_a_large_node() {
    let plans = [256 * MIB, GIB, 16 * GIB].map(MemoryPlan::of);
    for (name, share, expected) in OF_PHYSICAL.iter().chain(OF_USABLE) {
        assert_eq!(plans.each_ref().map(share), *expected, "{name}");
    }
    assert_eq!(plans.map(|plan| plan.arenas_max()), [8, 32, 512]);
}

#[test]
fn a_ulimit_lowers_only_the_shares_of_the_usable_memory() {
    let plan = MemoryPlan { ulimit: 256 * MIB, ..MemoryPlan::of(16 * GIB) };
    for (name, share, [.., large]) in OF_PHYSICAL {
        assert_eq!(share(&plan), *large, "{name}");
    }
    for (name, share, [small, ..]) in OF_USABLE {
        assert_eq!(share(&plan), *small, "{name}");
    }
    assert_eq!(plan.arenas_max(), 1);
}

#[test]
fn no_share_of_unlimited_memory_overflows() {
    for (name, share, [.., large]) in OF_PHYSICAL.iter().chain(OF_USABLE) {
        assert!(share(&MemoryPlan::of(u64::MAX)) >= *large, "{name}");
    }
}

#[test]
fn ten_thousand_idle_connections_take_under_half_of_two_gib() {
    let plan = MemoryPlan::of(2 * GIB);
    assert!(plan.connections() >= 10_000);
    assert!(10_000 * plan.connection_bytes(true) < GIB as usize);
    assert!(MemoryPlan { ulimit: GIB, ..plan }.connection_bytes(false) > CONNECTION_STACK);
}
