//! Lends the controlling terminal to COMMAND's process group. Only the foreground group may read from a terminal.

use nix::sys::termios::{SetArg, Termios, tcgetattr, tcsetattr};
use nix::unistd::{Pid, getpgrp, getpid, tcgetpgrp, tcsetpgrp};
use std::fs::File;
use std::io::{self, IsTerminal};

/// The controlling terminal, if there is one. Errors are ignored, because they mean that it has hung up.
pub(super) struct Terminal {
    file: Option<File>,
    group: Pid,
    /// The settings from before it was first lent.
    settings: Option<Termios>,
}

/// Whether a user runs this program as a job of its own. Otherwise it shares the terminal with a script or a pipeline.
pub(super) fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal() && getpgrp() == getpid()
}

impl Terminal {
    pub(super) fn open(group: Pid) -> Terminal {
        Terminal { file: File::open("/dev/tty").ok(), group, settings: None }
    }

    fn owned_by(&self, group: Pid) -> Option<&File> {
        self.file.as_ref().filter(|file| tcgetpgrp(file) == Ok(group))
    }

    pub(super) fn is_lent(&self) -> bool {
        self.owned_by(self.group).is_some()
    }

    /// Lends the terminal, unless this process is in the background. Returns whether COMMAND has it.
    pub(super) fn lend(&mut self) -> bool {
        if let Some(file) = self.owned_by(getpgrp()) {
            let settings = tcgetattr(file).ok();
            let _ = tcsetpgrp(file, self.group);
            if self.settings.is_none() {
                self.settings = settings;
            }
        }
        self.is_lent()
    }

    /// Takes the terminal back. `reset` also restores its settings, which a killed program cannot do.
    pub(super) fn take_back(&self, reset: bool) {
        let Some(file) = self.owned_by(self.group) else { return };
        let _ = tcsetpgrp(file, getpgrp());
        if reset && let Some(settings) = &self.settings {
            let _ = tcsetattr(file, SetArg::TCSANOW, settings);
        }
    }
}
