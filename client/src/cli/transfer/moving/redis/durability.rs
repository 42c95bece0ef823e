//! Waits until a Redis has the moved keys on its disk and on its replicas.

use super::link::Link;
use super::replicas;
use crate::cli::transfer::moving::marker;
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::resp::Reply;
use crate::cli::transfer::stop::Stop;
use std::thread;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The timeout of one WAIT or WAITAOF, in milliseconds. Ctrl-C is noticed in between.
const WAIT_MS: &[u8] = b"200";

/// A way to write all keys to a file, with its fields in INFO.
struct Save {
    command: &'static str,
    activity: &'static [&'static str],
    status: &'static str,
}

const SNAPSHOT: Save =
    Save { command: "BGSAVE", activity: &["rdb_bgsave_in_progress"], status: "rdb_last_bgsave_status" };
const REWRITE: Save = Save {
    command: "BGREWRITEAOF",
    activity: &["aof_rewrite_in_progress", "aof_rewrite_scheduled"],
    status: "aof_last_bgrewrite_status",
};

pub(super) struct Durability<'a> {
    pub(super) link: &'a mut Link,
    pub(super) progress: &'a Progress,
    /// Where the tool may write.
    pub(super) database: u32,
    pub(super) prefix: &'a [u8],
}

impl Durability<'_> {
    /// Returns the caveats. Fails if a save fails.
    pub(super) fn wait(mut self) -> Result<Vec<String>, Stop> {
        let side = self.link.side.clone();
        let mut caveats = Vec::new();
        self.progress.begin("waiting for the target's disk and replicas", None);
        let replicas = replicas::listed(&self.link.info("replication")?).len();
        if replicas > 0
            && let Some(reason) = self.await_copies(&[b"WAIT", replicas.to_string().as_bytes(), WAIT_MS], replicas)?
        {
            caveats.push(format!(
                "a failover of {side} may lose the moved keys: {reason}. Keep the source until all replicas have caught up"
            ));
        }
        if let Some(reason) = self.await_disk()? {
            caveats.push(format!(
                "a restart of {side} may lose the moved keys: {reason}. Keep the source until they are saved"
            ));
        }
        Ok(caveats)
    }

    /// Returns why the keys may not be on the disk.
    fn await_disk(&mut self) -> Result<Option<String>, Stop> {
        if self.link.info("persistence")?.number("aof_enabled") == Some(1) {
            let never_syncs = self.link.setting("appendfsync")?.is_ok_and(|policy| policy == "no");
            if !never_syncs && self.await_copies(&[b"WAITAOF", b"1", b"0", WAIT_MS], 1)?.is_none() {
                return Ok(None);
            }
            return self.save(&REWRITE);
        }
        match self.link.setting("save")? {
            // A file that is never renewed would bring back old keys at each restart.
            Ok(points) if points.is_empty() => Ok(Some("it has neither save points nor an AOF".to_owned())),
            Ok(_) => self.save(&SNAPSHOT),
            Err(reason) => Ok(Some(reason)),
        }
    }

    /// Repeats WAIT or WAITAOF until it counts `wanted` copies. Returns why it has not within `--timeout`.
    fn await_copies(&mut self, wait: &[&[u8]], wanted: usize) -> Result<Option<String>, Stop> {
        let name = String::from_utf8_lossy(wait[0]);
        let key = marker::absent_key(self.prefix);
        let timeout = self.link.side.timeout();
        self.link.retry(|server| {
            // Both commands wait for the last write of their connection, which may be a new connection.
            server.select(self.database)?;
            server.require(&[b"MULTI"])?;
            server.require(&[b"SET", &key, b""])?;
            server.require(&[b"DEL", &key])?;
            server.require(&[b"EXEC"])?;
            let began = Instant::now();
            while began.elapsed() < timeout {
                self.progress.check_interrupt()?;
                let copies = match server.call(wait)? {
                    Reply::Error(error) => return Ok(Some(format!("it refuses {name} ({})", error.trim_end()))),
                    Reply::Array(counts) => counts.first().and_then(Reply::int),
                    count => count.int(),
                };
                if copies >= Some(wanted as i64) {
                    return Ok(None);
                }
            }
            Ok(Some(format!("{name} has not succeeded within --timeout")))
        })
    }

    /// Begins a new save, and waits for its end. Returns the refusal if the user may not save.
    fn save(&mut self, save: &Save) -> Result<Option<String>, Stop> {
        let command = save.command;
        while let Reply::Error(error) = self.link.call(&[command.as_bytes()])? {
            // A save that is already running lacks the last writes.
            if error.contains("already in progress") || error.contains("child process is active") {
                self.pause()?;
            } else if error.trim_end() == "ERR" || error.contains("check the server logs") {
                // These are the replies after a failed fork.
                return Err(self.failure(command));
            } else {
                return Ok(Some(format!("it refuses {command} ({})", error.trim_end())));
            }
        }
        loop {
            let info = self.link.info("persistence")?;
            if save.activity.iter().all(|field| info.number(field) != Some(1)) {
                return match info.field(save.status) {
                    Some("ok") => Ok(None),
                    Some(_) => Err(self.failure(command)),
                    None => Ok(Some(format!("it does not tell the result of {command}"))),
                };
            }
            self.pause()?;
        }
    }

    fn pause(&self) -> Result<(), Stop> {
        thread::sleep(POLL_INTERVAL);
        self.progress.advance(0)
    }

    fn failure(&self, command: &str) -> Stop {
        Stop::failed(format!(
            "{} cannot save the moved keys: {command} has failed, and its log says why",
            self.link.side
        ))
    }
}
