use super::{Element, Reply, apply};

#[test]
fn a_vanished_field_is_dropped_and_gets_no_ttl() {
    let field = |name: &str| Element::Pair(name.into(), Vec::new());
    let mut fields = Vec::from(["gone", "expiring", "plain"].map(field));
    apply(&mut fields, Reply::Array([-2, 7, -1].map(Reply::Int).into()));
    assert_eq!(fields, [field("expiring"), field("plain"), Element::FieldTtl("expiring".into(), 7)]);

    let mut fields = vec![field("expiring")];
    apply(&mut fields, Reply::Error("WRONGTYPE".to_owned()));
    assert_eq!(fields, []);
}
