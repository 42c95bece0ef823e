//! Single-consumer queues whose receiver parks as soon as they are empty.
//!
//! A `crossbeam-channel` carries the messages, but its own receivers spin and yield several times before they park.
//! With more threads than cores that costs more than it saves, because the scheduler runs a thread that yielded last
//! and a thread that was woken first.
//!
//! A receiver may have two queues, called lanes. The first has priority. The receiver may leave messages in the second
//! for a later batch; their senders do not wake it meanwhile.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering, fence};
use std::thread::{self, Thread, ThreadId};
use std::time::{Duration, Instant};

use crossbeam_channel::{RecvError, SendError, TryRecvError};
pub use crossbeam_channel::{RecvTimeoutError, TrySendError};
use parking_lot::Mutex;

/// Maximum number of consecutive first-lane messages that may overtake a message in the second lane.
const OVERTAKING_MAX: u32 = 16;

/// Wakes the receiver if it is parked.
#[derive(Debug, Default)]
struct Wakeup {
    /// Whether the receiver is parked or about to park.
    sleeping: AtomicBool,
    /// The thread that parked last. Set before `sleeping`.
    receiver: Mutex<Option<Thread>>,
    /// Whether the receiver sleeps on when the second lane gets a message. Set before `sleeping`.
    ignores_second: AtomicBool,
    /// Set by a [`Waker`].
    is_woken: AtomicBool,
}

impl Wakeup {
    /// Called after a message was sent, and after a sender was dropped.
    fn notify(&self, is_second: bool) {
        // Pairs with the fence in `Receiver::sleep`: either this thread sees that the receiver sleeps, or the receiver
        // sees the message.
        fence(Ordering::SeqCst);
        if !self.sleeping.load(Ordering::Acquire) || (is_second && self.ignores_second.load(Ordering::Relaxed)) {
            return;
        }
        // Of several senders, only one wakes the receiver.
        let was_sleeping = self.sleeping.swap(false, Ordering::Acquire);
        if !was_sleeping {
            return;
        }
        // Unpark outside the lock, because the woken thread may run immediately and take it.
        let receiver = self.receiver.lock().clone();
        if let Some(receiver) = receiver {
            receiver.unpark();
        }
    }
}

/// Wakes the receiver when a sender is dropped, so that it notices when the last one is gone.
#[derive(Debug)]
struct NotifyOnDrop(Arc<Wakeup>);

impl Drop for NotifyOnDrop {
    fn drop(&mut self) {
        self.0.notify(false);
    }
}

/// Ends the current or the next [`Receiver::wait`], without a message.
#[derive(Debug)]
pub(crate) struct Waker(Arc<Wakeup>);

impl Waker {
    pub(crate) fn wake(&self) {
        self.0.is_woken.store(true, Ordering::SeqCst);
        self.0.notify(false);
    }
}

/// The sending end of a queue.
#[derive(Debug)]
pub struct Sender<T> {
    // Field order matters: the channel must disconnect before the receiver is woken.
    channel: crossbeam_channel::Sender<T>,
    notifier: NotifyOnDrop,
    is_second: bool,
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Sender<T> {
        Sender {
            channel: self.channel.clone(),
            notifier: NotifyOnDrop(Arc::clone(&self.notifier.0)),
            is_second: self.is_second,
        }
    }
}

impl<T> Sender<T> {
    /// Queues a message. Fails if the receiver was dropped. Waits only if the queue is bounded and full.
    pub fn send(&self, message: T) -> Result<(), SendError<T>> {
        self.channel.send(message)?;
        self.notify();
        Ok(())
    }

    /// Queues a message. Fails if the queue is full or the receiver was dropped.
    pub fn try_send(&self, message: T) -> Result<(), TrySendError<T>> {
        self.channel.try_send(message)?;
        self.notify();
        Ok(())
    }

    /// Returns an address that identifies the receiver.
    pub(crate) fn receiver_id(&self) -> usize {
        Arc::as_ptr(&self.notifier.0) as usize
    }

    fn notify(&self) {
        self.notifier.0.notify(self.is_second);
    }
}

/// The receiving end of a queue. Messages arrive in the order in which they were sent. It is `Send` but not `Sync`,
/// because only one thread can be woken.
#[derive(Debug)]
pub struct Receiver<T> {
    channel: crossbeam_channel::Receiver<T>,
    /// The second lane.
    second: Option<crossbeam_channel::Receiver<T>>,
    /// How many messages in a row were taken from the first lane.
    overtaking: Cell<u32>,
    wakeup: Arc<Wakeup>,
    /// The thread that is registered in `wakeup`.
    sleeper: Cell<Option<ThreadId>>,
}

impl<T> Receiver<T> {
    /// Waits for a message. Fails if the queue is empty and all senders were dropped.
    pub fn recv(&self) -> Result<T, RecvError> {
        self.receive(None).map_err(|_| RecvError)
    }

    /// Waits up to `timeout` for a message.
    pub fn recv_timeout(&self, timeout: Duration) -> Result<T, RecvTimeoutError> {
        self.receive(Instant::now().checked_add(timeout))
    }

    /// Waits up to `timeout` for a message of the first lane. A [`Waker`] ends the wait early, with `Timeout`. If
    /// `watches_second`, so does a message of the second lane, which stays there.
    pub(crate) fn wait(&self, timeout: Duration, watches_second: bool) -> Result<T, RecvTimeoutError> {
        self.sleep_until(Instant::now().checked_add(timeout), !watches_second, || {
            let is_due = self.take_wakeup() || (watches_second && self.second_len() > 0);
            outcome_of(self.channel.try_recv()).or(is_due.then_some(Err(RecvTimeoutError::Timeout)))
        })
    }

    pub(crate) fn waker(&self) -> Waker {
        Waker(Arc::clone(&self.wakeup))
    }

    /// Returns whether a [`Waker`] was used since the last call.
    pub(super) fn take_wakeup(&self) -> bool {
        self.wakeup.is_woken.swap(false, Ordering::SeqCst)
    }

    /// Like [`Receiver::try_iter`], but takes from the second lane only if `with_second`.
    pub(crate) fn drain(&self, with_second: bool) -> impl Iterator<Item = T> {
        std::iter::from_fn(move || if with_second { self.try_recv().ok() } else { self.channel.try_recv().ok() })
    }

    /// Returns the number of messages in the second lane.
    pub(crate) fn second_len(&self) -> usize {
        self.second.as_ref().map_or(0, crossbeam_channel::Receiver::len)
    }

    /// Takes a message if the queue has one.
    pub fn try_recv(&self) -> Result<T, TryRecvError> {
        let Some(second) = &self.second else { return self.channel.try_recv() };
        let overtaking = self.overtaking.replace(0);
        if overtaking >= OVERTAKING_MAX
            && let Ok(message) = second.try_recv()
        {
            return Ok(message);
        }
        match self.channel.try_recv() {
            Ok(message) => {
                self.overtaking.set((overtaking + 1).min(OVERTAKING_MAX));
                Ok(message)
            }
            Err(TryRecvError::Empty) => second.try_recv().map_err(|_| TryRecvError::Empty),
            Err(TryRecvError::Disconnected) => second.try_recv(),
        }
    }

    /// Takes messages until the queue is empty.
    pub fn try_iter(&self) -> impl Iterator<Item = T> {
        std::iter::from_fn(|| self.try_recv().ok())
    }

    /// Takes messages, and waits for more, until all senders were dropped.
    pub fn iter(&self) -> impl Iterator<Item = T> {
        std::iter::from_fn(|| self.recv().ok())
    }

    /// Returns the number of queued messages.
    pub fn len(&self) -> usize {
        self.channel.len() + self.second_len()
    }

    /// Whether no message is queued.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn receive(&self, deadline: Option<Instant>) -> Result<T, RecvTimeoutError> {
        self.sleep_until(deadline, false, || outcome_of(self.try_recv()))
    }

    /// Sleeps until `check` has an outcome, or the deadline passes.
    fn sleep_until(
        &self,
        deadline: Option<Instant>,
        ignores_second: bool,
        check: impl Fn() -> Option<Result<T, RecvTimeoutError>>,
    ) -> Result<T, RecvTimeoutError> {
        loop {
            if let Some(found) = check() {
                return found;
            }
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(RecvTimeoutError::Timeout);
            }
            if let Some(found) = self.sleep(deadline, ignores_second, &check) {
                return found;
            }
        }
    }

    /// Parks until a sender wakes this thread or the deadline passes. Returns immediately if a message arrived before
    /// the senders could see the `sleeping` flag.
    fn sleep<R>(&self, deadline: Option<Instant>, ignores_second: bool, check: impl Fn() -> Option<R>) -> Option<R> {
        let own = thread::current();
        if self.sleeper.get() != Some(own.id()) {
            self.sleeper.set(Some(own.id()));
            *self.wakeup.receiver.lock() = Some(own);
        }
        self.wakeup.ignores_second.store(ignores_second, Ordering::Relaxed);
        self.wakeup.sleeping.store(true, Ordering::Release);
        fence(Ordering::SeqCst);
        let found = check();
        if found.is_none() {
            match deadline {
                None => thread::park(),
                Some(deadline) => thread::park_timeout(deadline.saturating_duration_since(Instant::now())),
            }
        }
        self.wakeup.sleeping.store(false, Ordering::Relaxed);
        found
    }
}

/// Returns `None` if the queue is empty.
fn outcome_of<T>(received: Result<T, TryRecvError>) -> Option<Result<T, RecvTimeoutError>> {
    match received {
        Ok(message) => Some(Ok(message)),
        Err(TryRecvError::Disconnected) => Some(Err(RecvTimeoutError::Disconnected)),
        Err(TryRecvError::Empty) => None,
    }
}

/// Creates an unbounded queue, for messages whose number is limited elsewhere.
pub fn unbounded<T>() -> (Sender<T>, Receiver<T>) {
    let (sender, receiver) = crossbeam_channel::unbounded();
    wrap(sender, receiver)
}

/// Creates two unbounded queues with one receiver. Messages from the first sender have priority, but after
/// `OVERTAKING_MAX` of them one is taken from the second lane, so that it cannot starve.
pub fn two_lanes<T>() -> (Sender<T>, Sender<T>, Receiver<T>) {
    let (first, mut receiver) = unbounded();
    let (channel, second) = crossbeam_channel::unbounded();
    receiver.second = Some(second);
    let second = Sender { channel, notifier: NotifyOnDrop(Arc::clone(&receiver.wakeup)), is_second: true };
    (first, second, receiver)
}

/// Creates a queue for `capacity` messages. Panics if that is zero: a sender could then only hand its message to a
/// receiver that is already awake.
pub fn bounded<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
    assert!(capacity > 0, "a queue with zero capacity never wakes its receiver");
    let (sender, receiver) = crossbeam_channel::bounded(capacity);
    wrap(sender, receiver)
}

fn wrap<T>(sender: crossbeam_channel::Sender<T>, receiver: crossbeam_channel::Receiver<T>) -> (Sender<T>, Receiver<T>) {
    let wakeup = Arc::new(Wakeup::default());
    (
        Sender { channel: sender, notifier: NotifyOnDrop(Arc::clone(&wakeup)), is_second: false },
        Receiver { channel: receiver, second: None, overtaking: Cell::new(0), wakeup, sleeper: Cell::new(None) },
    )
}

#[cfg(test)]
mod tests;
