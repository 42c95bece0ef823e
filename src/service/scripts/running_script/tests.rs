use super::*;
use crate::replica::permissions::UserRecord;

fn user(name: &str) -> Permissions {
    Permissions::User(Arc::new(UserRecord { key: name.as_bytes().into(), version: 1, users: 1, user: None }))
}

#[test]
fn only_its_user_or_an_admin_kills_a_script_and_only_a_long_one() {
    let script = RunningScript::default();
    let began = Instant::now();
    let later = began + LONG_WORK;
    for caller in [user("owner"), Permissions::Root] {
        let must_stop = script.begin(None, user("owner").into(), began);
        assert_eq!(script.kill(&caller, began).err(), Some(Fault::coded(NOT_BUSY)));
        assert_eq!(script.kill(&user("other"), later).err(), Some(Fault::coded(NOT_OWNER)));
        assert!(!must_stop.load(Relaxed));
        assert!(script.kill(&caller, later).is_ok());
        assert!(must_stop.load(Relaxed));
        assert_eq!(script.end(), Err(KILLED.into()));
        assert_eq!(script.kill(&caller, later).err(), Some(Fault::coded(NOT_BUSY)));
    }
}

#[test]
fn an_interrupted_script_is_left_to_the_next_leader() {
    let script = RunningScript::default();
    let began = Instant::now();
    script.begin(None, Permissions::Root.into(), began);
    script.interrupt(began + LONG_WORK);
    assert_eq!(script.end(), Err(Fault::NO_LEADER));
    assert!(!script.begin(None, Permissions::Root.into(), began).load(Relaxed));
    script.close();
    assert!(script.begin(None, Permissions::Root.into(), began).load(Relaxed));
}
