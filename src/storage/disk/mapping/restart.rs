//! Restarts the process by re-executing its binary, so that no service manager is needed. The SIGBUS handler uses this,
//! and so does the server for work that only a startup can do, such as repairing corruption.

use std::ffi::{CString, OsString, c_char};
use std::io;
use std::mem::MaybeUninit;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicPtr, Ordering};

/// Exit code of a process that needs to restart but cannot re-execute itself. Service managers restart it on this code.
pub(super) const EXIT_RESTART: i32 = 75;

/// The process arguments in the form that `execv` takes: strings that are never freed, followed by a null pointer.
static ARGUMENTS: OnceLock<Vec<AtomicPtr<c_char>>> = OnceLock::new();

/// Saves the arguments with which [`begin_anew`] re-executes the binary.
pub fn keep_arguments(arguments: impl Iterator<Item = OsString>) -> io::Result<()> {
    let strings =
        arguments.map(|argument| CString::new(argument.into_encoded_bytes())).collect::<Result<Vec<CString>, _>>()?;
    let pointers = strings.into_iter().map(CString::into_raw).chain([std::ptr::null_mut()]);
    ARGUMENTS.get_or_init(|| pointers.map(AtomicPtr::new).collect());
    Ok(())
}

/// Set once the process has been asked to stop.
static STOPPING: AtomicBool = AtomicBool::new(false);

/// Disables restarts: from now on, [`begin_anew`] exits with code 0.
pub fn forbid_new_start() {
    STOPPING.store(true, Ordering::SeqCst);
}

/// Restarts the process by re-executing the binary with the arguments saved by [`keep_arguments`]. The process id stays
/// the same; files, sockets and locks are closed. Exits with code 75 if no arguments were saved or `execv` fails.
/// Async-signal-safe.
pub fn begin_anew() -> ! {
    // SAFETY: an all-zero signal set is a valid value, and so is the empty one. `ARGUMENTS` holds pointers to strings
    // that are never freed, and ends with a null pointer; an `AtomicPtr` has the layout of a pointer. All functions
    // called are async-signal-safe.
    unsafe {
        if STOPPING.load(Ordering::SeqCst) {
            libc::_exit(0);
        }
        if let Some(arguments) = ARGUMENTS.get() {
            // A handler runs with its own signal blocked, and the new process image would inherit that mask.
            let mut none = MaybeUninit::zeroed().assume_init();
            libc::sigemptyset(&mut none);
            libc::pthread_sigmask(libc::SIG_SETMASK, &none, std::ptr::null_mut());
            schedule_like_main_thread();
            // This path refers to the running binary even after its file has been replaced.
            libc::execv(c"/proc/self/exe".as_ptr(), arguments.as_ptr().cast());
        }
        libc::_exit(EXIT_RESTART)
    }
}

/// Gives the calling thread the scheduling policy and the CPUs of the main thread, which only the operator changes. The
/// server changes them for some other threads, and all threads of the new process image would inherit that. Errors are
/// ignored. Async-signal-safe.
fn schedule_like_main_thread() {
    // SAFETY: all zeros are valid parameters and a valid set of CPUs, and each call gets the size of its set. These are
    // plain system calls. The process id names the main thread, and 0 the calling one.
    unsafe {
        let main = libc::getpid();
        let mut parameters = std::mem::zeroed();
        let mut cpus = std::mem::zeroed();
        if libc::sched_getparam(main, &mut parameters) == 0 {
            libc::sched_setscheduler(0, libc::sched_getscheduler(main), &parameters);
        }
        if libc::sched_getaffinity(main, size_of::<libc::cpu_set_t>(), &mut cpus) == 0 {
            libc::sched_setaffinity(0, size_of::<libc::cpu_set_t>(), &cpus);
        }
    }
}
