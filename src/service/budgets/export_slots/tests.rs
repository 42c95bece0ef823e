//! The shares of admins and users.

use super::*;

#[test]
fn a_user_shuts_out_neither_admins_nor_other_users() {
    let slots = Arc::<ExportSlots>::default();
    let take_all = |owner: Exporter| Vec::from_iter(std::iter::from_fn(|| slots.take(owner.clone()).ok()));
    let users = ["a", "b", "c", "d", "e", "f"].map(|name| take_all(Exporter::User(name.to_owned())));
    assert_eq!(users.each_ref().map(Vec::len), [4, 1, 1, 1, 1, 0]);
    let admins = take_all(Exporter::Admin);
    assert_eq!(admins.len(), 4);
    drop(users);
    assert_eq!(take_all(Exporter::User("f".to_owned())).len(), 4);
}
