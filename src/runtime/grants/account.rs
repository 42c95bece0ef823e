//! The ledger of this process, with its measurements and its waiting threads.
//!
//! An eighth of the free memory is divided among all threads. A demand within this *standing grant* takes no lock, so
//! a node with ample memory hardly uses the ledger.

use crate::runtime::allocator::release_free_memory;
use crate::runtime::grants::audit;
use crate::runtime::grants::ledger::{Demand, Ledger, SMALL_STEP_BYTES};
use crate::runtime::memory::{self, Claim, coarse_ms};
use parking_lot::{Mutex, MutexGuard};
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering::Relaxed};
use std::thread::Thread;
use std::time::{Duration, Instant};

/// A shortage that outlasts this wait is not caused by passing work. Links between nodes survive such a pause.
pub(crate) const LASTING_SHORTAGE: Duration = Duration::from_secs(2);
/// No event announces freed memory, so the first waiter measures this often.
const MEASURE_INTERVAL: Duration = Duration::from_millis(10);
const STANDING_PART: i64 = 8;

static ACCOUNT: Mutex<Account> = Mutex::new(Account { ledger: Ledger::new(), threads: 1, waits: 0 });
/// Copies from the account, which are valid until the time by [`coarse_ms`].
static STANDING_BYTES: AtomicI64 = AtomicI64::new(0);
static FREE_FOR_COMMANDS: AtomicI64 = AtomicI64::new(0);
static VALID_UNTIL_MS: AtomicI64 = AtomicI64::new(0);
/// The number of grants that executors hold.
static COMMAND_GRANTS: AtomicUsize = AtomicUsize::new(0);

/// The node had too little free memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NoMemory;

struct Account {
    ledger: Ledger<Thread>,
    threads: i64,
    waits: u64,
}

impl Account {
    fn measure(&mut self) {
        let measurement = memory::measure_now();
        self.ledger.measured(measurement.unused_bytes, memory::plan().margin() as i64);
        self.threads = measurement.threads.max(1);
        self.publish();
        VALID_UNTIL_MS.store(measurement.valid_until_ms, Relaxed);
    }

    fn refresh(&mut self) {
        if has_expired() || self.ledger.is_outdated() {
            self.measure();
        }
    }

    /// Wakes the waiters that get their memory, and updates the copies.
    fn publish(&mut self) {
        while let Some(thread) = self.ledger.grant_next() {
            thread.unpark();
        }
        let free = self.ledger.free(Claim::Command);
        FREE_FOR_COMMANDS.store(free, Relaxed);
        STANDING_BYTES.store(self.ledger.free(Claim::Client) / STANDING_PART / self.threads, Relaxed);
    }
}

fn has_expired() -> bool {
    coarse_ms() > VALID_UNTIL_MS.load(Relaxed)
}

fn read_current(copy: &AtomicI64) -> i64 {
    if has_expired() {
        ACCOUNT.lock().refresh();
    }
    copy.load(Relaxed)
}

/// Returns the ledger of a thread for which a unit test has set the free memory.
fn simulated_ledger() -> Option<Ledger<Thread>> {
    let mut ledger = Ledger::new();
    ledger.measured(memory::simulated_unused_bytes()?, memory::plan().margin() as i64);
    Some(ledger)
}

/// Returns the bytes that the executor could be granted now.
pub(super) fn free_for_commands() -> usize {
    let free = match simulated_ledger() {
        Some(ledger) => ledger.free(Claim::Command),
        None if memory::is_enforced() => read_current(&FREE_FOR_COMMANDS),
        None => memory::UNLIMITED,
    };
    free.max(0) as usize
}

/// Returns freed memory to the system before work is refused, unless that was done a moment ago.
pub(crate) fn trim_heap() {
    const PAUSE_MS: i64 = 200;
    static NEXT_MS: AtomicI64 = AtomicI64::new(0);
    if NEXT_MS.try_update(Relaxed, Relaxed, |next| (next <= coarse_ms()).then_some(i64::MAX)).is_ok() {
        release_free_memory();
        NEXT_MS.store(coarse_ms() + PAUSE_MS, Relaxed);
    }
}

/// The state of the ledger, for the metrics.
#[derive(Debug)]
pub(crate) struct Totals {
    pub(crate) granted_bytes: i64,
    pub(crate) waiters: usize,
    pub(crate) waits: u64,
}

pub(crate) fn totals() -> Totals {
    let account = ACCOUNT.lock();
    Totals { granted_bytes: account.ledger.granted(), waiters: account.ledger.waiters().len(), waits: account.waits }
}

/// The right to use more memory. Dropping the grant returns its unspent bytes.
#[derive(Debug)]
#[must_use]
pub(crate) struct Grant {
    claim: Claim,
    /// The unspent bytes in the ledger. A standing grant has none.
    bytes: i64,
}

impl Grant {
    /// Waits up to `timeout` for `bytes`. The caller must hold no lock and no step.
    pub(crate) fn take(claim: Claim, bytes: usize, timeout: Duration) -> Result<Grant, NoMemory> {
        audit::extend(bytes);
        let demand = Demand { claim, bytes: bytes.min(memory::UNLIMITED as usize) as i64 };
        let standing = Grant { claim, bytes: 0 };
        if let Some(mut ledger) = simulated_ledger() {
            return if ledger.try_grant(demand) { Ok(standing) } else { Err(NoMemory) };
        }
        if bytes == 0 || !memory::is_enforced() || demand.bytes <= read_current(&STANDING_BYTES) {
            return Ok(standing);
        }
        let mut account = ACCOUNT.lock();
        account.refresh();
        let mut is_granted = account.ledger.try_grant(demand);
        if !is_granted && demand.bytes > SMALL_STEP_BYTES {
            account.measure();
            is_granted = account.ledger.try_grant(demand);
        }
        let can_ever_fit = (bytes as u64) < memory::size();
        if !is_granted && can_ever_fit && !timeout.is_zero() {
            is_granted = wait(&mut account, demand, timeout);
        }
        account.publish();
        if is_granted { Ok(Grant::in_ledger(claim, demand.bytes)) } else { Err(NoMemory) }
    }

    pub(crate) fn try_take(claim: Claim, bytes: usize) -> Result<Grant, NoMemory> {
        Grant::take(claim, bytes, Duration::ZERO)
    }

    fn in_ledger(claim: Claim, bytes: i64) -> Grant {
        if claim == Claim::Command && bytes > 0 {
            COMMAND_GRANTS.fetch_add(1, Relaxed);
        }
        Grant { claim, bytes }
    }

    /// Returns the unspent bytes that other work cannot have.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes as usize
    }

    /// Notes that so many bytes were written to. Only then does a measurement see them.
    pub(crate) fn spend(&mut self, bytes: usize) {
        self.settle(bytes, bytes);
    }

    /// Returns up to `bytes` to the ledger, and notes that `spent` bytes are now in use.
    pub(super) fn settle(&mut self, bytes: usize, spent: usize) {
        if self.bytes == 0 || (bytes == 0 && spent == 0) {
            return;
        }
        let bytes = bytes.min(self.bytes()) as i64;
        self.bytes -= bytes;
        if self.claim == Claim::Command && self.bytes == 0 {
            COMMAND_GRANTS.fetch_sub(1, Relaxed);
        }
        let mut account = ACCOUNT.lock();
        account.ledger.settle(self.claim, bytes, spent as i64);
        account.refresh();
        account.publish();
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.settle(usize::MAX, 0);
    }
}

/// Queues the demand, and returns whether it was granted.
fn wait(account: &mut MutexGuard<'_, Account>, demand: Demand, timeout: Duration) -> bool {
    let thread = std::thread::current();
    let is_own = |waiter: &Thread| waiter.id() == thread.id();
    account.ledger.enqueue(thread.clone(), demand);
    account.waits += 1;
    let began = Instant::now();
    let mut last_hope = began;
    let mut has_trimmed = false;
    loop {
        let Some(position) = account.ledger.waiters().position(is_own) else { return true };
        // A running script will free its heap.
        if demand.bytes <= SMALL_STEP_BYTES || account.ledger.fits_alone(demand) || COMMAND_GRANTS.load(Relaxed) > 0 {
            last_hope = Instant::now();
        } else if !has_trimmed {
            has_trimmed = true;
            MutexGuard::unlocked(account, trim_heap);
            account.measure();
            continue;
        }
        let left = timeout.saturating_sub(began.elapsed());
        if left.is_zero() || last_hope.elapsed() > LASTING_SHORTAGE {
            account.ledger.dequeue(is_own);
            return false;
        }
        let pause = if position == 0 { MEASURE_INTERVAL } else { 10 * MEASURE_INTERVAL };
        // An unpark between the unlock and the park is not lost.
        MutexGuard::unlocked(account, || std::thread::park_timeout(left.min(pause)));
        account.refresh();
    }
}
