#[test]
fn sound_responses_are_accepted_and_damaged_ones_survived() {
    apexkv_kit::corpus::check(("client_responses", super::responses));
}
