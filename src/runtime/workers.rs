//! A thread pool that grows on demand. A worker that takes a task and leaves others in the queue wakes one more worker,
//! unless one is already waking. A burst of quick tasks therefore costs few wake-ups, and below the maximum of threads
//! a blocking task delays no other.

use crate::runtime::memory;
use crate::runtime::memory::limit::Ceiling;
use crate::runtime::threads::{CONNECTION_STACK, spawn_with_stack};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// A worker exits after being idle for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// While memory is short, further workers exit as soon as they are idle.
const THREADS_KEPT_IN_SHORTAGE: usize = 16;

pub(crate) trait WorkerTask: Send + 'static {
    fn run(self);
}

/// A task of any kind.
pub(crate) type BoxedTask = Box<dyn FnOnce() + Send>;

impl WorkerTask for BoxedTask {
    fn run(self) {
        self();
    }
}

pub(crate) struct WorkerPool<T> {
    name: &'static str,
    threads_max: Ceiling,
    state: Mutex<PoolState<T>>,
    wake: Condvar,
}

struct PoolState<T> {
    tasks: VecDeque<T>,
    threads: usize,
    /// A worker was woken or started, and has not looked at the queue yet.
    is_waking: bool,
}

impl<T: WorkerTask> WorkerPool<T> {
    /// `name` is the name of its threads.
    pub(crate) fn new(name: &'static str, threads_max: impl Into<Ceiling>) -> Arc<WorkerPool<T>> {
        Arc::new(WorkerPool {
            name,
            threads_max: threads_max.into(),
            state: Mutex::new(PoolState { tasks: VecDeque::new(), threads: 0, is_waking: false }),
            wake: Condvar::new(),
        })
    }

    /// Queues tasks, without waiting for a worker.
    pub(crate) fn submit(self: &Arc<Self>, tasks: impl IntoIterator<Item = T>) {
        let mut state = self.state.lock();
        state.tasks.extend(tasks);
        self.wake_one(&mut state);
    }

    fn wake_one(self: &Arc<Self>, state: &mut PoolState<T>) {
        if state.tasks.is_empty() || state.is_waking {
            return;
        }
        state.is_waking = self.wake.notify_one();
        if !state.is_waking
            && state.threads < self.threads_max.get()
            && !memory::must_yield(state.threads * CONNECTION_STACK)
        {
            let workers = Arc::clone(self);
            // If no thread can be started, the tasks wait for a busy worker or for the next submission.
            let spawned = spawn_with_stack(CONNECTION_STACK, self.name, move || workers.work());
            if spawned.is_ok() {
                state.is_waking = true;
                state.threads += 1;
            }
        }
    }

    fn work(self: &Arc<Self>) {
        let mut state = self.state.lock();
        loop {
            state.is_waking = false;
            while let Some(task) = state.tasks.pop_front() {
                self.wake_one(&mut state);
                MutexGuard::unlocked(&mut state, || task.run());
            }
            // Workers take turns, so even light traffic keeps all of them from timing out.
            let is_surplus = state.threads > THREADS_KEPT_IN_SHORTAGE && memory::is_short();
            let may_exit = is_surplus || self.wake.wait_for(&mut state, IDLE_TIMEOUT).timed_out();
            if may_exit && state.tasks.is_empty() {
                state.threads -= 1;
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests;
