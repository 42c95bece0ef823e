use super::*;

#[test]
fn a_flood_is_thinned_out_and_hides_no_other_user_or_act() {
    let log = AuditLog::default();
    let now = Instant::now();
    let line = |act, user, now| log.line(act, user, "10.0.0.7:51234", b"database 3", now);
    assert_eq!((0..1_000).filter_map(|_| line(Act::FlushDb, "jobs", now)).count(), 100);
    assert!(line(Act::FlushAll, "jobs", now).is_some() && line(Act::FlushDb, "shop", now).is_some());
    let next = line(Act::FlushDb, "jobs", now + LINE_INTERVAL);
    assert_eq!(next.as_deref(), Some(r#"act=flushdb user=jobs from=10.0.0.7:51234 left_out=900 detail="database 3""#));
    assert_eq!(line(Act::FlushDb, "jobs", now + LINE_INTERVAL), None);
}

#[test]
fn any_detail_stays_one_quoted_field() {
    for byte in 0..=u8::MAX {
        let line = AuditLog::default().line(Act::Function, "root", "here", &[byte; 1_000], Instant::now());
        let line = line.expect("it is the first");
        let (_, detail) = line.split_once("detail=\"").expect("the field exists");
        let unescaped = detail.replace("\\\\", "").replace("\\\"", "");
        assert_eq!(unescaped.find('"'), Some(unescaped.len() - 1), "{line}");
        assert!(line.bytes().all(|byte| (b' '..=b'~').contains(&byte)) && detail.len() <= 4 * DETAIL_BYTES_MAX + 1);
    }
}
