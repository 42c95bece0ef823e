//! Signal handling: SIGINT and SIGTERM stop the node, and SIGHUP reloads its settings.

use crate::config::Flags;
use crate::config::sources::Settings;
use crate::error::{Error, Result};
use crate::runtime::mailbox::{Receiver, bounded};
use crate::runtime::threads::spawn;
use crate::runtime::{log_output, slow};
use crate::storage::disk::mapping;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Starts the signal thread. The first SIGINT or SIGTERM sets `stop` and unparks the calling thread; a second one
/// exits immediately. Each SIGHUP is also signalled on the returned channel.
pub(super) fn handle(stop: &Arc<AtomicBool>, settings: &Settings) -> Result<Receiver<()>> {
    let (hung_up, hangups) = bounded(1);
    let stop = Arc::clone(stop);
    let main_thread = std::thread::current();
    let settings = settings.clone();
    let mut signals = Signals::new([SIGHUP, SIGINT, SIGTERM]).map_err(Error::io("handle signals"))?;
    let handle = move || {
        for signal in signals.forever() {
            if signal == SIGHUP {
                // Ignore errors: if the channel is full, a notification is already pending.
                let _ = hung_up.try_send(());
                match settings.read_again() {
                    Ok(newer) => apply(&settings, &newer),
                    Err(error) => log::error!(target: "settings", "SIGHUP: {error}; the settings are unchanged"),
                }
                continue;
            }
            mapping::forbid_new_start();
            let was_stopping = stop.swap(true, Ordering::SeqCst);
            if was_stopping {
                std::process::exit(0);
            }
            log_output::say("stopping", "stopping");
            main_thread.unpark();
        }
    };
    spawn("signals", handle)?;
    Ok(hangups)
}

/// Applies the settings that can change at run time, and warns about changes to the others. `started` holds the
/// settings from startup.
fn apply(started: &Settings, newer: &Settings) {
    let Flags { log_level, slow, .. } = newer.flags();
    let mut changes = String::new();
    if log::max_level() != log_level {
        changes += &format!("; log-level is {} now", log_level.as_str().to_lowercase());
    }
    log::set_max_level(log_level);
    let has_new_limit = slow::set_limit(slow);
    if has_new_limit && slow.is_zero() {
        changes += "; slow requests are not logged now";
    } else if has_new_limit {
        changes += &format!("; slow is {slow:?} now");
    }
    log::info!(target: "settings", "SIGHUP: settings reloaded{changes}");
    for name in started.differences(newer).iter().filter(|name| !["log-level", "slow"].contains(&name.as_str())) {
        log::warn!(target: "settings", "{name} changed: takes effect after a restart");
    }
}
