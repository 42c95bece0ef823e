use super::*;

#[test]
fn only_the_default_redis_timeout_grows_with_the_election_timeout() {
    for (is_redis_timeout_default, expected_ms) in [(true, 2_300), (false, 900)] {
        let limits = Limits { is_redis_timeout_default, ..Limits::default() };
        let shared = SharedState { limits, ..SharedState::default() };
        shared.time.publish_stretch(150);
        assert_eq!(shared.redis_timeout(), Duration::from_millis(900));
        shared.time.publish_stretch(850);
        assert_eq!(shared.redis_timeout(), Duration::from_millis(expected_ms));
    }
}
