use super::*;

#[test]
fn a_missing_feature_is_told_from_an_outage() {
    let reason = |reply| why_unsupported(&RedisReply::of(reply)).ok();
    assert_eq!(reason(":1"), Some(None));
    assert_eq!(reason("-ERR unknown command 'LPUSH'"), Some(Some("the server is too old")));
    assert_eq!(reason("-ERR run `apexkv-client upgrade`"), Some(Some("the cluster is at feature level 1")));
    assert_eq!(["-NOLEADER none", "-UNKNOWN maybe", "-WRONGTYPE no"].map(reason), [None; 3]);
}
