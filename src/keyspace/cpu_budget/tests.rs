use super::*;

#[test]
fn work_uses_it_up_and_so_does_a_long_wait() {
    let budget = CpuBudget::new(Duration::from_millis(200));
    std::thread::sleep(Duration::from_millis(210));
    assert!(!budget.is_used_up());
    let began = thread_cpu_time();
    while !budget.is_used_up() {}
    assert!(thread_cpu_time() > began);
    let short = CpuBudget::new(Duration::from_millis(5));
    std::thread::sleep(Duration::from_millis(51));
    assert!(short.is_used_up());
}
