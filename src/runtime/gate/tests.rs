use super::*;
use crate::runtime::mailbox::{Receiver, unbounded};

const CLIENTS: usize = 10;

/// Returns the inboxes of the Raft thread and the executors.
fn inboxes(gate: &Gate) -> [Receiver<()>; 3] {
    let inboxes = [(); 3].map(|()| unbounded().1);
    gate.add_executor(0, inboxes[1].waker());
    gate.add_executor(1, inboxes[2].waker());
    inboxes
}

fn woken(inboxes: &[Receiver<()>; 3]) -> [bool; 3] {
    inboxes.each_ref().map(Receiver::take_wakeup)
}

/// Returns a keeper that has answered `CLIENTS` clients, and waits for all but one of them.
fn after_commit(gate: &Arc<Gate>, inbox: &Receiver<()>, now: Instant) -> Gatekeeper {
    let mut keeper = Gatekeeper::new(gate, inbox.waker());
    keeper.end_turn(CLIENTS, 1, 0, now);
    keeper.end_turn(0, 1, 1, now);
    keeper
}

#[test]
fn the_clients_of_all_inboxes_open_the_gate_and_the_executors_go_first() {
    let gate = Arc::new(Gate::default());
    let inboxes = inboxes(&gate);
    let now = Instant::now();
    let mut keeper = after_commit(&gate, &inboxes[0], now);
    for _ in 0..4 {
        gate.count_request();
        gate.count_command(0);
    }
    assert_eq!(keeper.poll(now), Some(gate.time_to_opening(now)));
    assert_eq!(woken(&inboxes), [false; 3]);

    gate.count_command(1);
    assert_eq!(woken(&inboxes), [true, false, false]);
    assert_eq!(keeper.poll(now), Some(EXECUTOR_WAIT_MAX));
    assert_eq!((woken(&inboxes), gate.time_to_opening(now)), ([false, true, true], Duration::ZERO));

    gate.end_run(0);
    assert_eq!(keeper.poll(now), Some(EXECUTOR_WAIT_MAX));
    gate.end_run(1);
    assert_eq!((woken(&inboxes), keeper.poll(now)), ([true, false, false], None));
}

#[test]
fn plain_writes_wake_no_executor() {
    let gate = Arc::new(Gate::default());
    let inboxes = inboxes(&gate);
    let now = Instant::now();
    let mut keeper = after_commit(&gate, &inboxes[0], now);
    for _ in 0..CLIENTS {
        gate.count_request();
    }
    assert_eq!((keeper.poll(now), woken(&inboxes)), (None, [true, false, false]));
}

#[test]
fn direct_writes_wait_for_a_script_only_once_and_the_gate_stays_open_for_its_executor() {
    let gate = Arc::new(Gate::default());
    let inboxes = inboxes(&gate);
    let mut now = Instant::now();
    let mut keeper = after_commit(&gate, &inboxes[0], now);
    gate.note_work(0);
    now += gate.time_to_opening(now);
    assert_eq!(gate.time_to_opening(now), Duration::ZERO, "the deadline needs no Raft thread");
    assert_eq!(keeper.poll(now), Some(EXECUTOR_WAIT_MAX));
    now += EXECUTOR_WAIT_MAX;
    for entry in 2..10 {
        assert_eq!((keeper.poll(now), gate.time_to_opening(now)), (None, Duration::ZERO));
        keeper.end_turn(CLIENTS, entry, entry - 1, now);
    }
}

#[test]
fn a_handover_opens_the_gate() {
    let gate = Arc::new(Gate::default());
    let inboxes = inboxes(&gate);
    let now = Instant::now();
    let mut keeper = after_commit(&gate, &inboxes[0], now);
    gate.count_command(1);
    keeper.suspend(now);
    assert_eq!((woken(&inboxes), gate.time_to_opening(now)), ([false, false, true], Duration::ZERO));
    gate.end_run(1);
    assert_eq!(keeper.poll(now), None);
    keeper.end_turn(0, 1, 1, now);
    assert_eq!(keeper.poll(now), None);
}

#[test]
fn the_last_client_is_awaited_for_a_tenth_of_the_commit_time() {
    const TENTH: Duration = Duration::from_micros(300);
    for does_return in [true, false] {
        let gate = Arc::new(Gate::default());
        let inboxes = inboxes(&gate);
        let mut now = Instant::now();
        let mut keeper = Gatekeeper::new(&gate, inboxes[0].waker());
        keeper.end_turn(CLIENTS, 1, 0, now);
        now += 10 * TENTH;
        keeper.end_turn(0, 1, 1, now);
        for _ in 1..CLIENTS {
            gate.count_request();
        }
        assert_eq!((woken(&inboxes)[0], keeper.poll(now)), (true, Some(TENTH)));
        now += TENTH / 2;
        keeper.end_turn(0, 1, 1, now);
        assert_eq!(keeper.poll(now), Some(TENTH / 2));
        if does_return {
            gate.count_request();
        } else {
            now += TENTH / 2;
        }
        assert_eq!((woken(&inboxes)[0], keeper.poll(now)), (does_return, None));
    }
}
