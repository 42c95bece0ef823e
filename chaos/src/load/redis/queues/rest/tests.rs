use super::*;

fn page(orphans: u64, receipts: u64) -> String {
    format!(
        "# TYPE apexkv_orphaned_elements gauge\napexkv_orphaned_elements {orphans}\napexkv_pop_receipts {receipts}\n"
    )
}

#[test]
fn an_orphan_or_a_receipt_at_any_node_is_a_violation() {
    let violations = |pages: &[String]| check(leftovers(pages).expect("both metrics")).collect::<Vec<_>>();
    assert_eq!(violations(&[page(0, 0), page(0, 0)]), [""; 0]);
    assert_eq!(violations(&[page(0, 0), page(7, 0)]), ["at rest, a node still has 7 elements of deleted collections"]);
    assert_eq!(violations(&[page(0, 2), page(0, 0)]), ["at rest, a node still has 2 receipts of pops"]);
}

#[test]
fn a_node_without_the_metrics_proves_nothing() {
    assert!(leftovers(&[page(0, 0), "HTTP/1.1 403 Forbidden".to_owned()]).is_err());
}
