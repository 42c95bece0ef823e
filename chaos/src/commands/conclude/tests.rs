use super::*;

#[test]
fn the_command_that_repeats_a_run_names_the_seed_once() {
    let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
    assert_eq!(repeat(words("/opt/bin/apexkv-chaos run"), Some(7)), "apexkv-chaos run --seed 7");
    assert_eq!(repeat(words("apexkv-chaos run --seed=9 --nodes 5"), Some(9)), "apexkv-chaos run --seed=9 --nodes 5");
    assert_eq!(repeat(words("apexkv-chaos"), None), "apexkv-chaos");
    assert_eq!(repeat(vec!["apexkv-chaos".to_owned(), "my file's".to_owned()], None), r"apexkv-chaos 'my file'\''s'");
}
