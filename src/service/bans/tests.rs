use super::*;
use crate::replica::permissions::UserRecord;
use crate::storage::files::reserved::user_key;
use std::sync::Arc;

/// Returns after how many seconds a ban ends.
fn ban_seconds(is_ready_at: impl Fn(u64) -> bool) -> u64 {
    let label = RequestLabel { permissions: &Permissions::Open, command: "get" };
    let bans = Bans::default();
    let began = Instant::now();
    bans.add(7, NodeId(2), began);
    let mut second = 0;
    while bans.guard(label, &|| 7, || ()).is_err() && second < 10_000 {
        assert_eq!(bans.guard(label, &|| 8, || "served"), Ok("served"));
        second += 1;
        bans.expire(began + Duration::from_secs(second), |node| node != NodeId(2) || is_ready_at(second));
    }
    assert!(!bans.has_any());
    second
}

#[test]
fn a_ban_lasts_until_the_crashed_node_has_been_ready_for_a_minute_and_an_hour_at_most() {
    assert_eq!(ban_seconds(|second| second > 100), 160);
    assert_eq!(ban_seconds(|second| second != 50), 110);
    assert_eq!(ban_seconds(|_| false), 3_600);
}

fn fingerprint(user: &str, command: &str, database: u8, arguments: [&str; 2]) -> u64 {
    let record = UserRecord { key: user_key(user.as_bytes()), version: 1, users: 1, user: None };
    let permissions = &Permissions::User(Arc::new(record));
    RequestLabel { permissions, command }.fingerprint(database, arguments.map(str::as_bytes))
}

#[test]
fn a_fingerprint_covers_user_command_database_and_arguments() {
    let banned = fingerprint("ann", "set", 0, ["ab", "c"]);
    assert_eq!(banned, 17_999_040_221_421_075, "all releases compute the same");
    assert_ne!(banned, fingerprint("bob", "set", 0, ["ab", "c"]));
    assert_ne!(banned, fingerprint("ann", "del", 0, ["ab", "c"]));
    assert_ne!(banned, fingerprint("ann", "set", 1, ["ab", "c"]));
    assert_ne!(banned, fingerprint("ann", "set", 0, ["a", "bc"]));
}
