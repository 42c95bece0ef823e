use super::*;

#[test]
fn the_two_newest_certificates_of_present_members_count() {
    let pins = Pins::default();
    let certificate = |byte: u8| CertificateDer::from(vec![byte]);
    let known = || (1..=4).filter(|byte| pins.contains(&certificate(*byte))).collect::<Vec<u8>>();
    for (member, byte) in [(1, 1), (1, 2), (1, 3), (1, 3), (2, 4)] {
        pins.add(member, certificate(byte));
    }
    assert_eq!(known(), [2, 3, 4]);
    pins.retain(|member| member == 2);
    assert_eq!(known(), [4]);
}
