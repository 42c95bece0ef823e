//! The cluster that an import writes to. One batch is in flight while the next is prepared. After a failover or an
//! overload, it is sent again from the first write that is not acknowledged.
//!
//! An abandoned attempt may still take effect much later: a leader that was paused reads it when it resumes, and
//! forwards it. The DEL or LTRIM of a part would then remove the later parts of its key. So a part is sent only once a
//! WATCH of its key is acknowledged.

use super::batch::{Batch, Write};
use super::resp::{Reply, RespConnection};
use super::socket::{self, describe};
use super::stop::Stop;
use crate::cli::cluster::ConnectionOptions;
use crate::cli::exit::CliError;
use apexkv_client::protocol::Status;
use apexkv_client::tls::client_config;
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use apexkv_client::{Client, Error};
use rustls::ClientConfig;
use serde_json::Value;
use std::io;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

/// How long an import goes on without an acknowledged write, in multiples of `--timeout`. Starting again costs more
/// than waiting.
const RETRY_TIMEOUTS: u32 = 12;
/// A node answers a bulk load within its `--request-timeout`, 5 s by default.
const REPLY_TIMEOUT_MIN: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The codes of the errors that go away by themselves.
const TRANSIENT: [&str; 4] = ["UNKNOWN", "NOLEADER", "OVERLOAD", "NOMAJORITY"];
/// What the commands of a stream reply if an earlier attempt has taken effect.
const REPEATED: [&str; 2] = ["ERR The ID specified in XADD is equal or smaller", "BUSYGROUP"];

/// Returns the client address of the leader. Only the leader answers a read, or denies it.
pub(super) fn find_leader(client: &mut Client) -> Result<String, Error> {
    match client.get(b"\0") {
        Ok(_) => Ok(client.endpoint().unwrap_or(&client.endpoints()[0]).to_owned()),
        Err(Error::Refused { endpoint, .. }) => Ok(endpoint),
        Err(error) => Err(error),
    }
}

/// Returns the client address of the leader, and its STATUS. Fails unless the client is logged in.
pub(super) fn leader_status(client: &mut Client) -> Result<(String, Value), Error> {
    let leader = find_leader(client)?;
    let status: Value = serde_json::from_str(&client.status(&leader)?).unwrap_or_default();
    if !status["cluster_id"].is_string() {
        let message =
            "log in first: this cluster serves its users only (--user and --secret-file, or a certificate)".to_owned();
        return Err(Error::Refused { status: Status::Denied, endpoint: leader, message });
    }
    Ok((leader, status))
}

pub(super) fn tls_config(options: &ConnectionOptions) -> Result<Option<ClientConfig>, Stop> {
    let config = |dir| client_config(&CaBundle::read(dir)?, CertificateAndKey::read_user(dir)?.as_ref());
    options.tls.as_ref().map(|dir| config(&dir.path)).transpose().map_err(Stop::usage)
}

/// Runs a Redis command that is safe to repeat.
pub(crate) fn call_leader(options: &ConnectionOptions, client: &mut Client, args: &[&[u8]]) -> Result<Reply, CliError> {
    Ok(Target::connect(options, client)?.call(args)?)
}

/// What has become of a write.
pub(super) enum Outcome {
    /// With the number of pending entries that were not created, because their stream lacks the entry.
    Stored(u64),
    /// With the error reply.
    Refused(String),
}

/// Why a batch was not sent.
enum Unsent {
    Transient(String),
    /// With the error reply to the WATCH for its only write.
    Refused(String),
}

pub(super) struct Target<'a> {
    options: &'a ConnectionOptions,
    client: &'a mut Client,
    tls: Option<Arc<ClientConfig>>,
    /// With the database that it has selected.
    connection: Option<(RespConnection, u8)>,
    pub(super) level: u64,
    pub(super) cluster_id: Option<u128>,
    /// Its revision before the import.
    pub(super) revision: u64,
    /// Whether the batch in flight was sent on `connection`.
    is_sent: bool,
}

impl<'a> Target<'a> {
    pub(super) fn connect(options: &'a ConnectionOptions, client: &'a mut Client) -> Result<Target<'a>, Stop> {
        let tls = tls_config(options)?.map(Arc::new);
        let (_, status) = leader_status(client)?;
        let level = status["feature_level"].as_u64().unwrap_or(1);
        let cluster_id = status["cluster_id"].as_str().and_then(|id| u128::from_str_radix(id, 16).ok());
        let revision = status["applied_index"].as_u64().unwrap_or(0);
        Ok(Target { options, client, tls, connection: None, level, cluster_id, revision, is_sent: false })
    }

    /// Runs a command that is safe to repeat. After a failover it is repeated, until `--timeout`.
    pub(super) fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Stop> {
        self.repeat(|connection| connection.call(args))
    }

    /// Like [`Target::call`], for the commands of one transaction.
    pub(super) fn transact(&mut self, commands: &[&[&[u8]]]) -> Result<Vec<Reply>, Stop> {
        let replies = self.repeat(|connection| {
            connection.call(&[b"MULTI"])?;
            for args in commands {
                if let refusal @ Reply::Error(_) = connection.call(args)? {
                    return Ok(refusal);
                }
            }
            connection.call(&[b"EXEC"])
        })?;
        Ok(replies.array().unwrap_or_default())
    }

    fn repeat(&mut self, exchange: impl Fn(&mut RespConnection) -> io::Result<Reply>) -> Result<Reply, Stop> {
        let began = Instant::now();
        loop {
            let failure = match self.open()?.map(|mut connection| exchange(&mut connection)) {
                Ok(Ok(Reply::Error(error))) if is_transient(&error) => error,
                Ok(Ok(Reply::Error(error))) => return Err(Stop::from_reply("the cluster refused", &error)),
                Ok(Ok(reply)) => return Ok(reply),
                Ok(Err(error)) => describe(&error),
                Err(failure) => failure,
            };
            if began.elapsed() > self.options.timeout {
                return Err(Stop::unavailable(failure));
            }
            thread::sleep(RETRY_PAUSE);
        }
    }

    /// Sends a batch without waiting for the replies. [`Target::settle`] deals with a failure.
    pub(super) fn begin(&mut self, batch: &Batch) {
        self.is_sent = false;
        if self.connection.is_some() {
            let sent = self.send(batch, 0);
            self.is_sent = matches!(sent, Ok(Ok(())));
        }
    }

    /// Waits until the batch that has begun is done, and reports the outcome of each write in order.
    pub(super) fn settle(
        &mut self,
        batch: &Batch,
        mut report: impl FnMut(&Write, Outcome) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        let mut done = 0;
        let mut progressed = Instant::now();
        let mut is_repeat = false;
        while done < batch.writes.len() {
            let before = done;
            let was_sent = std::mem::take(&mut self.is_sent);
            let sent = if was_sent { Ok(()) } else { self.send(batch, done)? };
            let mut failure = match sent {
                Ok(()) => None,
                Err(Unsent::Transient(failure)) => Some(failure),
                Err(Unsent::Refused(error)) => return report(&batch.writes[done], Outcome::Refused(error)),
            };
            if failure.is_none()
                && let Some((connection, _)) = &mut self.connection
            {
                // After a transient error, the other replies are awaited too, so that none of these writes overtakes
                // its repetition.
                for write in &batch.writes[before..] {
                    match receive(connection, write, is_repeat) {
                        Ok(Outcome::Refused(error)) if is_transient(&error) => failure = failure.or(Some(error)),
                        Ok(_) if failure.is_some() => {}
                        Ok(outcome) => {
                            report(write, outcome)?;
                            done += 1;
                        }
                        Err(error) => {
                            failure = failure.or_else(|| Some(describe(&error)));
                            break;
                        }
                    }
                }
            }
            let Some(failure) = failure else { break };
            self.connection = None;
            is_repeat = true;
            if done > before {
                progressed = Instant::now();
            } else if progressed.elapsed() > self.options.timeout.saturating_mul(RETRY_TIMEOUTS) {
                let seconds = progressed.elapsed().as_secs();
                return Err(Stop::unavailable(format!("the cluster has stored nothing for {seconds} s: {failure}")));
            }
            thread::sleep(RETRY_PAUSE);
        }
        Ok(())
    }

    /// Sends the writes from `first` on.
    fn send(&mut self, batch: &Batch, first: usize) -> Result<Result<(), Unsent>, Stop> {
        let (mut connection, selected) = match self.connection.take() {
            Some(connection) => connection,
            None => match self.open()? {
                Ok(connection) => (connection, 0),
                Err(failure) => return Ok(Err(Unsent::Transient(failure))),
            },
        };
        // This is not pipelined: if it failed, the writes would go to another database.
        if selected != batch.database {
            let prepared = prepare(&mut connection, &[b"SELECT", batch.database.to_string().as_bytes()])?;
            if let Err(failure) = prepared {
                return Ok(Err(Unsent::Transient(failure)));
            }
        }
        let write = &batch.writes[first];
        if !write.part.is_whole() {
            match connection.call(&[b"WATCH", &write.key]) {
                Ok(Reply::Error(error)) if is_transient(&error) => return Ok(Err(Unsent::Transient(error))),
                Ok(Reply::Error(error)) => return Ok(Err(Unsent::Refused(error))),
                Ok(_) => {}
                Err(error) => return Ok(Err(Unsent::Transient(describe(&error)))),
            }
        }
        // A node that closes the connection because of a request says why, so the replies are read in any case.
        let sent = connection.send(&batch.bytes[write.start..]);
        if let Err(error) = sent
            && error.kind() == io::ErrorKind::WouldBlock
        {
            return Ok(Err(Unsent::Transient(describe(&error))));
        }
        self.connection = Some((connection, batch.database));
        Ok(Ok(()))
    }

    /// Connects to the leader, and logs in. The search for it refuses to send a secret to another machine in plain
    /// text.
    fn open(&mut self) -> Result<Result<RespConnection, String>, Stop> {
        let leader = match find_leader(self.client) {
            Err(error @ Error::Unavailable { .. }) => return Ok(Err(error.to_string())),
            found => found?,
        };
        let timeout = self.options.timeout;
        let mut connection = match socket::connect(&leader, self.tls.as_ref(), timeout, timeout.max(REPLY_TIMEOUT_MIN))
        {
            Ok(socket) => RespConnection::new(socket),
            Err(error) => return Ok(Err(format!("{leader}: {}", describe(&error)))),
        };
        let Some((user, secret)) = self.options.user.as_ref().zip(self.options.secret_file.as_ref()) else {
            return Ok(Ok(connection));
        };
        let logged_in = prepare(&mut connection, &[b"AUTH", user.as_bytes(), &secret.0])?;
        Ok(logged_in.map(|()| connection))
    }
}

pub(super) fn is_transient(error: &str) -> bool {
    // The last is the reply of a node at its connection limit.
    TRANSIENT.iter().any(|code| error.starts_with(code)) || error.starts_with("ERR max number of clients")
}

/// Runs a command that sets up a connection. The inner error is transient.
fn prepare(connection: &mut RespConnection, args: &[&[u8]]) -> Result<Result<(), String>, Stop> {
    match connection.call(args) {
        Ok(Reply::Error(error)) if is_transient(&error) => Ok(Err(error)),
        Ok(Reply::Error(error)) => Err(Stop::from_reply("the cluster refused", &error)),
        Ok(_) => Ok(Ok(())),
        Err(error) => Ok(Err(describe(&error))),
    }
}

/// Reads the replies to one write. Its first error is the cause of the others.
fn receive(connection: &mut RespConnection, write: &Write, is_repeat: bool) -> io::Result<Outcome> {
    let mut refusal = None;
    let mut results = None;
    for _ in 0..write.commands {
        match connection.receive() {
            Ok(Reply::Error(error)) => refusal = refusal.or(Some(error)),
            Ok(Reply::Array(replies)) => results = Some(replies),
            Ok(_) => {}
            Err(_) if refusal.is_some() => break,
            Err(error) => return Err(error),
        }
    }
    if results.is_none() && refusal.is_none() && !write.part.is_whole() {
        // EXEC has done nothing because of the WATCH, so the write is repeated.
        return Err(io::Error::other("another client keeps changing a key during its import"));
    }
    let results = results.unwrap_or_default();
    let is_expected =
        |error: &str| is_repeat && !write.part.is_first && REPEATED.iter().any(|start| error.starts_with(start));
    let mut errors =
        results.iter().filter_map(|reply| if let Reply::Error(error) = reply { Some(error) } else { None });
    let refusal = refusal.or_else(|| errors.find(|error| !is_expected(error)).cloned());
    let has_other_length =
        write.length.is_some_and(|length| results.last().and_then(Reply::int) != i64::try_from(length).ok());
    Ok(match refusal {
        Some(error) => Outcome::Refused(error),
        None if has_other_length => {
            Outcome::Refused("ERR another client has changed the key during its import".to_owned())
        }
        None => Outcome::Stored(
            results.iter().filter(|reply| matches!(reply, Reply::Array(ids) if ids.is_empty())).count() as u64,
        ),
    })
}
