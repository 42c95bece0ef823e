use super::*;

#[test]
fn uniform_keys_are_equally_frequent_and_zipfian_ones_are_not() {
    let uniform = KeyPicker::Uniform { keys: 100 };
    let zipfian = KeyPicker::Zipfian(Zipf::new(100, 0.99));
    for (picker, first) in [(uniform, 800..1_200), (zipfian, 18_000..21_000)] {
        let mut rng = Rng::new(3);
        let mut counts = [0u32; 100];
        for _ in 0..100_000 {
            counts[picker.pick(&mut rng) as usize] += 1;
        }
        assert!(first.contains(&counts[0]), "{picker:?}: {}", counts[0]);
        assert!(counts.iter().all(|count| *count > 100), "{picker:?}: {counts:?}");
    }
}
