use super::*;
use std::sync::Arc;

const TIMEOUT: Duration = Duration::from_secs(20);
const NEVER: Duration = Duration::from_secs(86_400);

fn wait_for_waiters(budget: &InputBudget, count: usize) {
    apexkv_kit::wait_until("the frames wait", || budget.frames.lock().waiting.len() >= count);
}

#[test]
fn the_oldest_frame_always_grows_and_the_others_stay_within_the_budget() {
    let budget = InputBudget::new(100);
    let began = Instant::now();
    let grow = |number, held, wanted| budget.grow(&mut Some(number), held, wanted, began);
    let steps = [
        // frame, held, wanted, granted, used afterwards
        (2, 0, 40, true, 40),
        (3, 0, 40, true, 80),
        (3, 40, 80, false, 80),
        (2, 40, 80, true, 120),
        (3, 40, 41, false, 120),
        (1, 0, 50, false, 120),
    ];
    for (number, held, wanted, granted, used) in steps {
        assert_eq!(grow(number, held, wanted), granted, "frame {number} from {held} to {wanted}");
        assert_eq!(budget.used.load(Relaxed), used, "after frame {number} from {held} to {wanted}");
    }
    budget.complete(2);
    assert!(!grow(1, 0, 50), "a complete frame still holds more than its share");
    budget.release(80);
    assert!(grow(1, 0, 500), "the oldest one");
    assert!(!grow(3, 40, 41));
    budget.complete(1);
    budget.release(500);
    assert!(grow(3, 40, 41));
}

#[test]
fn waiting_frames_get_released_memory_in_their_order() {
    let budget = Arc::new(InputBudget::new(100));
    let began = Instant::now();
    assert!(budget.grow(&mut Some(0), 0, 100, began));
    let (done, finished) = std::sync::mpsc::channel();
    for number in (1..=8).rev() {
        let waiting = Arc::clone(&budget);
        let done = done.clone();
        std::thread::spawn(move || {
            assert!(waiting.grow(&mut Some(number), 0, 100, began + NEVER));
            done.send(number).expect("the test waits");
            waiting.complete(number);
            waiting.release(100);
        });
    }
    wait_for_waiters(&budget, 8);
    budget.complete(0);
    budget.release(100);
    let order: Vec<u64> = (0..8).map(|_| finished.recv_timeout(TIMEOUT).expect("all get their turn")).collect();
    assert_eq!(order, [1, 2, 3, 4, 5, 6, 7, 8]);
}

#[test]
fn a_frame_that_asks_later_is_never_older_than_one_that_exceeds_the_budget() {
    let budget = InputBudget::new(100);
    let now = Instant::now();
    let mut first = None;
    let mut second = None;
    assert!(budget.grow(&mut first, 0, 90, now) && budget.grow(&mut first, 90, 180, now));
    assert!(!budget.grow(&mut second, 0, 80, now));
    assert!(budget.grow(&mut first, 180, 360, now), "the first frame goes on");
}

#[test]
fn closing_ends_all_waits() {
    let budget = Arc::new(InputBudget::new(10));
    let began = Instant::now();
    assert!(budget.grow(&mut None, 0, 20, began));
    let waiting = Arc::clone(&budget);
    let (done, finished) = std::sync::mpsc::channel();
    std::thread::spawn(move || done.send(waiting.grow(&mut None, 0, 20, began + NEVER)));
    wait_for_waiters(&budget, 1);
    budget.close();
    assert_eq!(finished.recv_timeout(TIMEOUT), Ok(false));
    assert!(!budget.grow(&mut None, 0, 20, began + NEVER), "a later frame does not wait");
}

#[test]
fn frames_get_their_turns_in_order() {
    let budget = InputBudget::new(100);
    let (mut first, mut second) = (None, None);
    assert!(budget.await_turn(&mut first, NEVER));
    assert!(!budget.await_turn(&mut second, Duration::ZERO));
    budget.complete(first.expect("it has an id"));
    assert!(budget.await_turn(&mut second, NEVER));
}
