//! Receives signals on a thread of their own. By default, SIGINT, SIGTERM and SIGHUP exit with code 130. A command that
//! must clean up first turns them into a cancellation, and one that runs a COMMAND takes all signals.

use super::exit::Exit;
use apexkv_client::Cancel;
use nix::sys::signal::Signal::{
    self, SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGTSTP, SIGTTOU, SIGUSR1, SIGUSR2, SIGWINCH,
};
use nix::sys::signal::{SigSet, raise};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;

/// The signals that ask this program to end.
const INTERRUPTS: [Signal; 3] = [SIGINT, SIGTERM, SIGHUP];
/// The further signals that matter while a COMMAND runs.
const FOR_COMMAND: [Signal; 6] = [SIGQUIT, SIGUSR1, SIGUSR2, SIGWINCH, SIGTSTP, SIGCHLD];

struct Receivers {
    cancel: Option<Cancel>,
    all: Option<Sender<Signal>>,
    last_interrupt: Option<Signal>,
}

static RECEIVERS: Mutex<Receivers> = Mutex::new(Receivers { cancel: None, all: None, last_interrupt: None });

fn receivers() -> MutexGuard<'static, Receivers> {
    RECEIVERS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts the thread. No other thread may exist yet, because each must inherit the blocked signals.
pub(crate) fn start(runs_command: bool) {
    let mut signals: SigSet = INTERRUPTS.into_iter().collect();
    if runs_command {
        signals.extend(FOR_COMMAND);
    }
    if ignores_hangup() {
        signals.remove(SIGHUP);
    }
    // Ignore errors: without the thread, the signals still terminate the process.
    let _ = signals.thread_block();
    if runs_command {
        // Otherwise taking the terminal back from COMMAND would stop this process.
        let _ = SigSet::from(SIGTTOU).thread_block();
    }
    let spawned = thread::Builder::new().name("signals".to_owned()).spawn(move || {
        while let Ok(signal) = signals.wait() {
            deliver(signal);
        }
    });
    if spawned.is_err() {
        let _ = signals.thread_unblock();
    }
}

/// Whether the program runs under `nohup`. Linux delivers an ignored signal if it is blocked.
fn ignores_hangup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    let hangup_bit = 1 << (SIGHUP as i32 - 1);
    ignored.is_some_and(|mask| mask & hangup_bit != 0)
}

fn deliver(signal: Signal) {
    let mut receivers = receivers();
    let is_interrupt = INTERRUPTS.contains(&signal);
    let mut is_handled = false;
    if is_interrupt && let Some(cancel) = receivers.cancel.clone() {
        // A second interrupt does not wait for the clean-up.
        is_handled = !cancel.is_cancelled();
        receivers.last_interrupt = Some(signal);
        cancel.cancel();
    }
    if let Some(all) = &receivers.all {
        is_handled |= all.send(signal).is_ok();
    }
    if is_handled {
        return;
    }
    if is_interrupt {
        std::process::exit(Exit::Interrupted.code());
    }
    if !matches!(signal, SIGCHLD | SIGWINCH) {
        act_by_default(signal);
    }
}

/// Lets a signal have its default effect on this process. If that is to stop it, returns when it continues.
pub(crate) fn act_by_default(signal: Signal) {
    // Ignore errors: these calls fail only for an invalid signal.
    if let Ok(blocked) = SigSet::thread_get_mask() {
        if SigSet::from(signal).thread_unblock().is_ok() {
            let _ = raise(signal);
        }
        let _ = blocked.thread_set_mask();
    }
}

/// Returns the interrupt that last caused a cancellation, once.
pub(crate) fn take_interrupt() -> Option<Signal> {
    receivers().last_interrupt.take()
}

/// Receives all signals, until the receiver is dropped.
pub(crate) fn receive_all() -> Receiver<Signal> {
    let (sender, receiver) = channel();
    receivers().all = Some(sender);
    receiver
}

/// While it exists, the first interrupt cancels instead of exiting.
pub(crate) struct Interruptible {
    pub(crate) cancel: Cancel,
}

impl Interruptible {
    pub(crate) fn new() -> Interruptible {
        let cancel = Cancel::new();
        receivers().cancel = Some(cancel.clone());
        Interruptible { cancel }
    }
}

impl Drop for Interruptible {
    fn drop(&mut self) {
        receivers().cancel = None;
    }
}
