use super::*;
use std::sync::mpsc::channel;

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn a_drop_ends_the_sleep_and_waits_for_the_thread() {
    let (results, received) = channel();
    let body = move |stop: StopSignal| {
        for duration in [Duration::ZERO, Duration::MAX, Duration::ZERO] {
            results.send(stop.sleep(duration)).expect("the test listens");
        }
    };
    let thread = StoppableThread::spawn("sleeper", body).expect("the thread starts");
    assert_eq!(received.recv_timeout(TIMEOUT), Ok(true));
    drop(thread);
    assert_eq!(received.try_iter().collect::<Vec<_>>(), [false, false]);
}

#[test]
fn an_unpark_does_not_shorten_a_sleep() {
    let duration = Duration::from_millis(20);
    let began = Instant::now();
    std::thread::current().unpark();
    assert!(StopSignal(Arc::default()).sleep(duration));
    assert!(began.elapsed() >= duration);
}
