//! An `apexkv proxy` in front of a scratch cluster. No fault hits this process.

use super::process::describe;
use crate::error::Error;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(20);

/// Dropping it kills the proxy.
pub(crate) struct ProxyProcess {
    child: Child,
    log_file: PathBuf,
}

impl ProxyProcess {
    pub(super) fn start(mut command: Command, log_file: PathBuf) -> Result<ProxyProcess, Error> {
        let failed = |error| Error::local(format!("start a proxy that logs to {}", log_file.display()), error);
        let errors = File::create(&log_file).map_err(failed)?;
        command.args(["--log-format", "text"]).stdout(errors.try_clone().map_err(failed)?).stderr(errors);
        let child = command.spawn().map_err(failed)?;
        Ok(ProxyProcess { child, log_file })
    }

    /// Waits until the proxy listens, and returns its address.
    pub(crate) fn wait_ready(&mut self) -> Result<String, Error> {
        let deadline = Instant::now() + START_TIMEOUT;
        while Instant::now() < deadline {
            let log = self.log()?;
            if let Some((address, _)) = log.split_once("redis://").and_then(|(_, rest)| rest.split_once('\n')) {
                return Ok(address.to_owned());
            }
            if let Ok(Some(status)) = self.child.try_wait() {
                return Err(Error::Failed(format!(
                    "the proxy exited with {}; --proxy needs a server of 0.5.0 or later; see {}",
                    describe(status),
                    self.log_file.display()
                )));
            }
            std::thread::sleep(POLL);
        }
        Err(Error::Failed(format!("the proxy has not started in {START_TIMEOUT:?}; see {}", self.log_file.display())))
    }

    pub(crate) fn log(&self) -> Result<String, Error> {
        std::fs::read_to_string(&self.log_file)
            .map_err(|error| Error::local(format!("read {}", self.log_file.display()), error))
    }
}

impl Drop for ProxyProcess {
    fn drop(&mut self) {
        // Ignore errors: the proxy may have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
