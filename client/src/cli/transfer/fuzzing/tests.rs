#[test]
fn each_target_accepts_its_sound_inputs_and_survives_damaged_ones() {
    for target in super::TARGETS {
        apexkv_kit::corpus::check(target);
    }
}
