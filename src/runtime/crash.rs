//! Lets a crashing process say what its thread was working on. Panics, stack overflows and failed allocations all end
//! in one of the [`SIGNALS`].
//!
//! The signal handler neither allocates nor locks. It wakes a thread that makes the report, waits for a bounded time,
//! and lets the process die as it would without the handler.

#![allow(unsafe_code)]

use crate::error::{Error, Result};
use crate::runtime::threads::{CONNECTION_STACK, spawn_with_stack};
use std::cell::Cell;
use std::ptr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{LazyLock, OnceLock};
use std::thread::{self, Thread};
use std::time::Duration;

const SIGNALS: [libc::c_int; 3] = [libc::SIGSEGV, libc::SIGABRT, libc::SIGILL];
/// The report may need a lock that the crashed thread holds, so the handler gives up after this many milliseconds.
const REPORT_MS_MAX: u32 = 500;

/// The fingerprint that is never reported.
pub(crate) const NO_BLAME: u64 = 0;

/// Computes the fingerprint of some work, or [`NO_BLAME`]. It runs in the signal handler, so it must neither
/// allocate nor lock.
type Identify<'a> = &'a dyn Fn() -> u64;

thread_local! {
    /// Points to the [`Identify`] of the innermost [`blaming`] of this thread, or is null.
    static SUSPECT: Cell<*const ()> = const { Cell::new(ptr::null()) };
}

/// The fingerprint of the work that crashed first, or 0.
static CULPRIT: AtomicU64 = AtomicU64::new(0);
static IS_REPORTED: AtomicBool = AtomicBool::new(false);
static INSTALLED: OnceLock<Installed> = OnceLock::new();

struct Installed {
    reporter: Thread,
    /// The earlier actions of the [`SIGNALS`]. Rust's action for SIGSEGV prints the message about a stack overflow.
    previous: [libc::sigaction; SIGNALS.len()],
}

/// Restores the thread's earlier suspect when dropped.
struct OuterSuspect(*const ());

impl Drop for OuterSuspect {
    #[inline]
    fn drop(&mut self) {
        SUSPECT.set(self.0);
    }
}

/// Runs `work`. Only if this thread crashes meanwhile, `identify` is called, and its result is reported.
#[inline]
pub(crate) fn blaming<T>(identify: Identify<'_>, work: impl FnOnce() -> T) -> T {
    let _outer = OuterSuspect(SUSPECT.replace(ptr::from_ref(&identify).cast()));
    // The compiler does not know that a signal handler reads the suspect.
    std::sync::atomic::compiler_fence(SeqCst);
    work()
}

/// Installs the signal handler, unless the process has it already. `report` gets the fingerprint on a thread of its
/// own. It should not allocate, because the heap may be damaged or locked.
pub(crate) fn install(report: impl FnOnce(u64) + Send + 'static) -> Result<()> {
    let reporter = spawn_with_stack(CONNECTION_STACK, "crash-reporter", move || {
        while CULPRIT.load(SeqCst) == 0 {
            thread::park();
        }
        report(CULPRIT.load(SeqCst));
        IS_REPORTED.store(true, SeqCst);
    })?;
    // SAFETY: an all-zero sigaction is valid: the default action, without flags.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    let mut previous = [action; SIGNALS.len()];
    for (signal, previous) in SIGNALS.into_iter().zip(&mut previous) {
        // SAFETY: without a new action, the call only fills in `previous`.
        unsafe { libc::sigaction(signal, ptr::null(), previous) };
    }
    INSTALLED.get_or_init(|| Installed { reporter: reporter.thread().clone(), previous });
    action.sa_sigaction = on_crash as *const () as libc::sighandler_t;
    // Rust gives each thread an alternate stack, on which the handler runs even after a stack overflow.
    action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
    for signal in SIGNALS {
        // SAFETY: the handler has the signature for SA_SIGINFO, and is async-signal-safe.
        if unsafe { libc::sigaction(signal, &action, ptr::null_mut()) } != 0 {
            return Err(Error::io("install the crash handler")(std::io::Error::last_os_error()));
        }
    }
    Ok(())
}

extern "C" fn on_crash(signal: libc::c_int, info: *mut libc::siginfo_t, _context: *mut libc::c_void) {
    let Some(installed) = INSTALLED.get() else { return };
    // SAFETY: a pointer other than null was set by a call of `blaming` that is still on this thread's stack.
    if let Some(identify) = unsafe { SUSPECT.replace(ptr::null()).cast::<Identify<'_>>().as_ref() } {
        let _ = CULPRIT.compare_exchange(0, identify(), SeqCst, SeqCst);
        // On Linux this is an atomic swap and a futex call.
        installed.reporter.unpark();
    }
    // A second thread that crashes waits too, or it would end the process before the report.
    for _ in 0..REPORT_MS_MAX {
        if CULPRIT.load(SeqCst) == 0 || IS_REPORTED.load(SeqCst) {
            break;
        }
        thread::sleep(Duration::from_millis(1));
    }
    // SAFETY: both calls are async-signal-safe, the actions came from the kernel, and so did `info`.
    unsafe {
        for (signal, previous) in SIGNALS.into_iter().zip(&installed.previous) {
            libc::sigaction(signal, previous, ptr::null_mut());
        }
        // A faulting instruction runs again after the return. A signal that was sent must be sent again.
        if (*info).si_code <= 0 {
            libc::raise(signal);
        }
    }
}

/// In debug builds with `APEXKV_TEST_CRASHES` set, crashes if a `word` of a request asks for that.
#[inline]
pub(crate) fn inject(word: Option<&[u8]>) {
    static IS_ENABLED: LazyLock<bool> = LazyLock::new(|| std::env::var_os("APEXKV_TEST_CRASHES").is_some());
    if !cfg!(debug_build) || !*IS_ENABLED {
        return;
    }
    match word {
        Some(b"crash-by-panic") => panic!("a test asks for a crash"),
        Some(b"crash-by-abort") => std::process::abort(),
        Some(b"crash-by-overflow") => overflow_stack(&[0; 256]),
        // SAFETY: the first page is never mapped, so the write changes no memory and ends the process.
        Some(b"crash-by-segfault") => unsafe { ptr::dangling_mut::<u8>().write_volatile(0) },
        _ => {}
    }
}

fn overflow_stack(outer: &[u8; 256]) {
    let frame = *outer;
    if std::hint::black_box(true) {
        overflow_stack(std::hint::black_box(&frame));
    }
}

#[cfg(test)]
mod tests;
