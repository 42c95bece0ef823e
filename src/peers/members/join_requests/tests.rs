use super::*;
use crate::replica::controller::JoinMode;

#[test]
fn a_flood_of_join_requests_evicts_none_with_a_verified_address() {
    let request =
        |uuid| JoinRequest { uuid, id: format!("n{uuid}:1"), address: format!("n{uuid}:1"), wish: JoinMode::Wait };
    let join_requests = JoinRequests::default();
    assert!(join_requests.record(request(1)));
    assert!(join_requests.record(request(2)));
    assert!(!join_requests.record(request(1)), "it asks again");
    join_requests.set_verified(&[request(1)]);
    for uuid in 100..200 {
        assert!(join_requests.record(request(uuid)));
    }
    let all = join_requests.all();
    assert!(all.len() == JOIN_REQUESTS_MAX && all.contains(&request(1)) && !all.contains(&request(2)), "{all:?}");
    join_requests.set_verified(&all);
    assert!(!join_requests.record(request(3)));
    assert_eq!(join_requests.all(), all);
}
