//! Reloads the files in `--tls-dir` when they change, and warns before the node's certificate or its CA expires.

use crate::error::Result;
use crate::net::tls::expiry::{EXPIRY_WARNING, Expiry, PublishedExpiry};
use crate::net::tls::{Mode, Tls};
use crate::runtime::mailbox::{Receiver, RecvTimeoutError};
use crate::runtime::notices::Notices;
use crate::runtime::threads::spawn;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

/// How often the files are checked.
const INTERVAL: Duration = Duration::from_secs(30);
const DAY: Duration = Duration::from_secs(24 * 3600);
/// This long before the certificate expires, the warning becomes an error.
const EXPIRY_ERROR: Duration = Duration::from_secs(2 * 24 * 3600);

/// Starts the reload thread, which runs until the process exits. A message on `requests` triggers an immediate check.
/// Every check also calls `on_check`.
pub(crate) fn start(
    tls: Arc<Tls>,
    published: PublishedExpiry,
    requests: Receiver<()>,
    on_check: impl Fn() + Send + 'static,
) -> Result<()> {
    match tls.mode() {
        Mode::Require => log::info!(target: "tls", "all ports require TLS"),
        Mode::Allow => log::info!(target: "tls", "all ports speak TLS, and plain connections are allowed"),
    }
    spawn("certificates", move || check_forever(&tls, &published, &requests, on_check))?;
    Ok(())
}

fn check_forever(tls: &Tls, published: &PublishedExpiry, requests: &Receiver<()>, on_check: impl Fn()) {
    let notices = Notices::default();
    let mut last_checked: Option<Instant> = None;
    loop {
        if last_checked.is_none_or(|at| at.elapsed() > DAY) {
            last_checked = Some(Instant::now());
            warn(tls, published);
        }
        if let Err(RecvTimeoutError::Disconnected) = requests.recv_timeout(INTERVAL) {
            std::thread::sleep(INTERVAL);
        }
        on_check();
        match tls.reload() {
            Ok(has_changed) => {
                notices.settled("files");
                if has_changed {
                    log::info!(target: "certificates", "new connections use the new files of --tls-dir");
                    last_checked = None;
                }
            }
            Err(error) => {
                if notices.changed("files", &error.to_string()) {
                    log::error!(target: "certificates", "{error}; the old files stay in use");
                }
            }
        }
    }
}

/// Publishes when the certificate and its CA expire, and logs if an end is near or if the certificate lacks a name.
fn warn(tls: &Tls, published: &PublishedExpiry) {
    for warning in tls.warnings() {
        log::warn!(target: "certificates", "{warning}");
    }
    let remedy =
        "renew it with `apexkv certs nodes` or at your CA, and copy the new files to this node; no restart is needed";
    let valid_until = tls.valid_until();
    let expiry = Expiry { node: valid_until.as_ref().ok().copied(), ca: tls.ca_end() };
    tls.metrics.certificate_end.set(expiry.gauge());
    *published.lock() = Some(expiry);
    match valid_until {
        Ok(expires_at) => {
            let left = expires_at.duration_since(SystemTime::now()).unwrap_or_default();
            if left < EXPIRY_WARNING {
                let level = if left < EXPIRY_ERROR { log::Level::Error } else { log::Level::Warn };
                let days = left.as_secs() / DAY.as_secs();
                let hours = left.as_secs() % DAY.as_secs() / 3600;
                log::log!(
                    target: "certificates",
                    level,
                    "this node's certificate expires in {days} days and {hours} hours: {remedy}"
                );
            }
        }
        Err(reason) => {
            log::error!(
                target: "certificates",
                "other nodes will refuse this node's certificate: {reason}. New files need no restart"
            );
        }
    }
}
