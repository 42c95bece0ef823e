use super::*;

#[test]
fn only_canonical_file_names_parse_to_numbers() {
    assert_eq!(file_name(26), "0000001a.log");
    assert_eq!(id_of("0000001a.log"), Some(26));
    for other in ["0000001A.log", "1a.log", "0000001a.log.tmp", "manifest", "+000001a.log"] {
        assert_eq!(id_of(other), None, "{other}");
    }
}
