use super::*;
use std::assert_matches;

const TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn a_sleeping_receiver_misses_no_message() {
    let (sender, receiver) = unbounded();
    send_one_by_one([sender.clone(), sender], receiver);
}

#[test]
fn a_sleeping_receiver_misses_no_message_on_either_lane() {
    let (first, second, receiver) = two_lanes();
    send_one_by_one([first, second], receiver);
}

fn send_all<T>(sender: &Sender<T>, messages: impl IntoIterator<Item = T>) {
    for message in messages {
        sender.send(message).expect("there is a receiver");
    }
}

/// Sends one message at a time, so that the receiver parks and wakes thousands of times. It has no timeout that could
/// hide a lost wake-up.
fn send_one_by_one(senders: [Sender<usize>; 2], receiver: Receiver<usize>) {
    let (answers, answered) = unbounded();
    let echo = thread::spawn(move || send_all(&answers, receiver.iter()));
    for number in 0..20_000 {
        senders[number % 2].send(number).expect("there is a receiver");
        assert_eq!(answered.recv_timeout(TIMEOUT), Ok(number));
    }
    drop(senders);
    assert_eq!(answered.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected), "the end is passed on");
    echo.join().expect("the thread ends with its queue");
}

#[test]
fn many_senders_wake_one_receiver() {
    let (sender, receiver) = unbounded();
    let mut senders = Vec::new();
    for _ in 0..4 {
        let sender = sender.clone();
        senders.push(thread::spawn(move || send_all(&sender, 0..5_000_u64)));
    }
    drop(sender);
    let sum: u64 = std::iter::from_fn(|| receiver.recv_timeout(TIMEOUT).ok()).sum();
    assert_eq!(sum, 4 * (0..5_000).sum::<u64>());
    for sender in senders {
        sender.join().expect("a sender ends");
    }
}

#[test]
fn of_two_lanes_the_first_goes_first_and_the_last_sender_ends_both() {
    for first_ends_first in [true, false] {
        let (first, second, receiver) = two_lanes();
        second.send(1).expect("there is a receiver");
        second.send(2).expect("there is a receiver");
        first.send(3).expect("there is a receiver");
        assert_eq!((receiver.len(), receiver.recv()), (3, Ok(3)));
        let (one, other) = if first_ends_first { (first, second) } else { (second, first) };
        drop(one);
        assert_eq!(receiver.try_iter().collect::<Vec<_>>(), [1, 2]);
        assert_eq!(receiver.try_recv(), Err(TryRecvError::Empty), "there is still a sender");
        other.send(4).expect("there is a receiver");
        drop(other);
        assert_eq!(receiver.recv(), Ok(4));
        assert_eq!(receiver.recv(), Err(RecvError));
    }
}

#[test]
fn a_first_lane_that_is_never_empty_does_not_starve_the_second() {
    let (first, second, receiver) = two_lanes();
    send_all(&second, [true; 3]);
    let mut waited = Vec::new();
    for taken in 0..100 {
        first.send(false).expect("there is a receiver");
        if receiver.try_recv() == Ok(true) {
            waited.push(taken);
        }
    }
    assert_eq!(waited, [16, 33, 50], "some come from the second lane");
}

#[test]
fn a_deadline_and_a_bound_hold() {
    let (sender, receiver) = bounded(1);
    let begun = Instant::now();
    assert_eq!(receiver.recv_timeout(Duration::from_millis(20)), Err(RecvTimeoutError::Timeout));
    assert!(begun.elapsed() >= Duration::from_millis(20), "it waited {:?}", begun.elapsed());
    assert_eq!(receiver.recv_timeout(Duration::ZERO), Err(RecvTimeoutError::Timeout));
    sender.try_send(1).expect("the queue is empty");
    assert_matches!(sender.try_send(2), Err(TrySendError::Full(2)));
    assert_eq!((receiver.len(), receiver.recv()), (1, Ok(1)));
    drop(receiver);
    assert!(sender.send(3).is_err(), "the receiver was dropped");
}

#[test]
fn the_second_lane_stays_until_it_is_asked_for() {
    let (first, second, receiver) = two_lanes();
    send_all(&second, [3, 4]);
    assert_eq!(receiver.wait(Duration::MAX, true), Err(RecvTimeoutError::Timeout));
    send_all(&first, [1, 2]);
    assert_eq!(receiver.wait(Duration::MAX, false), Ok(1));
    assert_eq!(Vec::from_iter(receiver.drain(false)), [2]);
    assert_eq!(Vec::from_iter(receiver.drain(true)), [3, 4]);
}

#[test]
fn a_waker_ends_a_wait_that_ignores_the_second_lane() {
    let (_first, second, receiver) = two_lanes();
    let waker = receiver.waker();
    let (answers, answered) = unbounded();
    let gatherer = thread::spawn(move || {
        for _ in 0..2_000 {
            assert_eq!(receiver.wait(2 * TIMEOUT, false), Err(RecvTimeoutError::Timeout));
            answers.send(receiver.drain(true).count()).expect("there is a receiver");
        }
    });
    for _ in 0..2_000 {
        send_all(&second, [(); 3]);
        waker.wake();
        assert_eq!(answered.recv_timeout(TIMEOUT), Ok(3));
    }
    gatherer.join().expect("the thread ends");
}
