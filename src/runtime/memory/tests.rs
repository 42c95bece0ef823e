use super::fixture::FreeMemory;
use super::*;

#[test]
fn each_limit_is_compared_with_its_own_size() {
    let status =
        "Name:\tapexkv\nVmSize:\t 900 kB\nRssAnon:\t 90 kB\nRssFile:\t 500 kB\nVmData:\t 300 kB\nVmPTE:\t 10 kB\n";
    let used = MemorySizes::parse(status).expect("it has all fields");
    let machine = MemorySizes { resident: 1000 << 10, data: u64::MAX, address_space: u64::MAX };
    assert_eq!(used.distance_to(machine), 900 << 10);
    assert_eq!(used.distance_to(MemorySizes { data: 1000 << 10, ..machine }), 700 << 10);
    assert_eq!(used.distance_to(MemorySizes { address_space: 1000 << 10, ..machine }), 100 << 10);
    assert_eq!(used.distance_to(MemorySizes { resident: 60 << 10, ..machine }), -40 << 10);
    assert_eq!(MemorySizes::parse("VmSize:\t 900 kB\n"), None);
}

#[test]
fn only_a_node_with_much_unused_memory_measures_seldom() {
    assert_eq!([-1, 256 << 20, 512 << 20, 2 << 30, UNLIMITED].map(validity_ms), [0, 0, 0, 24, 100]);
}

#[test]
fn a_simulated_shortage_ends_with_its_guard_and_spares_other_threads() {
    let shortage = FreeMemory::set(Claim::Client, 0);
    assert!(is_short());
    assert!(!std::thread::spawn(is_short).join().expect("the thread does not panic"));
    drop(shortage);
    assert!(!is_short());
}

#[test]
fn a_shortage_stops_keys_then_clients_then_buffers() {
    // the claim without free memory, whether each claim is served, the reply buffer, whether the process is overdrawn
    let cases = [
        (Claim::Index, [false, true, true], BUDGET_BYTES_MIN, false),
        (Claim::Client, [false, false, true], SHORT_REPLY_BUFFER_BYTES, false),
        (Claim::Buffer, [false, false, false], SHORT_REPLY_BUFFER_BYTES, true),
    ];
    for (exhausted, served, buffer, overdrawn) in cases {
        let _shortage = FreeMemory::set(exhausted, 0);
        assert_eq!([Claim::Index, Claim::Client, Claim::Buffer].map(|claim| balance(claim) > 0), served);
        assert_eq!((reply_buffer(BUDGET_BYTES_MIN), is_overdrawn()), (buffer, overdrawn), "{exhausted:?}");
    }
}
