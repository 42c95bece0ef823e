use super::*;

#[test]
fn only_an_unbroken_shortage_ends_a_call() {
    let start = Instant::now();
    let later = start + LASTING_SHORTAGE;
    let mut shortage = Shortage::default();
    assert_eq!(shortage.next_try(start), Ok(start + MEMORY_RETRY));
    shortage.end();
    assert_eq!(shortage.next_try(later), Ok(later + MEMORY_RETRY));
    assert_eq!(shortage.next_try(later + LASTING_SHORTAGE), Err(Status::TOO_MANY_REQUESTS));
}
