use super::*;

#[test]
fn responses_are_counted_in_their_slice() {
    let mut throughput = Throughput::default();
    for milliseconds in [0, 99, 100, 350] {
        throughput.count(Duration::from_millis(milliseconds));
    }
    assert_eq!(throughput.slices(), [2, 1, 0, 1]);
    throughput.count(Duration::MAX);
    assert_eq!(throughput.slices().len(), 4, "an impossible time takes no memory");
}
